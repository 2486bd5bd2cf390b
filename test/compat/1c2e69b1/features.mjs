/** What 0.6.0 added besides schemas and tenants: races, paused restores, flushed backups and skipped time. */
import assert from 'node:assert/strict';
import * as dtp from 'dtp-cluster';

const patient = { timeoutMs: 60_000 };
const quiet = { onError() {} };
const db = await dtp.connect({ nodes: process.argv[2].split(','), ...patient });

assert.equal(await db.transaction((tx) => tx.next('invoice number', { after: 1_000 })), 1_001);
await db.set(['note', 1], 'text');
const { spaces, isComplete } = await db.usage({ space: 'note', families: 1 });
assert.deepEqual([spaces.map(({ space, keys }) => [space, keys]), isComplete], [[['note', 1]], true]);

const approval = dtp.workflow('approval', (wf) => wf.race([() => wf.receive('no'), () => wf.receive('yes')]), {
  stopBranches: true,
  unknownFields: 'refuse',
});
const runner = db.runWorkflow(approval, quiet);
await db.transaction((tx) => tx.startWorkflow(approval, null, { id: 'a' }));
await db.transaction((tx) => tx.signal(approval, 'a', 'yes', 'granted'));
assert.deepEqual(await db.workflowResult(approval, 'a', patient), { status: 'completed', result: 'granted' });
await runner.stop();
await db.close();

const reminders = dtp.queue('reminders');
const backup = { target: 'series', closeTimeoutMs: 60_000, ...quiet };
const original = await dtp.open('original', { ...patient, backup });
await original.enqueue(reminders, 'Your trial ends soon', { delayMs: 86_400_000 });
await original.flushBackup(patient);
await original.close();

const copy = await dtp.open(':memory:', patient);
const { paused } = await copy.restore('series', { drill: true, pauseWork: true, requireCleanEnd: true });
assert.deepEqual([paused, await copy.queues.resumeAll()], [1, 1]);
const keys = [];
await copy.skip(86_400_000);
const worker = copy.work(reminders, (job) => void keys.push(typeof job.idempotencyKey), quiet);
await worker.idle(patient);
await worker.stop();
assert.deepEqual(keys, ['string']);
await copy.close();
