/** What 0.4.0 added: workflows, control over jobs, lookups, local reads, backups from a program and administration. */
import assert from 'node:assert/strict';
import * as dtp from 'dtp-cluster';

const db = await dtp.connect({ nodes: process.argv[2].split(','), timeoutMs: 60_000 });
const quiet = { onError() {} };

const user = dtp.space('user', { by: { age: ({ age }) => age, number: (_value, key) => key[1] } });
assert.equal(
  await db.setMany(
    [1, 2, 3].map((n) => [user(n), { age: 10 * n }]),
    { skip: 1 },
  ),
  3,
);
assert.equal(await db.count(user.by.age.range({ start: 25 })), 1);
assert.deepEqual((await db.first(user.by.number.equals(2))).value, { age: 20 });
assert.equal(await db.get('absent', { staleMs: 1_000 }), undefined);
await assert.rejects(db.deleteAll(user.by.age.range({})), { code: 'invalid-argument' });

const mails = dtp.queue('mails');
await db.enqueue(mails, 'first', { id: 'a', delayMs: 3_600_000 });
assert.equal((await db.queues.job(mails, 'a')).state, 'delayed');
await db.enqueue(mails, 'second', { id: 'a', ifPresent: 'replace' });
await db.enqueue(mails, 'cancelled', { id: 'b' });
assert.deepEqual([await db.queues.cancel(mails, 'b'), await db.queues.cancel(mails, 'b')], [true, false]);
await db.queues.limit(mails, { jobs: 100, perMs: 1_000, running: 3 });
const batches = db.workBatches(mails, (batch) => batch.done((tx) => tx.set('sent', batch.messages)), {
  size: 2,
  waitMs: 1,
});
await batches.idle({ timeoutMs: 60_000 });
await batches.stop();
assert.deepEqual(await db.get('sent'), ['second']);
await db.enqueue(mails, 'purged');
assert.equal(await db.queues.purge(mails), 1);

let reachWait;
const waits = new Promise((resolve) => (reachWait = resolve));
const double = dtp.workflow('double', async (wf, n) => (n === 0 ? wf.restart(21) : 2 * n));
const errand = dtp.workflow(
  'errand',
  async (wf, kind) => {
    if (kind === 'call') return [wf.version, await wf.call('double', double, 0), await wf.receive(['a', 'b'])];
    await wf.transaction('count', (tx) => tx.add(kind, 1), { undo: (tx) => tx.add(kind, -1) });
    await wf.sleep('pause', 1);
    if (kind === 'fail') await wf.step('refuse', () => Promise.reject(new dtp.PermanentError('refused')));
    try {
      reachWait();
      return await wf.receive('never');
    } catch (error) {
      return wf.step('go on', () => error instanceof dtp.WorkflowCancelled);
    }
  },
  // The upgrade step for a function that goes on after its cancellation.
  { version: 2, keepResultMs: 3_600_000, cancellation: 'once' },
);
const workers = [errand, double].map((each) => db.runWorkflow(each, quiet));
for (const id of ['call', 'fail', 'catch']) await db.transaction((tx) => tx.startWorkflow(errand, id, { id }));
await db.transaction((tx) => tx.signal('errand', 'call', 'b', 1, { id: 'once' }));
await waits;
await db.transaction((tx) => tx.cancelWorkflow(errand, 'catch'));
const resultOf = (id) => db.workflowResult(errand, id, { timeoutMs: 60_000 });
assert.deepEqual(await resultOf('call'), { status: 'completed', result: [2, 42, { channel: 'b', value: 1 }] });
assert.deepEqual([(await resultOf('fail')).status, await db.get('fail')], ['compensated', 0]);
assert.deepEqual([(await resultOf('catch')).result, await db.get('catch')], [true, 1]);
assert.equal((await db.workflows.check(errand)).runs, 0);
await Promise.all(workers.map((worker) => worker.stop()));

assert.equal((await db.maintenance({ nodes: ['n1'], forMs: 600_000 })).length, 1);
assert.deepEqual(await db.maintenance({ nodes: ['n1'], forMs: 0 }), []);
assert.equal((await db.compact({ node: 'n1' })).nodes.length, 1);
await db.close();

// A machine without a volume restores the newest moment, and then backs up to the same target.
for (const start of [1, 2]) {
  const machine = await dtp.open(`machine${start}`, { timeoutMs: 60_000, history: { windowMs: 600_000 } });
  if (start > 1) await machine.restore('series');
  const schedule = await machine.backup('series', { continuous: true, keep: 48, ...quiet });
  while (schedule.error !== undefined) await new Promise((resume) => setTimeout(resume, 50));
  assert.equal((await machine.add('starts', 1)).value, start);
  await machine.close();
}
assert.deepEqual(await dtp.verifyBackups('series'), await dtp.listBackups('series'));
const restored = await dtp.open(':memory:');
await restored.restore('series');
const clone = await restored.clone();
assert.equal(await clone.get('starts'), 2);
await Promise.all([restored.close(), clone.close()]);
