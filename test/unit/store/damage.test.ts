/** What a store does about rows that are not as they were: a little in each turn, and nothing half. */
import { describe, expect, it } from 'vitest';
import type { Key } from '../../../client/wire/messages/transaction.ts';
import { openStore, toValue, type Opened } from './helpers.ts';

const partition = 2;
const keys = Array.from({ length: 3_000 }, (_, i): Key => `${i}f`);
const [rotten, lost, covered] = [keys[17], keys[1_700], keys[2_900]] as [Key, Key, Key];

/** A row of one partition is damaged, another is gone, a third is damaged and about to be replaced. Some are tombstones. */
function damaged(options = {}): Opened {
  const opened = openStore(undefined, options);
  for (const [i, key] of keys.entries()) opened.store.install(partition, key, 5, toValue(i % 10 === 7 ? null : `of ${key}`));
  opened.store.versions.collect(partition, 3);
  opened.runtime.advance(2_000);
  const disk = opened.runtime.crash(0);
  const nameOf = (key: Key): string => [...disk.table.keys()].find((name) => name.startsWith('d') && name.slice(5) === key) as string;
  disk.table.set(nameOf(rotten), Buffer.from('rotten'));
  disk.table.set(nameOf(covered), Buffer.from('rotten too'));
  disk.table.delete(nameOf(lost));
  const again = openStore(disk, options);
  again.store.install(partition, covered, 9, toValue('newer'));
  return again;
}

const isConsistent = ({ store }: Opened): boolean => Buffer.compare(store.tree.leaves(partition), store.rebuildLeaves(partition)) === 0;

function mend(opened: Opened): number {
  let turns = 0;
  for (; opened.store.syncState.damaged.size > 0; turns++) opened.store.flush();
  opened.runtime.settle();
  return turns;
}

describe('a partition with damage', () => {
  it('is out of sync at once, mended in several turns, and then told to whoever gathers evidence', () => {
    const opened = damaged();
    const { store } = opened;
    let told = 0;
    expect(store.entry(rotten)).toBeUndefined();
    store.syncState.onOutOfSync = () => told++;
    expect([store.syncState.isInSync(partition), [...store.syncState.damaged], store.versions.tombstones.collected(partition)]).toEqual([false, [partition], 0]);
    expect(mend(opened)).toBeGreaterThan(2);
    expect([told, isConsistent(opened), store.syncState.isInSync(partition)]).toEqual([1, true, false]);
    expect([rotten, lost].map((key) => store.head(key))).toEqual([undefined, undefined]);
    expect(store.versions.tombstones.kept(partition)).toBe(keys.filter((key, i) => i % 10 === 7 && ![rotten, lost, covered].includes(key)).length);
    for (const key of [rotten, lost]) expect(store.install(partition, key, 5, toValue(`of ${key}`))).toBe(true);
    expect(isConsistent(opened)).toBe(true);
  });

  it('is mended to its end though its rows are read in each turn', () => {
    const opened = damaged();
    const { store, runtime: { store: { table } } } = opened;
    // Wherever the mending has come to, one of them lies further on.
    for (const name of [...table.keys()].filter((each, i) => each.startsWith('d') && i % 50 === 0)) table.set(name, Buffer.from('rotten'));
    let turns = 0;
    do {
      for (const _row of store.rows(partition, null));
      store.flush();
      opened.runtime.settle();
    } while (store.syncState.damaged.size > 0 && ++turns < 100);
    expect([store.syncState.damaged.size, isConsistent(opened), store.head(rotten)]).toEqual([0, true, undefined]);
  });

  it('counts its tombstones right whatever is written meanwhile', () => {
    const opened = damaged();
    const { store } = opened;
    store.entry(rotten);
    for (let i = 0; store.syncState.damaged.size > 0; i++) {
      for (const [n, key] of keys.slice(i * 100, i * 100 + 60).entries()) store.install(partition, key, 20 + i, toValue(n % 2 === 0 ? null : 'x'));
      if (i % 2 === 1) opened.runtime.advance(500);
      store.flush();
    }
    const rows = [...store.rows(partition, null)];
    expect([isConsistent(opened), store.versions.tombstones.kept(partition)]).toEqual([true, rows.filter(([, { tombstone }]) => tombstone).length]);
    opened.runtime.advance(2_000);
    const last = openStore(opened.runtime.crash(0));
    expect([isConsistent(last), last.store.versions.tombstones.kept(partition)]).toEqual([true, rows.filter(([, { tombstone }]) => tombstone).length]);
  });

  it.each([0, 1, 2, 3, 4, 5, 6])('is mended to its end after a crash in between (%i steps)', (steps) => {
    const opened = damaged();
    opened.store.entry(rotten);
    for (let i = 0; i < steps; i++) opened.runtime.step();
    const again = openStore(opened.runtime.crash(0));
    again.store.entry(rotten);
    expect([again.store.syncState.isInSync(partition), [...again.store.syncState.damaged], again.store.versions.tombstones.collected(partition)]).toEqual([false, [partition], 0]);
    mend(again);
    expect([isConsistent(again), again.store.head(lost)]).toEqual([true, undefined]);
    again.runtime.advance(2_000);
    const last = openStore(again.runtime.crash(0));
    expect([last.store.syncState.isInSync(partition), [...last.store.syncState.damaged], isConsistent(last)]).toEqual([false, [], true]);
  });

  it('is gone through anew if more damage is found behind its back', () => {
    const opened = damaged();
    const { store } = opened;
    store.entry(rotten);
    store.flush();
    store.markOutOfSync(partition, 'of a test');
    expect(mend(opened)).toBeGreaterThan(2);
    expect(isConsistent(opened)).toBe(true);
  });
});

