/** A joined system that fails for one job uses up that job's attempts. One that fails for all jobs does not. */
import { expect, it } from 'vitest';
import { queue, saga, workflow } from '../../../client/index.ts';
import { isServerUnavailable } from '../../../client/layers/join/lost-connection.ts';
import { http } from '../../../client/participants/http.ts';
import { collect, quiet, scenario } from './helpers.ts';

const jobs = queue('jobs');
const options = { ...quiet, maxAttempts: 3, backoffMs: 100, backoffMaxMs: 1_000 };
const states = { try: 'tried', confirm: 'confirmed', cancel: 'cancelled' };

/** A service behind a gateway. `statusOf` gives the gateway's status, or 0 for a lost connection. */
function gateway(statusOf: (action: string, payload: unknown) => number) {
  const fetch = async (url, { body }) => {
    const action = url.pathname.slice(1);
    const status = statusOf(action, JSON.parse(body).payload);
    if (status === 0) throw new TypeError('fetch failed');
    return { status, text: async () => JSON.stringify({ state: states[action], branches: [] }) };
  };
  const seats = http('http://127.0.0.1/', { name: 'seats', fetch });
  return async (tx, payload) => void (await (await tx.join(seats)).try(payload));
}

/** Each books the payloads in one transaction each, and resolves to those that were given up. */
const kinds = {
  async job(db, payloads, book, settings) {
    for (const payload of payloads) await db.enqueue(jobs, payload);
    await db.work(jobs, (job) => job.done((tx) => book(tx, job.message)), settings).idle();
    return (await collect(db.queues.deadLetters(jobs))).map(({ message }) => message).sort();
  },
  async saga(db, payloads, book, settings) {
    const order = saga('order', [{ name: 'book', action: (step) => step.done((tx) => book(tx, step.input)) }]);
    for (const id of payloads) await db.transaction((tx) => tx.startSaga(order, id, { id }));
    db.runSaga(order, settings);
    const results = await Promise.all(payloads.map((id) => db.sagaResult(order, id)));
    return payloads.filter((_id, i) => results[i].status === 'compensated');
  },
  async workflow(db, payloads, book, settings) {
    const order = workflow('order', (wf) => wf.transaction('book', (tx) => book(tx, wf.id)));
    for (const id of payloads) await db.transaction((tx) => tx.startWorkflow(order, null, { id }));
    db.runWorkflow(order, settings);
    const results = await Promise.all(payloads.map((id) => db.workflowResult(order, id)));
    return payloads.filter((_id, i) => results[i].status === 'compensated');
  },
};
/** Jobs meet all statuses, and the other kinds the first. */
const casesOf = ([first, ...others]: number[]) => [
  ...Object.keys(kinds).map((kind) => [kind, first] as const),
  ...others.map((status) => ['job', status] as const),
];

it.each([...casesOf([504, 0]), ...casesOf([500])])(
  'a %s is given up after status %i for its payload alone',
  (kind, status) =>
    scenario(async ({ db }) => {
      const book = gateway((_action, payload) => (payload === 'bad' ? status : 200));
      expect(await kinds[kind](db, ['good', 'bad'], book, options)).toEqual(['bad']);
    }),
);

it.each(casesOf([503, 0, 429]))('a %s outlasts status %i for all requests', (kind, status) =>
  scenario(async ({ db, now }) => {
    const book = gateway(() => (now() < 5_000 ? status : 200));
    expect(await kinds[kind](db, ['a'], book, { ...options, maxAttempts: 1 })).toEqual([]);
  }),
);

it('repeats the handler of a bad job exactly maxAttempts times, and then frees its ordering key', () =>
  scenario(async ({ db }) => {
    const book = gateway((_action, payload) => (String(payload).startsWith('bad') ? 504 : 200));
    const calls = [];
    for (const message of ['bad', 'bad too', 'good']) await db.enqueue(jobs, message, { orderBy: 'ann' });
    const handler = (job) => (calls.push(`${job.message} ${job.attempt}`), job.done((tx) => book(tx, job.message)));
    await db.work(jobs, handler, options).idle();
    expect(calls).toEqual(['bad 1', 'bad 2', 'bad 3', 'bad too 1', 'bad too 2', 'bad too 3', 'good 1']);
  }));

it('takes it for an outage if all jobs fail although the service answers, but not if one succeeds meanwhile', async () => {
  await scenario(async ({ db, now }) => {
    const book = gateway((action) => (action === 'try' && now() < 15_000 ? 502 : 200));
    expect(await kinds.job(db, ['a', 'b'], book, options)).toEqual([]);
  });
  await scenario(async ({ db }) => {
    const book = gateway((_action, payload) => (payload < 'c' ? 502 : 200));
    expect(await kinds.job(db, ['a', 'b', 'c'], book, options)).toEqual(['a', 'b']);
  });
});

it('counts no attempt for an outage that has ended before the service is asked', () =>
  scenario(async ({ db }) => {
    let failures = 0;
    const book = gateway((action) => (action === 'try' && failures++ === 0 ? 503 : 200));
    await db.enqueue(jobs, 'a');
    const handler = (job) => job.done((tx) => book(tx, job.message), { timeoutMs: 1_000 });
    await db.work(jobs, handler, { ...options, maxAttempts: 1 }).idle();
    expect([failures, await collect(db.queues.deadLetters(jobs))]).toEqual([2, []]);
  }));

it('stores a dead letter although onDeadLetter meets the same failure', () =>
  scenario(async ({ db }) => {
    const book = gateway((_action, payload) => (payload === 'bad' ? 504 : 200));
    const onDeadLetter = (tx, letter) => book(tx, letter.message);
    expect(await kinds.job(db, ['bad'], book, { ...options, onDeadLetter })).toEqual(['bad']);
  }));

it.each([
  ['ECONNREFUSED', '', true],
  ['57P03', 'the database system is starting up', true],
  ['53300', 'too many connections for role', true],
  ['08P01', 'no more connections allowed (max_client_conn)', true],
  ['ER_TOO_MANY_USER_CONNECTIONS', '', true],
  [undefined, 'timeout expired', true],
  ['3D000', 'database "shop" does not exist', false],
  ['28P01', 'password authentication failed', false],
  ['08P01', 'no such database: shop', false],
  ['ER_BAD_DB_ERROR', '', false],
  ['ER_ACCESS_DENIED_ERROR', '', false],
  ['CERT_HAS_EXPIRED', '', false],
])('classifies a failure to connect with %s %s', (code, message, expected) => {
  expect(isServerUnavailable(Object.assign(new Error(message), { code }))).toBe(expected);
});
