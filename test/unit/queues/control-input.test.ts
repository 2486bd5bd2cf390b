/** The controls refuse what they cannot do, and name the cause. */
import { expect, it } from 'vitest';
import { queue, redisStream, RetryLater, saga } from '../../../client/index.ts';
import { scenario } from './helpers.ts';

const jobs = queue('jobs');
const trip = saga('trip', [{ name: 'a', action() {} }]);

it('refuses invalid limits, delays and ids, and cancels a job once', () =>
  scenario(async ({ db }) => {
    const refused = [
      [() => db.queues.limit(jobs, { jobs: 5 }), 'perMs'],
      [() => db.queues.limit(jobs, { jobs: '5', perMs: 10 }), 'jobs'],
      [() => db.queues.limit(jobs, { running: 0 }), 'running'],
      [() => db.queues.limit(jobs, { max: 5 }), 'max'],
      [() => db.queues.limit(jobs), 'null for none'],
      [() => db.queues.limit(jobs, { running: undefined }), 'null for none'],
      [() => db.queues.cancel(jobs, 17), 'id'],
      [() => db.queues.purge(trip), 'the saga trip'],
      [() => db.queues.jobs(jobs, { state: 'failed' }).next(), 'dead'],
      [() => db.enqueue(jobs, 1, { ifPresent: 'replace' }), 'an id'],
      [() => db.enqueue(jobs, 1, { id: 'a', ifPresent: 'update' }), 'drop or replace'],
      [() => db.workBatches(jobs, () => {}, { size: 0 }), 'size'],
      [() => db.runSaga(trip, { onDeadLetter() {} }), 'onDeadLetter'],
      [() => db.schedules(jobs, new Map()), 'an object'],
      [() => db.schedules(jobs, { a: { cron: '@daily', overlap: false } }), 'overlap'],
      [() => new RetryLater({ delayMs: NaN }), 'delayMs'],
      [() => redisStream(async () => {}, 'events', { maxLength: 0 }), 'maxLength'],
    ];
    for (const [call, cause] of refused) {
      const error = { code: 'invalid-argument', message: expect.stringContaining(cause) };
      await expect(Promise.resolve().then(call)).rejects.toMatchObject(error);
    }
    const id = await db.enqueue(jobs, 1, { delayMs: 1_000 });
    expect([await db.queues.cancel(jobs, id), await db.queues.cancel(jobs, id)]).toEqual([true, false]);
  }));
