import { encodeKey } from '../../../client/keys/keys.ts';
import { encodeBlock, firstPosition, positionAfter } from '../../../client/formats/ledger/block.ts';
import { EntryKind, leafOf } from '../../../client/formats/ledger/entry.ts';
import { pathOf, TreeEdge } from '../../../client/formats/ledger/hashes.ts';
import { encodeInclusion, formatRoot } from '../../../client/formats/ledger/inclusion.ts';
import { encodeValue } from '../../../client/wire/values/values.ts';

export const alice = ['account', 'alice'];
export const upTo = (count) => Array.from({ length: count }, (_, i) => i + 1);

export async function all(iterable) {
  const items = [];
  for await (const item of iterable) items.push(item);
  return items;
}

export const valuesOf = async (db, key) => (await all(db.ledger.history(key))).map(({ value }) => value);
export const textOf = (bytes) => Buffer.from(bytes).toString('base64url');

export function hashOf(leaves) {
  const edge = new TreeEdge();
  leaves.forEach((leaf) => edge.append(leaf));
  return edge.rootHash;
}

/** A ledger of this size, made without a cluster. */
export function sample(size, perBlock = 3) {
  const entries = Array.from({ length: size }, (_, i) => ({
    kind: i % 4 === 3 ? EntryKind.deletion : EntryKind.value,
    version: 2 ** 47 + i,
    key: encodeKey(['account', i % 5]),
    salt: Buffer.alloc(16, i),
    value: i % 4 === 3 ? Buffer.of() : Buffer.from(encodeValue({ balance: BigInt(i) })),
  }));
  const blocks = [];
  for (let start = firstPosition; start.size < size;) {
    const block = { start, entries: entries.slice(start.size, start.size + perBlock) };
    blocks.push(encodeBlock(block));
    start = positionAfter(block);
  }
  const leaves = entries.map(leafOf);
  const proofOf = (index) => {
    const path = pathOf(index, size).map(([from, end]) => hashOf(leaves.slice(from, end)));
    return encodeInclusion({ index, size, entry: entries[index], path });
  };
  return { entries, blocks, proofOf, root: formatRoot({ size, hash: hashOf(leaves) }) };
}
