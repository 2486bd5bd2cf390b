/** The key filter saves the reads for new keys, and never hides a key. */
import { describe, expect, it } from 'vitest';
import { BlockWriter } from '../../../client/formats/blocks/block.ts';
import { encodeKey } from '../../../client/keys/keys.ts';
import { xxh32 } from '../../../client/wire/placement/xxh32.ts';
import { GrowingBloom } from '../../../node/store/filter/growing-bloom.ts';
import { slotOf } from '../../../node/store/hash.ts';
import { readPage } from '../../../node/store/history/pages.ts';
import { dataKeyText, digestKey } from '../../../node/store/rows.ts';
import { closeStore, openStore, partitionOf, partitions, toValue } from './helpers.ts';
import { MemoryDisk } from './memory-runtime.ts';

const segmentSizes = { rowsPerFence: 4, largeLeafRows: 16, rowsPerStep: 40 };
const upTo = (count) => Array.from({ length: count }, (_, i) => i);
const plain = (i) => encodeKey(['plain', i]);
const member = (i) => encodeKey([['log'], i]);
const placeOf = (key) => dataKeyText(partitionOf(key), slotOf(key), key);

function open(disk = new MemoryDisk(), options = {}) {
  const sizes = { digestDepth: 1, checkpointSliceKeys: 500, headCacheEntries: 200, segmentSizes };
  const opened = openStore(disk, { ...sizes, ...options });
  opened.store.format.raise(6, () => {});
  opened.runtime.settle();
  return opened;
}

function install({ store }, keys, version = 5, value = 'value') {
  for (const key of keys) store.install(partitionOf(key), key, version, toValue(value), 'commit');
}

function checkpoint({ store, runtime }) {
  while (store.versions.segments.hasWork) store.flush();
  store.atRest((_rest, resume) => resume());
  runtime.settle();
}

function diskWith(keys) {
  const opened = open();
  install(opened, keys);
  checkpoint(opened);
  return closeStore(opened);
}

/** Counts the lookups and cursors. */
function readsOf({ store }, work) {
  const { table } = store.versions;
  let reads = 0;
  for (const method of ['get', 'range']) {
    const read = table[method].bind(table);
    table[method] = (...args) => (reads++, read(...args));
  }
  work();
  delete table.get;
  delete table.range;
  return reads;
}

let lastUnused = 1_000_000;

function lookUpUnused({ store }, keyOf, count) {
  for (let i = 0; i < count; i++) store.head(keyOf(++lastUnused));
}

function load(opened, keyOf, ticks = 60) {
  lookUpUnused(opened, keyOf, 500);
  for (let i = 0; i < ticks; i++) opened.store.flush();
}

const missingOf = ({ store }, keys) => keys.filter((key) => store.head(key) === undefined);

function listed({ store }) {
  const range = { from: '', to: '\xff', first: 0, end: partitions };
  const wanted = { range, at: 99, since: null, resume: null, limit: 999, isReverse: false, withValues: true };
  return readPage(store, wanted, () => true).rows.filter((_, i) => i % 3 === 0);
}

describe.each([
  ['plain keys', plain],
  ['a large family', member],
])('with %s', (_kind, keyOf) => {
  const keys = upTo(200).map(keyOf);

  it('a new key costs no reads, also after a restart', () => {
    const fresh = open();
    install(fresh, keys);
    checkpoint(fresh);
    expect(readsOf(fresh, () => lookUpUnused(fresh, keyOf, 200))).toBeLessThan(20);
    const restarted = open(closeStore(fresh));
    expect(readsOf(restarted, () => lookUpUnused(restarted, keyOf, 200))).toBeGreaterThanOrEqual(200);
    load(restarted, keyOf);
    expect(readsOf(restarted, () => lookUpUnused(restarted, keyOf, 200))).toBeLessThan(20);
    expect([missingOf(restarted, keys), restarted.store.syncState.count]).toEqual([[], 0]);
  });

  it.each([0, 1, 200])('keys that are written while a leaf is loaded are found (cache of %i)', (headCacheEntries) => {
    const opened = open(diskWith(keys), { headCacheEntries });
    const added = upTo(20).map((i) => keyOf(-1 - i));
    for (const key of added) {
      load(opened, keyOf, 1);
      install(opened, [key]);
    }
    checkpoint(opened);
    expect(missingOf(opened, [...keys, ...added])).toEqual([]);
  });

  it('the keys of a block are found', () => {
    const opened = open();
    const writer = new BlockWriter();
    const inOrder = keys.toSorted((a, b) => (placeOf(a) < placeOf(b) ? -1 : 1));
    for (const key of inOrder) writer.add(partitionOf(key), key, 5, toValue('value'));
    opened.store.blocks.take(opened.store.blocks.check(writer.take()), () => {});
    opened.runtime.settle();
    expect(missingOf(opened, keys)).toEqual([]);
  });

  it('loading notices a vanished row at any place', () => {
    const sound = diskWith(keys.slice(0, 100));
    for (const key of keys.slice(0, 100)) {
      const row = sound.table.get(placeOf(key));
      sound.table.delete(placeOf(key));
      const opened = open(Object.assign(new MemoryDisk(), { table: new Map(sound.table), logs: new Map(sound.logs) }));
      sound.table.set(placeOf(key), row);
      load(opened, keyOf, 20);
      opened.store.head(key);
      expect(opened.store.syncState.isInSync(partitionOf(key))).toBe(false);
    }
  });
});

