/** Clusters whose tables are not in memory. The simulated table fails a run in which one turn takes more than 64 faults. */
import { afterEach, expect, it, vi } from 'vitest';
import { takeBackup } from '../../client/backup/take.ts';
import { SimDisk } from '../../node/testing/world/disk.ts';
import { fill, inCluster } from '../unit/backup/scene.ts';
import { MemoryDisk } from './memory-folder.ts';

const rows = 600;
const residentMs = 3_000;
const numbers = (count: number): number[] => Array.from({ length: count }, (_, i) => i);
const taking = (baseMs: number) => ({ residentMs, load: { baseMs, jitterMs: 1, tailChance: 0, tailMs: 0 } });

afterEach(() => void vi.restoreAllMocks());

function inColdCluster(loadMs, run, options = {}) {
  const claim = vi.spyOn(SimDisk.prototype, 'claim');
  return inCluster(
    async (scene) => {
      const { db, cluster, sleep } = scene;
      const disks = Object.fromEntries(claim.mock.contexts.map((disk) => [disk.name.split('/')[0], disk]));
      const evict = async () => {
        while ((await db.status()).some(({ store }) => store?.overlayBytes > 0)) await sleep(1_000);
        await sleep(residentMs);
      };
      for (const node of cluster.nodes) disks[node].coldTable = taking(loadMs);
      await fill(db, rows);
      // These push the others out of the cache of versions.
      await db.setMany(numbers(1_000).map((i) => [[['family', i >> 2], i], i]));
      await evict();
      await run({ ...scene, disks, evict });
    },
    { nodes: 3, ...options },
  );
}

it('serves every kind of reader', () =>
  inColdCluster(2, async ({ db, raw, sleep, evict }) => {
    const snapshot = await db.snapshot();
    await db.transaction((tx) => numbers(rows).forEach((i) => tx.add(['k', i], 1)));
    await db.transaction((tx) => numbers(300).forEach((i) => tx.set(['brief', i], i, { expireInMs: 35_000 })));
    const keys = numbers(rows).map((i) => ['k', i]);
    const watched = async () => {
      for await (const { changes } of db.watch(['k'], { from: snapshot.at })) return changes.length;
    };
    const readers = [
      [() => db.getMany(keys, { staleMs: 1_000 }), numbers(rows + 1).slice(1)],
      [() => snapshot.getMany(keys), numbers(rows)],
      [() => snapshot.count(['k']), rows],
      [watched, rows],
      [() => snapshot.count([]), rows + 1_000],
      [() => takeBackup(raw, new MemoryDisk().folder('full'), {}), expect.anything()],
      [() => db.verify(), expect.anything()],
      [() => db.deleteAll(['k']), rows],
    ];
    for (const [read, expected] of readers) {
      await evict();
      expect(await read()).toEqual(expected);
    }
    await snapshot.close();
    await sleep(5_000);
    expect(await db.count([])).toBe(1_000);
  }));

it('repairs a node that was away, and evacuates one that stays away', () =>
  inColdCluster(
    2,
    async ({ db, cluster, sleep, evict }) => {
      cluster.crash('n3');
      await fill(db, rows, () => 'new');
      await evict();
      await cluster.restart('n3');
      await sleep(10_000);
      cluster.crash('n4');
      await sleep(50_000);
      expect(numbers(20).flatMap((i) => cluster.replicasOf(['k', i]))).not.toContain('n4');
      expect(await db.count(['k'])).toBe(rows);
    },
    { nodes: 4, healing: { replaceAfterMs: 30_000 } },
  ));

it('answers warm calls at once beside cold ones, and reports the wait', () =>
  inColdCluster(100, async ({ db, cluster, now, sleep }) => {
    const other = await cluster.connect();
    const warmCalls = async () => (await other.get(['k', 0]), other.add('hot', 1));
    let isOver = false;
    const slow = { timeoutMs: 30_000 };
    const coldCalls = Promise.all([
      db.count([], slow),
      db.transaction((tx) => numbers(300).forEach((i) => tx.set(['k', 1 + i], 0)), slow),
    ]).finally(() => (isOver = true));
    await warmCalls();
    await warmCalls();
    const times = [];
    for (; !isOver; await sleep(50)) {
      const beganAtMs = now();
      await warmCalls();
      times.push(now() - beganAtMs);
    }
    await coldCalls;
    expect(times.length).toBeGreaterThan(20);
    expect(Math.max(...times)).toBeLessThan(50);
    const nodes = await db.status();
    expect(Math.max(...nodes.map(({ table }) => table.waitShare))).toBeGreaterThan(0.5);
    expect(JSON.stringify(nodes)).not.toContain('slow-disk');
  }));

it('counts reads that hang against the health of their node', () =>
  inColdCluster(2, async ({ db, disks, sleep }) => {
    disks.n2.coldTable = taking(20_000);
    await Promise.allSettled(numbers(30).map((i) => db.get(['k', i], { timeoutMs: 1_000 })));
    await sleep(10_000);
    expect(JSON.stringify(await db.status())).toContain('slow-disk');
    await Promise.all(numbers(30).map((i) => db.add(['k', 100 + i], 1)));
    disks.n2.coldTable = taking(2);
    await sleep(25_000);
    expect(JSON.stringify(await db.status())).not.toContain('slow-disk');
  }));

it('finishes large calls and their checkpoint although rows are evicted before all of them are loaded', () =>
  inColdCluster(
    2,
    async ({ db, disks, sleep, evict }) => {
      const appendToFamilies = (member) => db.setMany(numbers(500).map((i) => [[['f', i], member], i]));
      await appendToFamilies(0);
      await evict();
      disks.n1.coldTable = { ...taking(16), residentMs: 100 };
      expect(await db.count(['k'])).toBe(rows);
      await sleep(6_000);
      const keys = numbers(rows).map((i) => ['k', i]);
      expect(await db.getMany(keys, { timeoutMs: 3_000 })).toEqual(numbers(rows));
      await sleep(6_000);
      await appendToFamilies(1);
      await sleep(30_000);
      const [{ store }] = await db.status();
      expect(store.overlayBytes).toBe(0);
    },
    { nodes: 1 },
  ));
