/**
 * Leaf digests on the wire. A cluster has at least 16,384 leaves however few keys it has, and the digest of an empty leaf
 * is all zeros, so those are left out:
 *
 *   count (u16, little-endian) | one bit for each leaf, lowest first, set if its digest follows | those digests
 */
export const leafDigestBytes = 16;
const countBytes = 2;

export function digestCountOf(packed: Uint8Array): number {
  return (packed[0] as number) | ((packed[1] as number) << 8);
}

export function isPackedDigests(packed: Uint8Array): boolean {
  if (packed.length < countBytes) return false;
  const count = digestCountOf(packed);
  let bytes = headerBytesFor(count);
  for (let leaf = 0; leaf < count && bytes <= packed.length; leaf++)
    if (isPresent(packed, leaf)) bytes += leafDigestBytes;
  return bytes === packed.length;
}

export function packDigests(digests: Uint8Array): Buffer {
  const count = digests.length / leafDigestBytes;
  const packed = Buffer.alloc(headerBytesFor(count) + digests.length);
  let end = headerBytesFor(count);
  packed.writeUInt16LE(count);
  for (let leaf = 0; leaf < count; leaf++) {
    let bits = 0;
    for (let i = 0; i < leafDigestBytes; i++) bits |= packed[end + i] = digests[leaf * leafDigestBytes + i] as number;
    if (bits === 0) continue;
    packed[countBytes + (leaf >> 3)] = (packed[countBytes + (leaf >> 3)] as number) | (1 << (leaf & 7));
    end += leafDigestBytes;
  }
  return packed.subarray(0, end);
}

/** The longest prefix within both limits. `digests` counts only the leaves that are not empty. */
export function firstLeaves(digests: Uint8Array, most: { leaves: number; digests: number }): Uint8Array {
  const endMax = Math.min(digests.length, most.leaves * leafDigestBytes);
  let end = 0;
  for (let present = 0; end < endMax && present < most.digests; end += leafDigestBytes) {
    let bits = 0;
    for (let i = 0; i < leafDigestBytes; i++) bits |= digests[end + i] as number;
    if (bits !== 0) present++;
  }
  return digests.subarray(0, end);
}

/** Precondition: `isPackedDigests`. */
export function unpackDigests(packed: Uint8Array): Buffer {
  const count = digestCountOf(packed);
  const digests = Buffer.alloc(count * leafDigestBytes);
  for (let leaf = 0, from = headerBytesFor(count); leaf < count; leaf++) {
    if (!isPresent(packed, leaf)) continue;
    for (let i = 0; i < leafDigestBytes; i++) digests[leaf * leafDigestBytes + i] = packed[from++] as number;
  }
  return digests;
}

function headerBytesFor(count: number): number {
  return countBytes + Math.ceil(count / 8);
}

function isPresent(packed: Uint8Array, leaf: number): boolean {
  return ((packed[countBytes + (leaf >> 3)] as number) & (1 << (leaf & 7))) !== 0;
}
