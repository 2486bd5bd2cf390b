/**
 * Finds the blocks that may hold a key's entries without reading the others. Each block has an index row with the
 * fingerprints of its keys. A full segment's index rows are also regrouped by fingerprint into summary rows, so that a
 * lookup reads one small row per segment.
 */
import type { Key } from '../../wire/messages/transaction.ts';
import { xxh32 } from '../../wire/placement/xxh32.ts';
import { ByteReader, ByteWriter } from './bytes.ts';
import { isOfKey, type Entry } from './entry.ts';
import { segmentEntries } from './rows.ts';

const buckets = 64;
/** A fingerprint, and the offset of its block in the segment. */
const itemBytes = 6;

export const fingerprintOf = (key: Key): number => xxh32(key) >>> 0;
export const bucketOf = (fingerprint: number): number => fingerprint % buckets;

export function indexOf(entries: readonly Entry[]): Buffer {
  const fingerprints = new Set(entries.filter(isOfKey).map(({ key }) => fingerprintOf(key)));
  const writer = new ByteWriter(4 * fingerprints.size);
  for (const fingerprint of fingerprints) writer.uint(fingerprint, 4);
  return writer.bytes;
}

/** Throws Malformed. */
export function fingerprintsIn(index: Buffer): number[] {
  const reader = new ByteReader(index, 'an index row');
  return Array.from({ length: Math.ceil(index.length / 4) }, () => reader.uint(4));
}

/** A block's first entry, and its index row. */
export type BlockIndex = readonly [first: number, index: Buffer];

/** The summary rows of one segment, by bucket. */
export function summariesOf(indexes: readonly BlockIndex[]): Buffer[] {
  const items = Array.from({ length: buckets }, (): [fingerprint: number, offset: number][] => []);
  for (const [first, index] of indexes) {
    for (const fingerprint of fingerprintsIn(index))
      items[bucketOf(fingerprint)]?.push([fingerprint, first % segmentEntries]);
  }
  return items.map((bucket) => {
    const writer = new ByteWriter(itemBytes * bucket.length);
    for (const [fingerprint, offset] of bucket) writer.uint(fingerprint, 4).uint(offset, 2);
    return writer.bytes;
  });
}

/** The first entry of each block that has the fingerprint. Throws Malformed. */
export function blocksIn(summary: Buffer, segment: number, fingerprint: number): number[] {
  const reader = new ByteReader(summary, 'a summary row');
  const firsts: number[] = [];
  while (reader.left > 0) {
    const isMatch = reader.uint(4) === fingerprint;
    const offset = reader.uint(2);
    if (isMatch) firsts.push(segment * segmentEntries + offset);
  }
  return firsts;
}
