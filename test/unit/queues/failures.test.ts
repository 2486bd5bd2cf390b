/** Handlers that fail, hang or take long, and workers that stall, die or stop. */
import { describe, expect, it } from 'vitest';
import { PermanentError, queue } from '../../../client/index.ts';
import { collect, forever, isEmpty, quiet, scenario, upTo } from './helpers.ts';

const jobs = queue('jobs');

describe('a failing job', () => {
  it('is retried with backoff, becomes a dead letter, and can be retried or dropped', () =>
    scenario(async ({ db, sleep, now }) => {
      const times = [];
      let isBroken = true;
      const handler = (job) => {
        if (job.message === 'hopeless') throw new PermanentError('declined');
        times.push(now());
        if (isBroken) throw new Error(`failure ${job.attempt}`);
      };
      db.work(jobs, handler, { maxAttempts: 4, backoffMs: 300, ...quiet });
      const id = await db.enqueue(jobs, 'flaky');
      await db.enqueue(jobs, 'hopeless', { id: 'z' });
      await sleep(3_200);
      const delays = times.slice(1).map((time, i) => (time - times[i]) / (300 * 2 ** i));
      expect(delays.map((ratio) => ratio >= 1 && ratio < 1.5)).toEqual([true, true, true]);
      expect(await collect(db.queues.deadLetters(jobs))).toMatchObject([
        { id, message: 'flaky', attempts: 4, errors: [1, 2, 3, 4].map((n) => ({ message: `failure ${n}` })) },
        { id: 'z', attempts: 1, errors: [{ message: 'declined', stack: expect.stringContaining('failures.test') }] },
      ]);
      isBroken = false;
      expect([
        await db.queues.retry(jobs, id),
        await db.queues.drop(jobs, 'z'),
        await db.queues.drop(jobs, 'z'),
      ]).toEqual([true, true, false]);
      await sleep(500);
      expect(times).toHaveLength(5);
      expect(await db.queues.status(jobs)).toMatchObject({ depth: 0, deadLetters: 0 });
    }));

  it('lets the next message of its key run once its dead letter is dropped', () =>
    scenario(async ({ db, sleep }) => {
      const seen = [];
      db.work(jobs, ({ message }) => (message === 1 ? Promise.reject(Object.create(null)) : seen.push(message)), {
        maxAttempts: 1,
        ...quiet,
      });
      const [id] = await db.transaction((tx) => [1, 2].map((message) => tx.enqueue(jobs, message, { orderBy: 7 })));
      await sleep(1_000);
      expect([seen.length, await db.queues.drop(jobs, id)]).toEqual([0, true]);
      await sleep(1_000);
      expect(seen).toEqual([2]);
    }));

  it('is not completed if its done failed, and not repeated if its done committed', () =>
    scenario(async ({ db, sleep }) => {
      const handler = async (job) => {
        const done = job.done((tx) => {
          tx.add(job.message, 1);
          if (job.message !== 'throws later' && job.attempt === 1) throw new Error('not yet');
        });
        if (job.message !== 'forgets await') await done.catch(() => {});
        if (job.message === 'throws later') throw new Error('too late');
      };
      const messages = ['forgets await', 'swallows', 'throws later'];
      db.work(jobs, handler, quiet);
      await db.transaction((tx) => messages.map((message) => tx.enqueue(jobs, message)));
      await sleep(1_600);
      expect(await db.getMany(messages)).toEqual([1, 1, 1]);
      expect((await db.queues.status(jobs)).depth).toBe(0);
    }));

  it('is aborted at timeoutMs, and its late done writes nothing', () =>
    scenario(async ({ db, sleep }) => {
      const late = [];
      const handler = async (job) => {
        if (job.attempt === 1) await sleep(1_500);
        if (job.attempt === 2) await new Promise((resolve) => job.signal.addEventListener('abort', resolve));
        else
          await job
            .done((tx) => tx.add('effects', job.attempt))
            .catch((error) => late.push(job.signal.reason.code, error.code));
      };
      db.work(jobs, handler, { timeoutMs: 200, backoffMs: 10, ...quiet });
      await db.enqueue(jobs, 1);
      await sleep(1_800);
      expect([await db.get('effects'), late]).toEqual([3, ['deadline-exceeded', 'lease-lost']]);
    }));
});

