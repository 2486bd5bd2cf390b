/** A typed key stays typed in all that a job, saga or run stores. */
import { describe, expect, it } from 'vitest';
import { z } from 'zod';
import { PermanentError, queue, saga, space, tenant, workflow } from '../../../client/index.ts';
import { contentOf } from '../../../client/jobs/queue/rows/origin.ts';
import { encodeWithKeys } from '../../../client/keys/carried-keys.ts';
import { spaceOf } from '../../../client/keys/space.ts';
import { decodeValue, encodeValue } from '../../../client/wire/values/values.ts';
import { collect, quiet } from '../queues/helpers.ts';
import { raise, withRun } from './helpers.ts';

const migrations = { 2: ({ weight }) => ({ weight: weight * 1_000 }) };
const parcel = space('parcel', z.object({ weight: z.number() }), { version: 2, migrations });
const kilos = space('parcel', { version: 1 });
const sent = { typed: parcel(1), plain: ['parcel', 1] };
const tuple = z.tuple([z.string(), z.number()]).readonly();
const schema = z.object({ typed: tuple, plain: tuple }).readonly();
const refuse = raise(new PermanentError('no'));

/** Each resolves to what arrives of `sent`. */
const paths = {
  async 'a message'({ db }, see) {
    await db.enqueue(queue('q'), sent);
    db.work(queue('q'), ({ message }) => see(message));
  },
  async 'a batch with a schema'({ db }, see) {
    await db.enqueue(queue('q', schema), sent);
    db.workBatches(queue('q', schema), ({ messages }) => see(messages[0]), { size: 1 });
  },
  async 'a schedule and a relay'({ db }, see) {
    await db.schedule(queue('q'), 's', { cron: '* * * * * *', message: sent });
    db.relay(queue('q'), ([{ message }]) => see(message));
  },
  async 'a dead letter'({ db }, see) {
    await db.enqueue(queue('q'), sent);
    await db.work(queue('q'), refuse, quiet).idle();
    see((await collect(db.queues.deadLetters('q')))[0].message);
  },
  async 'a saga'({ db }, see) {
    const steps = [
      { name: 'a', action: ({ input }) => input },
      { name: 'b', action: ({ results, done }) => done(() => results.a) },
    ];
    const trip = saga('s', steps, { schema });
    db.runSaga(trip);
    see((await db.sagaResult(trip, await db.transaction((tx) => tx.startSaga(trip, sent)))).results.b);
  },
  async 'an input, a restart, a child and the result'({ launch, work, result }, see) {
    const child = workflow('child', (_wf, input) => input, { schema });
    work(child);
    await launch(
      workflow('w', (wf, [input, isFirst]) => (isFirst ? wf.restart([input, false]) : wf.call('c', child, input))),
      [sent, true],
    );
    see((await result()).result);
  },
  async 'a signal'({ launch, send }, see) {
    await launch(workflow('w', (wf) => wf.receive('x').then(see), { signals: { x: schema } }));
    await send('x', sent);
  },
  async 'steps, a replay and an undo'({ launch }, see) {
    await launch(
      workflow('w', async (wf) => {
        const [found] = await wf.transaction('a', (tx) => (tx.add('n', 1), [sent, tx.result('n')]));
        await wf.step('b', () => found, { undo: (_step, result) => see(result) });
        await wf.sleep('c', 1_000);
        refuse();
      }),
    );
  },
};

it.each(Object.keys(paths))('a typed key reads the converted row, and a plain one the stored row, after %s', (path) =>
  withRun(async (tools) => {
    await tools.db.set(kilos(1), { weight: 2 });
    const { promise, resolve } = Promise.withResolvers<typeof sent>();
    await paths[path](tools, resolve);
    const { typed, plain } = await promise;
    expect([await tools.db.get(typed), await tools.db.get(plain)]).toEqual([{ weight: 2_000 }, { weight: 2 }]);
  }),
);

it('lets a job wait until its process has defined the space', () =>
  withRun(async ({ db, until }) => {
    const forget = () => globalThis[Symbol.for('dtp-cluster spaces')].delete('late');
    const define = () => space('late', z.object({ size: z.number().default(7) }));
    await db.set(['late', 1], {});
    await db.enqueue(queue('q'), define()(1));
    forget();
    const errors = [];
    const sizes = [];
    const options = { maxAttempts: 1, backoffMs: 50, onError: (error) => errors.push(error) };
    db.work(queue('q'), async ({ message }) => sizes.push((await db.get(message)).size), options);
    await until(() => errors.length > 1);
    expect(errors[0]).toMatchObject({ code: 'space-outdated', details: { reason: 'undefined', space: 'late' } });
    define();
    await until(() => sizes.length > 0);
    expect(sizes).toEqual([7]);
  }));

describe.each([
  ['a space', parcel(1)],
  ['a family', parcel.family('bob')('x')],
  ['a tenant', tenant('org').space('ticket').in('acme')(1)],
  ['a space without a version', space('note')(1)],
  ['many parts', space('wide')(...Array.from({ length: 20 }, (_, i) => i))],
])('a key of %s', (_what, key) => {
  const value = new Map([['keys', new Set([key, [...key]])]]);

  it('is decoded with its space', () => {
    const [typed, plain] = (decodeValue(encodeWithKeys(value)) as typeof value).get('keys');
    expect([typed, spaceOf(plain)]).toEqual([key, undefined]);
    expect(spaceOf(typed)).toBe(spaceOf(key));
  });

  it('gives the idempotency keys of a plain one', () => {
    expect(contentOf(encodeWithKeys(value))).toBe(contentOf(encodeValue(value)));
  });
});

it('refuses a selector of a whole space, which would come back without its families', () =>
  expect(() => encodeWithKeys({ rows: parcel.all() })).toThrow('parcel.all()'));
