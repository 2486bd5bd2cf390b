/** A joined system that fails for one job uses up that job's attempts. One that fails for all jobs does not. */
import { describe, expect, it } from 'vitest';
import { queue, saga, workflow } from '../../../client/index.ts';
import { isServerUnavailable } from '../../../client/layers/join/lost-connection.ts';
import { isSpecificToJob, nextMoment, noteUnanswered } from '../../../client/layers/join/suspects.ts';
import { http } from '../../../client/participants/http.ts';
import { collect, forever, quiet, scenario } from './helpers.ts';

const jobs = queue('jobs');
const options = { ...quiet, maxAttempts: 3, backoffMs: 100, backoffMaxMs: 1_000 };
const patiently = { timeoutMs: 90_000 };
const states = { try: 'tried', confirm: 'confirmed', cancel: 'cancelled' };

/** A service behind a gateway. `statusOf` gives the gateway's status, or 0 for a lost connection. */
function gateway(statusOf: (action: string, payload: unknown) => number | Promise<number>) {
  const fetch = async (url, { body }) => {
    const action = url.pathname.slice(1);
    const status = await statusOf(action, JSON.parse(body).payload);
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
    const results = await Promise.all(payloads.map((id) => db.sagaResult(order, id, patiently)));
    return payloads.filter((_id, i) => results[i].status === 'compensated');
  },
  async workflow(db, payloads, book, settings) {
    const order = workflow('order', (wf) => wf.transaction('book', (tx) => book(tx, wf.id)));
    for (const id of payloads) await db.transaction((tx) => tx.startWorkflow(order, null, { id }));
    db.runWorkflow(order, settings);
    const results = await Promise.all(payloads.map((id) => db.workflowResult(order, id, patiently)));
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

it.each(['saga', 'workflow'])(
  'a %s is given up if the service hangs for it, but not if it hangs for all',
  async (kind) => {
    await scenario(async ({ cluster }) => {
      const book = gateway((_action, payload) => (payload === 'bad' ? forever() : 200));
      const hasty = await cluster.connect({ timeoutMs: 300 });
      expect(await kinds[kind](hasty, ['bad'], book, options)).toEqual(['bad']);
    });
    await scenario(async ({ cluster, now }) => {
      const book = gateway(() => (now() < 12_000 ? forever() : 200));
      const hasty = await cluster.connect({ timeoutMs: 300 });
      expect(await kinds[kind](hasty, ['a'], book, { ...options, maxAttempts: 1 })).toEqual([]);
    });
  },
);

it('gives up two bad jobs if another has succeeded during their first attempts', () =>
  scenario(async ({ db, sleep }) => {
    const book = gateway((_action, payload) => (payload < 'c' ? 504 : sleep(20).then(() => 200)));
    expect(await kinds.job(db, ['a', 'b', 'c'], book, { ...options, concurrency: 3 })).toEqual(['a', 'b']);
  }));

describe('an outage in which the service still lists its branches', () => {
  it('lasts from the failure of a second job on, without a limit', async () => {
    const participant = { pending: () => Promise.resolve([]) };
    const sleep = () => ({ elapsed: forever(), wake() {} });
    const verdicts = [];
    for (const [minute, job] of [...`aaabb${'ab'.repeat(100)}`].entries()) {
      const inquiry = { job, beganAt: nextMoment(), recoveredAt: 0, nowMs: minute * 60_000, sleep };
      verdicts.push(await isSpecificToJob(noteUnanswered(new Error('502'), participant), inquiry));
    }
    expect(verdicts.lastIndexOf(true)).toBe(2);
  });

  it.each(['job', 'workflow'])('is still one after a %s has got through in a short break', (kind) =>
    scenario(async ({ db, now }) => {
      let breaks = 1;
      const isUp = () => now() > 18_000 || (now() > 6_000 && breaks-- > 0);
      const book = gateway((action) => (action !== 'try' || isUp() ? 200 : 502));
      expect(await kinds[kind](db, ['a', 'b', 'c'], book, options)).toEqual([]);
    }),
  );
});

it('does not blame a job for connections that were dead before it had sent anything', () =>
  scenario(async ({ db }) => {
    let dead = 4;
    const reset = () => Promise.reject(Object.assign(new Error('read ECONNRESET'), { code: 'ECONNRESET' }));
    const branch = { handle: null, prepare: async () => 'unused', release() {} };
    const [commit, rollback, pending] = [async () => 'commit', async () => 'rollback', async () => []];
    const pool = { name: 'pool', begin: async () => (dead-- > 0 ? reset() : branch), commit, rollback, pending };
    expect(await kinds.job(db, ['a'], (tx) => tx.join(pool), options)).toEqual([]);
  }));

it('judges a saga by the error of its commit, even if the action throws another', () =>
  scenario(async ({ db, now }) => {
    const book = gateway((_action, payload) => (now() < 5_000 || payload === 'bad' ? 503 : 200));
    const action = (step) => step.done((tx) => book(tx, step.input)).catch(() => Promise.reject(new Error('no seat')));
    const order = saga('order', [{ name: 'book', action }]);
    db.runSaga(order, { ...options, maxAttempts: 2 });
    for (const [id, status] of Object.entries({ good: 'completed', bad: 'compensated' })) {
      await db.transaction((tx) => tx.startSaga(order, id, { id }));
      expect(await db.sagaResult(order, id)).toMatchObject({ status });
    }
  }));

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
  ['EHOSTDOWN', '', true],
  ['XX000', 'Max client connections reached', true],
  [undefined, 'Cannot use a pool after calling end on the pool', true],
  [undefined, 'SASL: SCRAM-SERVER-FIRST-MESSAGE: client password must be a string', false],
  [undefined, 'Access denied, this account is locked', false],
  ['42501', 'permission denied for database "shop"', false],
  ['3D000', 'database "shop" does not exist', false],
  ['28P01', 'password authentication failed', false],
  ['08P01', 'no such database: shop', false],
  ['ER_BAD_DB_ERROR', '', false],
  ['ER_ACCESS_DENIED_ERROR', '', false],
  ['CERT_HAS_EXPIRED', '', false],
])('classifies a failure to connect with %s %s', (code, message, expected) => {
  expect(isServerUnavailable(Object.assign(new Error(message), { code }))).toBe(expected);
});
