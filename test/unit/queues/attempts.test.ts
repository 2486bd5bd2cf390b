/** What counts as a failure of a job, and what a handler can rely on in every attempt. */
import { AsyncLocalStorage } from 'node:async_hooks';
import { expect, it } from 'vitest';
import { z } from 'zod';
import { jetStream, queue, saga, workflow } from '../../../client/index.ts';
import { QueueKeys } from '../../../client/jobs/queue/rows/rows.ts';
import { routerOf } from '../../../client/router-of.ts';
import { isEmpty, quiet, scenario, upTo } from './helpers.ts';

const jobs = queue('jobs');
const once = { ...quiet, maxAttempts: 1, backoffMs: 10 };

function warningsOf(db) {
  const warnings = [];
  routerOf(db).environment.warn = (text) => warnings.push(text);
  return warnings;
}

/** Each runs `fn` as one piece of work, and resolves when that has ended. */
const kinds = {
  job: (db, fn) => db.enqueue(jobs, 1).then(() => db.work(jobs, fn, once).idle()),
  batch: (db, fn) => db.enqueue(jobs, 1).then(() => db.workBatches(jobs, fn, once).idle()),
  async saga(db, action) {
    const order = saga('order', [{ name: 'pay', action }]);
    await db.transaction((tx) => tx.startSaga(order, null));
    await db.runSaga(order, once).idle();
  },
};

it.each(Object.keys(kinds))('an outage of the cluster uses up no attempt of a %s', (kind) =>
  scenario(async ({ db, cluster, sleep }) => {
    let calls = 0;
    await kinds[kind](db, async (work) => {
      if (++calls === 1) {
        cluster.crash('n1');
        void sleep(3_000).then(() => cluster.restart('n1'));
      }
      await db.get('price', { timeoutMs: 500 });
      await work.done((tx) => tx.add('paid', 1));
    });
    expect(calls).toBe(2);
    expect(await db.get('paid')).toBe(1);
  }),
);

async function runTransactionStep(db, fn) {
  const order = workflow('order', (wf) => fn({ done: (write) => wf.transaction('pay', write) }));
  const id = await db.transaction((tx) => tx.startWorkflow(order, null));
  db.runWorkflow(order, once);
  await db.workflowResult(order, id);
}

it.each([...Object.entries(kinds), ['workflow', runTransactionStep]])(
  'an outage of a joined database uses up no attempt of a %s',
  (_kind, run) =>
    scenario(async ({ db, cluster, sleep }) => {
      const billing = cluster.database('billing');
      const participant = billing.participant(db);
      let runs = 0;
      void sleep(5_000).then(() => billing.restart());
      const pay = async (tx) => {
        const connection = await tx.join(participant);
        if (++runs === 1) billing.crash();
        await connection.add('paid', 1);
      };
      await run(db, (work) => work.done(pay, { timeoutMs: 500 }));
      expect(billing.get('paid')).toBe(1);
    }),
);

it.each(Object.keys(kinds))('done keeps the async context of a %s when it runs again', (kind) =>
  scenario(async ({ db }) => {
    const storage = new AsyncLocalStorage();
    const seen = [];
    const write = async (tx) => {
      await tx.get('price');
      if (seen.push(storage.getStore()) === 1) await db.set('price', 1);
    };
    await storage.run('worker', kinds[kind], db, (work) => storage.run(`${storage.getStore()}/job`, work.done, write));
    expect(seen).toEqual(['worker/job', 'worker/job']);
  }),
);

it.each([
  { invalidMessages: undefined, handled: [], warnings: 1 },
  { invalidMessages: 'wait', handled: [], warnings: 0 },
  { invalidMessages: 'fail', handled: [1, 2], warnings: 0 },
])('invalidMessages: $invalidMessages', ({ invalidMessages, ...expected }) =>
  scenario(async ({ db, sleep }) => {
    const warnings = warningsOf(db);
    for (const message of ['text', 1, 2]) await db.enqueue(jobs, message, { orderBy: 'ann', id: `${message}` });
    const handled = [];
    db.work(queue('jobs', z.number()), (job) => void handled.push(job.message), { ...once, invalidMessages });
    await sleep(500);
    expect(await db.queues.drop(jobs, 'text')).toBe(invalidMessages === 'fail');
    await sleep(500);
    expect({ handled, warnings: warnings.filter((text) => text.includes('invalidMessages')).length }).toEqual(expected);
  }),
);

