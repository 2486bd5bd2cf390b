import * as fc from 'fast-check';
import { describe, expect, it, vi } from 'vitest';
import { encodeKey } from '../../../client/keys/keys.ts';
import { BlockReader, BlockWriter } from '../../../client/formats/blocks/block.ts';
import { viewKey } from '../../../client/wire/placement/full-view.ts';
import { ExpiryKind, withExpiry } from '../../../client/wire/values/expiry.ts';
import { Leftovers } from '../../../node/moves/leftovers.ts';
import { SortedRuns } from '../../../node/store/blocks/sorted-runs.ts';
import { slotOf } from '../../../node/store/hash.ts';
import { keyAt } from '../../../node/store/history/due-queue.ts';
import { dataKey } from '../../../node/store/rows.ts';
import type { Store, StoreOptions } from '../../../node/store/store.ts';
import { closeStore, openStore, partitionOf, partitions, rowsOf, type Opened } from './helpers.ts';
import { MemoryDisk, prefix } from './memory-runtime.ts';

type Row = [key: string, version: number, value: Uint8Array | null];

const all = Array.from({ length: partitions }, (_, partition) => partition);
const inTableOrder = ([a]: Row, [b]: Row) =>
  partitionOf(a) - partitionOf(b) || slotOf(a) - slotOf(b) || (a < b ? -1 : 1);
const value = Buffer.from('v');
const someRows = (count: number, version = 5): Row[] =>
  Array.from({ length: count }, (_, i): Row => [`k${i}`, version, i % 5 === 4 ? null : value]).sort(inTableOrder);

function open(disk = new MemoryDisk(), options: Partial<StoreOptions> = {}): Opened {
  const opened = openStore(disk, { digestDepth: 2, ...options });
  opened.store.format.raise(3, () => {});
  opened.runtime.settle();
  return opened;
}

function take({ blocks }: Store, rows: Row[], done = () => {}): void {
  const writer = new BlockWriter();
  for (const row of rows.toSorted(inTableOrder)) writer.add(partitionOf(row[0]), ...row);
  const block = blocks.check(writer.take());
  blocks.whenReady(() => blocks.take(block, done));
}

function scanned({ blocks }: Store, options: { at?: number; bytesMax?: number; rowsMax?: number }): Row[] {
  const rows: Row[] = [];
  for (const partition of all) {
    let after: string | null = null;
    do {
      const writer = new BlockWriter();
      after = blocks.scan(partition, writer, { bytesMax: 1_000_000, ...options, after });
      for (const row = new BlockReader(blocks.check(writer.take()).bytes); row.next();)
        rows.push([row.key, row.version, row.value && Buffer.from(row.value)]);
    } while (after !== null);
  }
  return rows;
}

const stored = (store: Store): Row[] =>
  all.flatMap((partition) => rowsOf(store, partition).map(([key, row]): Row => [key, row.version, row.value]));
const indexed = ({ past }: Store): string[] => [
  ...new Set([...past.index.keys({ from: '', to: '\xff', first: 0, end: partitions }, false)].map(({ key }) => key)),
];

function expectConsistent(store: Store): void {
  for (const partition of all) {
    expect(Buffer.from(store.rebuildLeaves(partition)).equals(store.tree.leaves(partition))).toBe(true);
    const tombstones = rowsOf(store, partition).filter(([, row]) => row.tombstone);
    expect(store.versions.tombstones.kept(partition)).toBe(tombstones.length);
  }
  expect(store.syncState.count).toBe(0);
}

function index({ store, runtime }: Opened): void {
  let isDone = false;
  store.blocks.whenIndexed(() => (isDone = true));
  for (let i = 0; i < 100 && !isDone; i++) runtime.settle();
  expect(isDone).toBe(true);
}

