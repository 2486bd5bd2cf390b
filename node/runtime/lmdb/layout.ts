/** The layout of LMDB's pages, in data version 2 on 64-bit little-endian systems. */

export const inMeta = { version: 28, pageBytes: 48, depth: 102, root: 136, commit: 152, end: 160 } as const;
export const inPage = { flags: 18, pointerBytes: 20, body: 24 } as const;
/** A node begins with its child's page number in a branch, and with its value's size in a leaf. */
export const inNode = { flags: 4, keyBytes: 6, key: 8 } as const;
export const flags = { branch: 1, leaf: 2, overflows: 1 } as const;
const pageNumberBytes = 8;

export const countOf = (page: Buffer): number => page.readUInt16LE(inPage.pointerBytes) >> 1;
export const nodeAt = (page: Buffer, i: number): number => inPage.body + page.readUInt16LE(inPage.body + 2 * i);
export const keyEnd = (page: Buffer, node: number): number =>
  node + inNode.key + page.readUInt16LE(node + inNode.keyBytes);
export const numberAt = (bytes: Buffer, at: number): number => bytes.readUIntLE(at, 6);
export const isInline = (page: Buffer, node: number): boolean =>
  (page.readUInt16LE(node + inNode.flags) & flags.overflows) === 0;
export const isOfKind = (page: Buffer, kind: number): boolean =>
  (page.readUInt16LE(inPage.flags) & (flags.branch | flags.leaf)) === kind;

/** Whether all nodes lie within the page. The store checks their content. */
export function isSound(page: Buffer, kind: number): boolean {
  if (!isOfKind(page, kind) || countOf(page) === 0 || inPage.body + 2 * countOf(page) > page.length) return false;
  for (let i = 0; i < countOf(page); i++) {
    const node = nodeAt(page, i);
    if (node + inNode.key > page.length) return false;
    const valueBytes = isInline(page, node) ? page.readUInt32LE(node) : pageNumberBytes;
    if (keyEnd(page, node) + (kind === flags.leaf ? valueBytes : 0) > page.length) return false;
  }
  return true;
}
