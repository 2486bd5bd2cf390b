/** The table under "Outages" in docs/queues.md: which failures of a joined system use up the attempts of a job or step. */
import { describe, expect, it } from 'vitest';
import { PermanentError, queue, saga, workflow } from '../../../client/index.ts';
import { troubleOfJoin, troubleOfRequest, troubleOfRetry } from '../../../client/joins/driver-errors.ts';
import { http } from '../../../client/participants/http.ts';
import { giveUps } from './give-ups.ts';
import { collect, forever, quiet, scenario } from './helpers.ts';

const jobs = queue('jobs');
const others = queue('others');
const options = { ...quiet, maxAttempts: 1, backoffMs: 100, backoffMaxMs: 500 };
const states = { try: 'tried', confirm: 'confirmed', cancel: 'cancelled' };
const errorWith = (fields: object): Error => Object.assign(new Error('failed'), fields);

/** A service behind a gateway. `answerOf` gives the status of a try, or the code of a socket's error. */
function gateway(answerOf: (payload: unknown) => number | string | Promise<number>) {
  const fetch = async (url, { body }) => {
    const action = url.pathname.slice(1);
    const status = action === 'try' ? await answerOf(JSON.parse(body).payload) : 200;
    if (typeof status === 'string') throw new TypeError('fetch failed', { cause: errorWith({ code: status }) });
    return { status, text: async () => JSON.stringify({ state: states[action], branches: [] }) };
  };
  const seats = http('http://127.0.0.1/', { name: 'seats', fetch });
  return async (tx, payload) => void (await (await tx.join(seats)).try(payload));
}

/** Other jobs commit through the participant, five times a second. */
async function keepBusy(db, book): Promise<void> {
  await db.enqueue(others, null);
  db.work(others, (job) => job.done((tx) => (tx.enqueue(others, null, { delayMs: 200 }), book(tx, 'good'))), quiet);
}

/** Jobs meet all answers, and the other kinds the first. */
const casesOf = ([first, ...more]: (number | string)[]) => [
  ...Object.keys(giveUps).map((kind) => [kind, first] as const),
  ...more.map((answer) => ['job', answer] as const),
];

it.each(casesOf([409, 400, 413, 422]))('a %s is given up at once after status %s', (kind, status) =>
  scenario(async ({ db }) => {
    let calls = 0;
    const book = gateway(() => (calls++, status));
    expect([await giveUps[kind](db, ['a'], book, options), calls]).toEqual([['a'], 1]);
  }),
);

it.each(casesOf(['ECONNREFUSED', 429]))(
  'a %s outlasts %s, despite outageMs and the commits of others',
  (kind, answer) =>
    scenario(async ({ db, now }) => {
      const book = gateway((payload) => (payload !== 'good' && now() < 5_000 ? answer : 200));
      await keepBusy(db, book);
      expect(await giveUps[kind](db, ['a'], book, { ...options, outageMs: 0 })).toEqual([]);
    }),
);

describe.each(casesOf([500, 503, 504, 404, 401, 'UND_ERR_SOCKET']))('a %s that meets %s', (kind, answer) => {
  it('waits while all requests fail, although a job has committed before', () =>
    scenario(async ({ db, now }) => {
      const book = gateway((payload) => (payload !== 'early' && now() < 6_000 ? answer : 200));
      await db.enqueue(others, null);
      await db.work(others, (job) => job.done((tx) => book(tx, 'early'))).idle();
      expect(await giveUps[kind](db, ['a', 'b'], book, options)).toEqual([]);
    }));

  it('is given up after outageMs', () =>
    scenario(async ({ db, now }) => {
      const book = gateway(() => answer);
      const startMs = now();
      expect(await giveUps[kind](db, ['a'], book, { ...options, outageMs: 3_000 })).toEqual(['a']);
      expect(now() - startMs).toBeGreaterThan(3_000);
    }));

  it('is given up if other jobs commit', () =>
    scenario(async ({ db }) => {
      const book = gateway((payload) => (payload === 'bad' ? answer : 200));
      await keepBusy(db, book);
      expect(await giveUps[kind](db, ['bad'], book, { ...options, maxAttempts: 2 })).toEqual(['bad']);
    }));
});

