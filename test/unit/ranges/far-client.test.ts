/** Round trips of a client whose nearest majority is 65 ms away, in virtual time. */
import { expect, it } from 'vitest';
import { queue } from '../../../client/index.ts';
import { simulate } from '../../../node/testing/index.ts';

const distances = [
  ['n1', 'n2', 12],
  ['n1', 'n3', 65],
  ['n2', 'n3', 75],
] as const;

it('a local read takes none, and a new job starts after one', () =>
  simulate({ distances }, async ({ cluster, sleep, now }) => {
    const db = await cluster.connect({ near: 'n3' });
    const jobs = queue('jobs');
    const startsMs: number[] = [];
    const worker = db.work(jobs, () => void startsMs.push(now()));
    await db.set('key', 1);
    await sleep(2_000);
    await db.get('key', { staleMs: 1_000 });
    let enqueuedMs = 0;
    for (const message of [1, 2, 3]) {
      await db.enqueue(jobs, message);
      enqueuedMs = now();
      await sleep(500);
    }
    expect(startsMs).toHaveLength(3);
    expect(startsMs[2] - enqueuedMs).toBeLessThan(100);
    const beganMs = now();
    expect([await db.get('key', { staleMs: 1_000 }), await db.count([], { staleMs: 1_000 })]).toEqual([1, 1]);
    expect(now() - beganMs).toBeLessThan(5);
    await worker.stop();
  }));
