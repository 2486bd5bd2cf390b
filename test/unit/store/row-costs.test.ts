/** The shortcuts that keep the store's work in proportion to the changes, and the conditions that make them safe. */
import { describe, expect, it, vi } from 'vitest';
import { BlockWriter } from '../../../client/formats/blocks/block.ts';
import { encodeKey } from '../../../client/keys/keys.ts';
import { slotOf } from '../../../node/store/hash.ts';
import { dataKeyText, holdsOnlyKey } from '../../../node/store/rows.ts';
import { partitionsWithObsoleteLists } from '../../../node/store/tombstone-sweep.ts';
import { closeStore, openStore, partitionOf, toValue } from './helpers.ts';
import { MemoryDisk, prefix } from './memory-runtime.ts';

function open(disk = new MemoryDisk(), level = 5, options = {}) {
  const opened = openStore(disk, { digestDepth: 1, checkpointSliceKeys: 100, ...options });
  opened.store.format.raise(level, () => {});
  opened.runtime.settle();
  return opened;
}

function checkpoint({ store, runtime }) {
  store.atRest((_rest, resume) => resume());
  runtime.settle();
}

function install({ store }, keys, version, value) {
  for (const key of keys) store.install(partitionOf(key), key, version, toValue(value));
}

function takeBlock({ store: { blocks }, runtime }, keys, version, value) {
  const writer = new BlockWriter();
  for (const key of keys.toSorted().sort((a, b) => slotOf(a) - slotOf(b)))
    writer.add(partitionOf(key), key, version, toValue(value));
  blocks.take(blocks.check(writer.take()), () => {});
  runtime.settle();
}

describe('a sweep', () => {
  const keys = Array.from({ length: 400 }, (_, i) => `secret-${i}-0`);
  const deleted = keys.slice(0, 40);
  const listsOn = (disk) => [...disk.table.keys()].filter((name) => name.startsWith('x'));

  function withTombstones(level = 5, options = {}) {
    const opened = open(undefined, level, options);
    install(opened, keys, 5, 'value');
    install(opened, deleted, 10, null);
    checkpoint(opened);
    return opened;
  }

  function sweep({ store }, collected) {
    store.versions.collect(0, collected);
    const total = { rows: 0, removed: 0 };
    let after = null;
    do {
      const step = store.sweep(0, after, 7);
      total.rows += step.rows;
      total.removed += step.removed;
      ({ after } = step);
    } while (after !== null);
    return total;
  }

  it('reads only the tombstones, also after a restart and while deletions go on', () => {
    const opened = open(closeStore(withTombstones()));
    install(opened, keys.slice(40, 45), 20, null);
    install(opened, keys.slice(45, 50), 30, null);
    checkpoint(opened);
    install(opened, keys.slice(50, 60), 40, null);
    const first = sweep(opened, 20);
    expect(first.removed).toBe(45);
    expect(first.rows).toBeLessThan(60);
    checkpoint(opened);
    const second = sweep(opened, 40);
    expect(second.removed).toBe(15);
    expect(second.rows).toBeLessThan(30);
    expect(listsOn(closeStore(opened))).toEqual([]);
  });

  it('finds the tombstones of a block by key', () => {
    const opened = open();
    takeBlock(opened, keys.slice(40), 5, 'value');
    takeBlock(opened, deleted, 10, null);
    expect(sweep(opened, 10)).toEqual({ removed: 40, rows: 43 });
  });

  it.each([false, true])('keeps listed keys that have a newer version (checkpoint: %s)', (isWritten) => {
    const opened = withTombstones();
    install(opened, [keys[0]], 15, 'again');
    install(opened, [keys[1]], 30, null);
    if (isWritten) checkpoint(opened);
    sweep(opened, 20);
    expect(opened.store.head(keys[0])?.version).toBe(15);
    expect(opened.store.head(keys[1])?.version).toBe(30);
  });

  it('keeps a tombstone until it has replaced the value in the table', () => {
    const opened = withTombstones();
    install(opened, [keys[0]], 12, 'again');
    checkpoint(opened);
    install(opened, [keys[0]], 14, null);
    sweep(opened, 20);
    expect(opened.store.head(keys[0])?.version).toBe(14);
  });

  it('writes no lists below level 5, and finds those tombstones afterwards', () => {
    const disk = closeStore(withTombstones(4));
    expect(listsOn(disk)).toEqual([]);
    const opened = open(disk);
    install(opened, keys.slice(40, 90), 30, null);
    checkpoint(opened);
    expect(sweep(opened, 20).removed).toBe(40);
    expect(sweep(opened, 30).rows).toBeLessThan(60);
  });

  it.each([
    ['lost', (table, name) => table.delete(name)],
    ['damaged', (table, name) => (table.get(name)[12] ^= 1)],
  ])('finds the tombstones of a %s list', (_how, harm) => {
    const disk = closeStore(withTombstones());
    harm(disk.table, listsOn(disk)[0]);
    const opened = open(disk);
    expect(sweep(opened, 20).removed).toBe(40);
    expect(listsOn(closeStore(opened))).toEqual([]);
  });

  it('continues by key after a crash at any point of its checkpoint', () => {
    const clean = closeStore(withTombstones());
    for (let effects = 0, isDead = true; isDead; effects++) {
      const first = open(Object.assign(new MemoryDisk(), { table: new Map(clean.table) }), 5, {
        checkpointSliceKeys: 10,
      });
      sweep(first, 20);
      first.runtime.crashAfter(effects, prefix(0));
      checkpoint(first);
      isDead = first.runtime.dead;
      const second = open(first.runtime.crash(0));
      const { versions } = second.store;
      const isInterrupted = versions.tombstones.collected(0) > 0 && listsOn(second.runtime.store).length > 0;
      expect(partitionsWithObsoleteLists(versions)).toEqual(isInterrupted ? [0] : []);
      expect(sweep(second, 20).rows).toBeLessThan(50);
      expect(versions.tombstones.keptTotal).toBe(0);
    }
  });

  it('removes the lists of keys that were all written again', () => {
    const opened = withTombstones();
    expect(partitionsWithObsoleteLists(opened.store.versions)).toEqual([]);
    install(opened, deleted, 20, 'again');
    checkpoint(opened);
    expect(partitionsWithObsoleteLists(opened.store.versions)).toEqual([0]);
    sweep(opened, 0);
    expect(partitionsWithObsoleteLists(opened.store.versions)).toEqual([]);
    expect(listsOn(closeStore(opened))).toEqual([]);
  });

  it('has its keys only in the part of a row that encryption covers', () => {
    const [name] = listsOn(closeStore(withTombstones()));
    expect(name).not.toContain('secret');
    expect(holdsOnlyKey(Buffer.from(name, 'latin1'))).toBe(false);
  });
});

