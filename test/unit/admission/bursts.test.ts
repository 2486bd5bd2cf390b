/** Latency is not congestion: a burst from idle must not spend many round trips on widening the windows. */
import { expect, it } from 'vitest';
import { simulate } from '../../../node/testing/index.ts';

const many = (count, call) => Array.from({ length: count }, (_, i) => call(i));
const calls = {
  puts: (db, i) => db.set(['k', i], 'x'.repeat(2_000)),
  gets: (db, i) => db.get(['k', i]),
  transfers: (db, i) =>
    db.transaction(async (tx) => {
      const [from = 0, to = 0] = await tx.getMany([`from ${i}`, `to ${i}`]);
      tx.set(`from ${i}`, from - 1);
      tx.set(`to ${i}`, to + 1);
    }),
};

it.each([
  { kind: 'puts', count: 200, flushMs: 300, linkMs: 0, msMax: 2_500 },
  { kind: 'puts', count: 200, flushMs: 60, linkMs: 0, msMax: 650 },
  { kind: 'puts', count: 200, flushMs: 0, linkMs: 75, msMax: 500 },
  { kind: 'gets', count: 1_000, flushMs: 0, linkMs: 75, msMax: 1_000 },
  { kind: 'transfers', count: 400, flushMs: 0, linkMs: 75, msMax: 1_300 },
])(
  'a burst takes few round trips: %o',
  async ({ kind, count, flushMs, linkMs, msMax }) => {
    await simulate({ seed: 1 }, async ({ db, cluster, sleep, now }) => {
      cluster.slow(cluster.nodes, linkMs);
      for (const node of cluster.nodes) cluster.slowDisk(node, flushMs);
      for (let i = 0; i < 10; i++) await db.set('light', i).then(() => sleep(900));
      const beganMs = now();
      await Promise.all(many(count, (i) => calls[kind](db, i)));
      expect(now() - beganMs).toBeLessThan(msMax);
    });
  },
  120_000,
);

it('a flood on links that are long and narrow leaves no outcome unknown', async () => {
  await simulate({ seed: 1 }, async ({ db, cluster, sleep }) => {
    cluster.slow(cluster.nodes, 75);
    cluster.limit(cluster.nodes, { linkBytesPerSecond: 250_000 });
    await sleep(10_000);
    const results = await Promise.allSettled(many(400, (i) => db.set(['k', i], 'x'.repeat(15_000))));
    const codes = results.flatMap(({ reason }) => reason?.code ?? []);
    expect(new Set(codes)).toEqual(new Set(['deadline-exceeded']));
    expect(results.length - codes.length).toBeGreaterThan(100);
    cluster.heal();
  });
}, 120_000);
