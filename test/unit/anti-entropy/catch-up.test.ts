/** A node that knows since when it has missed commits fetches those first. That saves time, and proves nothing. */
import { describe, expect, it } from 'vitest';
import { Tag } from '../../../client/wire/messages/messages.ts';
import { MissedSince } from '../../../node/store/missed-since.ts';
import { simulate } from '../../../node/testing/index.ts';
import { viewOf } from '../commit/topologies.ts';
import { Pair } from './pair.ts';

const commit = { isCommit: true };

/** Both have 500 keys. n1 has restarted, and n2 has committed so many of them again meanwhile. */
function afterOutage(missed: number, versionOf = (n: number) => 2_000 + n, level = 6): Pair {
  const pair = new Pair(viewOf(2, 2, 4), { digestDepth: 1, checkpointIntervalMs: 1_000 });
  pair.raise(level);
  for (let n = 0; n < 500; n++) for (const side of [pair.a, pair.b]) side.write(`k${n}`, 500 + n, commit);
  for (let n = 0; n < missed; n++) pair.b.write(`k${n}`, versionOf(n), commit);
  pair.a.missedSince = 999;
  pair.a.begin().peerUp('n2');
  return pair;
}

const loggedKeys = (pair: Pair) =>
  pair.saidWith(Tag.logged).flatMap(([, , flat]) => flat.filter((_, i) => i % 2 === 0));

describe('a catch-up from the change log', () => {
  it.each([
    ['few commits', 20, undefined],
    ['many pages of commits', 5_000, undefined],
    ['one version that is larger than a page', 5_000, () => 2_000],
  ])('fetches %s, each once, without comparing rows', (_, missed, versionOf) => {
    const pair = afterOutage(missed, versionOf);
    pair.heal();
    expect([loggedKeys(pair).length, pair.carried.length]).toEqual([missed, missed]);
    expect(pair.saidWith(Tag.listRanges)).toEqual([]);
  });

  it.each([
    ['the peer got by repair', 3_000, {}],
    ['is older than the gap', 900, commit],
  ])('is followed by a comparison, which finds a version that %s', (_, version, origin) => {
    const pair = afterOutage(20);
    pair.b.write('k100', version, origin);
    pair.run(500);
    expect([pair.areEqual, pair.a.exchange.counters.exchanges]).toEqual([true, 1]);
  });

  it('gets nothing from a copy that is out of sync', () => {
    const pair = afterOutage(100);
    const { store, topology } = pair.b.replica;
    store.syncState.markOutOfSync([2], 'a test');
    pair.run(500);
    expect(new Set(loggedKeys(pair).map((key) => topology.partitionOf(key as string)))).toEqual(new Set([0, 1, 3]));
  });

  it('goes on where it was cut off', () => {
    const pair = afterOutage(5_000);
    while (pair.carried.length < 3_000) pair.roundTrip(5);
    pair.take(pair.a);
    pair.heal();
    expect(loggedKeys(pair).length).toBeLessThan(7_500);
    expect(pair.saidWith(Tag.listRanges)).toEqual([]);
  });

  it('is not repeated for a coordinator that reports the same outage', () => {
    const pair = afterOutage(100);
    pair.heal();
    pair.b.write('k400', 5_000, commit);
    pair.a.exchange.onSkipped({ versions: [2_000, 2_001], since: 2_001 });
    pair.heal();
    expect(loggedKeys(pair)).toHaveLength(101);
  });

  it.each([
    ['far apart', 700, Infinity],
    ['more than fit into a request', 7, Infinity],
    ['followed by an outage', 700, 4_950],
  ])('reads only the skipped commits if they are %s', (_, every, since) => {
    const pair = afterOutage(0);
    pair.run(500);
    const versions = [];
    for (let version = 2_000; version < 5_000; version++) {
      const isSkipped = version % every === 0 || version > since;
      if (isSkipped) versions.push(version);
      for (const side of isSkipped ? [pair.b] : [pair.a, pair.b]) side.write(`new${version}`, version, commit);
    }
    pair.a.exchange.onSkipped({ versions: versions.filter((version) => version <= since).reverse(), since });
    pair.heal();
    expect(loggedKeys(pair)).toEqual(versions.map((version) => `new${version}`));
    expect(pair.saidWith(Tag.listRanges)).toEqual([]);
  });

  it('reads a skipped commit that is larger than a page', () => {
    const pair = afterOutage(0);
    pair.run(500);
    for (let n = 0; n < 2_500; n++) pair.b.write(`new${n}`, n < 2_400 ? 2_000 : 3_000, commit);
    pair.a.exchange.onSkipped({ versions: [1_500, 2_000, 3_000, 4_000], since: Infinity });
    pair.heal();
    expect(loggedKeys(pair)).toHaveLength(2_500);
  });

  it('is remembered across a crash until its rows are durable', () => {
    const pair = afterOutage(100);
    const { store, runtime } = pair.a.replica;
    const stored = () => new MissedSince(store.versions.table).version;
    pair.pass(5);
    store.flush();
    runtime.settle();
    expect(stored()).toBe(999);
    pair.a.write('later', 9_000, commit);
    pair.b.write('later', 9_000, commit);
    pair.a.missedSince = 9_000;
    pair.a.begin().peerUp('n2');
    pair.run(500);
    expect([pair.areEqual, pair.saidWith(Tag.listRanges), stored()]).toEqual([true, [], 999]);
    pair.checkpoint();
    expect(stored()).toBe(Infinity);
  });

  it('gets every answer from a peer whose feature level has not risen yet', () => {
    const pair = afterOutage(10, undefined, 5);
    pair.b.pacer.spent(1e7);
    for (const request of [1, 2, 3]) pair.b.receive('n1', [Tag.pull, request, ['k1'], 1_000]);
    pair.pass(200);
    expect(pair.take(pair.b).map(([, request]) => request)).toEqual([1, 2, 3]);
  });

  it('keeps peers from comparing meanwhile, unless the store is full', () => {
    const pair = afterOutage(100);
    const isBusy = () => {
      pair.a.receive('n2', [Tag.blocks, 1, [0], new Uint8Array(16)]);
      return pair.take(pair.a).find(([tag]) => tag === Tag.roots)?.[2];
    };
    expect(isBusy()).toBe(true);
    Object.defineProperty(pair.a.replica.store, 'full', { value: true });
    expect(isBusy()).toBe(false);
  });

  it('has several pulls in flight to a distant peer', () => {
    const pair = afterOutage(10_000);
    Object.assign(pair.a.replica.outbox, { distances: { msTo: () => 60 } });
    let trips = 0;
    for (; !pair.areEqual; trips++) pair.roundTrip(60);
    expect(trips).toBeLessThan(20);
  });

  it('follows the loss of one link, of which only the coordinator knows', async () => {
    await simulate({ seed: 1 }, async ({ db, cluster, sleep }) => {
      const key = (n: number) => [['orders'], n] as const;
      await db.transaction((tx) => Array.from({ length: 1_000 }, (_, n) => tx.set(key(n), 'old')));
      await sleep(2_000);
      const received = async () => (await db.status()).reduce((sum, { lag }) => sum + lag.bytesReceived, 0);
      const before = await received();
      const cut = cluster.partition(['n3'], ['n1', 'n2']);
      await sleep(3_000);
      for (let n = 0; n < 1_000; n += 100) await db.set(key(n), 'new');
      cut.heal();
      await sleep(5_000);
      expect(await db.verify()).toMatchObject({ identical: true });
      expect((await received()) - before).toBeLessThan(12_000);
    });
  });
});

