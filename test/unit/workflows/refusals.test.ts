/** The data refuses a step at once, but neither a bad deployment nor a missing index ends any work. */
import { expect, it } from 'vitest';
import { z } from 'zod';
import { PermanentError, queue, saga, space, workflow } from '../../../client/index.ts';
import { quiet } from '../queues/helpers.ts';
import { completed, raise, withRun } from './helpers.ts';

const stock = space('stock', z.int().min(0).max(5));
const even = space(
  'even',
  z
    .int()
    .min(0)
    .refine((count) => count % 2 === 0),
);
const indexed = space('indexed', z.int().min(0), { by: { count: (count) => count } });
const row = space<{ count: number }>('row');
const takeAndReport = (tx) => (tx.add(stock(1), -1), tx.result(stock(1)));

it.each([
  ['a lower bound of the schema', 'value-invalid', (tx) => tx.add(stock(1), -1)],
  ['an upper bound of the schema', 'value-invalid', (tx) => tx.max(stock(1), 6)],
  ['a bound for an absent key', 'value-invalid', (tx) => tx.add(stock(2), -1)],
  ['a bound that the client checks', 'value-invalid', (tx) => tx.add(even(1), -2)],
  ['a bound of an indexed space', 'value-invalid', (tx) => tx.add(indexed(1), -1)],
  ['a bound of a result that it returns', 'value-invalid', takeAndReport],
  ['an absent row', 'row-absent', (tx) => tx.update(row(1), { count: 1 })],
  ['a finished run', 'run-finished', (tx) => tx.signal('w', 'done', 'paid', true)],
])('fails a step at its first attempt for %s', (_what, code, fn) =>
  withRun(async ({ db, work, start, result }) => {
    await db.transaction((tx) => [stock, even, indexed].forEach((each) => tx.set(each(1), 0)));
    const definition = workflow('w', (wf, isReal) => isReal && wf.transaction('take', fn).catch((error) => error.code));
    await start(definition, false, 'done');
    await work(definition).idle();
    await start(definition, true);
    expect(await result()).toEqual(completed(code));
    expect((await db.workflows.get('w', 'r')).steps).toMatchObject([{ status: 'failed', attempts: 1 }]);
  }),
);

it.each([
  ['sets a value beyond a bound', (tx) => tx.set(stock(1), -1)],
  ['adds a fraction', (tx) => tx.add(stock(1), -0.5)],
  ['fails another check too', (tx) => tx.add(even(1), -1)],
  ['starts beyond a bound that the node checks', (tx) => tx.add(stock(9), 1)],
  ['starts beyond a bound that the client checks', (tx) => tx.add(even(9), 2)],
])('leaves a run stuck whose step %s', (_what, fn) =>
  withRun(async ({ db, launch, reaches }) => {
    await db.set(space('stock', z.int())(9), 9);
    await db.set(space('even', z.int())(9), -8);
    await launch(workflow('w', (wf) => wf.transaction('take', fn)));
    expect((await reaches('stuck')).error).toContain('does not fit');
  }),
);

it('compensates a saga at the first refusal', () =>
  withRun(async ({ db }) => {
    const calls = [];
    const order = saga('order', [
      { name: 'charge', action() {}, compensate: () => calls.push('refund') },
      { name: 'take', action: ({ done }) => (calls.push('take'), done((tx) => tx.add(stock(1), -1))), compensate() {} },
    ]);
    db.runSaga(order, quiet);
    const id = await db.transaction((tx) => tx.startSaga(order, null));
    expect(await db.sagaResult(order, id)).toMatchObject({
      status: 'compensated',
      failedStep: 'take',
      possibleUndos: ['take'],
    });
    expect(calls).toEqual(['take', 'refund']);
  }));

it('lets jobs, their hooks, sagas and runs wait for an index', () =>
  withRun(async ({ db, start, work, reaches, result, sleep, until }) => {
    await db.set(['user', 1], { city: 'Oslo' });
    const user = space<{ city: string }>('user', { by: { city: 'city' } });
    const note = (name) => async (tx) => tx.set(name, await tx.count(user.by.city.equals('Oslo')));
    const options = { ...quiet, maxAttempts: 1, backoffMs: 50 };
    const trip = saga('s', [{ name: 'count', action: ({ done }) => done(note('saga')) }]);
    const run = workflow('w', (wf) => wf.transaction('count', note('run')));
    db.work(queue('q'), (job) => job.done(note('job')), options);
    db.work(queue('doomed'), raise(new PermanentError()), { ...options, onDeadLetter: note('hook') });
    db.runSaga(trip, options);
    work(run, options);
    await db.transaction((tx) => [tx.enqueue(queue('q'), 1), tx.enqueue(queue('doomed'), 1), tx.startSaga(trip, 1)]);
    await start(run);
    await reaches('stuck');
    await sleep(3_000);
    expect(await db.queues.status('q')).toMatchObject({ stuck: 1, deadLetters: 0 });
    await db.migrate(user);
    await until(async () => (await db.getMany(['job', 'hook', 'saga', 'run'])).every((count) => count === 1));
    expect(await result()).toEqual(completed());
  }));
