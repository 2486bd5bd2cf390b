import { expect, it } from 'vitest';
import { restoreByTransactions } from '../../../client/backup/restore-by-transactions.ts';
import { restoreCluster } from '../../../client/backup/restore-cluster.ts';
import { takeBackup } from '../../../client/backup/take.ts';
import { queue } from '../../../client/index.ts';
import { routerOf } from '../../../client/router-of.ts';
import { MemoryDisk } from '../../sim/memory-folder.ts';
import { inCluster } from '../backup/scene.ts';
import { isEmpty, skewClock, upTo } from './helpers.ts';

const events = queue('events');

it('an outbox keeps its commit order through restores of both kinds, into clusters whose clocks are behind', async () => {
  const methods = [null, restoreByTransactions, restoreCluster];
  let backup;
  for (const [round, restore] of methods.entries()) {
    await inCluster(async ({ db, raw, cluster, sleep }) => {
      await sleep(2_000 * (methods.length - round));
      await restore?.(raw, backup, {});
      // Its messages have the lower serials.
      const behind = await cluster.connect();
      skewClock(routerOf(behind), -60_000);
      for (let i = 6 * round; i < 6 * (round + 1); i++)
        await [db, behind][i % 2].transaction((tx) => tx.enqueue(events, i, { orderBy: i % 3 ? 'a' : undefined }));
      backup = await takeBackup(raw, new MemoryDisk().folder('b'));
      const published = [];
      const relay = db.relay(events, (messages) => published.push(...messages.map(({ message }) => message)), {
        batchSize: 4,
      });
      while (!(await isEmpty(db, events))) await sleep(50);
      await relay.stop();
      expect(published).toEqual(upTo(6 * (round + 1)));
    });
  }
});
