import { describe, expect, it, vi } from 'vitest';
import { DtpError, featurePrefix, PermanentError, RetryLater, saga } from '../../../client/index.ts';
import { collect, forever, quiet, scenario } from './helpers.ts';

const fast = { backoffMs: 10, backoffMaxMs: 100, maxAttempts: 3, ...quiet };

/** Three steps that log their calls. `changes` replaces parts of them. */
function trip(log, changes = {}) {
  const step = (name) => ({
    name,
    action: ({ input }) => (log.push(name), `${name} for ${input}`),
    compensate: ({ results }) => log.push(`undo ${results[name] ?? name}`),
    ...changes[name],
  });
  return saga('trip', ['flight', 'hotel', 'car'].map(step));
}

const failing = (error) => () => Promise.reject(error);
const start = (db, description, options) => db.transaction((tx) => tx.startSaga(description, 'bob', options));

describe('a saga', () => {
  it('starts with its transaction, once per id, and gives its result to any process', () => {
    const own = featurePrefix('saga', 'trip');
    return scenario(
      async ({ db, cluster }) => {
        const log = [];
        const booking = trip(log);
        await expect(
          db.transaction((tx) => Promise.reject(new Error(tx.startSaga(booking, 'eve', { id: 'no' })))),
        ).rejects.toThrow('no');
        await Promise.all([start(db, booking, { id: 't' }), start(db, booking, { id: 't' })]);
        const other = await cluster.connect({ user: 'agent' });
        await expect(other.sagaResult('trip', 't', { timeoutMs: 500 })).rejects.toMatchObject({
          code: 'deadline-exceeded',
        });
        await expect(other.sagaResult('trip', 'no')).rejects.toThrow('There is no saga');
        expect(await collect(db.unfinishedSagas())).toMatchObject([
          { saga: 'trip', id: 't', status: 'running', step: 'flight' },
        ]);
        const waiting = db.sagaResult(booking, 't');
        other.runSaga(booking);
        const result = {
          status: 'completed',
          results: { flight: 'flight for bob', hotel: 'hotel for bob', car: 'car for bob' },
        };
        expect(await waiting).toEqual(result);
        await start(db, booking, { id: 't' });
        expect([await other.sagaResult('trip', 't'), await collect(db.unfinishedSagas())]).toEqual([result, []]);
        expect(log).toEqual(['flight', 'hotel', 'car']);
      },
      { roles: { trips: { read: [own], write: [own] } }, users: { agent: ['trips'] } },
    );
  });

  const undone = ['undo hotel for bob', 'undo flight for bob'];
  it.each([
    ['a permanent error', { action: failing(new PermanentError('sold out')) }, 'sold out', undone],
    ['its last attempt', { action: ({ attempt }) => Promise.reject(new Error(`try ${attempt}`)) }, 'try 3', undone],
    [
      'a hung action',
      { action: forever, maxAttempts: 1, compensateOnFailure: true },
      'timeoutMs',
      ['undo car', ...undone],
    ],
    ['a result that cannot be stored', { action: () => new WeakMap() }, 'cannot be stored', ['undo car', ...undone]],
  ])('compensates in reverse order after %s', (_what, car, error, compensations) =>
    scenario(async ({ db }) => {
      const log = [];
      const booking = trip(log, { car });
      db.runSaga(booking, { ...fast, timeoutMs: 1_000 });
      const result = await db.sagaResult(booking, await start(db, booking));
      const possibleUndos = error === 'try 3' ? ['car'] : undefined;
      expect(result).toEqual({
        status: 'compensated',
        failedStep: 'car',
        error: expect.stringContaining(error),
        possibleUndos,
      });
      expect(log).toEqual(['flight', 'hotel', ...compensations]);
    }),
  );

  const lost = failing(new Error('no answer'));
  const refused = failing(new PermanentError('no'));
  const later = (delayMs) => failing(new RetryLater({ delayMs }));
  it.each([
    ['an abort during its backoff', [lost], { backoffMs: 60_000, backoffMaxMs: 60_000 }],
    ['an abort after RetryLater', [later(60_000)], {}],
    ['an abort and a timeout', [forever], { timeoutMs: 1_500 }],
    ['a lost answer and a refusal', [lost, refused], {}],
    ['RetryLater and a refusal', [later(0), refused], {}],
  ])('names an action without an outcome after %s', (_what, attempts, options) =>
    scenario(async ({ db, sleep }) => {
      const log = [];
      const left = [...attempts];
      const booking = trip(log, { car: { action: () => left.shift()() } });
      db.runSaga(booking, { ...fast, ...options });
      const id = await start(db, booking);
      await sleep(1_000).then(() => db.transaction((tx) => tx.abortSaga(booking, id)));
      expect(await db.sagaResult(booking, id)).toEqual({
        status: 'compensated',
        failedStep: 'car',
        error: expect.any(String),
        possibleUndos: ['car'],
      });
      expect([log, left]).toEqual([['flight', 'hotel', ...undone], []]);
    }),
  );

  it.each([500, 1_500])('reports no error for an abort at %i ms and a RetryLater at 1000 ms', (abortMs) =>
    scenario(async ({ db, sleep }) => {
      const errors = [];
      const booking = trip([], { car: { action: () => sleep(1_000).then(later(60_000)) } });
      db.runSaga(booking, { onError: (error) => errors.push(error) });
      const id = await start(db, booking);
      await sleep(abortMs).then(() => db.transaction((tx) => tx.abortSaga(booking, id)));
      expect(await db.sagaResult(booking, id)).toMatchObject({
        error: 'The saga was aborted.',
        possibleUndos: ['car'],
      });
      expect(errors).toEqual([]);
    }),
  );

  it('is aborted although the list of its workers loses its snapshot', () =>
    scenario(async ({ db }) => {
      const id = await start(db, trip([]));
      const list = vi
        .spyOn(db, 'list')
        .mockReturnValueOnce({ toArray: failing(new DtpError('history-gone', 'Gone.')) });
      expect(await db.transaction((tx) => tx.abortSaga('trip', id))).toBe(true);
      expect(list).toHaveBeenCalledTimes(2);
    }));

  it('shows a compensation that keeps failing, and never drops it', () =>
    scenario(async ({ db, until }) => {
      const log = [];
      const car = { action: failing(new PermanentError('sold out')) };
      const broken = db.runSaga(trip(log, { car, hotel: { compensate: failing(new PermanentError('closed')) } }), fast);
      const id = await start(db, trip(log));
      await until(async () => (await collect(db.unfinishedSagas('trip')))[0].failures > 20);
      const [stuck] = await collect(db.unfinishedSagas('trip'));
      expect(stuck).toMatchObject({
        id,
        status: 'stuck',
        step: 'hotel',
        lastError: 'closed',
        cause: { failedStep: 'car' },
      });
      await broken.stop();
      db.runSaga(trip(log));
      expect((await db.sagaResult('trip', id)).status).toBe('compensated');
      expect(log).toEqual(['flight', 'hotel', ...undone]);
    }));

  it('retries the compensation of the failed step too', () =>
    scenario(async ({ db }) => {
      const log = [];
      let attempts = 0;
      const compensate = () => (++attempts < 6 ? Promise.reject(new PermanentError('closed')) : log.push('undo car'));
      const booking = trip(log, {
        car: { action: failing(new PermanentError('no answer')), compensateOnFailure: true, compensate },
      });
      db.runSaga(booking, fast);
      expect((await db.sagaResult(booking, await start(db, booking))).error).toBe('no answer');
      expect(log).toEqual(['flight', 'hotel', 'undo car', ...undone]);
    }));

  it.each([
    [{ maxLostLeases: 5 }, { status: 'compensated', failedStep: 'car', possibleUndos: ['car'] }, undone],
    [{}, { status: 'completed' }, []],
  ])('ends with the options %o when an action kills its worker seven times', (options, expected, compensations) =>
    scenario(async ({ db, cluster }) => {
      const log = [];
      let kills = 0;
      const startWorker = async () => {
        const own = await cluster.connect();
        const action = () => (kills++ < 7 ? own.close().then(startWorker) : null);
        own.runSaga(trip(log, { car: { action } }), { leaseMs: 500, ...quiet, ...options });
      };
      await startWorker();
      expect(await db.sagaResult('trip', await start(db, trip(log)))).toMatchObject(expected);
      expect(log).toEqual(['flight', 'hotel', ...compensations]);
    }),
  );

  it('is stuck after ten lost answers of an action with a compensation, and goes on trying', () =>
    scenario(async ({ db, until }) => {
      const booking = trip([], { car: { action: ({ attempt }) => (attempt < 15 ? lost() : 'receipt') } });
      db.runSaga(booking, { ...quiet, backoffMaxMs: 500 });
      const id = await start(db, booking);
      await until(async () => (await collect(db.unfinishedSagas()))[0].status === 'stuck');
      expect(await collect(db.unfinishedSagas())).toMatchObject([{ step: 'car', failures: 10 }]);
      expect(await db.sagaResult(booking, id)).toMatchObject({ results: { car: 'receipt' } });
    }));

  it.each([
    ['has no compensation', { action: lost, compensate: undefined }],
    ['is compensated on failure', { action: lost, compensateOnFailure: true }],
    ['has a limit', { action: lost, maxAttempts: 10 }],
    ['crosses a bound', { action: (step) => step.done((tx) => tx.add('cars', -1, { min: 0 })) }],
  ])('gives up an action that %s', (_what, car) =>
    scenario(async ({ db }) => {
      const booking = trip([], { car });
      db.runSaga(booking, { ...quiet, backoffMs: 1 });
      const result = await db.sagaResult(booking, await start(db, booking), { timeoutMs: 20_000 });
      expect(result).toMatchObject({ status: 'compensated', failedStep: 'car' });
    }),
  );

  it('keeps the steps that it started with', () =>
    scenario(async ({ db, sleep }) => {
      const log = [];
      const old = trip(log);
      const id = await start(db, old);
      const lacking = db.runSaga(saga('trip', [old.steps[2], old.steps[0]]), fast);
      await sleep(1_000);
      expect(await collect(db.unfinishedSagas())).toMatchObject([
        { status: 'stuck', lastError: expect.stringContaining('no step hotel') },
      ]);
      await lacking.stop();
      db.runSaga(saga('trip', [{ name: 'new', action: () => log.push('new') }, ...old.steps]));
      await db.sagaResult(old, id);
      expect(log).toEqual(['flight', 'hotel', 'car']);
    }));

  it('has one idempotency key for each action and compensation, also if its id is used again', () =>
    scenario(async ({ db, sleep }) => {
      const keys = [];
      const call = ({ idempotencyKey, attempt }) => {
        keys.push(idempotencyKey);
        if (attempt === 1) throw new Error('once');
      };
      const steps = [
        { name: 'charge', action: call, compensate: call },
        { name: 'ship', action: failing(new PermanentError('sold out')) },
      ];
      const order = saga('order', steps, { keepResultMs: 1_000 });
      db.runSaga(order, fast);
      await db.sagaResult(order, await start(db, order, { id: 'größe' }));
      await sleep(1_500);
      await db.sagaResult(order, await start(db, order, { id: 'größe' }));
      expect(keys.map((key) => keys.indexOf(key))).toEqual([0, 0, 2, 2, 4, 4, 6, 6]);
      expect(keys.join('')).toMatch(/^[0-9a-f]{256}$/);
    }));

  it('stores the tx.result that a step returns, wherever it is in the result', () =>
    scenario(async ({ db }) => {
      await db.set('stock', 3);
      const take = (tx) => {
        tx.add('stock', -1, { min: 0 });
        return { left: [tx.result('stock')] };
      };
      const order = saga('order', [{ name: 'take', action: (step) => step.done(take) }]);
      db.runSaga(order, { ...fast, concurrency: 4 });
      const ends = await Promise.all([1, 2, 3, 4].map(async () => db.sagaResult(order, await start(db, order))));
      expect(ends.map(({ status, results }) => results?.take.left[0].value ?? status).sort()).toEqual([
        0,
        1,
        2,
        'compensated',
      ]);
      expect(await db.get('stock')).toBe(0);
    }));

  it('refuses steps that make no sense', () => {
    const action = () => {};
    for (const steps of [
      [],
      [{ name: 'a' }],
      [{ name: 'a', action, undo: action }],
      [
        { name: 'a', action },
        { name: 'a', action },
      ],
    ])
      expect(() => saga('s', steps)).toThrow(expect.objectContaining({ code: 'invalid-argument' }));
  });
});
