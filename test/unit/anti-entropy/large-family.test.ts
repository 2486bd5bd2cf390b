/** A family is one leaf. An exchange must not read all of a large one for a small difference. */
import { describe, expect, it } from 'vitest';
import { encodeKey } from '../../../client/keys/keys.ts';
import { Tag } from '../../../client/wire/messages/messages.ts';
import { differingParts, partsOf, type Part } from '../../../node/anti-entropy/exchange-ranges.ts';
import { slotOf } from '../../../node/store/hash.ts';
import { dataKeyText } from '../../../node/store/rows.ts';
import type { LeafSegments } from '../../../node/store/segments/segments.ts';
import { viewOf } from '../commit/topologies.ts';
import { Pair, type Side } from './pair.ts';

const rows = 2_000;
const keyOf = (n: number) => encodeKey([['orders'], n]);
const keys = Array.from({ length: rows }, (_, n) => keyOf(n));
const segmentSizes = { rowsPerFence: 8, largeLeafRows: 32, rowsPerStep: 2_048 };

/** n1 lacks the rows that `isMissed` chooses. */
function withFamily({ level = 6, isMissed = (n: number) => n < 0, sizes = segmentSizes } = {}): Pair {
  const pair = new Pair(viewOf(2, 2, 64), { checkpointIntervalMs: 1_000, segmentSizes: sizes, headCacheEntries: 0 });
  pair.raise(level);
  for (const [n, key] of keys.entries())
    for (const side of isMissed(n) ? [pair.b] : [pair.a, pair.b]) side.write(key, 10);
  pair.checkpoint();
  return pair;
}

const partitionOf = (side: Side) => side.replica.topology.partitionOf(keyOf(0));
const wholeLeaf = (side: Side) => {
  const leaf = side.replica.store.tree.leafOf(slotOf(keyOf(0)));
  return { partition: partitionOf(side), leaf, after: null, until: null };
};
const allOf = (side: Side) => side.replica.store.versions.segments;
const segmentsOf = (side: Side) => allOf(side).of(partitionOf(side), wholeLeaf(side).leaf) as LeafSegments;
const loseRow = (side: Side, key: string) =>
  side.replica.runtime.store.table.delete(dataKeyText(partitionOf(side), slotOf(key), key));

/** The rows of which n1 has told fingerprints. */
const rowsListed = (pair: Pair): number =>
  pair
    .saidWith(Tag.listRanges)
    .flatMap(([, , ranges]) => ranges.filter((field) => field instanceof Uint8Array))
    .reduce((sum, have) => sum + have.length / 4, 0);

describe('an exchange in a divided leaf', () => {
  it('lists only the segments that differ', () => {
    const pair = withFamily({ isMissed: (n) => n === 77 });
    pair.b.write(keyOf(1_000), 20);
    pair.b.write(keyOf(1_500), 5_000, { deleted: true });
    pair.a.exchange.peerUp('n2');
    pair.heal();
    expect(pair.carried).toHaveLength(3);
    expect(rowsListed(pair)).toBeLessThan(100);
    expect(pair.a.exchange.counters.exchanges).toBe(1);
  });

  it('finds the rows around fences that only the peer has', () => {
    const chooser = allOf(withFamily().a);
    const pair = withFamily({ isMissed: (n) => chooser.isFence(keyOf(n)) && n > 900 && n < 1_000 });
    pair.a.exchange.peerUp('n2');
    pair.heal();
    expect(rowsListed(pair)).toBeLessThan(150);
    expect(pair.a.exchange.counters.exchanges).toBe(1);
  });

  it('reports the rows of which the peer has no trace, in a partition that is out of sync', () => {
    const pair = withFamily();
    pair.a.write(encodeKey([['orders'], 500.5]), 8);
    pair.a.replica.store.syncState.markOutOfSync([partitionOf(pair.a)], 'a test');
    pair.b.collected = 9;
    pair.a.exchange.peerUp('n2');
    pair.run(500);
    expect(pair.a.vanished.flatMap((each) => each.keys)).toEqual([encodeKey([['orders'], 500.5])]);
  });

  it('asks a distant peer for several parts of a missed run of rows at once', () => {
    const pair = withFamily({ isMissed: (n) => n > 0 });
    for (const key of keys.slice(1)) pair.b.write(key, 20, { bytes: 1_000 });
    Object.assign(pair.a.replica.outbox, { distances: { msTo: () => 60 } });
    pair.a.exchange.peerUp('n2');
    let mostInFlight = 0;
    for (let trips = 0; trips < 40; trips++) mostInFlight = Math.max(mostInFlight, pair.roundTrip(60));
    expect([pair.areEqual, mostInFlight]).toEqual([true, 8]);
    expect(pair.carried).toHaveLength(rows - 1);
  });

  it.each([
    ['fits into a question', segmentSizes],
    ['is larger than a question', { ...segmentSizes, rowsPerFence: 1_000_000 }],
  ])('finds a row that was lost without a trace in a segment that %s', (_, sizes) => {
    const pair = withFamily({ sizes });
    loseRow(pair.a, keyOf(1_000));
    for (const side of [pair.a, pair.b]) side.write(keyOf(1_001), 20);
    pair.b.write(keyOf(1_000), 20);
    pair.b.write(keyOf(1_001), 21);
    pair.a.exchange.peerUp('n2');
    pair.run(500);
    expect([...pair.a.replica.store.syncState.damaged]).toEqual([partitionOf(pair.a)]);
  });

  it('lists nothing of a partition that it is still repairing', () => {
    const pair = withFamily({ isMissed: (n) => n === 7 });
    pair.a.replica.store.markOutOfSync(partitionOf(pair.a), 'a test');
    pair.a.exchange.peerUp('n2');
    pair.run(500);
    expect([pair.saidWith(Tag.differ).length > 0, pair.saidWith(Tag.listRanges)]).toEqual([true, []]);
  });

  it('does not answer for bounds that lie outside the leaf', () => {
    const pair = withFamily();
    const { partition, leaf } = wholeLeaf(pair.a);
    pair.a.receive('n2', [Tag.divide, 1, [partition, leaf, 'other', null, partition, 70_000, null, null], 8_192]);
    pair.a.receive('n2', [Tag.listRanges, 2, [partition, leaf, null, 'other', 0, null], null, 8_192]);
    expect(pair.take(pair.a)).toEqual([
      [Tag.divided, 1, 2, []],
      [Tag.listed, 2, [0, new Uint8Array(0), null], [], [], null],
    ]);
  });
});