describe('a large branch with damage', () => {
  const oneBranch = { digestDepth: 1 };

  it('is repaired in steps, and keeps what is written between them', () => {
    const opened = damaged(oneBranch);
    const { store, runtime } = opened;
    const [[early]] = store.rows(partition, null);
    const name = [...runtime.store.table.keys()].find((each) => each.startsWith('d') && each.slice(5) === early);
    runtime.store.table.set(name, Buffer.from('rotten'));
    runtime.idle = () => {};
    store.markOutOfSync(partition, 'of a test');
    store.flush();
    expect(store.syncState.damaged).toContain(partition);
    store.install(partition, early, 30, toValue('new'));
    for (const key of keys.slice(100, 300)) store.install(partition, key, 20, null);
    store.atRest((_rest, resume) => resume());
    runtime.settle();
    store.check(partition + 1, 0, 10);
    expect(mend(opened)).toBe(2);
    for (const each of [opened, openStore(runtime.crash(0), oneBranch)]) {
      const { isTrue, tombstones } = each.store.check(partition, 0);
      expect(isTrue).toBe(true);
      expect(each.store.versions.tombstones.kept(partition)).toBe(tombstones);
      expect(each.store.entry(early)?.version).toBe(30);
    }
  });

  it.each([1, 2])('is repaired after a crash that follows step %i', (steps) => {
    const { store, runtime } = damaged(oneBranch);
    runtime.idle = () => {};
    store.entry(rotten);
    for (let i = 0; i < steps; i++) store.flush();
    runtime.settle();
    expect(store.syncState.damaged).toContain(partition);
    const again = openStore(runtime.crash(0), oneBranch);
    mend(again);
    expect(again.store.check(partition, 0)).toMatchObject({ isTrue: true, damaged: [] });
    expect(again.store.syncState.isInSync(partition)).toBe(false);
  });
});

