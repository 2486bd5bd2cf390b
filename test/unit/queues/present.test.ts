/** The timestamp of one range does not include the acknowledged writes of another. */
import { expect, it } from 'vitest';
import { queue } from '../../../client/index.ts';
import { quiet, scenario, upTo } from './helpers.ts';

const jobs = queue('jobs');

/** Under faults, a write often gets a version ahead of the timestamp that another node proposes for a read. */
const repeatedly = (fn) =>
  scenario(
    async (scene) => {
      for (const i of upTo(12)) await fn(scene, i);
    },
    { nodes: 3, chaos: 'light' },
  );

it('idle waits for every job that was acknowledged before the call', () =>
  repeatedly(async ({ db }) => {
    let calls = 0;
    const worker = db.work(jobs, () => void calls++, quiet);
    await db.enqueue(jobs, null);
    await worker.idle();
    expect(calls).toBeGreaterThan(0);
    await worker.stop();
  }));

it('the status counts every job that was acknowledged before the call', () =>
  repeatedly(async ({ db }, i) => {
    await db.enqueue(jobs, null);
    expect((await db.queues.status(jobs)).depth).toBe(i + 1);
  }));