it.each([
  { idSuffix: undefined, header: /^order%200:\w+$/ },
  { idSuffix: true, header: /^order%200:\w+$/ },
  { idSuffix: false, header: /^order%200$/ },
])('idSuffix: $idSuffix', ({ idSuffix, header }) =>
  scenario(async ({ db }) => {
    for (const i of upTo(2)) await db.enqueue(jobs, i, { id: `order ${i}` });
    const headers = [];
    const client = { publish: (_subject, _payload, { msgID }) => Promise.resolve(headers.push(msgID)) };
    await db.relay(jobs, jetStream(client, 'orders', { idSuffix })).idle();
    expect(headers[0]).toMatch(header);
  }),
);

it('missed applies to the occurrences during a pause', () =>
  scenario(async ({ db, sleep }) => {
    const runs = {};
    for (const missed of ['skip', 'once', 'all', undefined] as const)
      await db.schedule(jobs, `${missed}`, { cron: '* * * * *', message: `${missed}`, missed });
    db.work(jobs, ({ message }) => void (runs[message] = (runs[message] ?? 0) + 1), quiet);
    await db.queues.pause(jobs);
    await sleep(185_000);
    await db.queues.resume(jobs);
    await sleep(1_000);
    expect(runs).toEqual({ skip: 1, once: 2, all: 3, undefined: 3 });
  }));

it('an interrupted purge says how many jobs it has cancelled', () =>
  scenario(async ({ db, sleep }) => {
    await db.transaction((tx) => upTo(600).forEach((i) => tx.enqueue(jobs, i)));
    const controller = new AbortController();
    const purging = db.queues.purge(jobs, { signal: controller.signal }).catch((error) => error);
    while ((await db.count(new QueueKeys(jobs).messages())) > 550) await sleep(1);
    controller.abort();
    const error = await purging;
    expect(error.definite).toBe(false);
    expect(error.details.purged).toBeGreaterThan(0);
    expect(error.message).toContain(`cancelled ${error.details.purged} jobs`);
    expect(await isEmpty(db, jobs)).toBe(false);
  }));

it('a default that a deployment adds to the schema of a saga is the same in all attempts and steps', () =>
  scenario(async ({ db }) => {
    const seen = [];
    let draws = 0;
    const action = ({ input }) => (seen.push(input) === 1 ? Promise.reject(new Error('down')) : undefined);
    const steps = ['charge', 'book'].map((name) => ({ name, action }));
    const id = await db.transaction((tx) => tx.startSaga(saga('pay', steps), { cents: 5 }));
    const pay = saga('pay', steps, {
      schema: z.object({ cents: z.number(), reference: z.number().default(() => ++draws) }),
    });
    db.runSaga(pay, { ...quiet, backoffMs: 10 });
    await db.sagaResult(pay, id);
    expect(seen).toEqual(upTo(3).map(() => ({ cents: 5, reference: 1 })));
  }));

it('a batch warns of a start that belongs to none of its jobs', () =>
  scenario(async ({ db }) => {
    const warnings = warningsOf(db);
    await db.transaction((tx) => upTo(4).forEach((i) => tx.enqueue(jobs, i)));
    await db
      .workBatches(jobs, (batch) => batch.done((tx) => tx.startWorkflow('w', batch.messages)), { size: 2, waitMs: 100 })
      .idle();
    expect(warnings).toEqual([expect.stringContaining('id: job.id')]);
  }));

it('a job warns if it names a saga after an id that a restore would change', () =>
  scenario(async ({ db }) => {
    const warnings = warningsOf(db);
    const pay = saga('pay', [{ name: 'charge', action() {} }]);
    await db.enqueue(jobs, 'first');
    const next = (tx, { id, message }) =>
      message === 'first' ? tx.enqueue(jobs, 'second') : tx.startSaga(pay, null, { id });
    await db.work(jobs, (job) => job.done((tx) => next(tx, job))).idle();
    expect(warnings).toEqual([expect.stringContaining('Enqueue that job with an id')]);
  }));