describe.each([
  ['beyond the log', 6],
  ['below the feature level of the log', 5],
])('a catch-up %s', (_, level) => {
  function beyondLog(): Pair {
    const pair = afterOutage(40, undefined, level);
    pair.b.replica.runtime.advance(5_000);
    pair.b.replica.store.past.history.raiseFloor(2_039);
    pair.b.replica.store.past.history.changesAfter = () => [];
    return pair;
  }

  it('fetches the newer rows of the leaves that differ, without fingerprints', () => {
    const pair = beyondLog();
    pair.heal();
    expect(pair.carried).toHaveLength(40);
    const asked = [...pair.saidWith(Tag.list), ...pair.saidWith(Tag.listRanges)].flatMap(([, , fields]) => fields);
    expect(asked.filter((field) => field instanceof Uint8Array)).toEqual([]);
  });

  it('completes no partition', () => {
    const pair = beyondLog();
    pair.b.write('k100', 900);
    const partition = pair.a.replica.topology.partitionOf('k100');
    while (!pair.a.passes.some((pass) => pass.partition === partition)) pair.roundTrip(5);
    expect(pair.a.replica.store.head('k100')?.version).toBe(900);
  });
});

it('a partition that is out of sync fetches what is newer than its last comparison, without having all rows named', () => {
  const pair = afterOutage(20);
  pair.run(500);
  pair.a.replica.store.syncState.markOutOfSync([0, 1, 2, 3], 'a test');
  pair.a.exchange.exchangeSoon('n2');
  pair.run(100);
  for (let n = 100; n < 140; n++) pair.b.write(`k${n}`, 3_000 + n);
  pair.a.exchange.exchangeSoon('n2');
  pair.heal();
  expect(pair.carried).toHaveLength(60);
  expect(pair.saidWith(Tag.listed).flatMap(([, , , , others]) => others)).toEqual([]);
});

describe('replicas whose digests are kept apart by writes', () => {
  /** Each write reaches n1 a round trip before n2. */
  function underLoad(prepare: (pair: Pair) => void): number | null {
    const pair = new Pair(viewOf(2, 2, 4), { digestDepth: 1 });
    pair.raise(6);
    prepare(pair);
    pair.a.write('hot', 100);
    pair.a.exchange.peerUp('n2');
    for (let version = 100; version < 200; version++) {
      pair.b.write('hot', version);
      pair.a.write('hot', version + 1);
      pair.roundTrip(10);
    }
    return pair.a.exchange.lag.lastAgreementMs;
  }

  it('agree once each has what the other had when the exchange began', () => {
    expect(underLoad((pair) => pair.b.write('missed', 5))).not.toBeNull();
  });

  it.each<[string, (pair: Pair) => void]>([
    ['lacks a row', (pair) => pair.a.write('row', 5)],
    ['has an older version', (pair) => [pair.a, pair.b].forEach((side, i) => side.write('row', 5 - i))],
    ['has another value', (pair) => [pair.a, pair.b].forEach((side, i) => side.write('row', 5, { bytes: 8 + i }))],
  ])('do not agree while the peer %s', (_, prepare) => {
    expect(underLoad(prepare)).toBeNull();
  });
});