it.each(Object.keys(giveUps))(
  'the timeout of a transaction counts at once for a job, and later for a step: %s',
  (kind) =>
    scenario(async ({ cluster, now }) => {
      const hasty = await cluster.connect({ timeoutMs: 300 });
      const book = gateway((payload) => (payload === 'bad' || now() < 5_000 ? forever() : 200));
      const givenUp = await giveUps[kind](hasty, ['a', 'bad'], book, { ...options, outageMs: 8_000 });
      expect(givenUp).toEqual(kind === 'job' || kind === 'batch' ? ['a', 'bad'] : ['bad']);
    }),
);

it.each(Object.keys(giveUps))('a %s waits for a lock without a limit', (kind) =>
  scenario(async ({ db, cluster, sleep }) => {
    const billing = cluster.database('billing').participant(db);
    const pay = async (tx) => (await tx.join(billing)).add('paid', 1);
    const holder = db.transaction((tx) => pay(tx).then(() => sleep(8_000)), { timeoutMs: 20_000 });
    await sleep(100);
    const hasty = await cluster.connect({ timeoutMs: 300 });
    const settings = { ...options, outageMs: 0, timeoutMs: 1_000 };
    expect(await giveUps[kind](hasty, ['a'], pay, settings)).toEqual([]);
    await holder;
  }),
);

describe.each(Object.keys(giveUps))('if timeoutMs ends before the transactions of a %s', (kind) => {
  const settings = { ...options, timeoutMs: 3_000 };

  it('the work still waits for a lock', () =>
    scenario(async ({ db, cluster, sleep }) => {
      const billing = cluster.database('billing').participant(db);
      const pay = async (tx) => (await tx.join(billing)).add('paid', 1);
      const holder = db.transaction((tx) => pay(tx).then(() => sleep(20_000)), { timeoutMs: 30_000 });
      await sleep(100);
      expect(await giveUps[kind](db, ['a'], pay, { ...settings, timeoutMs: 7_000, outageMs: 0 })).toEqual([]);
      await holder;
    }));

  it('the work still waits for a gateway that is slow to answer 504', () =>
    scenario(async ({ db, now, sleep }) => {
      const book = gateway(() => (now() < 15_000 ? sleep(2_500).then(() => 504) : 200));
      expect(await giveUps[kind](db, ['a'], book, { ...settings, timeoutMs: 4_500 })).toEqual([]);
    }));

  it('a silent service counts only for a job', () =>
    scenario(async ({ db, now }) => {
      const book = gateway(() => (now() < 15_000 ? forever() : 200));
      expect(await giveUps[kind](db, ['a'], book, settings)).toEqual(kind === 'job' || kind === 'batch' ? ['a'] : []);
    }));
});

it.each(['job', 'saga', 'step with its own transaction'])(
  'the timeout of a %s that hangs after its request counts',
  (kind) =>
    scenario(async ({ db }) => {
      const book = gateway(() => 200);
      const hang = (tx) => book(tx, 'a').then(forever);
      expect(await giveUps[kind](db, ['a'], hang, { ...options, timeoutMs: 3_000 })).toEqual(['a']);
    }),
);

it('takes neither the job’s own commit nor one outside all jobs for that of another job', () =>
  scenario(async ({ db, now, sleep }) => {
    const book = gateway((payload) => (payload === 'second' && now() < 4_000 ? 500 : 200));
    await db.enqueue(jobs, null);
    db.work(
      jobs,
      (job) => db.transaction((tx) => book(tx, 'first')).then(() => job.done((tx) => book(tx, 'second'))),
      options,
    );
    while (now() < 6_000) await db.transaction((tx) => book(tx, 'outside')).then(() => sleep(200));
    expect(await db.queues.status(jobs)).toMatchObject({ depth: 0, deadLetters: 0 });
  }));

