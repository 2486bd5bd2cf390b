/** An older worker's schema lacks a field that a newer sender has stored. */
import { describe, expect, it } from 'vitest';
import { z } from 'zod';
import { queue, saga, workflow } from '../../../client/index.ts';
import { completed, warningsOf, withRun } from './helpers.ts';

const line = z.object({ cents: z.number() });
const older = z.array(line);
const newer = z.array(line.extend({ currency: z.string() }));
const sent = [{ cents: 450, currency: 'CHF' }];
const fast = { backoffMs: 50, onError() {} };
const waiting = { ...fast, invalidMessages: 'wait' };
const enqueue = (tx) => tx.enqueue(queue('q', newer), sent);
const order = (see, options) => saga('s', [{ name: 'pay', action: ({ input }) => see(input) }], options);

describe.each([
  [
    'job',
    enqueue,
    (db, see, schema, options) => db.work(queue('q', schema, options), (job) => see(job.message), waiting),
  ],
  [
    'relayed message',
    enqueue,
    (db, see, schema, options) =>
      db.relay(queue('q', schema, options), ([each]) => see(each.message), { onError() {} }),
  ],
  [
    'saga',
    (tx) => tx.startSaga(order(), sent),
    (db, see, schema, options) => db.runSaga(order(see, { schema, ...options }), waiting),
  ],
  [
    'run',
    (tx) => tx.startWorkflow('w', sent),
    (db, see, schema, options) =>
      db.runWorkflow(
        workflow('w', (_wf, input) => see(input), { schema, ...options }),
        fast,
      ),
  ],
  [
    'signal',
    (tx) => tx.signal('w', tx.startWorkflow('w', null), 'x', sent),
    (db, see, x, options) =>
      db.runWorkflow(
        workflow('w', (wf) => wf.receive('x').then(see), { signals: { x }, ...options }),
        fast,
      ),
  ],
])('a %s', (_what, send, work) => {
  it.each([
    [undefined, sent],
    ['drop', [{ cents: 450 }]],
    ['refuse', sent],
  ])('with unknownFields: %s arrives as %j', (unknownFields, value) =>
    withRun(async ({ db, sleep, until }) => {
      const seen = [];
      const warnings = warningsOf(db);
      const start = (schema) => work(db, (each) => seen.push(each), schema, { unknownFields });
      await db.transaction(send);
      const worker = start(older);
      await sleep(500).then(() => worker.stop());
      start(newer);
      await until(() => seen.length > 0);
      expect([seen, warnings]).toEqual([[value], []]);
    }),
  );
});

it('names all the fields of a wide message in one error', () =>
  withRun(async ({ db }) => {
    await db.enqueue(queue('q'), { cents: 1, a: 1, b: 2, c: 3 });
    const error = await new Promise((onError) => db.work(queue('q', line), () => {}, { ...waiting, onError }));
    expect(error).toMatchObject({ message: expect.stringContaining('removes the fields a, b, c from') });
  }));

it('lets a schema transform a field that it declares, but not one that only another variant declares', () =>
  withRun(async ({ start, work, reaches, result }) => {
    const variants = z.union([line.extend({ kind: z.literal('cash') }), line.extend({ currency: z.string() })]);
    const schema = variants.transform(({ cents }) => ({ kind: 'paid', euros: cents / 100 }));
    await start('w', { kind: 'cash', cents: 450 }, 'known');
    await start('w', { kind: 'cash', cents: 450, currency: 'CHF' });
    work(workflow('w', (_wf, input) => input.euros, { schema }));
    expect(await result('known')).toEqual(completed(4.5));
    expect((await reaches('stuck')).error).toContain('removes the field currency');
  }));

it('refuses another value of the option', () => {
  expect(() => queue('q', older, { unknownFields: 'keep' })).toThrow('refuse or drop');
});