describe('a scan', () => {
  it('merges table and overlay, whatever its limits', () => {
    const { store, owner, runtime } = open();
    for (let i = 0; i < 60; i++) owner.commit(`k${i}`, 10 + i, 'old');
    runtime.advance(1_000);
    for (let i = 40; i < 80; i += 2) owner.commit(`k${i}`, 100 + i, i % 3 === 0 ? null : 'new');
    expect(stored(store)).toHaveLength(70);
    for (const limits of [{}, { bytesMax: 1 }, { bytesMax: 100 }, { rowsMax: 3 }]) {
      expect(scanned(store, limits)).toEqual(stored(store));
    }
  });

  it('omits rows whose removal is not in the table yet', () => {
    const { store, owner, runtime } = open();
    for (let i = 0; i < 20; i++) owner.commit(`k${i}`, 10, 'old');
    runtime.advance(1_000);
    const removed = store.versions.discard(partitionOf('k0'), null, 2);
    expect([removed.length > 0, stored(store).length + removed.length]).toEqual([true, 20]);
    expect(scanned(store, {})).toEqual(stored(store));
  });

  it('reads as of a timestamp', () => {
    const { store, owner, runtime } = open();
    for (let i = 0; i < 20; i++) owner.commit(`k${i}`, 10, 'old');
    const before = stored(store);
    for (let i = 10; i < 30; i++) {
      owner.commit(`k${i}`, 20, i % 2 === 0 ? null : 'new');
      if (i === 15) runtime.advance(1_000);
    }
    expect(scanned(store, { at: 15, rowsMax: 4 })).toEqual(before);
  });
});

it('the versions in each leaf are bounded, also after a restart', () => {
  const first = open();
  for (let i = 0; i < 40; i++) first.owner.commit(`k${i}`, 10 + i, 'old');
  const { store, owner } = open(closeStore(first));
  const boundOf = (key: string) => store.versions.newest.inLeaf(partitionOf(key), store.tree.leafOf(slotOf(key)));
  expect([boundOf('k0'), boundOf('k1')]).toEqual([49, 49]);
  owner.commit('k0', 60, 'new');
  expect([boundOf('k0'), boundOf('k1')]).toEqual([60, 49]);
});

it('the bound after a restart covers a view that is newer than all other rows', () => {
  const first = open();
  first.owner.commit('k0', 10, 'old');
  first.owner.commit(viewKey, 20, 'view');
  const { store } = open(closeStore(first));
  expect(store.versions.newest.inLeaf(partitionOf(viewKey), store.tree.leafOf(slotOf(viewKey)))).toBe(20);
});

describe('the recent rows of a leaf', () => {
  const family = Array.from({ length: 20 }, (_, i) => encodeKey([['family'], i]));
  const partition = partitionOf(family[0]);
  const placeOf = (key: string) => dataKey(partition, slotOf(key), key).toString('latin1');

  function recentAfter(damage: (disk: MemoryDisk) => void) {
    const opened = open();
    for (const [i, key] of family.entries()) opened.store.install(partition, key, 10 + i, value);
    const disk = closeStore(opened);
    damage(disk);
    const { store } = open(disk);
    store.install(partition, family[3], 50, null);
    const { rows } = store.blocks.recentRows(partition, store.tree.leafOf(slotOf(family[0])), null, 27);
    return { versions: [...rows].map(([, { version }]) => version), isInSync: store.syncState.isInSync(partition) };
  }

  it('come from table and overlay', () => {
    expect(recentAfter(() => {})).toEqual({ versions: [50, 28, 29], isInSync: true });
  });

  it.each([
    ['has vanished', (disk: MemoryDisk) => disk.table.delete(placeOf(family[19]))],
    ['seems old', (disk: MemoryDisk) => disk.table.get(placeOf(family[19])).writeDoubleLE(1, 5)],
    ['has another value', (disk: MemoryDisk) => disk.table.get(placeOf(family[19])).fill(0, 13)],
  ])('put the partition out of sync if one %s', (_what, damage) => {
    expect(recentAfter(damage).isInSync).toBe(false);
  });
});