describe('a worker', () => {
  it('keeps a job that takes many leases, also while it stops', () =>
    scenario(async ({ db, cluster, sleep }) => {
      let starts = 0;
      const handler = async (job) => {
        starts++;
        await sleep(3_000);
        await job.done((tx) => tx.add('effects', 1));
      };
      const worker = db.work(jobs, handler, { leaseMs: 300 });
      await db.enqueue(jobs, 1);
      await sleep(1_000);
      (await cluster.connect()).work(jobs, handler, { leaseMs: 300 });
      expect((await db.queues.status(jobs)).running).toBe(1);
      await worker.stop();
      expect([starts, await db.get('effects')]).toEqual([1, 1]);
    }));

  it('loses its jobs leaseMs after it hangs, and then its done fails', () =>
    scenario(async ({ db, cluster, sleep, now }) => {
      const hung = await cluster.connect({ name: 'hung' });
      const outcomes = [];
      let takenAt;
      hung.work(
        jobs,
        async (job) => {
          cluster.pause('hung', 2_000);
          await sleep(1_500);
          outcomes.push(await job.done((tx) => tx.add('effects', 1)).catch((error) => error.code), job.signal.aborted);
        },
        { leaseMs: 1_000, ...quiet },
      );
      await sleep(100);
      await db.enqueue(jobs, 1);
      await sleep(100);
      const start = now();
      db.work(jobs, async (job) => {
        takenAt = now();
        await sleep(2_000);
        await job.done((tx) => tx.add('effects', 10));
      });
      await sleep(3_500);
      expect([outcomes, await db.get('effects')]).toEqual([['lease-lost', true], 10]);
      expect(takenAt - start).toSatisfy((ms) => ms > 600 && ms < 1_300);
    }));

  it('aborts its jobs when it is cut off, and works again afterwards', () =>
    scenario(async ({ db, cluster, sleep, until }) => {
      const events = [];
      db.work(
        jobs,
        async (job) => {
          events.push(job.attempt);
          if (job.attempt > 1) return;
          await new Promise((resolve) => job.signal.addEventListener('abort', resolve));
          events.push(job.signal.reason.code);
        },
        { leaseMs: 1_000, ...quiet },
      );
      await db.enqueue(jobs, 1);
      await sleep(500);
      cluster.partition(['c1'], ['n1']);
      await sleep(1_100);
      expect(events).toEqual([1, 'lease-lost']);
      cluster.heal();
      await until(() => events.length > 2, 15_000);
      expect(events).toEqual([1, 'lease-lost', 2]);
    }));

  it('makes a dead letter of a job that kills it every time, but not of the jobs beside it', () =>
    scenario(async ({ db, cluster, sleep, until }) => {
      await db.transaction((tx) => ['poison', ...upTo(5)].map((message) => tx.enqueue(jobs, message)));
      let deaths = 0;
      const startWorker = async () => {
        const own = await cluster.connect();
        own.work(
          jobs,
          async (job) => {
            await sleep(job.message === 'poison' ? 10 : 200);
            if (job.message !== 'poison') return job.done((tx) => tx.add('effects', 1));
            deaths++;
            await own.close();
            await startWorker();
          },
          { concurrency: 8, leaseMs: 400, maxAttempts: 1, ...quiet },
        );
      };
      await startWorker();
      await until(() => isEmpty(db, jobs));
      expect([deaths, await db.get('effects')]).toEqual([5, 5]);
      const letters = await collect(db.queues.deadLetters(jobs));
      expect(letters).toMatchObject([{ message: 'poison', attempts: 5 }]);
      expect(letters[0].errors[4].message).toContain('lease expired');
    }));

  it('returns its jobs without counting an attempt when the grace period ends', () =>
    scenario(async ({ db, sleep }) => {
      let signal;
      const worker = db.work(jobs, (job) => ((signal = job.signal), forever()), { concurrency: 9 });
      for (const i of upTo(9)) await db.enqueue(jobs, new Uint8Array(440_000).fill(i));
      await sleep(1_000);
      await Promise.all([worker.stop({ graceMs: Infinity }), worker.stop({ graceMs: 100 })]);
      expect(signal.aborted).toBe(true);
      expect(await db.queues.status(jobs)).toMatchObject({ depth: 9, running: 0, workers: 0 });
      const attempts = [];
      db.work(jobs, (job) => attempts.push(job.attempt));
      await sleep(500);
      expect(attempts).toEqual(Array(9).fill(1));
    }));

  it('gives up jobs claimed ahead when its handler becomes slow', () =>
    scenario(async ({ db, cluster, sleep }) => {
      await db.transaction((tx) => upTo(60).map((i) => tx.enqueue(jobs, i)));
      const seen = [];
      const handler = ({ message }) => (message === 30 ? forever() : seen.push(message));
      db.work(jobs, handler);
      await sleep(1_000);
      (await cluster.connect()).work(jobs, handler);
      await sleep(300);
      expect(seen).toHaveLength(59);
    }));

  it('starts the next handler while completions commit, and commits all of them before it stops', () =>
    scenario(async ({ db, cluster, until }) => {
      await db.transaction((tx) => upTo(150).map((i) => tx.enqueue(jobs, i)));
      cluster.slow(['c1'], 5);
      const seen = [];
      const before = db.stats.attempts;
      const worker = db.work(jobs, (job) => seen.push(job.message));
      await until(() => seen.length >= 100);
      await worker.stop();
      expect(db.stats.attempts - before).toBeLessThan(seen.length / 2);
      expect(seen).toEqual(upTo(seen.length));
      expect((await db.queues.status(jobs)).depth).toBe(150 - seen.length);
    }));

  it('ends with its database handle', () =>
    scenario(async ({ db, cluster, sleep }) => {
      const own = await cluster.connect();
      const errors = [];
      let signal;
      const worker = own.work(jobs, (job) => ((signal = job.signal), forever()), {
        onError: (error) => errors.push(error),
      });
      await db.enqueue(jobs, 1);
      await sleep(500);
      await own.close();
      await worker.stop();
      expect([signal.aborted, errors]).toEqual([true, []]);
      expect(() => own.work(jobs, () => {})).toThrow('closed');
    }));

  it('learns that its done committed although the answer was lost', () =>
    scenario(async ({ db, cluster, sleep, until }) => {
      const own = await cluster.connect({ name: 'own', timeoutMs: 500 });
      const results = [];
      own.work(
        jobs,
        async (job) => {
          let runs = 0;
          const result = await job.done((tx) => {
            if (++runs === 1) cluster.partition(['n1'], ['own'], 'one-way');
            tx.add('effects', 1);
            return `run ${runs}`;
          });
          results.push(result);
        },
        quiet,
      );
      await db.enqueue(jobs, 1);
      await sleep(1_500);
      expect([results, await db.get('effects')]).toEqual([[], 1]);
      cluster.heal();
      await until(() => results.length > 0, 10_000);
      expect([results, await db.get('effects')]).toEqual([['run 1'], 1]);
    }));
});
