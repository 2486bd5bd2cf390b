/** Workers that die or pause at chosen moments, a restore, and two seeds of the simulated shop. */
import { expect, it } from 'vitest';
import { restoreByTransactions } from '../../../client/backup/restore/by-transactions.ts';
import { restoreCluster } from '../../../client/backup/restore/cluster.ts';
import { takeBackup } from '../../../client/backup/take.ts';
import { PermanentError, workflow, type Database, type Transaction } from '../../../client/index.ts';
import { MemoryDisk } from '../../sim/memory-folder.ts';
import { runShop } from '../../sim/workflows/workload.ts';
import { inCluster } from '../backup/scene.ts';
import { quiet, upTo } from '../queues/helpers.ts';
import { compensated, completed, raise, withRun } from './helpers.ts';

const brief = { ...quiet, leaseMs: 1_000 };

it('commits a transaction step once, although its first worker wakes up while the second has the run', () =>
  withRun(async ({ db, cluster, start, work, result, sleep, until }) => {
    let calls = 0;
    const paying = workflow('w', async (wf) => {
      await wf.transaction('pay', async (tx) => {
        tx.add('paid', 1);
        // The first attempt commits after the second worker has loaded the log.
        if (++calls > 1) return until(() => db.has('paid'));
        cluster.pause('c2', 2_000);
        await sleep(4_000);
      });
    });
    await start(paying);
    (await cluster.connect()).runWorkflow(paying, brief);
    await until(() => calls === 1);
    work(paying);
    expect([await result(), await db.get('paid'), calls]).toEqual([completed(), 1, 2]);
  }));

it('repeats a dead worker’s step within its lease, with the same key, before it compensates', () =>
  withRun(async ({ cluster, start, work, result, sleep, now }) => {
    const calls: { key: string; atMs: number }[] = [];
    const book = ({ idempotencyKey }) => (calls.push({ key: idempotencyKey, atMs: now() }), sleep(600));
    const trip = workflow('w', (wf) =>
      Promise.all([wf.step('seat', book, { undo: book }), wf.step('card', raise(new PermanentError('declined')))]),
    );
    const first = await cluster.connect();
    await start(trip);
    first.runWorkflow(trip, brief);
    await sleep(500);
    cluster.crashClient(first);
    const diedAtMs = now();
    work(trip);
    expect(await result()).toEqual(compensated('declined'));
    expect(calls.map(({ key }) => key === calls[0].key)).toEqual([true, true, false]);
    expect(calls[1].atMs - diedAtMs).toBeLessThan(brief.leaseMs + 250);
  }));

it('loses no signal that commits while the run suspends', () =>
  withRun(async ({ db, work, start, result, sleep }) => {
    const send = (id: string) => db.transaction((tx) => tx.signal('w', id, 'go', 1));
    work(
      workflow('w', async (wf, ms: number) => {
        await wf.step('ask', () => void sleep(ms).then(() => send(wf.id)));
        return wf.receive('go');
      }),
    );
    for (const i of upTo(12)) expect(await result(await start('w', i / 2, `r${i}`))).toEqual(completed(1));
  }));

it.each([
  [true, 'after', 'prepare'],
  [true, 'before', 'commit'],
  [false, 'before', 'commit'],
  [false, 'after', 'commit'],
])('joins a database once (prepare: %s) if the worker dies %s the %s, and then sees its rows', (prepare, when, step) =>
  withRun(async ({ db, cluster, start, result, until }) => {
    const billing = cluster.database('billing');
    const serve = (client: Database) => {
      const participant = billing.participant(client, { prepare });
      client.participants.add(participant);
      const pay = async (tx: Transaction) => (tx.add('paid', 1), (await tx.join(participant)).add('paid', 1));
      client.runWorkflow(
        workflow('w', async (wf) => [
          await wf.transaction('pay', pay),
          await wf.step('look', () => billing.get('paid')),
        ]),
        { ...quiet, leaseMs: 300 },
      );
    };
    const first = await cluster.connect({ timeoutMs: 1_000 });
    let isDead = false;
    billing.once(when, step, () => ((isDead = true), cluster.crashClient(first)));
    await start('w');
    serve(first);
    await until(() => isDead);
    serve(db);
    expect([await result(), await db.get('paid'), billing.get('paid')]).toEqual([completed([1, 1]), 1, 1]);
  }),
);

it('waits for a joined database that goes down between the decision and its commit', () =>
  withRun(async ({ db, cluster, launch, result, sleep }) => {
    const billing = cluster.database('billing');
    const participant = billing.participant(db);
    billing.once('before', 'commit', () => billing.crash());
    await launch(
      workflow('w', async (wf) => {
        await wf.transaction('pay', async (tx) => (await tx.join(participant)).add('paid', 1));
        return wf.step('look', () => billing.get('paid'));
      }),
    );
    await sleep(1_000);
    billing.restart();
    expect(await result()).toEqual(completed(1));
  }));

it('continues after both kinds of restore, and repeats later steps with the same ids', async () => {
  const calls: string[] = [];
  const child = workflow('child', (wf) => wf.step('mail', (step) => calls.push(`${step.id} ${step.idempotencyKey}`)));
  const parent = workflow('w', async (wf) => {
    await wf.transaction('pay', (tx) => tx.add('paid', 1));
    await wf.sleep('nap', 2_000);
    await wf.call('c', child, null);
  });
  let backup;
  for (const restore of [null, restoreByTransactions, restoreCluster]) {
    await inCluster(async ({ db, raw, sleep }) => {
      await (restore?.(raw, backup, {}) ?? db.transaction((tx) => tx.startWorkflow(parent, null, { id: 'r' })));
      for (const each of [parent, child]) db.runWorkflow(each, brief);
      await sleep(1_000);
      backup ??= await takeBackup(raw, new MemoryDisk().folder('b'));
      expect([await db.workflowResult(parent, 'r'), await db.get('paid')]).toEqual([completed(), 1]);
    });
  }
  expect(calls).toEqual(upTo(3).map(() => calls[0]));
});

it.each([1, 2])('keeps all guarantees in seed %i of the shop', async (seed) => {
  await expect(runShop(seed)).resolves.toBeDefined();
});
