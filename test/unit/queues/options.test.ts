/** The options that all calls take, the context of handlers, and what is left after `stop`. */
import { AsyncLocalStorage } from 'node:async_hooks';
import { describe, expect, it } from 'vitest';
import { queue, saga } from '../../../client/index.ts';
import { forever, quiet, scenario, upTo } from './helpers.ts';

const jobs = queue('jobs');
const codeOf = (promise) => promise.then(() => 'resolved').catch((error) => error.code);

const callAll = (db, options) =>
  Promise.all(
    [
      db.enqueue(jobs, 1, { delayMs: 5, ...options }),
      db.schedule(jobs, 'daily', { cron: '@daily', message: 1, ...options }),
      db.unschedule(jobs, 'daily', options),
      db.unfinishedSagas(undefined, options).next(),
      db.unfinishedSagas('trip', options).next(),
      db.queues.list(options),
      db.queues.deadLetters(jobs, options).next(),
      ...['status', 'pause', 'resume'].map((method) => db.queues[method](jobs, options)),
      ...['deadLetter', 'retry', 'drop'].map((method) => db.queues[method](jobs, 'id', options)),
    ].map(codeOf),
  );

describe('every call of queues and sagas', () => {
  it('honours a signal and refuses an unknown option', () =>
    scenario(async ({ db }) => {
      expect(new Set(await callAll(db, { signal: AbortSignal.abort() }))).toEqual(new Set(['cancelled']));
      expect(new Set(await callAll(db, { timeout: 5 }))).toEqual(new Set(['invalid-argument']));
      expect(await db.queues.list()).toEqual([]);
    }));

  it('honours timeoutMs', () =>
    scenario(async ({ db, cluster, now }) => {
      cluster.partition(['c1'], ['n1']);
      const startMs = now();
      expect(await callAll(db, { timeoutMs: 200 })).not.toContain('resolved');
      expect(now() - startMs).toBeLessThan(300);
    }));

  it('includes done, with or without a function', () =>
    scenario(async ({ db, until }) => {
      const codes = [];
      const options = { signal: AbortSignal.abort() };
      const once = { maxAttempts: 1, backoffMs: 60_000, ...quiet };
      const action = async (step) => codes.push(await codeOf(step.done(() => {}, options)));
      const trip = saga('trip', [{ name: 'book', action }]);
      db.work(jobs, async (job) => codes.push(await codeOf(job.done(undefined, options))), once);
      db.runSaga(trip, once);
      await db.transaction((tx) => [tx.enqueue(jobs, 1), tx.startSaga(trip, null)]);
      await until(() => codes.length === 2);
      expect(codes).toEqual(['cancelled', 'cancelled']);
    }));
});

describe('stop', () => {
  it('ends soon after its grace period during an outage', () =>
    scenario(async ({ db, cluster, sleep, now }) => {
      const signals = [];
      const hang = ({ signal }) => (signals.push(signal), forever());
      const workers = [
        db.work(jobs, hang, quiet),
        db.relay(queue('events'), (_batch, context) => hang(context), quiet),
      ];
      await db.transaction((tx) => [jobs, queue('events')].map((each) => tx.enqueue(each, 1)));
      await sleep(200);
      cluster.partition(['c1'], ['n1']);
      const startMs = now();
      await Promise.all(workers.map((worker) => worker.stop({ graceMs: 100 })));
      expect(now() - startMs).toBeLessThan(2_200);
      await sleep(1);
      expect(signals.map(({ reason }) => reason.code).sort()).toEqual(['cancelled', 'lease-lost']);
    }));

  it('leaves no lease and makes no further call, however soon it follows the start', () =>
    scenario(async ({ db, sleep }) => {
      for (const waitMs of [0, 0.3, 0.6, 5]) {
        const workers = [db.work(jobs, () => {}), db.relay(queue('events'), () => {})];
        if (waitMs > 0) await sleep(waitMs);
        await Promise.all(workers.map((worker) => worker.stop()));
      }
      const { attempts } = db.stats;
      await sleep(12_000);
      expect(db.stats.attempts).toBe(attempts);
      expect((await db.queues.list()).filter(({ workers }) => workers > 0)).toEqual([]);
    }));
});

it('handlers, publishers and onError start in the context of their worker', () =>
  scenario(async ({ db, until }) => {
    const tenant = new AsyncLocalStorage();
    const found = [];
    const enter = () => {
      found.push(tenant.getStore());
      tenant.enterWith('another tenant');
    };
    const fail = () => Promise.reject(new Error(`${enter()}`));
    await db.transaction((tx) => upTo(4).map((i) => [tx.enqueue(jobs, i), tx.enqueue(queue('events'), i)]));
    tenant.run('worker', () => {
      db.work(jobs, fail, { concurrency: 2, maxAttempts: 1, onError: enter });
      db.relay(queue('events'), enter, { batchSize: 1 });
    });
    await until(() => found.length === 12);
    tenant.disable();
    expect(new Set(found)).toEqual(new Set(['worker']));
  }));
