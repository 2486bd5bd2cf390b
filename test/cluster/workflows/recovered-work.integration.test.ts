/** Each command that takes runs and sagas back in time marks them, also for clients and workers that stay connected. */
import { rmSync } from 'node:fs';
import path from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { connect, queue, saga, workflow } from '../../../client/index.ts';
import { eventually, untilWhole, useClusters } from '../harness.ts';

const makeCluster = useClusters();
const config = { partitions: 16, store: { journalSegmentBytes: 9 * 1_024 * 1_024 } };
const nothing = () => {};
const quiet = { onError: nothing, leaseMs: 2_000 };
const run = workflow('w', (wf) => wf.step('charge', nothing, { undo: nothing }));
const order = saga('order', [{ name: 'charge', action: nothing, compensate: nothing }]);
const jobs = queue('jobs');

async function succeed(cluster, command) {
  expect(await cluster.dtp(...command.split(' '))).toMatchObject({ code: 0 });
}

const whileStopped = (action) => async (cluster) => {
  await Promise.all(cluster.nodes.map((node) => node.kill()));
  await action(cluster);
  await cluster.start();
};
const restorePoint = whileStopped((cluster) => succeed(cluster, 'restore --node n1 --from p --accept-loss'));
const restoreKeys = (cluster) =>
  succeed(cluster, 'restore-keys b --prefix [] --overwrite --delete-new --no-pause-work');
const recoverMajority = whileStopped(async (cluster) => {
  for (const id of ['n1', 'n2', 'n3'])
    for (const part of ['data', 'journal']) rmSync(path.join(cluster.dataDirectory, id, part), { recursive: true });
  const points = ['n1', 'n2'].map((id) => `--from ${path.join(cluster.dataDirectory, id, 'recovery-points', 'p')}`);
  await succeed(cluster, `recover-majority --accept-loss ${points.join(' ')}`);
});

async function start(nodes, settings = {}) {
  const cluster = await makeCluster({ nodes, config: { ...config, ...settings } });
  await cluster.start();
  const db = await connect({ nodes: cluster.urls, timeoutMs: 60_000, connectTimeoutMs: 60_000 });
  onTestFinished(() => db.close());
  await untilWhole(db);
  return { cluster, db };
}

async function results(db, id) {
  const workers = [db.runWorkflow(run, quiet), db.runSaga(order, quiet)];
  const both = [await db.workflowResult(run, id), await db.sagaResult(order, id)];
  await Promise.all(workers.map((worker) => worker.stop()));
  return both.map(({ status, restored, possibleUndos }) => ({ status, restored, possibleUndos }));
}

const begin = (tx, id) => [tx.startWorkflow(run, null, { id }), tx.startSaga(order, null, { id })];
const cancel = (db, id) =>
  db.transaction((tx) => void [tx.cancelWorkflow(run, id), tx.abortSaga(order, id)]).then(() => results(db, id));
const reported = Array(2).fill({ status: 'compensated', restored: true, possibleUndos: ['charge'] });

it.each([
  ['restore', 1, 'checkpoint p --all', restorePoint],
  ['recover-majority', 3, 'checkpoint p --all', recoverMajority],
  ['restore-keys', 1, 'backup b', restoreKeys],
])('after dtp %s, a compensation names the forgotten steps', async (_command, nodes, save, goBack) => {
  const { cluster, db } = await start(nodes);
  await db.transaction((tx) => begin(tx, 'old'));
  await succeed(cluster, save);
  expect(await results(db, 'old')).toEqual(Array(2).fill({ status: 'completed' }));
  await goBack(cluster);
  expect(await cancel(db, 'old')).toEqual(reported);
  await db.transaction((tx) => begin(tx, 'new'));
  expect(await cancel(db, 'new')).toEqual(Array(2).fill({ status: 'compensated' }));
  await succeed(cluster, 'verify');
});

it('a job that runs throughout the restore passes the mark on', async () => {
  const { cluster, db } = await start(1);
  let hasBegun = false;
  let isDone = false;
  let resume = nothing;
  const restored = new Promise((resolve) => (resume = resolve));
  await db.enqueue(jobs, null);
  const handler = async (job) => {
    hasBegun = true;
    await restored;
    await job.done((tx) => begin(tx, 'r'));
    isDone = true;
  };
  db.work(jobs, handler, { onError: nothing });
  await eventually('the job has begun', () => hasBegun);
  await db.checkpoint('n1', 'p');
  await restorePoint(cluster).then(resume);
  await eventually('the job is done', () => isDone);
  expect(await cancel(db, 'r')).toEqual(reported);
});

it('after the restore of one node of two, running jobs end, and an outbox keeps its order', async () => {
  const { cluster, db } = await start(2, { replicationFactor: 1 });
  const numbers = Array.from({ length: 12 }, (_, i) => i);
  const begun = new Set();
  const done = new Set();
  const published = [];
  let resume = nothing;
  const restored = new Promise((resolve) => (resume = resolve));
  const handler = async (job) => {
    begun.add(job.message);
    await restored;
    await job.done();
    done.add(job.message);
  };
  // With this many queues, some have their lease on one node and their job on the other.
  for (const i of numbers) {
    await db.enqueue(queue(`q${i}`), i);
    db.work(queue(`q${i}`), handler, { onError: nothing });
    const producer = await connect({ nodes: cluster.urls });
    await producer.enqueue(jobs, i).finally(() => producer.close());
  }
  await eventually('the jobs have begun', () => begun.size === numbers.length);
  await db.checkpoint('n1', 'p');
  await restorePoint(cluster).then(resume);
  db.relay(jobs, (messages) => void published.push(...messages.map(({ message }) => message)), quiet);
  await eventually('all is published', () => published.length >= numbers.length);
  expect.soft([...new Set(published)]).toEqual(numbers);
  await eventually('the jobs are done', () => done.size === numbers.length);
});
