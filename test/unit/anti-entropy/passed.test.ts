/** A partition has passed only if the node has all of the peer's rows, and has reported the rows that the peer lacks. */
import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { encodeKey } from '../../../client/keys/keys.ts';
import { Tag } from '../../../client/wire/messages/messages.ts';
import { slotOf } from '../../../node/store/hash.ts';
import { inputsFor } from '../../effort.ts';
import { viewOf } from '../commit/topologies.ts';
import { Pair } from './pair.ts';

const keyOf = (n: number, family = 0) => encodeKey([['orders', family], n]);
const segmentSizes = { rowsPerFence: 4, largeLeafRows: 16, rowsPerStep: 64 };

/** One partition. Both nodes have so many rows of a family. */
function withRows(level: number, rows: number): Pair {
  const pair = new Pair(viewOf(2, 2, 1), { digestDepth: 1, checkpointIntervalMs: 1_000, segmentSizes });
  pair.raise(level);
  for (let n = 0; n < rows; n++) for (const side of [pair.a, pair.b]) side.write(keyOf(n), 10);
  return pair;
}

function untilPassed(pair: Pair): void {
  for (let trips = 0; pair.a.passes.length === 0; trips++) {
    expect(trips).toBeLessThan(2_000);
    pair.roundTrip(5);
  }
}

function untilSaid(pair: Pair, tag: Tag): void {
  for (let trips = 0; pair.saidWith(tag).length === 0; trips++) {
    expect(trips).toBeLessThan(2_000);
    pair.roundTrip(5);
  }
}

const vanishedKeys = (pair: Pair) => new Set(pair.a.vanished.flatMap(({ keys }) => keys));

describe.each([5, 6])('at feature level %i', (level) => {
  it('a deleted key is reported although large values end a question before it', () => {
    const pair = withRows(level, 0);
    const [first, second] = [0, 1].sort((x, y) => slotOf(keyOf(0, x)) - slotOf(keyOf(0, y)));
    for (let n = 0; n < 4; n++) pair.a.write(keyOf(n, first), 10, { bytes: 700_000 });
    for (let n = 4; n < 12; n++) pair.b.write(keyOf(n, first), 30, { bytes: 50_000 });
    pair.b.write(keyOf(0, second), 30);
    pair.a.replica.store.syncState.markOutOfSync([0], 'a test');
    pair.b.collected = 20;
    pair.a.exchange.peerUp('n2');
    untilPassed(pair);
    expect(vanishedKeys(pair)).toEqual(new Set([0, 1, 2, 3].map((n) => keyOf(n, first))));
  });

  it('nothing differs at a pass, however answers are reordered, repeated or lost', async () => {
    const kinds = ['missed', 'older', 'newer', 'deleted', 'collected'] as const;
    const change = fc.tuple(fc.constantFrom(...kinds), fc.nat(2), fc.nat(300), fc.integer({ min: 1, max: 30 }));
    const fates = fc.array(fc.nat(60), { minLength: 50, maxLength: 50 });
    const property = fc.property(fc.array(change, { maxLength: 12 }), fates, fc.nat(7), (changes, fate, setting) => {
      const pair = withRows(level, 0);
      const { a, b } = pair;
      const kindOf = new Map<string, string>();
      for (let n = 0; n < 300; n++) kindOf.set(keyOf(n), 'equal');
      for (const [kind, family, from, count] of changes)
        for (let n = from; n < from + count; n++) kindOf.set(keyOf(n, family), kind);
      for (const [key, kind] of kindOf) {
        if (kind !== 'missed') a.write(key, kind === 'older' ? 5 : 10);
        const version = kind === 'newer' || kind === 'deleted' ? 30 : 10;
        if (kind !== 'collected') b.write(key, version, { deleted: kind === 'deleted', isCommit: true });
      }
      // Otherwise the leaves are divided during the exchange.
      if (setting & 1) pair.checkpoint();
      if (setting & 2) a.replica.store.syncState.markOutOfSync([0], 'a test');
      if (setting & 4) a.missedSince = 20;
      b.collected = 20;
      Object.assign(a.replica.outbox, { distances: { msTo: () => 60 } });
      a.begin().peerUp('n2');
      const held = [];
      for (let step = 0; a.passes.length === 0; step++) {
        expect(step).toBeLessThan(5_000);
        const roll = fate[step] ?? step + 2;
        pair.pass(60);
        for (const side of [a, b]) side.replica.store.flush();
        for (const question of pair.take(a)) b.receive('n1', question);
        held.push(...pair.take(b));
        const [answer] = held.splice(roll % Math.max(1, held.length), 1);
        if (answer !== undefined && roll > 0) a.receive('n2', answer);
        if (answer !== undefined && roll === 1) held.push(answer);
      }
      const lacking = [...b.replica.store.rows(0, null)].filter(
        ([key, { version }]) => a.replica.store.head(key)?.version !== version,
      );
      expect(lacking).toEqual([]);
      expect(vanishedKeys(pair)).toEqual(new Set([...kindOf.keys()].filter((key) => kindOf.get(key) === 'collected')));
    });
    await fc.assert(property, inputsFor('exchanges'));
  });
});

it('a partition does not pass if a pull brings an older version than the peer has named', () => {
  const pair = withRows(6, 5);
  pair.b.write(keyOf(9), 7);
  pair.a.exchange.peerUp('n2');
  untilSaid(pair, Tag.listed);
  const [[, request]] = pair.take(pair.a);
  pair.a.receive('n2', [Tag.pulled, request, [keyOf(9), 6, null]]);
  expect(pair.a.passes).toEqual([]);
});

describe('damage that is found during an exchange', () => {
  function atFirstDivision(): Pair {
    const pair = withRows(6, 2_000);
    pair.checkpoint();
    pair.b.write(keyOf(1_000), 20);
    pair.a.exchange.peerUp('n2');
    untilSaid(pair, Tag.differ);
    return pair;
  }

  function mend({ replica: { store } }: Pair['a']): void {
    while (store.syncState.damaged.size > 0) store.flush();
  }

  it.each([
    ['before', () => {}],
    ['after', mend],
  ])('keeps the partition from passing %s it is repaired', (_, repair) => {
    const pair = atFirstDivision();
    pair.roundTrip(5);
    pair.a.replica.store.markOutOfSync(0, 'a test', []);
    repair(pair.a);
    for (let trips = 0; trips < 20; trips++) pair.roundTrip(5);
    expect([pair.areEqual, pair.a.passes]).toEqual([true, []]);
    mend(pair.a);
    pair.a.exchange.exchangeSoon('n2');
    untilPassed(pair);
  });

  it('at the peer does not have the whole family listed', () => {
    const pair = atFirstDivision();
    pair.b.replica.store.markOutOfSync(0, 'a test', []);
    pair.roundTrip(5);
    mend(pair.b);
    untilPassed(pair);
    const told = pair.saidWith(Tag.listRanges).flatMap(([, , fields]) => fields.filter((f) => f instanceof Uint8Array));
    expect(pair.areEqual).toBe(true);
    expect(told.reduce((rows, have) => rows + have.length / 4, 0)).toBeLessThan(100);
  });
});