describe('a block that is taken in', () => {
  it('is readable at once, bypasses the overlay, and survives a crash with its digests', () => {
    const { store, runtime } = open();
    const rows = someRows(50);
    expect(store.head('k1')).toBeUndefined();
    let isDurable = false;
    take(store, rows, () => (isDurable = true));
    expect([stored(store), store.head('k1')?.version, store.stats.overlayBytes, isDurable]).toEqual([
      rows,
      5,
      0,
      false,
    ]);
    runtime.settle();
    expect(isDurable).toBe(true);
    const again = open(runtime.crash(0)).store;
    expect([stored(again), again.past.newest, again.past.isIndexed]).toEqual([rows, 5, true]);
    expectConsistent(again);
  });

  it('loses against newer versions and collected deletions, and wins against older ones', () => {
    const { store, owner, runtime } = open();
    owner.commit('a', 9, 'table');
    owner.commit('e', 1, 'table');
    runtime.advance(1_000);
    owner.commit('i', 9, 'overlay');
    store.versions.collect(partitionOf('b'), 6);
    take(
      store,
      ['a', 'e', 'i', 'm', 'b'].map((key) => [key, 5, value]),
    );
    expect(['a', 'e', 'i', 'm', 'b'].map((key) => store.head(key)?.version)).toEqual([9, 5, 9, 5, undefined]);
    expect(store.blocks.counters).toEqual({ rowsWritten: 1, rowsInstalled: 4 });
    expectConsistent(store);
  });

  it('is indexed and queued for expiry afterwards, also if the node crashes first', () => {
    const first = open();
    const rows: Row[] = [...someRows(100), ['brief', 5, withExpiry(value, ExpiryKind.at, 1_000)]];
    take(first.store, rows);
    first.runtime.settle();
    expect([indexed(first.store), first.store.past.unindexed.size]).toEqual([[], partitions]);
    const second = open(first.runtime.crash(0));
    index(second);
    const { store } = open(second.runtime.crash(0));
    expect([indexed(store), store.past.unindexed.size]).toEqual([rows.map(([key]) => key).sort(), 0]);
    expect([...store.past.due.places('', 2_000)].map(keyAt)).toEqual(['brief']);
  });

  it('is indexed although its rows are being removed, because a crash brings them back', () => {
    const first = open();
    const rows = someRows(20);
    take(first.store, rows);
    first.runtime.settle();
    const second = openStore(first.runtime.crash(0), { digestDepth: 2, checkpointSliceKeys: 1 });
    for (const partition of all) second.store.versions.discard(partition, null, 100);
    index(second);
    const { store } = open(second.runtime.crash(0));
    expect([stored(store), indexed(store)]).toEqual([rows, rows.map(([key]) => key).sort()]);
  });

  it('leaves no index rows behind if its move is abandoned', () => {
    const opened = open();
    const { store, runtime } = opened;
    take(store, someRows(20));
    const leftovers = new Leftovers({
      store,
      topology: { full: { gone: [] }, partitionsWhere: () => all },
      pacer: { whenFree: (action) => (action(), true), spent() {} },
    });
    for (let step = 0; step < 3; step++) {
      leftovers.tick();
      runtime.advance(2_000);
    }
    index(opened);
    expect({ rows: stored(store), index: indexed(store) }).toEqual({ rows: [], index: [] });
  });

  it.each(['nothing', 'a crash', 'a corrupt run', 'a missing run'])(
    'is sorted on disk once its keys fill their memory, and indexed despite %s',
    (mishap) => {
      const options = { overlayBytesMax: 1_000, checkpointSliceKeys: 2 };
      let opened = open(undefined, options);
      const { table } = opened.runtime.store;
      const runs = () => [...opened.runtime.store.table.keys()].filter((key) => key.startsWith('r'));
      const rows = someRows(200).map(([key, version]): Row => [key, version, withExpiry(value, ExpiryKind.at, 1_000)]);
      for (let at = 0; at < rows.length; at += 10) take(opened.store, rows.slice(at, at + 10));
      opened.runtime.settle();
      expect([stored(opened.store).length, indexed(opened.store), runs().length > 20]).toEqual([200, [], true]);
      if (mishap === 'a crash') opened = open(opened.runtime.crash(0), options);
      if (mishap === 'a corrupt run') table.set(runs()[0], Buffer.from('corrupt'));
      if (mishap === 'a missing run') table.delete(runs().at(-1));
      index(opened);
      const keys = rows.map(([key]) => key).sort();
      expect([indexed(opened.store), runs()]).toEqual([keys, []]);
      expect([...opened.store.past.due.places('', 2_000)].map(keyAt)).toEqual(keys);
    },
  );

  it('is either wholly before a recovery point or after it', () => {
    for (let steps = 0; steps < 8; steps++) {
      const { store, owner, runtime } = open();
      const dataRows = () => [...runtime.store.table.keys()].filter((key) => key.startsWith('d')).length;
      const first = someRows(20).slice(0, 10);
      const second = someRows(20).slice(10);
      let rest: { rows: number; isDigested: boolean; resume: () => void } | undefined;
      owner.commit('a', 1, 'x');
      store.atRest(
        (_rest, resume) => (rest = { rows: dataRows(), isDigested: stored(store).length === dataRows(), resume }),
      );
      for (let i = 0; i < steps; i++) runtime.step();
      take(store, first);
      runtime.settle();
      take(store, second);
      runtime.settle();
      expect(rest).toMatchObject({ rows: dataRows(), isDigested: true });
      rest?.resume();
      runtime.settle();
      runtime.settle();
      expect(dataRows()).toBe(21);
    }
  });

  it('keeps rows, digests and index consistent amid commits, removals, checkpoints and crashes', async () => {
    const key = fc.nat(24).map((i) => `k${i}`);
    const action = fc.oneof(
      fc.record({ block: fc.uniqueArray(key, { maxLength: 8 }), age: fc.nat(3) }),
      fc.record({ commit: key }),
      fc.record({ discard: fc.nat(partitions - 1) }),
      fc.record({ steps: fc.nat(6) }),
      fc.constant({ checkpoint: true }),
      fc.record({ crashAfter: fc.nat(4), keepsBatch: fc.boolean() }),
    );
    const property = fc.property(fc.array(action, { maxLength: 40, size: 'max' }), (actions) => {
      const options = { overlayBytesMax: 6_000, checkpointSliceKeys: 2, digestDepth: 1 };
      let opened = open(undefined, options);
      for (const [i, each] of actions.entries()) {
        const { store, owner, runtime } = opened;
        const version = 10 + i;
        const valueAt = (at: number) => (at % 4 === 0 ? null : `v${at}`);
        if ('block' in each) {
          const text = valueAt(version - each.age);
          take(
            store,
            each.block.map((name) => [name, version - each.age, text === null ? null : Buffer.from(text)]),
          );
        } else if ('commit' in each) owner.commit(each.commit, version, valueAt(version));
        else if ('discard' in each) store.versions.discard(each.discard, null, 100);
        else if ('steps' in each) for (let step = 0; step < each.steps; step++) runtime.step();
        else if ('checkpoint' in each) store.atRest((_rest, resume) => resume());
        else runtime.crashAfter(each.crashAfter, prefix(Number(each.keepsBatch)));
        if (runtime.dead) opened = open(runtime.store, options);
        expectConsistent(opened.store);
      }
      opened.runtime.advance(2_000);
      opened = open(opened.runtime.crash(0), options);
      index(opened);
      expectConsistent(opened.store);
      expect(indexed(opened.store)).toEqual(expect.arrayContaining(stored(opened.store).map(([name]) => name)));
    });
    await fc.assert(property, { numRuns: 60, seed: 1 });
  });
});

