import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { BlockWriter } from '../../../client/formats/blocks/block.ts';
import { encodeKey } from '../../../client/keys/keys.ts';
import { familyOf } from '../../../client/wire/placement/families.ts';
import { RowSum } from '../../../node/store/reading/absence.ts';
import { slotOf } from '../../../node/store/hash.ts';
import { dataKeyText } from '../../../node/store/rows.ts';
import type { LeafSegments } from '../../../node/store/segments/segments.ts';
import type { Store, StoreOptions } from '../../../node/store/store.ts';
import type { Versions } from '../../../node/store/versions.ts';
import { segmentFaults } from '../../../node/testing/segment-check.ts';
import { inputsFor } from '../../effort.ts';
import { closeStore, openStore, partitionOf, type Opened } from './helpers.ts';
import { MemoryDisk, MemoryRuntime } from './memory-runtime.ts';

const keyOf = (i: number) => encodeKey([['log'], i]);
const partition = partitionOf(keyOf(0));
const leaf = slotOf(keyOf(0)) >>> 12;
const placeOf = (i: number) => dataKeyText(partition, slotOf(keyOf(i)), keyOf(i));
const tiny = { rowsPerFence: 2, largeLeafRows: 4, rowsPerStep: 24 };

function open(disk = new MemoryDisk(), options: Partial<StoreOptions> = {}, level = 6): Opened {
  const opened = openStore(disk, { digestDepth: 1, segmentSizes: tiny, checkpointSliceKeys: 50, ...options });
  opened.store.format.raise(level, () => {});
  opened.runtime.settle();
  return opened;
}

function divideAll({ store, runtime }: Opened): void {
  while (store.versions.segments.hasWork) store.flush();
  runtime.advance(2_000);
  store.flush();
  runtime.settle();
}

function filled(rows: number, options: Partial<StoreOptions> = {}, level = 6, value = 'v'): Opened {
  const opened = open(new MemoryDisk(), options, level);
  for (let i = 0; i < rows; i++) opened.owner.commit(keyOf(i), i + 1, value);
  divideAll(opened);
  return opened;
}

const segmentsOf = (store: Store) => store.versions.segments.of(partition, leaf) as LeafSegments;
const fencesOf = (store: Store) =>
  Array.from({ length: segmentsOf(store).count - 1 }, (_, i) => segmentsOf(store).fence(i + 1));
const pagesOf = (disk: MemoryDisk) => [...disk.table.keys()].filter((key) => key[0] === 's' && key.length > 1).sort();
const faultsOf = (disk: MemoryDisk) => segmentFaults(new MemoryRuntime(disk).disk.openTable(), 4_096);

function expectTrueSums(store: Store): void {
  const segments = store.versions.segments.of(partition, leaf);
  const rows = [...store.rows(partition, null)];
  for (let i = 0; i < (segments?.count ?? 0); i++) {
    const segment = segmentsOf(store).at(i);
    const sum = new RowSum();
    const own = rows.filter(([key]) => key > (segment.after ?? '') && key <= (segment.until ?? '\xff'));
    for (const row of own) sum.add(...row);
    expect(sum.equals(segment) && own.every(([, { version }]) => version <= segment.newest)).toBe(true);
  }
  const total = store.tree.sum(partition);
  expect(segments?.sum(0, segments.count) ?? total).toEqual(total);
  expect(store.syncState.count).toBe(0);
}

describe('the segments of a large leaf', () => {
  it('end at the keys that the hash chooses', () => {
    const { store } = filled(300);
    const keys = Array.from({ length: 300 }, (_, i) => keyOf(i));
    expect(fencesOf(store)).toEqual(keys.filter((key) => store.versions.segments.isFence(key)));
    expectTrueSums(store);
  });

  it('match their rows after any writes, blocks, removals and crashes', async () => {
    const key = fc.nat(120);
    const step = fc.oneof(
      fc.tuple(fc.constantFrom('write', 'write', 'delete', 'remove', 'block'), key, fc.integer({ min: 1, max: 40 })),
      fc.tuple(fc.constantFrom('tick', 'tick', 'checkpoint', 'step', 'step', 'step', 'crash'), key, fc.nat(6)),
    );
    const property = fc.property(fc.array(step, { minLength: 25, maxLength: 60 }), (steps) => {
      const options = { checkpointSliceKeys: 7 };
      let opened = open(new MemoryDisk(), options);
      let version = 0;
      for (const [kind, first, count] of steps) {
        const { store, owner, runtime } = opened;
        const keys = Array.from({ length: count }, (_, i) => keyOf(first + i));
        if (kind === 'write' || kind === 'delete')
          for (const each of keys) owner.commit(each, ++version, kind === 'write' ? 'v' : null);
        if (kind === 'remove') {
          store.versions.collect(partition, version);
          for (const each of keys) store.versions.remove(partition, each);
        }
        if (kind === 'block') {
          const writer = new BlockWriter();
          for (const each of keys) writer.add(partition, each, ++version, Buffer.from('b'));
          const block = store.blocks.check(writer.take());
          store.blocks.whenReady(() => store.blocks.take(block, () => {}));
        }
        if (kind === 'tick') for (let i = 0; i < count; i++) store.flush();
        if (kind === 'checkpoint') store.atRest((_, resume) => resume());
        if (kind === 'crash') opened = open(runtime.crash(count % 2), options);
        for (let i = 0; i < (kind === 'step' || kind === 'checkpoint' ? count : 0); i++) {
          runtime.step();
          expect(faultsOf(runtime.store)).toEqual([]);
        }
        expectTrueSums(opened.store);
      }
      divideAll(opened);
      expect(faultsOf(closeStore(opened))).toEqual([]);
    });
    await fc.assert(property, inputsFor('divided leaves'));
  });

  it('are searched for recent rows only up to the end of a range', () => {
    const { store } = filled(300);
    const recent = (last: number) => [...store.blocks.recentRows(partition, leaf, null, 200, keyOf(last)).rows];
    expect(recent(100)).toEqual([]);
    expect(recent(250).map(([key]) => key)).toEqual(expect.arrayContaining([keyOf(200), keyOf(250)]));
    expect(recent(250).length).toBeLessThan(70);
  });

  it('go away with their rows', () => {
    const opened = filled(300);
    opened.store.versions.collect(partition, 1_000);
    for (let i = 0; i < 290; i++) opened.store.versions.remove(partition, keyOf(i));
    divideAll(opened);
    expect(pagesOf(opened.runtime.store)).toHaveLength(1);
    for (let i = 290; i < 300; i++) opened.store.versions.remove(partition, keyOf(i));
    expect(pagesOf(closeStore(opened))).toEqual([]);
  });

  it('are bounded by bytes where the hash chooses no fence', () => {
    const segmentSizes = { ...tiny, rowsPerFence: 1_000_000 };
    const { store } = filled(40, { segmentSizes }, 6, 'v'.repeat(5 * 1_024));
    expect(fencesOf(store)).toEqual(Array.from({ length: 10 }, (_, i) => keyOf(4 * i + 3)));
    expectTrueSums(store);
  });
});

