/** What backups, verification and repairs cost in a large family, in rows read from the tables and in bytes. */
import { expect, it } from 'vitest';
import { bulkLoad } from '../../client/backup/load/bulk-load.ts';
import { takeBackup } from '../../client/backup/take.ts';
import { encodeKey } from '../../client/keys/keys.ts';
import { encodeValue } from '../../client/wire/values/values.ts';
import { seedsFor } from '../effort.ts';
import { MemoryDisk } from './memory-folder.ts';
import { tryLargeLeaves } from './planted/blocks/large-leaves.ts';
import { smallShape, tryScripts, type Scene } from './planted/blocks/scripted.ts';

const size = 20_000;
const keyOf = (n: number) => [['family'], n];

async function fill({ raw, sleep }: Scene, length = size): Promise<void> {
  const rows = Array.from({ length }, (_, n) => ({
    key: encodeKey(keyOf(n)),
    version: 1,
    value: encodeValue(`${Math.sin(n)}`.padEnd(100, `${Math.cos(n)}`)),
  }));
  await sleep(3_000);
  await bulkLoad(raw, { id: 'family', time: null, prepare: async () => () => [rows] }, { what: '', total: length });
  await sleep(2_000);
}

/** Returns a function that measures some work: the rows of all nodes, the most in one turn, and the client's bytes. */
function meterOf({ cluster: { world, ids } }: Scene) {
  let cost = { rows: 0, turn: 0, bytes: 0 };
  for (const id of ids) {
    let step = -1;
    let rows = 0;
    world.host(id).disk.turnWork.rowRead = () => {
      if (step !== world.scheduler.steps) [step, rows] = [world.scheduler.steps, 0];
      cost.rows++;
      cost.turn = Math.max(cost.turn, ++rows);
    };
  }
  const { onSent } = world.network;
  world.network.onSent = (from, to, frame, ...rest) => {
    if (to === 'c1') cost.bytes += frame.length;
    onSent?.(from, to, frame, ...rest);
  };
  return async <T>(work: () => Promise<T>) => {
    cost = { rows: 0, turn: 0, bytes: 0 };
    return { result: await work(), ...cost };
  };
}

it('the work on a large family follows the changes, and no turn reads much of it', async () => {
  const shape = {
    sizes: undefined,
    partitions: 1_024,
    timing: { tombstoneCollectionIntervalMs: 20_000 },
    history: { windowMs: 500, bytesMax: 2 ** 20 },
    healing: { scrubIntervalMs: 3e10 },
  };
  const run = async (scene: Scene) => {
    const { db, raw, cluster, sleep } = scene;
    await fill(scene);
    const measure = meterOf(scene);
    const disk = new MemoryDisk();
    const tombstones = async () => (await db.status()).map((node) => (node['tombstones'] as { kept: number }).kept);
    await db.transaction((tx) => {
      for (let n = 1; n < size; n += 200) tx.delete(keyOf(n));
    });
    let since = await takeBackup(raw, disk.folder('b/full'));
    const backUp = async (name: string) => {
      await sleep(1_000);
      disk.bytesRead = 0;
      const cost = await measure(() => takeBackup(raw, disk.folder(`b/${name}`), { since }));
      since = cost.result;
      expect(cost.rows).toBeLessThan(2_500);
      expect(cost.bytes).toBeLessThan(100_000);
      expect(disk.bytesRead).toBeLessThan((130 * size) / 3);
      return since.manifest.written;
    };

    await db.set(keyOf(7_000), 'changed');
    expect(await backUp('beside-tombstones')).toMatchObject({ values: 1, deletions: 0 });
    expect(await tombstones()).toEqual([100, 100, 100]);

    await db.delete(keyOf(15_000));
    while ((await tombstones()).some((kept) => kept > 0)) await sleep(5_000);
    expect(await backUp('collected')).toMatchObject({ values: 0, deletions: 1 });
    await since.verify();

    // The resync must not read the segments of these writes, although their history is kept.
    const snapshot = await db.snapshot();
    await db.transaction((tx) => {
      for (let n = 2; n < size; n += 100) tx.set(keyOf(n), 'recent');
    });
    await sleep(2_000);
    const { disk: damaged } = cluster.world.host('n1');
    const isRow = ({ key }: { key: Buffer }) => key[0] === 0x64 && key.latin1Slice(5) === encodeKey(keyOf(9_000));
    cluster.spoil('n1', 'perhaps');
    damaged.flipTableBit(damaged.table.rows.findIndex(isRow), 20, 0);
    const repair = await measure(async () => {
      await scene.useOnly('n1');
      await db.page({ start: keyOf(8_995), end: keyOf(9_005) }, { limit: 10 });
      await scene.useOnly(...cluster.ids);
      return db.status();
    });
    expect(repair.result[0]).toMatchObject({ doubtful: null, digest: repair.result[1].digest });
    expect(repair.result[0]['store'].damagedRows).toBeGreaterThan(0);
    expect(repair.rows).toBeLessThan(size / 3);
    await snapshot.close();

    let isBusy = true;
    const load = (async () => {
      for (let n = 0; isBusy; await sleep(2)) await db.set(keyOf((n += 3_002) % size), n);
    })();
    const verification = await measure(() => db.verify());
    isBusy = false;
    await load;
    expect(verification.result).toMatchObject({ identical: true, nodes: Array(3).fill({ keys: size - 101 }) });
    expect(verification.rows).toBeLessThan(4 * size);
    expect(verification.turn).toBeLessThan(5_000);
  };
  expect(await tryScripts(1, [{ shape, run }])).toEqual([]);
});

it('an incremental backup follows the changes if their ranges need several answers', async () => {
  const rows = 4_000;
  const writes = 50;
  // An answer has up to 20 ranges.
  const sizes = { ...smallShape.sizes, segments: { rowsPerFence: 4, largeLeafRows: 8, rowsPerStep: 400 } };
  const run = async (scene: Scene) => {
    const { db, raw, cluster, useOnly } = scene;
    await fill(scene, rows);
    const measure = meterOf(scene);
    const disk = new MemoryDisk();
    const since = await takeBackup(raw, disk.folder('b/full'), { segmentBytes: 64_000 });
    await db.transaction((tx) => {
      for (let n = 0; n < rows; n += rows / writes) tx.set(keyOf(n), 'changed');
    });
    // The replicas name different ranges, because n1 misses these.
    cluster.world.network.partition(['n1'], ['n3']);
    await useOnly('n3');
    for (const n of [41, 2_041, rows - 1]) await db.delete(keyOf(n));
    await useOnly('n1');
    disk.bytesRead = 0;
    const cost = await measure(() => takeBackup(raw, disk.folder('b/next'), { since }));
    expect(cost.result.manifest.written).toMatchObject({ values: writes, deletions: 3 });
    expect(cost.rows).toBeLessThan(35 * writes);
    // The base is so small that one search for all ranges reads most of it.
    expect(disk.bytesRead).toBeLessThan(1.5 * since.manifest.written.bytes);
    await cost.result.verify();
  };
  expect(await tryScripts(1, [{ shape: { sizes, healing: { scrubIntervalMs: 3e10 } }, run }])).toEqual([]);
});

it.each(seedsFor('scripts with large leaves'))('backups, verification and repairs are right: seed %i', async (seed) => {
  expect(await tryLargeLeaves(seed)).toEqual([]);
});
