/** Restores by a bulk load. test/sim/workloads/loads.ts runs them under faults. */
import { beforeAll, expect, it, vi } from 'vitest';
import type { Backup } from '../../../client/backup/backup.ts';
import { restoreCluster } from '../../../client/backup/restore/cluster.ts';
import { takeBackup } from '../../../client/backup/take.ts';
import { MemoryDisk } from '../../sim/memory-folder.ts';
import { entriesIn, entriesOf, fill, inCluster } from './scene.ts';

const disk = new MemoryDisk();
const blockBytes = 500;
let backup: Backup, other: Backup;

beforeAll(() =>
  inCluster(async ({ db, raw }) => {
    await db.set('other', 1);
    other = await takeBackup(raw, disk.folder('b/other'), { format: 1 });
    await db.delete('other');
    await fill(db, 200);
    await db.set([['family', 1], 'member'], 'x');
    backup = await takeBackup(raw, disk.folder('b/full'));
  }),
);

const halfway = (action: () => void) => {
  let isDone = false;
  return ({ what, done }: { what: string; done: number }): void => {
    if (what !== 'restoring' || done < 100 || isDone) return;
    isDone = true;
    action();
  };
};
const interruption = () =>
  halfway(() => {
    throw new Error('broken off');
  });

it('keeps the cluster closed through restarts until the same restore is resumed', () =>
  inCluster(
    async ({ db, raw, cluster }) => {
      const { at } = await raw.origin();
      await expect(restoreCluster(raw, backup, { blockBytes, onProgress: interruption() })).rejects.toThrow(
        'broken off',
      );
      for (const node of cluster.nodes) cluster.crash(node);
      await Promise.all(cluster.nodes.map((node) => cluster.restart(node)));
      const options = { timeoutMs: 1_000 };
      await expect(db.get(['k', 0], options)).rejects.toThrow('the cluster is closed');
      await expect(db.set('stray', 1, options)).rejects.toThrow('the cluster is closed');
      expect((await db.status())[0]['loading']).toEqual({ phase: 'loading', backup: backup.manifest.time });
      await expect(restoreCluster(raw, other)).rejects.toThrow('partly restored from another backup');
      const { keys, written } = await restoreCluster(raw, backup, { blockBytes });
      expect([keys, written > 0, written < keys]).toEqual([201, true, true]);
      expect(await entriesOf(db)).toEqual(await entriesIn(backup.rows()));
      expect((await db.verify()).identical).toBe(true);
      await expect(db.count([], { at })).rejects.toMatchObject({ code: 'history-gone' });
      expect(await restoreCluster(raw, backup)).toEqual({ keys: 201, written: 0, expired: 0 });
      await expect(restoreCluster(raw, other)).rejects.toThrow('is not empty');
    },
    { nodes: 4, seed: 2 },
  ));

it('finishes without a replica that fails meanwhile, and uses transactions if one is down at the start', () =>
  inCluster(
    async ({ db, raw, cluster }) => {
      const onNote = vi.fn();
      await restoreCluster(raw, backup, { blockBytes, onNote, onProgress: halfway(() => cluster.crash('n2')) });
      expect(await entriesOf(db)).toEqual(await entriesIn(backup.rows()));
      expect(onNote).not.toHaveBeenCalled();
      await db.deleteAll([], { everything: true });
      expect(await restoreCluster(raw, other, { onNote })).toEqual({ keys: 1, written: 1, expired: 0 });
      expect(onNote).toHaveBeenCalledWith(expect.stringContaining('a node is down'));
    },
    { nodes: 3, seed: 2 },
  ));

it('sorts a backup in format 1, keeps expiry times, and lets watches and snapshots start from the restored keys', () =>
  inCluster(async ({ db, raw, sleep }) => {
    await fill(db, 20);
    await db.set('soon', 0, { expireInMs: 1_000 });
    await db.set('later', 0, { expireInMs: 5_000 });
    const old = await takeBackup(raw, disk.folder('b/old'), { format: 1 });
    await sleep(2_000);
    const before = await entriesOf(db);
    await db.deleteAll([], { everything: true });
    expect(await restoreCluster(raw, old)).toEqual({ keys: 21, written: 21, expired: 1 });
    expect(await entriesOf(db)).toEqual(before);
    const snapshot = await db.snapshot();
    for await (const { changes } of db.watch([], { from: snapshot.at })) {
      expect(changes).toMatchObject([{ key: ['later'], expired: true }]);
      break;
    }
    expect(await snapshot.count([])).toBe(21);
    await snapshot.close();
  }));
