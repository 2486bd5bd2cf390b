/** The runs that 0.4.0 has begun pass between workers of 0.4.0 and of the current package, as they do during a deployment. */
import { afterAll, afterEach, beforeAll, expect, it } from 'vitest';
import * as current from '../../client/index.ts';
import { eventually, useClusters } from '../cluster/harness.ts';
import { fourthRelease, load, released } from './released.ts';

const packages = { old: await load(await released(fourthRelease), 'client/index.js'), new: current };
const handles = {};
const makeCluster = useClusters();

const workers = [];
function work(side, name, fn, options = {}, settings = {}) {
  const definition = packages[side].workflow(name, fn, options);
  workers.push(handles[side].runWorkflow(definition, { onError() {}, backoffMs: 20, ...settings }));
  return workers.at(-1);
}
const start = (side, name, options = {}) =>
  handles[side].transaction((tx) =>
    tx.startWorkflow(
      packages[side].workflow(name, () => {}, options),
      null,
      { id: 'r' },
    ),
  );
const cancel = (side, name) => handles[side].transaction((tx) => tx.cancelWorkflow(name, 'r'));
const reaches = (name, status) =>
  eventually(`${name} is ${status}`, async () => (await handles.new.workflows.get(name, 'r')).status === status);

beforeAll(async () => {
  const cluster = await makeCluster({ nodes: 1 });
  await cluster.start();
  for (const side of ['old', 'new'])
    handles[side] = await packages[side].connect({ nodes: cluster.urls, timeoutMs: 30_000 });
});

afterEach(() => Promise.all(workers.splice(0).map((worker) => worker.stop())));
afterAll(() => Promise.all(Object.values(handles).map((db) => db.close())));

it.each([
  ['old', 'old', 'new'],
  ['new', 'old', 'new'],
  ['old', 'new', 'new'],
])(
  'finishes and undoes an interrupted step with its key (start: %s, workers: %s and %s)',
  async (starter, first, second) => {
    const name = `${starter} ${first} ${second}`;
    const calls = [];
    const charge = ({ id, idempotencyKey }) =>
      calls.push({ id, idempotencyKey }) === 1 ? new Promise(() => {}) : 'receipt';
    const fn = (wf) => wf.step('charge', charge, { undo: ({ id }, result) => calls.push({ id, result }) });
    await start(starter, name);
    const worker = work(first, name, fn);
    await eventually('the step has begun', () => calls.length === 1);
    await worker.stop({ graceMs: 0 });
    await cancel(starter, name);
    work(second, name, fn);
    await reaches(name, 'compensated');
    expect(calls).toEqual([calls[0], calls[0], { id: `${name}/r/charge`, result: 'receipt' }]);
  },
);

it.each([false, true])('begins no step of a cancelled run of 0.4.0 (stuck: %s)', async (isStuck) => {
  const name = `mailing ${isStuck}`;
  let mails = 0;
  const fn = (wf) => Promise.all(Array.from({ length: 150 }, (_, i) => wf.step(`mail ${i}`, () => mails++)));
  await start('old', name);
  if (isStuck) {
    const worker = work('old', name, fn, {}, { backoffMs: 60_000 });
    await reaches(name, 'stuck');
    await worker.stop();
  }
  await cancel('old', name);
  work('new', name, fn);
  await reaches(name, 'compensated');
  expect(mails).toBe(0);
});

it('wakes a run for workers of either version, and names the steps of 0.4.0 when it is terminated', async () => {
  const fn = async (wf) => {
    for (let i = 0; ; i++) await wf.step(`step ${i}`, () => i, { undo() {} }).then(() => wf.receive('next'));
  };
  await start('new', 'relay');
  for (const side of ['old', 'new', 'old']) {
    const worker = work(side, 'relay', fn);
    await reaches('relay', 'waiting');
    await worker.stop();
    await handles.new.transaction((tx) => tx.signal('relay', 'r', 'next', null));
  }
  expect(await handles.new.workflows.terminate('relay', 'r')).toMatchObject({
    owedUndos: ['step 1'],
    possibleUndos: ['step 2', 'step 0'],
  });
  expect(await handles.old.workflowResult('relay', 'r')).toMatchObject({ status: 'terminated' });
});

it('keeps a worker of 0.4.0 from continuing after a lasting cancellation', async () => {
  let isCharged = false;
  const fn = async (wf) => {
    await wf.receive('never').catch(() => wf.cleanup?.(() => wf.receive('clean')));
    await wf.step('charge', () => (isCharged = true));
  };
  await start('new', 'lasting');
  const beginner = work('old', 'lasting', fn);
  await reaches('lasting', 'waiting');
  await beginner.stop();
  const first = work('new', 'lasting', fn, { cancellation: 'lasting' });
  await cancel('old', 'lasting');
  await first.idle().then(() => first.stop());
  await handles.old.transaction((tx) => tx.signal('lasting', 'r', 'clean', null));
  const second = work('old', 'lasting', fn);
  await reaches('lasting', 'stuck');
  await second.stop();
  work('new', 'lasting', fn, { cancellation: 'lasting' });
  await reaches('lasting', 'compensated');
  expect(isCharged).toBe(false);
});

it('gets a newer run back from a worker of 0.4.0 without its backoff', async () => {
  let returns = 0;
  await start('new', 'newer', { version: 2 });
  work('old', 'newer', () => 1, {}, { backoffMs: 60_000, onError: () => returns++ });
  await eventually('the old worker has returned the run five times', () => returns >= 5);
  work('new', 'newer', () => 2, { version: 2 });
  expect(await handles.new.workflowResult('newer', 'r')).toEqual({ status: 'completed', result: 2 });
});
