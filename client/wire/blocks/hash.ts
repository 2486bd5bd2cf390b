/**
 * The hashes of the store. xxHash costs a tenth of a microsecond through WebAssembly; node:crypto costs ten times that.
 *
 * - A version's *checksum* (32 bits) covers key, version, tombstone and value, so a flipped bit anywhere in a row shows.
 * - A bookkeeping row's checksum is the same for what is kept beside the data.
 * - A version's *item*, two 64-bit lanes, is what it contributes to the digest of its partition (node/store/digests.ts). It covers
 *   the same fields, the value through its checksum.
 * - A key's *slot* says where among its partition's keys it lies, and so in which of its digests it counts.
 *
 * All are functions of bytes laid out little-endian (a slot's: of the key's characters as UTF-8, which is how partitions
 * are cut too), the same on every machine: replicas compare them.
 */
import xxhash, { type XXHashAPI } from 'xxhash-wasm';
import type { Key } from '../messages/transaction.ts';
import { limits } from '../limits.ts';

let { h32Raw, h64Raw } = {} as XXHashAPI;

/**
 * Resolves when the functions below can be called. An ES module that imports this one finds them ready. Where it is a CommonJS
 * module, it can't make others wait, and they await this.
 */
export const hashing = xxhash().then((api) => void ({ h32Raw, h64Raw } = api));
await hashing;

export { slotOf, slots } from '../placement/table-order.ts';

/** Bytes behind the key in the scratch: version (float64), checksum (uint32), tombstone (uint8). */
const tailBytes = 13;
const scratch = Buffer.alloc(limits.keyBytesMax + tailBytes);
/** Its beginnings, by their lengths: making one costs as much as hashing it. */
const beginnings: (Uint8Array | undefined)[] = [];
/** Up to here a loop is faster than a call into Node. */
const loopBytesMax = 64;
const laneSeeds = [0x6474_7031n, 0x6474_7032n] as const;

function stage(key: Key, version: number, checksum: number, tombstone: boolean): Uint8Array {
  const length = key.length > loopBytesMax ? scratch.write(key, 0, 'latin1') : key.length;
  if (length <= loopBytesMax) for (let at = 0; at < length; at++) scratch[at] = key.charCodeAt(at);
  scratch.writeDoubleLE(version, length);
  scratch.writeUInt32LE(checksum, length + 8);
  scratch[length + 12] = tombstone ? 1 : 0;
  return (beginnings[length] ??= scratch.subarray(0, length + tailBytes));
}

export function checksumOf(key: Key, version: number, value: Uint8Array | null): number {
  const staged = h32Raw(stage(key, version, 0, value === null));
  return value === null ? staged : h32Raw(value, staged);
}

/** For rows that are no data: 32 bits over key and value. */
export function checksumOfRow(tableKey: Uint8Array, value: Uint8Array): number {
  return h32Raw(value, h32Raw(tableKey));
}

/** The two lanes of a version's item, valid until the next call. */
export const item = { a: 0n, b: 0n };

export function itemOf(key: Key, version: number, checksum: number, tombstone: boolean): typeof item {
  const staged = stage(key, version, checksum, tombstone);
  item.a = h64Raw(staged, laneSeeds[0]);
  item.b = h64Raw(staged, laneSeeds[1]);
  return item;
}

/** 16 bytes that stand for any number of them. */
export function mix(bytes: Uint8Array): Buffer {
  const mixed = Buffer.alloc(16);
  mixed.writeBigUInt64LE(h64Raw(bytes, laneSeeds[0]), 0);
  mixed.writeBigUInt64LE(h64Raw(bytes, laneSeeds[1]), 8);
  return mixed;
}
