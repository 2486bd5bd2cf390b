/** Backups that start while no node answers. */
import { expect, it } from 'vitest';
import { addToSeries } from '../../../client/backup/run.ts';
import { MemoryDisk } from '../../sim/memory-folder.ts';
import { inCluster } from './scene.ts';
import { jobFor, linesOf } from './stream-scene.ts';

it('a backup waits for a node that restarts', () =>
  inCluster(async ({ db, raw, cluster, sleep }) => {
    await db.set('a', 1);
    cluster.crash('n1');
    const [{ backup }, mayHaveUsers] = await Promise.all([
      addToSeries(jobFor(raw, new MemoryDisk().folder('series')), {}),
      raw.mayHaveUsers(),
      sleep(20_000).then(() => cluster.restart('n1')),
    ]);
    expect([(await linesOf(backup.rows())).length, mayHaveUsers]).toEqual([1, false]);
  }));

it('an outage is not mistaken for a low feature level', () =>
  inCluster(async ({ db, raw, cluster }) => {
    await db.set('a', 1);
    cluster.crash('n1');
    await expect(raw.hasBlocks()).rejects.toMatchObject({ code: 'unreachable' });
  }));
