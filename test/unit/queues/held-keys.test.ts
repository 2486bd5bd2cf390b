/** A dead letter holds its ordering key. */
import { expect, it } from 'vitest';
import { PermanentError, queue } from '../../../client/index.ts';
import { QueueKeys } from '../../../client/jobs/queue/rows/rows.ts';
import { quiet, scenario } from './helpers.ts';

const moves = queue<string>('moves');
const keys = new QueueKeys(moves);

/** `a` is a dead letter, and `b` and `c` wait behind it. */
const withDeadLetter = (fn) =>
  scenario(async (simulation) => {
    const { db } = simulation;
    const applied = [];
    let hasFailed = false;
    const add = (id, options = {}) => db.enqueue(moves, id, { id, orderBy: 'ann', ...options });
    for (const id of ['a', 'b', 'c']) await add(id);
    const handle = ({ message }) => {
      if (hasFailed) return applied.push(message);
      hasFailed = true;
      throw new PermanentError('down');
    };
    const worker = db.work(moves, handle, quiet);
    await worker.idle();
    await fn({ ...simulation, worker, applied, add });
  });

it.each([
  ['retried', ({ db }) => db.queues.retry(moves, 'a'), 'a,b,c,d'],
  ['dropped', ({ db }) => db.queues.drop(moves, 'a'), 'b,c,d'],
  ['replaced', ({ add }) => add('a', { ifPresent: 'replace' }), 'b,c,d,a'],
  ['deleted by a client that knows no holds', ({ db }) => db.delete(keys.dead('a')), 'b,c,d'],
])('holds back the jobs of its key until it is %s', (_how, act, expected) =>
  withDeadLetter(async (tools) => {
    const { db, add, applied, sleep, until, worker } = tools;
    await add('d');
    await add('other', { orderBy: 'bob' });
    await sleep(11_000);
    expect(applied.splice(0)).toEqual(['other']);
    expect(await db.queues.status(moves)).toMatchObject({ depth: 3, heldBack: [{ id: 'a', orderBy: 'ann', jobs: 3 }] });
    expect((await db.queues.job(moves, 'c')).waitsFor).toBe('dead-letter');
    await act(tools);
    await until(() => applied.length > 0);
    await worker.idle();
    expect(applied.join()).toBe(expected);
    expect([await db.count(keys.held()), await db.count(keys.under('chain'))]).toEqual([0, 0]);
  }),
);

it('keeps its key through cancellations and a purge, and a skipped job takes none', () =>
  withDeadLetter(async ({ db, add, applied, worker }) => {
    const held = async () => (await db.queues.status(moves)).heldBack.map(({ id, jobs }) => [id, jobs]);
    const { queues } = db;
    await queues.skip(moves, 'b');
    expect(await held()).toEqual([['a', 1]]);
    await db.queues.purge(moves);
    expect(await held()).toEqual([['a', 0]]);
    await add('d');
    await db.queues.retry(moves, 'b');
    await worker.idle();
    expect(applied).toEqual([]);
    await db.queues.retry(moves, 'a');
    await worker.idle();
    expect(applied).toEqual(['a', 'd', 'b']);
  }));

it('holds its key against a relay that takes over the queue', () =>
  withDeadLetter(async ({ db, add, applied, worker, until }) => {
    await worker.stop();
    await add('other', { orderBy: 'bob' });
    db.relay(moves, (messages) => applied.push(...messages.map(({ message }) => message)));
    await until(() => applied.length > 0);
    await db.queues.retry(moves, 'a');
    await until(() => applied.length === 4);
    expect(applied).toEqual(['other', 'a', 'b', 'c']);
  }));

it.each(['skip', 'wait'])('does not stop a schedule with the overlap %s', (overlap) =>
  scenario(async ({ db, until }) => {
    await db.schedule(moves, 'tick', { cron: '* * * * * *', message: '', overlap });
    db.work(moves, () => Promise.reject(new PermanentError()), quiet);
    await until(async () => (await db.count(keys.dead())) === 2, 5_000);
    expect((await db.queues.status(moves)).heldBack).toEqual([]);
  }),
);