it('the first index has the rows that were being removed, wherever a crash interrupts its checkpoint', () => {
  const rowCounts = new Set<number>();
  for (let effects = 0; effects < 30; effects++) {
    const { store, owner, runtime } = openStore(new MemoryDisk(), { digestDepth: 2 });
    for (let i = 0; i < 8; i++) store.install(partitionOf(`k${i}`), `k${i}`, 10, value);
    owner.commit('a', 11, 'x');
    runtime.advance(2_000);
    store.format.raise(3, () => {});
    while (store.format.level < 3) runtime.step();
    for (const partition of all) store.versions.discard(partition, null, 100);
    expect(store.past.isIndexed).toBe(false);
    store.past.tick();
    runtime.crashAfter(effects, prefix(1));
    runtime.advance(2_000);
    const again = open(runtime.dead ? runtime.store : runtime.crash(0)).store;
    again.past.tick();
    expect(indexed(again)).toEqual(expect.arrayContaining(stored(again).map(([key]) => key)));
    rowCounts.add(stored(again).length);
  }
  expect(rowCounts.size).toBeGreaterThan(1);
});

it.each(['discarded', 'replaced'])('a crash restores the expiry of a row that was %s during a checkpoint', (how) => {
  const queuedAfterCrash = new Set<string>();
  for (let effects = 0; effects < 14; effects++) {
    const { store, owner, runtime } = open();
    store.install(partitionOf('brief'), 'brief', 5, withExpiry(value, ExpiryKind.at, 1_000));
    runtime.advance(5_000);
    owner.commit('a', 11, 'x');
    // A checkpoint calls this right after its freeze.
    vi.spyOn(owner, 'persist').mockImplementationOnce(() => {
      if (how === 'discarded') store.versions.discard(partitionOf('brief'), null, 100);
      else store.install(partitionOf('brief'), 'brief', 20, value);
      for (const place of store.past.due.places('', 2_000)) store.past.due.confirm(place);
      runtime.crashAfter(effects, prefix(1));
      return [];
    });
    runtime.advance(5_000);
    const again = open(runtime.dead ? runtime.store : runtime.crash(0)).store;
    if (again.head('brief')?.version === 5)
      queuedAfterCrash.add([...again.past.due.places('', 2_000)].map(keyAt).join());
  }
  expect([...queuedAfterCrash]).toEqual(['brief']);
});

