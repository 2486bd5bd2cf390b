import { expect, it } from 'vitest';
import { restoreCluster } from '../../../client/backup/restore/cluster.ts';
import { takeBackup } from '../../../client/backup/take.ts';
import { MemoryDisk } from '../../sim/memory-folder.ts';
import { fill, inCluster } from '../backup/scene.ts';
import { alice, valuesOf } from './helpers.ts';

it.each(['a bulk load', 'transactions'])('takes no write until a ledger restored by %s records again', async (way) => {
  const backup = await inCluster(async ({ db, raw }) => {
    await db.ledger.add('account');
    await db.set(alice, 1);
    await fill(db, 1_100);
    return takeBackup(raw, new MemoryDisk().folder('b'));
  });
  await inCluster(
    async ({ db, raw, cluster }) => {
      await db.get(alice);
      if (way === 'transactions') cluster.crash('n3');
      const notes = [];
      raw.resumeLedger = () => Promise.reject(new Error('interrupted'));
      await expect(restoreCluster(raw, backup, { onNote: (note) => notes.push(note) })).rejects.toThrow('interrupted');
      expect(notes).toHaveLength(way === 'transactions' ? 1 : 0);
      expect(await db.get(alice)).toBe(1);
      const refusal = { code: 'unavailable', message: expect.stringContaining('dtp restore-cluster') };
      await expect(db.set(alice, 2, { timeoutMs: 300 })).rejects.toMatchObject(refusal);
      await expect(db.add(alice, 2, { timeoutMs: 300 })).rejects.toMatchObject(refusal);

      delete raw.resumeLedger;
      await restoreCluster(raw, backup);
      await db.set(alice, 3);
      expect(await valuesOf(db, alice)).toEqual([1, 3]);
    },
    { nodes: 3, seed: 2 },
  );
});
