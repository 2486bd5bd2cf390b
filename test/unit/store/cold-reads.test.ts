/** An interrupted read leaves nothing wrong behind. The simulated table also fails a turn with more than 64 faults. */
import { expect, it } from 'vitest';
import { BlockWriter } from '../../../client/formats/blocks/block.ts';
import { holdFamily } from '../../../client/formats/holds.ts';
import { diskReadsPerSecond, Scrub } from '../../../node/anti-entropy/scrub.ts';
import { waiting } from '../../../node/store/reading/cold-reads.ts';
import { slotOf } from '../../../node/store/hash.ts';
import { readPage } from '../../../node/store/history/pages.ts';
import { indexKey } from '../../../node/store/rows.ts';
import { Store } from '../../../node/store/store.ts';
import { World } from '../../../node/testing/world/world.ts';
import { identity, Owner, smallOptions, toValue } from './helpers.ts';

const residentMs = 2_000;
const keys = Array.from({ length: 600 }, (_, i) => `k${1_000 + i}`);

async function coldStore(stored = keys) {
  const coldTable = { residentMs, load: { baseMs: 1, jitterMs: 1, tailChance: 0, tailMs: 0 } };
  const world = new World({ seed: 'cold', disk: { coldTable } });
  const host = world.addHost('n1');
  const runtime = host.boot();
  const options = { ...smallOptions, checkpointSliceKeys: 100, checkpointIntervalMs: 1e6, digestDepth: 1 };
  const store = new Store(runtime, options, { ...identity, partitions: 1 }, () => 0);
  const wait = async (start) => {
    let isDone = false;
    start(() => (isDone = true));
    await world.until(() => isDone);
  };
  const read = async (reader) => {
    let result = waiting;
    const again = () => (result = store.cold.read(reader, again));
    runtime.after(0, again);
    await world.until(() => result !== waiting);
    return result;
  };
  /** The rows are evicted before and after the checkpoint. */
  const write = async (written, version, value) => {
    host.disk.coldTable = undefined;
    for (const [i, key] of written.entries()) {
      // After a vote only the version is cached, and the checkpoint has to read the replaced value.
      if (i % 3 > 0) store.head(key);
      store.install(0, key, version, toValue(value), 'commit');
    }
    host.disk.coldTable = coldTable;
    await wait((done) => store.atRest((_rest, resume) => (resume(), done())));
    await world.runFor(2 * residentMs);
  };
  await wait((done) => store.open(new Owner(store), () => {}, done));
  await wait((done) => store.format.raise(4, done));
  await write(stored, 10, 'old');
  return { world, disk: host.disk, runtime, store, read, write };
}

function keysAt(store, at) {
  const range = { from: '', to: '\xfe', first: 0, end: 1 };
  const wanted = { range, at, since: null, resume: null, limit: 1_000, isReverse: false, tombstonesOf: [] };
  return readPage(store, wanted, () => true).rows.filter((_, i) => i % 3 === 0);
}

it('does not take the rows that a list has skipped for deleted', async () => {
  const { store, read } = await coldStore();
  expect(await read(() => keysAt(store, 10))).toEqual(keys);
  expect(store.past.deleted.count).toBe(0);
  expect(store.cold.pages.faults).toBeLessThan(keys.length / 4);
});

it('writes every replaced version to the history, although the checkpoint has to load them', async () => {
  const { store, read, write } = await coldStore();
  await write(keys, 20, null);
  expect(await read(() => keysAt(store, 15))).toEqual(keys);
});

it('loads the places of a block’s rows that precede the first stored row', async () => {
  const inTableOrder = keys.toSorted((a, b) => slotOf(a) - slotOf(b));
  const { world, runtime, store } = await coldStore(inTableOrder.slice(-1));
  const { blocks } = store;
  const writer = new BlockWriter();
  for (const key of inTableOrder) writer.add(0, key, 20, toValue('new'));
  const block = blocks.check(writer.take());
  let isTaken = false;
  runtime.after(0, () => blocks.whenReady(() => blocks.take(block, () => (isTaken = true)), block.bytes));
  await world.until(() => isTaken);
  expect(blocks.counters).toEqual({ rowsWritten: keys.length - 1, rowsInstalled: 1 });
});

it('scrubs at the pace of its disk reads, and finds no damage in a sound table', async () => {
  const { world, runtime, store } = await coldStore();
  const errors = [];
  const nowMs = () => runtime.clock.monotonicMs();
  const log = { error: (details) => errors.push(details) };
  const scrub = new Scrub({ topology: { own: [0] }, store, nowMs, log, intervalMs: 100 });
  const beganAtMs = nowMs();
  while (scrub.counters.passes === 0) {
    runtime.after(0, () => scrub.tick());
    await world.runFor(50);
  }
  expect(errors).toEqual([]);
  expect(scrub.counters.rows).toBe(keys.length);
  // Each key has a data row and an index row.
  expect((2 * keys.length) / ((nowMs() - beganAtMs) / 1_000)).toBeLessThanOrEqual(diskReadsPerSecond);
});

it.each([false, true])('finds the rows of holds (their index row is damaged: %s)', async (isDamaged) => {
  const { disk, store, read, write } = await coldStore();
  const family = holdFamily(0, 1);
  const { holds } = store.versions;
  await write([`${family}\x02row\0`], 30, null);
  const row = disk.table.rows.findIndex(({ key }) => key.equals(indexKey(family)));
  if (isDamaged) disk.flipTableKeyBit(row, family.length, 0);
  const found = [];
  holds.changed = (_partition, _row, version) => found.push(version);
  await read(() => holds.load(0));
  expect(found).toContain(30);
});