it('the new keys of the largest transaction need few reads even without a head cache', () => {
  const opened = open(undefined, { headCacheEntries: 0 });
  expect(readsOf(opened, () => install(opened, upTo(1_000).map(plain)))).toBeLessThan(32);
});

it('a row that damage hid from the load is found when it reappears', () => {
  const keys = upTo(5).map(member);
  const disk = diskWith(keys);
  const row = disk.table.get(placeOf(keys[2]));
  const opened = open(disk);
  lookUpUnused(opened, member, 1);
  disk.table.delete(placeOf(keys[2]));
  opened.store.flush();
  expect(opened.store.syncState.count).toBe(1);
  disk.table.set(placeOf(keys[2]), row);
  while (opened.store.syncState.damaged.size > 0) opened.store.flush();
  expect(missingOf(opened, keys)).toEqual([]);
});

it('a damaged row is noticed although its digest was rebuilt without it', () => {
  const key = plain(1);
  const disk = diskWith([key]);
  for (const place of [placeOf(key), digestKey(partitionOf(key), 0).toString('latin1')]) disk.table.get(place)[2] ^= 1;
  const { store } = open(disk);
  store.head(key);
  expect(store.stats.damagedRows).toBe(1);
});

it('a table whose rows have all vanished is not taken for a new one', () => {
  const key = plain(1);
  const disk = diskWith([key]);
  disk.table.delete(placeOf(key));
  const { store } = open(disk);
  expect([store.head(key), store.syncState.isInSync(partitionOf(key))]).toEqual([undefined, false]);
});

it('a list reads a unique value without a cursor, and finds a longer key of its family', () => {
  const opened = open();
  const values = upTo(50).map((i) => encodeKey([['email', i]]));
  install(opened, values);
  checkpoint(opened);
  expect(readsOf(opened, () => expect(listed(opened)).toEqual(values))).toBeLessThan(60);
  const longer = encodeKey([['email', 49], 'more']);
  install(opened, [longer]);
  checkpoint(opened);
  expect(listed(opened)).toEqual([...values, longer]);
});

it('the filter starts again when most keys are gone, and keeps the others', () => {
  const opened = open();
  const { versions } = opened.store;
  const kept = upTo(100).map(plain);
  const gone = upTo(1_000).map((i) => plain(100 + i));
  install(opened, kept);
  install(opened, gone, 5, null);
  checkpoint(opened);
  const bytes = versions.filter.bytes;
  for (const partition of upTo(partitions)) versions.collect(partition, 5);
  for (const key of gone) versions.remove(partitionOf(key), key);
  checkpoint(opened);
  opened.store.flush();
  expect(missingOf(opened, kept)).toEqual([]);
  load(opened, plain);
  expect(versions.filter.bytes).toBeLessThan(bytes / 4);
  expect(readsOf(opened, () => lookUpUnused(opened, plain, 200))).toBeLessThan(20);
  expect(missingOf(opened, kept)).toEqual([]);
});

it('a deletion reads its row once, and the history keeps the value', () => {
  const keys = upTo(10).map(plain);
  const opened = open(diskWith(keys));
  const { table } = opened.store.versions;
  const get = table.get.bind(table);
  const read = [];
  table.get = (key, allocate) => (read.push(key.toString('latin1')), get(key, allocate));
  expect(missingOf(opened, keys)).toEqual([]);
  install(opened, keys, 9, null);
  checkpoint(opened);
  expect(read.filter((place) => place.startsWith('d'))).toEqual(keys.map(placeOf));
  expect(keys.map((key) => String(opened.store.past.history.entryAt(key, 8).value))).toEqual(keys.map(() => 'value'));
});

describe('a growing Bloom filter', () => {
  const hashesOf = (name, count) => upTo(count).map((i) => xxh32(`${name}${i}`));

  it.each([
    [100, 1_000, 0.02, false],
    [30_000, 64_000, 0.03, false],
    [200_000, 64_000, 0.7, true],
  ])('with %i hashes takes at most %i bytes', (count, bytesMax, falseShareMax, isCrowded) => {
    const bloom = new GrowingBloom(64_000);
    const hashes = hashesOf('present', count);
    for (const hash of hashes) bloom.add(hash);
    expect(hashes.every((hash) => bloom.mayHave(hash))).toBe(true);
    expect(bloom.bytes).toBeLessThanOrEqual(bytesMax);
    expect(hashesOf('absent', 5_000).filter((hash) => bloom.mayHave(hash)).length).toBeLessThan(5_000 * falseShareMax);
    expect(bloom.isCrowded).toBe(isCrowded);
  });
});
