/** Backups taken during transfers and node kills, interrupted, and then restored during more node kills. */
import { expect, it } from 'vitest';
import type { Backup } from '../../client/backup/backup.ts';
import { restoreByTransactions } from '../../client/backup/restore/by-transactions.ts';
import { restoreCluster } from '../../client/backup/restore/cluster.ts';
import { takeBackup } from '../../client/backup/take.ts';
import { DtpError } from '../../client/index.ts';
import { seedsFor } from '../effort.ts';
import { MemoryDisk } from './memory-folder.ts';
import { entriesIn, entriesOf, fill, inCluster, totalOf, transfer } from '../unit/backup/scene.ts';
import type { Simulation } from '../../node/testing/index.ts';

/** More than two pages of accounts. The transfers touch every page. */
const accounts = 2_200;
const spacing = 50;

/** Repeats each of the actions while the work lasts. */
async function beside<R>(actions: (() => Promise<void>)[], work: () => Promise<R>): Promise<R> {
  let isDone = false;
  const loops = actions.map(async (action) => {
    while (!isDone) await action();
  });
  return (await Promise.all([work().finally(() => (isDone = true)), ...loops]))[0];
}

function killer({ cluster, random, sleep }: Simulation): () => Promise<void> {
  return async () => {
    await sleep(random.pick([1, 3, 10, 30, 100, 300]));
    const victims = random.chance(0.15) ? cluster.nodes : [random.pick(cluster.nodes)];
    for (const node of victims) cluster.crash(node);
    await sleep(random.pick([10, 200, 800]));
    await Promise.all(victims.map((node) => cluster.restart(node)));
    await sleep(400);
  };
}

it.each(seedsFor('backups under faults'))('preserve the exact sum: seed %i', async (seed) => {
  const disk = new MemoryDisk();
  const [full, increment] = await inCluster(
    async (scene) => {
      const { db, raw, random, sleep } = scene;
      await fill(db, accounts, () => 100);
      const busy = Array.from({ length: accounts / spacing }, (_, index) => index * spacing);
      const move = async (): Promise<void> => {
        await transfer(db, random.pick(busy), random.pick(busy), random.pick([7, 60, 500])).catch((error: unknown) => {
          if (!(error instanceof DtpError)) throw error;
        });
        await sleep(40);
      };
      const take = async (name: string, since?: Backup): Promise<Backup> => {
        const options = { since, segmentBytes: since === undefined ? 8_192 : 512 };
        let untilBreak = random.pick([2, 3, 6, 7]);
        disk.onChange = () => (--untilBreak === 0 ? Promise.reject(new Error('broken off')) : sleep(100));
        await expect(takeBackup(raw, disk.folder(name), options)).rejects.toThrow('broken off');
        const notes: string[] = [];
        const backup = await takeBackup(raw, disk.folder(name), { ...options, onNote: (note) => notes.push(note) });
        expect(notes).toEqual([expect.stringContaining('resumes after')]);
        return backup;
      };
      return beside([move, move, killer(scene)], async () => {
        await sleep(200);
        const first = await take('b/full');
        await transfer(db, 1, 2, 100);
        return [first, await take('b/increment', first)] as const;
      });
    },
    { seed, nodes: 3 + (seed % 3) },
  );
  for (const backup of [full, increment]) expect(totalOf(await entriesIn(backup.rows()))).toBe(100 * accounts);
  expect(increment.manifest.written.values).toBeGreaterThan(1);
  await inCluster(
    async (scene) => {
      await beside([killer(scene)], () =>
        (seed % 2 === 1 ? restoreCluster : restoreByTransactions)(scene.raw, increment, {}),
      );
      expect(await entriesOf(scene.db)).toEqual(await entriesIn(increment.rows()));
    },
    { seed: `restore ${seed}`, nodes: 3 + (seed % 2) },
  );
});