describe('a table from before the feature level', () => {
  it('gets no new kind of row below the level', () => {
    const disk = closeStore(filled(100, {}, 5));
    expect([...disk.table.keys()].filter((key) => key[0] === 's')).toEqual([]);
  });

  it('is divided in the background, through crashes', () => {
    let opened = open(closeStore(filled(400, {}, 5)));
    for (let ticks = 1; opened.store.versions.segments.hasWork; ticks++) {
      for (let i = 0; i < ticks; i++) opened.store.flush();
      opened.runtime.step();
      expect(faultsOf(opened.runtime.crash(ticks % 2))).toEqual([]);
      opened = open(opened.runtime.store);
    }
    expect(fencesOf(opened.store)).toEqual(fencesOf(filled(400).store));
    expectTrueSums(opened.store);
  });
});

describe('a start', () => {
  it('loads the segments, and has nothing to divide', () => {
    const first = filled(300);
    const fences = fencesOf(first.store);
    const { store } = openStore(closeStore(first), { digestDepth: 1, segmentSizes: tiny });
    expect(fencesOf(store)).toEqual(fences);
    expect(store.versions.segments.hasWork).toBe(false);
    expect(pagesOf(first.runtime.store).length).toBeLessThan(fences.length / 10);
  });

  it.each([
    ['missing', (disk: MemoryDisk, page: string) => disk.table.delete(page)],
    ['damaged', (disk: MemoryDisk, page: string) => ((disk.table.get(page) as Buffer)[9] ^= 1)],
  ])('rebuilds the segments of a leaf if a page is %s', (_, spoil) => {
    const disk = closeStore(filled(300));
    spoil(disk, pagesOf(disk)[1] as string);
    const opened = open(disk);
    expectTrueSums(opened.store);
    divideAll(opened);
    expect(fencesOf(opened.store)).toEqual(fencesOf(filled(300).store));
    expect(faultsOf(disk)).toEqual([]);
  });
});

describe('a row that is lost without a trace', () => {
  function withLostRow(): Opened {
    const disk = closeStore(filled(300));
    disk.table.delete(placeOf(150));
    return open(disk);
  }

  it('is noticed by whoever reads its segment', () => {
    const { store } = withLostRow();
    const { after, until } = segmentsOf(store).at(segmentsOf(store).indexOf(keyOf(150)));
    for (const [key] of store.rows(partition, leaf, after)) if (key > (until as string)) break;
    expect([...store.syncState.damaged]).toEqual([partition]);
  });

  it('makes the sums prove nothing until the partition is mended', () => {
    const opened = withLostRow();
    const { segments } = opened.store.versions;
    expect([...opened.store.rows(partition, leaf)]).toHaveLength(299);
    expect(segments.trusted(partition, leaf)).toBeUndefined();
    while (opened.store.syncState.damaged.size > 0) opened.store.flush();
    divideAll(opened);
    expect(segments.trusted(partition, leaf)?.count).toBeGreaterThan(100);
    expect(faultsOf(opened.runtime.store)).toEqual([]);
  });
});

describe('a scan that a damaged key has misled', () => {
  /** A search for the rows from 100 on ends behind row 200, whose key has become that of a lower row. */
  it('reports the rows that it has passed over, however many segments they span', () => {
    // A smaller leaf would be read whole, without a search.
    const opened = open(closeStore(filled(600)));
    const { table } = opened.store.versions as Versions;
    const range = table.range.bind(table);
    const [start, beyond] = [placeOf(100), `${placeOf(200)}\0`].map((place) => Buffer.from(place, 'latin1'));
    const damaged = { key: Buffer.from(placeOf(50), 'latin1'), value: table.get(Buffer.from(placeOf(200), 'latin1')) };
    table.range = (from, to, isReverse) => {
      if (isReverse === true && to.subarray(0, -1).equals(start)) return [damaged];
      return range(from.equals(start) ? beyond : from, to, isReverse);
    };
    const [[first]] = opened.store.versions.absence.familyRows(familyOf(keyOf(0)), keyOf(100), keyOf(250), false);
    expect([first, ...opened.store.syncState.damaged]).toEqual([keyOf(201), partition]);
  });
});
