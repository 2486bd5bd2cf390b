import { describe, expect, it } from 'vitest';
import { markLost, readFacts } from '../../../node/store/meta.ts';
import { bookkeepingPut, metaKey } from '../../../node/store/rows.ts';
import { SyncState } from '../../../node/store/sync-state.ts';
import { caught } from './caught.ts';
import { closeStore, identity, openStore, partitions, partitionOf, toValue } from './helpers.ts';

const inSync = ({ store }: ReturnType<typeof openStore>): boolean[] => Array.from({ length: partitions }, (_, partition) => store.syncState.isInSync(partition));

describe('a partition that arrives', () => {
  const intact = ({ store }: ReturnType<typeof openStore>): boolean[] => [0, 1, 2, 3].map((partition) => store.syncState.isIntact(partition));

  it('is intact, also after a restart, unless it has lost data that no checkpoint has restored', () => {
    const opened = openStore();
    const { syncState } = opened.store;
    syncState.markOutOfSync([1, 2], 'of a test');
    syncState.markInSync(2);
    for (const partition of [0, 0, 1, 2, 3]) syncState.markArriving(partition, true);
    syncState.markOutOfSync([3], 'of a test');
    expect([intact(opened), intact(openStore(closeStore(opened)))]).toEqual([[true, false, false, false], [true, false, false, false]]);
  });

  it('is not intact by a record of 0.6.0, which does not say so', () => {
    const record = { since: 0, why: 'of a test', doubtful: 'AQ==', damaged: [], arriving: [0] };
    const [, row] = bookkeepingPut(metaKey('doubts'), Buffer.from(JSON.stringify(record)));
    const syncState = new SyncState({ get: () => row ?? undefined }, partitions, () => 0);
    expect([syncState.isArriving(0), syncState.isIntact(0)]).toEqual([true, false]);
  });
});

describe('partitions that are out of sync', () => {
  it('count at once, are durable with the next checkpoint, and end there too', () => {
    const opened = openStore();
    expect([inSync(opened), opened.store.syncState.status]).toEqual([[true, true, true, true], null]);
    opened.store.syncState.markOutOfSync([1, 3], 'of a test');
    const status = { partitions: 2, since: 0, why: 'of a test' };
    expect([inSync(opened), opened.store.syncState.status]).toEqual([[true, false, true, false], status]);
    opened.runtime.advance(1_000);
    const again = openStore(opened.runtime.crash(0));
    expect([inSync(again), again.store.syncState.status]).toEqual([[true, false, true, false], status]);
    again.store.syncState.markInSync(3);
    again.store.syncState.markInSync(0);
    expect(inSync(again)).toEqual([true, false, true, true]);
    const still = openStore({ ...again.runtime.store, logs: new Map(again.runtime.store.logs), table: new Map(again.runtime.store.table) });
    expect(inSync(still)).toEqual([true, false, true, false]);
    again.store.syncState.markInSync(1);
    const last = openStore(closeStore(again));
    expect([inSync(last), last.store.syncState.status]).toEqual([[true, true, true, true], null]);
  });

  it('are not in sync on the disk before the rows are there on which that rests', () => {
    for (let batches = 0; batches < 6; batches++) {
      const opened = openStore();
      opened.store.syncState.markOutOfSync([2], 'of a test');
      opened.runtime.advance(1_000);
      for (const text of 'abcdefghijk') opened.store.install(partitionOf(`${text}2`), `${text}2`, 7, toValue(text));
      opened.store.syncState.markInSync(2);
      const before = opened.runtime.batches.length;
      opened.runtime.advance(999);
      for (let i = 0; i < 1_000 && opened.runtime.batches.length < before + batches; i++) {
        opened.runtime.advance(opened.runtime.step() ? 0 : 1);
      }
      const again = openStore(opened.runtime.crash(0));
      if (!again.store.syncState.isInSync(2)) continue;
      expect([...'abcdefghijk'].filter((text) => again.store.head(`${text}2`) === undefined)).toEqual([]);
    }
  });

  it('are on the disk as soon as the damaged row is gone from it, whatever a checkpoint is about to write', () => {
    const opened = openStore();
    opened.store.syncState.markOutOfSync([3], 'of a test');
    for (const text of 'abcdefghijk') opened.store.install(2, `${text}2`, 7, toValue(text));
    const disk = closeStore(opened);
    const [name, row] = [...disk.table].find(([key]) => key.endsWith('a2')) as [string, Buffer];
    disk.table.set(name, Buffer.from(row.map((byte, i) => (i === row.length - 1 ? byte ^ 1 : byte))));
    for (let steps = 0; steps < 12; steps++) {
      const again = openStore({ ...disk, logs: new Map(disk.logs), table: new Map(disk.table) });
      again.store.syncState.markInSync(3);
      again.store.install(partitionOf('z1'), 'z1', 9, toValue('z'));
      again.runtime.advance(1_000);
      for (let i = 0; i < steps % 4; i++) again.runtime.step();
      expect([again.store.head('a2'), again.store.syncState.isInSync(2)]).toEqual([undefined, false]);
      for (let i = 0; i < steps; i++) again.runtime.step();
      const last = openStore(again.runtime.crash(0));
      if (last.store.head('a2') === undefined) expect(last.store.syncState.isInSync(2)).toBe(false);
    }
  });

  it('tell whoever gathers evidence that it must begin again, also where they were already', () => {
    const { store } = openStore();
    const told: number[] = [];
    store.syncState.onOutOfSync = (partition) => told.push(partition);
    store.syncState.markOutOfSync([1], 'of a test');
    store.syncState.markOutOfSync([1, 2], 'of a test');
    expect(told).toEqual([1, 1, 2]);
  });

  it('with a damaged row keep the store from opening', () => {
    const opened = openStore();
    opened.store.syncState.markOutOfSync([1], 'of a test');
    const disk = closeStore(opened);
    const row = disk.table.get('mdoubts') as Buffer;
    for (let bit = 0; bit < row.length * 8; bit++) {
      const damaged = Buffer.from(row);
      damaged[bit >> 3] = (damaged[bit >> 3] as number) ^ (1 << (bit & 7));
      disk.table.set('mdoubts', damaged);
      expect(caught(() => openStore(disk)).code).toBe('corrupt-table');
    }
  });
});