it('the outageMs timer of a job survives a change of worker, and restarts after the service was down', () =>
  scenario(async ({ db, cluster, now, sleep }) => {
    const book = gateway(() => (now() > 2_000 && now() < 6_000 ? 'ECONNREFUSED' : 502));
    await db.enqueue(jobs, null);
    while ((await db.queues.status(jobs)).deadLetters === 0 && now() < 20_000) {
      const handler = (job) => job.done((tx) => book(tx, null), { timeoutMs: 500 });
      const worker = (await cluster.connect()).work(jobs, handler, { ...options, outageMs: 4_000 });
      await sleep(1_000).then(() => worker.stop());
    }
    expect(now()).toBeGreaterThan(10_000);
    expect(now()).toBeLessThan(14_000);
  }));

it.each(['job', 'transaction step'])('a waiting %s is stuck, and is retried within a minute', (kind) =>
  scenario(async ({ db, now, until }) => {
    const times = [];
    const book = gateway(() => (times.push(now()), 404));
    const order = workflow('order', (wf) => wf.transaction('book', book));
    const settings = { ...quiet, backoffMs: 3_600_000 };
    await db.transaction((tx) =>
      kind === 'job' ? tx.enqueue(jobs, null) : tx.startWorkflow(order, null, { id: 'a' }),
    );
    if (kind === 'job') db.work(jobs, (job) => job.done(book), settings);
    else db.runWorkflow(order, settings);
    await until(() => times.length === 3 && now() > times[2] + 1_000, 125_000);
    const runs = await collect(db.workflows.list(order));
    expect((await db.queues.status(jobs)).stuck + runs.filter(({ status }) => status === 'stuck').length).toBe(1);
  }),
);

it('obeys a PermanentError that wraps the failure', () =>
  scenario(async ({ db }) => {
    const book = gateway(() => 500);
    const giveUp = (cause) => Promise.reject(new PermanentError('no seat', { cause }));
    expect(await giveUps.job(db, ['a'], (tx) => book(tx, null).catch(giveUp), options)).toEqual(['a']);
  }));

it('aborts a saga that waits', () =>
  scenario(async ({ db, sleep }) => {
    const book = gateway(() => 500);
    const order = 'order';
    const givenUp = giveUps.saga(db, ['a'], book, options);
    await sleep(4_000).then(() => db.transaction((tx) => tx.abortSaga(order, 'a')));
    expect(await givenUp).toEqual(['a']);
  }));

it('does not blame a job for connections that were dead before it had sent anything', () =>
  scenario(async ({ db }) => {
    let dead = 4;
    const reset = () => Promise.reject(errorWith({ code: 'ECONNRESET' }));
    const branch = { handle: null, prepare: async () => 'unused', release() {} };
    const commit = async () => 'commit';
    const rollback = async () => 'rollback';
    const pending = async () => [];
    const pool = { name: 'pool', begin: async () => (dead-- > 0 ? reset() : branch), commit, rollback, pending };
    expect(await giveUps.job(db, ['a'], (tx) => tx.join(pool), { ...options, outageMs: 0 })).toEqual([]);
  }));

it('judges a saga by the error of its commit, even if the action throws another', () =>
  scenario(async ({ db, now }) => {
    const book = gateway((payload) => (now() < 5_000 || payload === 'bad' ? 503 : 200));
    const action = (step) => step.done((tx) => book(tx, step.input)).catch(() => Promise.reject(new Error('no seat')));
    const order = saga('order', [{ name: 'book', action }]);
    db.runSaga(order, { ...options, outageMs: 8_000 });
    for (const [id, status] of Object.entries({ good: 'completed', bad: 'compensated' })) {
      await db.transaction((tx) => tx.startSaga(order, id, { id }));
      expect(await db.sagaResult(order, id)).toMatchObject({ status });
    }
  }));