describe('a table whose tree is damaged', () => {
  const hide = ({ runtime }: Opened, key: Key): void => void runtime.store.hidden.add([...runtime.store.table.keys()].find((name) => name.startsWith('d') && name.slice(5) === key) as string);

  it('stops the node when what was taken out is there still, and says how to replace it', () => {
    const opened = damaged();
    expect(opened.store.entry(rotten)).toBeUndefined();
    hide(opened, rotten);
    opened.store.flush();
    expect(() => opened.runtime.settle()).toThrow(/the data table is damaged: a (row that was removed from it is still there|stored row is not found by its key, or appears twice)\. Move its data directory away.*"code":"corrupt-table"/);
  });

  it('stops the node when a row that is there is not found by its key, twice', () => {
    const opened = damaged();
    hide(opened, keys[40] as Key);
    const branches = opened.store.tree.leavesPerPartition / 16;
    for (let branch = 0; branch < branches; branch++) opened.store.check(partition, branch);
    expect(opened.store.syncState.isInSync(partition)).toBe(false);
    expect(() => mend(opened)).toThrow(/the data table is damaged: a stored row is not found by its key, or appears twice\. Move its data directory away.*"code":"corrupt-table"/);
  });

  it('stops the node when what was mended is damaged again and again', () => {
    const opened = damaged();
    const { table } = opened.runtime.store;
    const again = (): void => {
      opened.store.markOutOfSync(partition, 'rows were missing');
      mend(opened);
    };
    again();
    for (let i = 0; i < 4; i++) {
      // Where nothing is found that does not count.
      again();
      table.delete([...table.keys()].find((name) => name.startsWith('d') && name.slice(5) === keys[100 + i]) as string);
      again();
    }
    expect(() => opened.store.markOutOfSync(partition, 'rows were missing')).toThrow(/a partition was repaired 5 times, and again rows were missing\. Move its data directory away.*"code":"corrupt-table"/);
  });
});

describe('deleted keys', () => {
  const few = keys.slice(0, 50);

  it('are swept past a tombstone that is damaged', () => {
    const opened = openStore();
    for (const key of few) opened.store.install(partition, key, 5, null);
    opened.runtime.advance(2_000);
    const disk = opened.runtime.crash(0);
    const row = disk.table.get([...disk.table.keys()].find((name) => name.startsWith('d') && name.slice(5) === rotten) as string) as Buffer;
    row[6] = (row[6] as number) ^ 1;
    const { store } = openStore(disk);
    store.versions.collect(partition, 10);
    expect(store.sweep(partition, null, 1_000).after).toBeNull();
    expect([...store.syncState.damaged]).toEqual([partition]);
  });

  it('may be written again where their count was damaged, before they are counted anew', () => {
    const opened = openStore();
    for (const [i, key] of few.entries()) opened.owner.commit(key, i + 1, null);
    opened.runtime.advance(2_000);
    for (const [i, key] of few.entries()) opened.owner.commit(key, i + 100, 'again');
    opened.runtime.settle();
    const disk = opened.runtime.crash(0);
    const row = disk.table.get([...disk.table.keys()].find((name) => name.startsWith('t') && name.charCodeAt(2) === partition) as string) as Buffer;
    row[5] = (row[5] as number) ^ 1;
    // So small that a checkpoint begins with the start.
    const again = openStore(disk, { overlayBytesMax: 10_000 });
    again.runtime.advance(3_000);
    expect([again.store.versions.tombstones.kept(partition), isConsistent(again)]).toEqual([0, true]);
    const last = openStore(again.runtime.crash(0));
    expect(last.store.versions.tombstones.kept(partition)).toBe(0);
  });
});

it('discarding a partition reports a row of another one, and keeps the true row', () => {
  const disk = damaged().runtime.crash(0);
  const key = keys[0] as Key;
  const name = [...disk.table.keys()].find((each) => each.startsWith('d') && each.slice(5) === key) as string;
  disk.table.set(`d\0\x03${name.slice(3)}`, disk.table.get(name) as Buffer);
  const { store } = openStore(disk);
  expect(store.versions.discard(3, null, 10)).toEqual([]);
  expect(store.syncState.damaged).toContain(3);
  expect(store.head(key)?.version).toBe(5);
});
