/** The sizes of claims and batches. All times are virtual. */
import { expect, it, vi } from 'vitest';
import { queue } from '../../../client/index.ts';
import { apiNodes } from '../../nodes.ts';
import { collect, quiet, scenario, upTo } from './helpers.ts';

const events = queue('events');
const fill = (db, count, options) =>
  db.transaction((tx) => upTo(count).forEach((i) => tx.enqueue(events, i, options?.(i))));

it('a default worker does 1,000 empty jobs a second with commits of 60 ms', () =>
  scenario(
    async ({ db, cluster, now, until }) => {
      const far = await cluster.connect({ name: 'far' });
      cluster.slow(['far'], 30);
      const sentAtMs = now();
      await far.set('probe', 1);
      expect(now() - sentAtMs).toBeGreaterThanOrEqual(60);
      for (let i = 0; i < 4; i++) await fill(db, 1_000);
      const startMs = now();
      let handled = 0;
      far.work(events, () => void handled++);
      await until(() => handled === 4_000);
      expect(now() - startMs).toBeLessThan(4_000);
    },
    { nodes: apiNodes },
  ));

it('a worker returns what it has claimed ahead when its jobs turn out slow', () =>
  scenario(async ({ db, cluster, sleep }) => {
    const far = await cluster.connect({ name: 'far' });
    cluster.slow(['far'], 30);
    await fill(db, 200);
    far.work(events, (job) => job.message > 0 && sleep(400));
    await sleep(4_000);
    expect((await db.queues.status(events)).running).toBeLessThan(5);
  }));

it('an urgent job overtakes those that were claimed ahead', () =>
  scenario(async ({ db, sleep, until }) => {
    await fill(db, 300);
    const seen = [];
    db.work(events, (job) => sleep(seen.push(job.message) > 100 ? 15 : 1));
    await until(() => seen.length > 100);
    await db.enqueue(events, 'urgent', { priority: 1 });
    const before = seen.length;
    await until(() => seen.includes('urgent'));
    expect(seen.indexOf('urgent') - before).toBeLessThan(300 / 15);
  }));

it('batches that are too large shrink, and count no attempt', () =>
  scenario(async ({ db }) => {
    await fill(db, 60);
    const attempts = new Set();
    const errors = [];
    const handler = async (batch) => {
      for (const job of batch.jobs) attempts.add(job.attempt);
      const write = (tx) => upTo(batch.jobs.length * 60).forEach((i) => tx.add(['count', i], 1));
      await batch.done(write).catch((cause) => Promise.reject(new Error('export failed', { cause })));
    };
    await db
      .workBatches(events, handler, { size: 20, maxAttempts: 1, onError: ({ code }) => errors.push(code) })
      .idle();
    expect([...attempts]).toEqual([1]);
    expect(errors).toEqual(['transaction-too-large']);
    expect((await db.list(['count']).toArray()).reduce((sum, { value }) => sum + value, 0)).toBe(60 * 60);
  }));

it('a job that is too large by itself is the only dead letter of its batch', () =>
  scenario(async ({ db }) => {
    await fill(db, 9);
    const handler = (batch) =>
      batch.done((tx) => {
        tx.add('exported', batch.jobs.length);
        if (batch.messages.includes(4)) for (const i of upTo(1_000)) tx.set(['row', i], i);
      });
    await db.workBatches(events, handler, { ...quiet, maxAttempts: 1 }).idle();
    expect(await collect(db.queues.deadLetters(events))).toMatchObject([{ message: 4, attempts: 1 }]);
    expect(await db.get('exported')).toBe(8);
  }));

it('a batch waits for more jobs only if no ordering key has a backlog', () =>
  scenario(async ({ db, sleep }) => {
    await fill(db, 6, (i) => ({ orderBy: i % 2 }));
    const batches = [];
    db.workBatches(events, (batch) => void batches.push(batch.messages.toSorted().join()), { waitMs: 5_000 });
    await sleep(1_000);
    await db.enqueue(events, 6, { orderBy: 0 });
    await sleep(1_000);
    expect(batches).toEqual(['0,1', '2,3', '4,5']);
  }));

it('after a backlog, a worker watches its lanes again only when no more jobs arrive', () =>
  scenario(async ({ db, cluster, sleep, until }) => {
    const far = await cluster.connect({ name: 'far' });
    cluster.slow(['far'], 10);
    let handled = 0;
    far.work(events, () => void handled++, { concurrency: 128 });
    await sleep(500);
    const watch = vi.spyOn(far, 'watch');
    for (let i = 0; i < 4; i++) await fill(db, 300);
    for (let i = 0; i < 200; i++) await Promise.all([fill(db, 1), sleep(10)]);
    expect(handled).toBeGreaterThan(1_350);
    expect(watch).not.toHaveBeenCalled();
    await until(() => handled === 1_400, 1_000);
    await sleep(500);
    expect(watch).toHaveBeenCalledOnce();
  }));