it('stores a dead letter although onDeadLetter meets the same failure', () =>
  scenario(async ({ db, now }) => {
    const book = gateway(() => 504);
    const onDeadLetter = (tx, letter) => book(tx, letter.message);
    expect(await giveUps.job(db, ['bad'], book, { ...options, outageMs: 10_000, onDeadLetter })).toEqual(['bad']);
    expect(now()).toBeLessThan(18_000);
  }));

it.each([
  [{ code: 'ECONNREFUSED' }, 'outage'],
  [{ code: '57P03' }, 'outage'],
  [{ code: '08P01', message: 'no more connections allowed (max_client_conn)' }, 'outage'],
  [{ code: 'ER_TOO_MANY_USER_CONNECTIONS' }, 'outage'],
  [{ name: 'MongoServerSelectionError' }, 'outage'],
  [{ code: '28P01' }, 'unclear'],
  [{ code: '08P01', message: 'no such database: shop' }, 'unclear'],
  [{ code: 'CERT_HAS_EXPIRED' }, 'unclear'],
])('takes a failure to join with %j for %s', (fields, expected) => {
  expect(troubleOfJoin(errorWith(fields))).toBe(expected);
});

it.each([
  [{ code: '53100', severity: 'ERROR' }, 'unclear'],
  [{ code: '42501', severity: 'ERROR' }, 'unclear'],
  [{ code: '54000', severity: 'ERROR', routine: 'GetNewTransactionId' }, 'unclear'],
  [{ code: '57P02', severity: 'FATAL' }, 'outage'],
  [{ code: 'ENOENT' }, undefined],
  [{ code: '0A000', severity: 'ERROR', routine: 'RevalidateCachedQuery' }, 'unclear'],
  [{ code: 'SOLD0', severity: 'ERROR', routine: 'exec_stmt_raise' }, undefined],
  [{ errno: 1142, sqlState: '42000' }, 'unclear'],
  [{ errno: 3819, sqlState: 'HY000' }, undefined],
  [{ code: 'ERR_SQLITE_ERROR', errcode: 13 }, 'unclear'],
  [{ code: 'ERR_SQLITE_ERROR', errcode: 2067 }, undefined],
  [{ name: 'MongoServerError', code: 10107 }, 'unclear'],
  [{ name: 'MongoBulkWriteError', code: 11000 }, undefined],
  [{ name: 'MongoServerError', code: 16755 }, undefined],
  [{ name: 'MongoServerError', code: 171 }, undefined],
  [{ name: 'MongoServerError', code: 14031 }, 'unclear'],
  [{ name: 'MongoServerError', code: 8000, codeName: 'AtlasError' }, 'unclear'],
  [{ name: 'MongoServerError', code: 462, errorLabels: ['SystemOverloadedError'] }, 'outage'],
  [{ name: 'TypeError' }, undefined],
])('takes a failed request with %j for %s', (fields, expected) => {
  expect(troubleOfRequest(errorWith(fields))).toBe(expected);
});

it.each([
  [{ name: 'MongoServerError', code: 112 }, 'outage'],
  [{ name: 'MongoServerError', code: 251 }, 'unclear'],
  [{ name: 'MongoNetworkError' }, 'unclear'],
])('takes a retry after %j for %s', (fields, expected) => {
  expect(troubleOfRetry(errorWith(fields))).toBe(expected);
});

it('gives up a job whose request fetch refuses to send', () =>
  scenario(async ({ db }) => {
    const fetch = async (url, { headers }) => {
      if (url.pathname === '/try') new Headers({ ...headers, tenant: 'line\nbreak' }).keys();
      return { status: 200, text: async () => JSON.stringify({ state: 'cancelled', branches: [] }) };
    };
    const seats = http('http://127.0.0.1/', { name: 'seats', fetch });
    const book = async (tx) => void (await (await tx.join(seats)).try(1));
    expect(await giveUps.job(db, ['a'], book, { ...options, outageMs: 0 })).toEqual(['a']);
  }));
