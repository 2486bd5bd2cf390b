import { expect, it } from 'vitest';
import { queue } from '../../../client/index.ts';
import { isEmpty, quiet, scenario, upTo } from './helpers.ts';

const jobs = queue('jobs');

it('a job writes to a joined database exactly once, although workers die before and after the decision', () =>
  scenario(async ({ db, cluster, until }) => {
    const billing = cluster.database('billing');
    db.participants.add(billing.participant(db));
    await db.transaction((tx) => upTo(4).map((i) => tx.enqueue(jobs, `row ${i}`)));
    const startWorker = async () => {
      const own = await cluster.connect({ timeoutMs: 1_000 });
      const participant = billing.participant(own);
      const handler = (job) =>
        job.done(async (tx) => {
          await (await tx.join(participant)).add(job.message, 1);
          tx.add(job.message, 1);
        });
      own.work(jobs, handler, { leaseMs: 1_000, ...quiet });
      return own;
    };
    for (const [when, step] of [
      ['after', 'prepare'],
      ['before', 'commit'],
    ]) {
      let isDead = false;
      billing.once(when, step, () => {
        cluster.crashClient(doomed);
        isDead = true;
      });
      const doomed = await startWorker();
      await until(() => isDead);
    }
    await startWorker();
    const rows = upTo(4).map((i) => `row ${i}`);
    await until(async () => rows.every((row) => billing.get(row) >= 1) && (await isEmpty(db, jobs)));
    expect([rows.map((row) => billing.get(row)), await db.getMany(rows)]).toEqual([
      [1, 1, 1, 1],
      [1, 1, 1, 1],
    ]);
  }));
