/** A joined database fails while it decides a transaction, so that transaction holds its keys. Only its own job may wait. */
import { expect, it } from 'vitest';
import { queue } from '../../../client/index.ts';
import { forever, isEmpty, quiet, scenario, upTo } from './helpers.ts';

const mails = queue('mails');

/** `hold(client, fn)` gives a transaction function whose commit stays undecided until `billing.restart()`. */
const withBilling = (fn) =>
  scenario((simulation) => {
    const { db, cluster } = simulation;
    const billing = cluster.database('billing');
    const own = billing.participant(db, { prepare: false });
    db.participants.add(own);
    const hold = (client, change) => {
      const participant = client === db ? own : billing.participant(client, { prepare: false });
      billing.once('after', 'commit', () => billing.crash());
      billing.once('after', 'commit', () => client !== db && cluster.crashClient(client));
      return async (tx) => {
        await (await tx.join(participant)).add('paid', 1);
        await change(tx);
      };
    };
    const leaveUndecided = async (change) => {
      const client = await cluster.connect();
      client.transaction(hold(client, change)).catch(() => {});
      await simulation.sleep(200);
    };
    return fn({ ...simulation, billing, hold, leaveUndecided });
  });

it.each([
  { delayMs: 0, limit: null },
  { delayMs: 1_000, limit: null },
  { delayMs: 0, limit: { running: 1 } },
])('a queue’s first cancellation holds back no other job of its lane: %j', ({ delayMs, limit }) =>
  withBilling(async ({ db, until, billing, leaveUndecided }) => {
    await db.queues.limit(mails, limit);
    const ids = await db.transaction((tx) => upTo(5).map((i) => tx.enqueue(mails, i, { delayMs })));
    await leaveUndecided((tx) => tx.cancel(mails, ids[1]));
    const seen = [];
    db.work(mails, (job) => void seen.push(job.message), quiet);
    await until(() => seen.length === 4, 15_000);
    await db.enqueue(mails, 5, { delayMs });
    await until(() => seen.length === 5, 3_000);
    billing.restart();
    await until(() => isEmpty(db, mails));
    expect(seen.sort()).toEqual([0, 2, 3, 4, 5]);
  }),
);

it('other lanes go on within a second, and the first use of a priority holds no settings', () =>
  withBilling(async ({ db, sleep, leaveUndecided }) => {
    const id = await db.enqueue(mails, 'cancelled', { delayMs: 1 });
    await leaveUndecided((tx) => [tx.cancel(mails, id), tx.enqueue(mails, 'urgent', { priority: 3 })]);
    await db.enqueue(mails, 'other');
    const seen = [];
    db.work(mails, (job) => void seen.push(job.message), quiet);
    await sleep(1_000);
    expect(seen).toEqual(['other']);
    await db.queues.pause(mails);
  }));

it.each([null, { running: 3 }])('the other jobs of a worker that died in done are recovered, with limit %j', (limit) =>
  withBilling(async ({ db, cluster, sleep, until, billing, hold }) => {
    await db.queues.limit(mails, limit);
    await db.transaction((tx) => upTo(3).forEach((i) => tx.enqueue(mails, i)));
    const dying = await cluster.connect();
    const handler = (job) => (job.message === 1 ? job.done(hold(dying, () => {})) : forever());
    dying.work(mails, handler, { ...quiet, concurrency: 3, leaseMs: 1_000 });
    await sleep(500);
    const seen = [];
    db.work(mails, (job) => void seen.push(job.message), quiet);
    await until(() => seen.length === 2, 15_000);
    billing.restart();
    await until(() => isEmpty(db, mails));
    expect(seen.sort()).toEqual([0, 2]);
  }),
);

it.each(['done', 'failure'])('a job whose %s waits for its ordering key gives up the only slot', (end) =>
  withBilling(async ({ db, until, billing, leaveUndecided }) => {
    await db.enqueue(mails, 'first', { orderBy: 'ann', id: 'first' });
    await db.enqueue(mails, 'other');
    await leaveUndecided((tx) => tx.enqueue(mails, 'second', { orderBy: 'ann' }));
    const seen = [];
    const handler = (job) => {
      seen.push(job.message);
      return end === 'done' ? job.done((tx) => tx.add('sent', 1)) : Promise.reject(new Error('refused'));
    };
    db.work(mails, handler, { ...quiet, maxAttempts: 1 });
    await until(() => seen.length === 2, 15_000);
    billing.restart();
    if (end === 'failure') await until(() => db.queues.drop(mails, 'first'));
    await until(() => seen.length === 3);
    expect(seen).toEqual(['first', 'other', 'second']);
  }),
);

it('a schedule whose ordering key is held stops no other schedule', () =>
  withBilling(async ({ db, sleep, leaveUndecided }) => {
    await leaveUndecided((tx) => tx.enqueue(mails, 'by hand', { orderBy: 'schedule:held' }));
    const cron = '*/5 * * * * *';
    await db.schedules(mails, { held: { cron, message: 'held', overlap: 'wait' }, free: { cron, message: 'free' } });
    const seen = [];
    db.work(mails, (job) => void seen.push(job.message), quiet);
    await sleep(31_000);
    expect(seen).toEqual(Array(6).fill('free'));
  }));
