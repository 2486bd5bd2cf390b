import { expect, it } from 'vitest';
import { restoreByTransactions } from '../../../client/backup/restore/by-transactions.ts';
import { restoreCluster } from '../../../client/backup/restore/cluster.ts';
import { takeBackup } from '../../../client/backup/take.ts';
import { queue, RetryLater, saga, workflow } from '../../../client/index.ts';
import { routerOf } from '../../../client/router-of.ts';
import { MemoryDisk } from '../../sim/memory-folder.ts';
import { inCluster } from '../backup/scene.ts';
import { isEmpty, quiet, skewClock, upTo } from './helpers.ts';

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

it('what jobs, schedules and saga steps start again after a restore has the same keys, and no two share one', async () => {
  const orders = queue('orders');
  const work = async ({ db, sleep }, people) => {
    const keys = {};
    const announce = (step) => step.done((tx) => tx.enqueue(events, step.input, { id: step.input }));
    const pay = saga('pay', [
      { name: 'charge', action: (step) => void (keys[step.input] = step.idempotencyKey) },
      { name: 'announce', action: announce },
    ]);
    db.runSaga(pay);
    db.relay(events, (all) => all.forEach((each) => (keys[`event ${each.message}`] = each.deduplicationId)));
    db.work(orders, async ({ message, done }) => {
      await db.transaction((tx) => tx.startSaga(pay, `${message} outside`, { id: `${message} outside` }));
      await done((tx) => {
        tx.startSaga(pay, message, { id: message });
        for (const person of people) tx.startSaga(pay, `${message} ${person}`);
        if (message === 'job') tx.enqueue(orders, 'follow-up');
      });
    });
    await sleep(11_000);
    return keys;
  };
  let backup;
  const before = await inCluster(async (scene) => {
    await scene.db.enqueue(orders, 'job');
    await scene.db.schedule(orders, 'rent', { cron: '10 * * * * *', message: 'schedule' });
    backup = await takeBackup(scene.raw, new MemoryDisk().folder('b'));
    return work(scene, ['ann', 'bob']);
  });
  const after = await inCluster(
    (scene) => restoreCluster(scene.raw, backup, {}).then(() => work(scene, ['bob', 'ann'])),
    { seed: 2 },
  );
  expect(after).toEqual(before);
  expect(new Set(Object.values(before)).size).toBe(24);
});

it('a saga that reuses an expired id has new keys, whether the same job starts it or another', () =>
  inCluster(async ({ db, sleep }) => {
    const keys = [];
    const pay = saga('pay', [{ name: 'charge', action: (step) => keys.push(step.idempotencyKey, step.uniqueId) }], {
      keepResultMs: 1_000,
    });
    db.runSaga(pay);
    await db.enqueue(events, null);
    await db.enqueue(events, null, { delayMs: 6_000 });
    let calls = 0;
    db.work(events, async () => {
      await db.transaction((tx) => tx.startSaga(pay, null, { id: 'rent' }));
      if (++calls === 1) throw new RetryLater({ delayMs: 3_000 });
    });
    await sleep(7_000);
    expect(new Set(keys).size).toBe(6);
  }));

it('runs that batches and onDeadLetter start keep their keys after a restore, although the batches differ', async () => {
  const work = async ({ db }, size: number) => {
    const keys = {};
    const handler = async (batch) => {
      for (const { id, message } of batch.jobs)
        await db.transaction((tx) => tx.startWorkflow('pay', `outside ${message}`, { id }));
      for (const job of batch.jobs) if (job.message === 0) batch.fail(job, new Error('no'));
      const good = batch.messages.filter((message) => message !== 0);
      if (good.length > 0) await batch.done((tx) => good.forEach((message) => tx.startWorkflow('pay', message)));
    };
    await db.work(queue('first'), (job) => job.done((tx) => tx.enqueue(events, 4))).idle();
    const onDeadLetter = (tx) => tx.startWorkflow('pay', 'refund', { id: 'refund' });
    await db.workBatches(events, handler, { ...quiet, size, waitMs: 100, maxAttempts: 1, onDeadLetter }).idle();
    await db
      .runWorkflow(workflow('pay', (wf, name) => wf.step('s', (step) => (keys[name] = step.idempotencyKey))))
      .idle();
    return keys;
  };
  let backup;
  const before = await inCluster(async (scene) => {
    await scene.db.transaction((tx) => upTo(4).forEach((i) => tx.enqueue(events, i)));
    await scene.db.enqueue(queue('first'), null);
    backup = await takeBackup(scene.raw, new MemoryDisk().folder('b'));
    return work(scene, 5);
  });
  const after = await inCluster((scene) => restoreCluster(scene.raw, backup, {}).then(() => work(scene, 2)), {
    seed: 2,
  });
  expect(after).toEqual(before);
  expect(new Set(Object.values(before)).size).toBe(10);
});
