/** What 0.5.0 added: consistent reads, control over runs, options of spaces and workers, and the backup of `open`. */
import assert from 'node:assert/strict';
import * as dtp from 'dtp-cluster';

const patient = { timeoutMs: 60_000 };
const db = await dtp.connect({ nodes: process.argv[2].split(','), ...patient });
const quiet = { onError() {} };

await db.set('balance', 1);
let runs = 0;
const seen = await db.transaction(
  async (tx) => {
    const first = await tx.get('balance');
    await db.set('other', ++runs);
    return [first, await tx.get('other')];
  },
  { snapshot: true },
);
assert.deepEqual([seen, runs], [[1, undefined], 1]);
assert.deepEqual(Object.keys(db.stats.conflicts).sort(), ['keys', 'reruns', 'spaces']);

const user = dtp.space('user', { by: { name: (row, suffix = '') => row.name + suffix }, passKey: false });
await db.set(user(1), { name: 'ann' });
assert.equal(await db.count(user.by.name.equals('ann')), 1);

const schema = {
  '~standard': {
    version: 1,
    vendor: 'test',
    validate: (value) => (typeof value === 'number' ? { value } : { issues: [{ message: 'not a number' }] }),
  },
};
await db.enqueue(dtp.queue('amounts'), 'text', { id: 'invalid' });
const amounts = dtp.queue('amounts', schema);
const worker = db.work(amounts, () => {}, { invalidMessages: 'fail', maxAttempts: 1, ...quiet });
await worker.idle(patient);
await worker.stop();
assert.equal((await db.queues.job(amounts, 'invalid')).state, 'dead');

const calls = [];
const clock = dtp.workflow('clock', (wf) => wf.now());
const errand = dtp.workflow(
  'errand',
  async (wf, kind) => {
    if (kind === 'call') return wf.call('time', clock, undefined, { id: 'child' });
    await wf.step('book', () => kind, { undo: () => void calls.push(`undo ${kind}`) });
    try {
      await wf.receive('never');
    } catch {
      await wf.cleanup(() => wf.step('tidy', () => void calls.push(`cleanup ${kind}`)));
    }
  },
  { cancellation: 'lasting' },
);
await db.workflows.pause(errand);
await db.workflows.limit(errand, { running: 2 });
const workers = [errand, clock].map((each) => db.runWorkflow(each, quiet));
const start = async (id) => (await db.transaction((tx) => tx.tryStartWorkflow(errand, id, { id }))).outcome;
for (const id of ['call', 'cancel', 'terminate']) assert.equal(await start(id), 'started');
assert.equal(await start('call'), 'dropped');
await db.workflows.resume(errand);
assert.deepEqual(await db.workflowResult(errand, 'call', patient), await db.workflowResult(clock, 'child', patient));
await workers[0].idle(patient);
await db.transaction((tx) => tx.cancelWorkflow(errand, 'cancel'));
assert.equal((await db.workflowResult(errand, 'cancel', patient)).status, 'compensated');
const { owedUndos, possibleUndos, children } = await db.workflows.terminate(errand, 'terminate', { reason: 'a test' });
assert.deepEqual([owedUndos, possibleUndos, children], [['book'], [], []]);
assert.deepEqual(calls, ['cleanup cancel', 'undo cancel']);
await Promise.all(workers.map((each) => each.stop()));
await db.close();

// Each start is on a new machine. A drill sees the newest state, and adds nothing to the series.
const backup = { target: 'series', keepForMs: 86_400_000, intervalMs: 100, lagMsMax: 60_000, waitMs: 60_000 };
for (const [i, [drill, starts]] of [
  [false, 1],
  [false, 2],
  [true, 3],
  [false, 3],
].entries()) {
  const machine = await dtp.open(`machine${i}`, { ...patient, backup: { ...backup, drill, ...quiet } });
  assert.equal((await machine.add('starts', 1)).value, starts);
  await machine.close();
}
await dtp.verifyBackups('series');