describe.each([20, 600])('the gap in a family of %i keys', (size) => {
  const member = (i) => encodeKey([['log'], 10_000 + i]);
  const members = (count, indexOf) => Array.from({ length: count }, (_, i) => member(indexOf(i)));

  function filled() {
    const opened = open();
    install(
      opened,
      members(size, (i) => 2 * i),
      5,
      'value',
    );
    checkpoint(opened);
    return opened;
  }

  function expectNoticed({ store, runtime }, key) {
    runtime.store.hidden.add(dataKeyText(partitionOf(key), slotOf(key), key));
    expect(store.syncState.count).toBe(0);
    store.entry(key);
    expect(store.syncState.isInSync(partitionOf(key))).toBe(false);
  }

  it('is confirmed once at each end', () => {
    const opened = filled();
    const range = vi.spyOn(opened.store.versions.table, 'range');
    install(
      opened,
      members(200, (i) => (i % 2 === 0 ? 2_000 + i : -i)),
      6,
      'value',
    );
    expect(range.mock.calls.length).toBeLessThanOrEqual(5);
  });

  it.each([10, 12])('ends at the neighbour %i', (neighbour) => {
    const opened = filled();
    opened.store.entry(member(11));
    expectNoticed(opened, member(neighbour));
  });

  it('is forgotten when a checkpoint has written into it', () => {
    const opened = filled();
    install(opened, [member(2_000)], 6, 'value');
    checkpoint(opened);
    expectNoticed(opened, member(2_000));
  });

  it('is forgotten when a block has written into it', () => {
    const opened = filled();
    opened.store.entry(member(2_000));
    takeBlock(opened, [member(2_001)], 6, 'value');
    expectNoticed(opened, member(2_001));
  });
});

describe('a checkpoint that is due by the clock', () => {
  /** Writes every 100 ms, and returns the time until the first checkpoint. */
  function firstCheckpointMs(write, opened = open(undefined, 5, { overlayBytesMax: 4_096_000 })) {
    let tenths = 0;
    for (; opened.store.stats.checkpoints === 0 && tenths < 1_000; opened.runtime.advance(100)) write(opened, ++tenths);
    return 100 * tenths;
  }
  const newKey = (opened, i) => install(opened, [`key${i}`], i, 'value');

  it('waits for twenty intervals or a minute while new keys arrive', () => {
    expect(firstCheckpointMs(newKey)).toBe(20_000);
    expect(
      firstCheckpointMs(newKey, open(undefined, 5, { overlayBytesMax: 4_096_000, checkpointIntervalMs: 10_000 })),
    ).toBe(60_000);
  });

  it('does not wait for writes to the same key, nor after the writes have ended', () => {
    expect(firstCheckpointMs((opened, i) => install(opened, ['key'], i, 'value'))).toBe(1_000);
    expect(firstCheckpointMs((opened, i) => i <= 31 && newKey(opened, i))).toBe(3_500);
  });

  it('begins when the replay reaches its bound, even if the overlay is nearly empty', () => {
    const write = (opened, i) => {
      newKey(opened, i);
      for (let j = 0; j < 49; j++) install(opened, ['hot'], 100 * i + j, 'value');
    };
    expect(firstCheckpointMs(write)).toBe(4_000);
  });

  it('does not wait after a replay', () => {
    const { owner, runtime } = open();
    owner.commit('key', 1, 'value');
    runtime.settle();
    expect(firstCheckpointMs(newKey, open(runtime.crash(0)))).toBe(1_000);
  });
});

describe('spare journal files', () => {
  const options = { journalSegmentBytes: 2 ** 20 };

  /** Each start begins a segment, and the checkpoint frees them all. */
  function withSpares() {
    let opened = open(undefined, 5, options);
    for (let i = 1; i <= 6; i++) {
      opened.owner.commit('key', i, 'value');
      opened.runtime.settle();
      opened = open(opened.runtime.crash(0), 5, options);
    }
    checkpoint(opened);
    expect(opened.runtime.store.logs.size).toBe(6);
    return opened;
  }

  it('are removed down to four when the journal is idle, which loses no later write', () => {
    const { runtime, owner } = withSpares();
    runtime.advance(40_000);
    expect(runtime.store.logs.size).toBe(4);
    owner.commit('key', 9, 'value');
    runtime.settle();
    expect(open(runtime.crash(0), 5, options).owner.replayed).toHaveLength(1);
  });

  it('are removed at once when the disk is full', () => {
    const { runtime } = withSpares();
    runtime.disk.shortage = () => 'full';
    runtime.settle();
    expect(runtime.store.logs.size).toBe(4);
  });

  it('are removed when the store closes', () => expect(closeStore(withSpares()).logs.size).toBe(4));
});