describe('a store that is marked as lost', () => {
  it('says so, durably, and why', () => {
    const opened = openStore();
    opened.store.install(1, 'a', 1, toValue('x'));
    closeStore(opened);
    let done: Error | undefined | null = null;
    markLost(opened.runtime.disk, { above: 7, why: 'of a test' }, (error) => (done = error));
    opened.runtime.settle();
    expect(done).toBeUndefined();
    const table = opened.runtime.disk.openTable();
    expect(readFacts(table, identity)).toMatchObject({ incarnation: opened.store.incarnation, lost: { above: 7, why: 'of a test' } });
  });

  it('reports that the mark could not be written', () => {
    const opened = openStore();
    closeStore(opened);
    opened.runtime.tableError = new Error('no room');
    let done: Error | undefined | null = null;
    markLost(opened.runtime.disk, { above: 7, why: 'of a test' }, (error) => (done = error));
    opened.runtime.settle();
    expect(done).toMatchObject({ message: 'no room' });
  });

  it('are in sync in a store that nobody else can help, for what it has lost is accepted', () => {
    const opened = openStore();
    opened.store.syncState.markOutOfSync([2], 'of a test');
    closeStore(opened);
    markLost(opened.runtime.disk, { above: 7, why: 'of a test', isFinal: true }, () => {});
    opened.runtime.settle();
    expect(inSync(openStore(opened.runtime.store))).toEqual([true, true, true, true]);
  });

  it('has another history than before if nobody else can help, until the cluster knows', () => {
    const opened = openStore();
    expect(opened.store.ownIdentity.isRewritten).toBe(false);
    closeStore(opened);
    markLost(opened.runtime.disk, { above: 7, why: 'of a test', isFinal: true }, () => {});
    opened.runtime.settle();
    const restored = openStore(opened.runtime.store);
    const again = openStore(closeStore(restored));
    expect([restored.store.ownIdentity.isRewritten, again.store.ownIdentity.isRewritten]).toEqual([true, true]);
    again.store.ownIdentity.endRewriting();
    again.runtime.settle();
    expect(openStore(closeStore(again)).store.ownIdentity.isRewritten).toBe(false);
  });
});