it('sorted runs return all strings in order, in bounded steps', () => {
  const runs = new SortedRuns();
  const texts = Array.from({ length: 10_000 }, (_, i) => String((i * 7_919) % 9_001));
  for (const text of texts.slice(1_000)) runs.add(text);
  const sorted = texts.slice(0, 1_000).sort();
  runs.addRun(Array.from({ length: 100 }, (_, i) => sorted.slice(10 * i, 10 * i + 10)).values());
  const steps: string[][] = [];
  for (let step = runs.take(300); step.length > 0; step = runs.take(300)) steps.push(step);
  expect(steps.flat()).toEqual(texts.toSorted());
  expect(Math.max(...steps.map((step) => step.length))).toBeLessThanOrEqual(310);
});

it('sorted runs give full batches even if their strings do not interleave, as those of families do', () => {
  const texts = Array.from({ length: 50_000 }, (_, i) => String(1e6 + i));
  const runs = new SortedRuns();
  for (const text of texts.slice(0, 40_000).reverse()) runs.add(text);
  runs.addRun([texts.slice(40_000, 40_001), [], texts.slice(40_001)].values());
  const batches = Array.from({ length: 11 }, () => runs.take(5_000));
  expect(batches.map(({ length }) => length)).toEqual([...Array(10).fill(5_000), 0]);
  expect(batches.flat().join()).toBe(texts.join());
});