describe('a part of a leaf', () => {
  const pair = withFamily();
  const range = wholeLeaf(pair.a);
  const parts = partsOf(allOf(pair.b), range);
  const differing = (told: readonly Part[], own = allOf(pair.a)) =>
    differingParts(own, range, told).map((part) => [part.range.after, part.range.until]);

  it('is skipped if its sum is equal', () => {
    expect([parts.length, differing(parts)]).toEqual([16, []]);
  });

  it.each([0, 15])('is not skipped if byte %i of its sum differs', (byte) => {
    const [until, sum] = parts[0] as Part;
    const changed = (sum as Uint8Array).map((each, i) => (i === byte ? each ^ 1 : each));
    expect(differing([[until, changed, true], ...parts.slice(1)])).toEqual([[null, until]]);
  });

  it('is not skipped by a sum that ends at a key which is no fence here', () => {
    const at = keys.findIndex((key, n) => key > (parts[0]?.[0] as string) && !allOf(pair.a).isFence(keyOf(n)));
    const told: Part[] = [
      [keyOf(at), parts[0]?.[1] as Uint8Array, true],
      [null, new Uint8Array(16), true],
    ];
    expect(differing(told)).toEqual([
      [null, keyOf(at)],
      [keyOf(at), null],
    ]);
  });

  it('has no sum if the range does not begin or end at a fence of the peer', () => {
    const [after, until] = [100, 1_900].map((from) => keys.slice(from).find((key) => !allOf(pair.b).isFence(key)));
    const sums = partsOf(allOf(pair.b), { ...range, after, until }).map(([, sum]) => sum !== null);
    expect(sums).toEqual([false, ...Array(sums.length - 2).fill(true), false]);
  });

  it.each<[string, Part[]]>([
    ['are out of order', [parts[1], parts[0], ...parts.slice(2)] as Part[]],
    ['stop short', parts.slice(0, -1)],
  ])('is not skipped if the parts %s', (_, told) => {
    expect(differing(told)).toEqual([[null, null]]);
  });

  it('is not proved equal by a damaged partition, on either side', () => {
    const damaged = withFamily().a;
    damaged.replica.store.markOutOfSync(range.partition, 'a test');
    expect(segmentsOf(damaged).count).toBeGreaterThan(16);
    expect(partsOf(allOf(damaged), range).map(([, sum]) => sum)).toEqual(Array(16).fill(null));
    expect(differing(parts, allOf(damaged))).toHaveLength(16);
  });
});

describe('an exchange below the feature level of segments', () => {
  it.each(['a', 'b'] as const)('stops reading when a commit that %s had first has reached both', (first) => {
    const pair = withFamily({ level: 5 });
    pair[first].write(keyOf(rows), 20);
    pair.a.exchange.peerUp('n2');
    while (pair.saidWith(Tag.list).length === 0) pair.roundTrip(5);
    for (const side of [pair.a, pair.b]) side.write(keyOf(rows), 20);
    pair.run(3_000);
    expect(pair.saidWith(Tag.list).length).toBeLessThanOrEqual(2);
    expect(pair.a.exchange.lag).toMatchObject({ partitionsBehind: 0, lastAgreementMs: expect.any(Number) });
  });

  it('has one question in flight, and uses no newer message', () => {
    const pair = withFamily({ level: 5, isMissed: (n) => n % 3 === 0 });
    Object.assign(pair.a.replica.outbox, { distances: { msTo: () => 60 } });
    pair.a.exchange.peerUp('n2');
    for (let trips = 0; trips < 30; trips++) expect(pair.roundTrip(60)).toBeLessThanOrEqual(1);
    expect(pair.areEqual).toBe(true);
    expect(pair.said.filter(([tag]) => tag > Tag.repair)).toEqual([]);
  });

  it('keeps its questions small while differing rows fill the answers', () => {
    const pair = withFamily({ level: 5 });
    for (let n = 0; n < 500; n++) pair.b.write(keyOf(n), 20, { bytes: 1_000 });
    pair.a.exchange.peerUp('n2');
    for (let trips = 0; trips < 20; trips++) pair.roundTrip(300);
    const [, , , after, until] = pair.saidWith(Tag.list).at(-1);
    expect(keys.indexOf(until) - keys.indexOf(after)).toBe(64);
  });
});
