/** Dead letters and typed keys, beside the client of 0.7.0. */
import { expect, it } from 'vitest';
import * as dtp from '../../client/index.ts';
import { quiet, scenario } from '../unit/queues/helpers.ts';
import { load, released, seventhRelease } from './released.ts';
import { simulatedClientOf } from './simulated-client.ts';

const previous = await load<typeof dtp>(await released(seventhRelease), 'client/index.js');
const client = await simulatedClientOf(seventhRelease);
const jobs = dtp.queue<unknown>('jobs');

const withBoth = (fn) =>
  scenario(async (simulation) => {
    await using old = await client.connect(simulation.cluster);
    await fn({ ...simulation, old });
  });

it.each([
  ['0.7.0', 'retry', 'b,a'],
  ['this release', 'retry', 'b,a'],
  ['this release', 'drop', 'b'],
])('no job is left behind a dead letter of %s after a %s by the other release', (maker, action, expected) =>
  withBoth(async ({ db, old, until }) => {
    const [making, operating] = maker === '0.7.0' ? [old, db] : [db, old];
    const applied = [];
    await old.enqueue(jobs, 'a', { id: 'a', orderBy: 'k' });
    const failing = making.work(jobs, () => Promise.reject(new Error('down')), { ...quiet, maxAttempts: 1 });
    await failing.idle().then(() => failing.stop());
    await old.enqueue(jobs, 'b', { orderBy: 'k' });
    await db.work(jobs, ({ message }) => applied.push(message)).idle();
    expect(applied).toEqual(maker === '0.7.0' ? ['b'] : []);
    await operating.queues[action](jobs, 'a');
    await until(async () => (await db.queues.status(jobs)).depth === 0, 15_000);
    expect([applied.join(), (await db.queues.status(jobs)).heldBack]).toEqual([expected, []]);
  }),
);

it('workers of 0.7.0 read typed keys as plain arrays', () =>
  withBoth(async ({ db, old }) => {
    const keys = [dtp.space('parcel', { version: 1 })(1), dtp.space('note').family('bob')(2)];
    const echo = previous.workflow('echo', async (wf, input) => [input, await wf.receive('more')]);
    await db.transaction((tx) => {
      tx.enqueue(jobs, keys);
      tx.signal('echo', tx.startWorkflow('echo', keys, { id: 'r' }), 'more', keys);
    });
    old.runWorkflow(echo);
    expect(await new Promise((resolve) => old.work(jobs, ({ message }) => resolve(message)))).toEqual(keys);
    expect(await db.workflowResult('echo', 'r')).toEqual({ status: 'completed', result: [keys, keys] });
  }));
