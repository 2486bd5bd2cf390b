/** The searches and comparisons by which backups and verification leave out most of a large leaf. */
import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import { comparePages } from '../../../client/admin/verify-pages.ts';
import { seekRows } from '../../../client/backup/format2/seek-rows.ts';
import { BlockReader, BlockWriter } from '../../../client/formats/blocks/block.ts';
import {
  rangesBehind,
  spanOf,
  spanOfKey,
  spansWithout,
  unionOf,
  type LeafRange,
} from '../../../client/formats/blocks/leaf-ranges.ts';
import { encodeKey } from '../../../client/keys/keys.ts';
import { slotOf } from '../../../client/wire/placement/table-order.ts';

const keyOf = (n: number) => encodeKey([['family'], n]);
const keys = Array.from({ length: 60 }, (_, n) => keyOf(n));
const inRanges = (ranges: readonly LeafRange[]) =>
  keys.filter((key) => ranges.some(([after, until]) => key > (after ?? '') && key <= (until ?? '\xff')));
const range = fc
  .tuple(fc.integer({ min: -1, max: 59 }), fc.integer({ min: 1, max: 12 }))
  .map(([from, length]): LeafRange => [keys[from] ?? null, keys[from + length] ?? null]);

async function seek(rowsPerBlock: number, spans: Parameters<typeof seekRows>[2]) {
  let reads = 0;
  const read = async (block: number) => {
    const writer = new BlockWriter();
    for (const key of keys.slice(block * rowsPerBlock, (block + 1) * rowsPerBlock)) writer.add(0, key, 1, null);
    reads++;
    return writer.take();
  };
  const found: string[] = [];
  for await (const rows of seekRows(Math.floor(keys.length / rowsPerBlock) + 1, read, spans))
    for (const row = new BlockReader(rows); row.next();) found.push(row.key);
  return { found, reads };
}

it('a search finds each key of a base in a few blocks', async () => {
  for (const key of keys) {
    const { found, reads } = await seek(1, [spanOfKey(key, slotOf(key))]);
    expect([found, reads <= 9]).toEqual([[key], true]);
  }
});

it('a search finds the rows in the union of any ranges', () =>
  fc.assert(
    fc.property(
      fc.array(range, { maxLength: 6 }),
      fc.integer({ min: 1, max: 9 }),
      fc.nat(59),
      async (ranges, rowsPerBlock, n) => {
        const union = unionOf(ranges);
        expect((await seek(rowsPerBlock, union.map(spanOf))).found).toEqual(inRanges(ranges));
        const some = unionOf(ranges.slice(n % 6));
        const { found } = await seek(rowsPerBlock, spansWithout(union.map(spanOf), some.map(spanOf)));
        expect(found).toEqual(inRanges(ranges).filter((key) => !inRanges(some).includes(key)));
        expect(inRanges(rangesBehind(union, keys[n]))).toEqual(inRanges(ranges).filter((key) => key > keys[n]));
      },
    ),
    { seed: 1 },
  ));

const page = (...parts: [end: number | null, digest: string][]) =>
  parts.map(([end, digest]) => ({ end: end === null ? null : keys[end], keys: 1, digest }));

it('pages are compared between the keys at which all replicas end a part', () => {
  const whole = page([1, 'a'], [2, 'b'], [3, 'c'], [4, 'd'], [5, 'e'], [6, 'f']);
  const lacksFence = page([1, 'a'], [3, 'x'], [4, 'y'], [5, 'e'], [7, 'g']);
  expect(comparePages(keys[0], [whole, lacksFence])).toEqual({
    equalKeys: 2,
    differing: [[keys[1], keys[4]]],
    next: keys[5],
  });
});

it('pages without such a key differ up to the end of the shortest', () => {
  const pages = [page([null, 'a']), page([3, 'b'], [9, 'c']), page([5, 'd'])];
  expect(comparePages(null, pages)).toEqual({ equalKeys: 0, differing: [[null, keys[5]]], next: keys[5] });
});
