import { expect, it } from 'vitest';
import { latency, SimulatedCluster } from '../../../bench/runner/simulated.ts';

it('an earlier large value does not hold back a burst of small reads', async () => {
  const roundTripMs = 40;
  const cluster = new SimulatedCluster(['n1'], { seed: 'burst', network: { latency: latency(roundTripMs / 2, 0.5) } });
  const { world } = cluster;
  await cluster.start(500);
  const db = await world.settle(cluster.connect('client'));
  const tookMs = await cluster.run(async () => {
    await db.set('large', 'x'.repeat(200_000));
    await db.get('large');
    for (let i = 0; i < 20; i++) await db.get(['earlier', i]);
    const beganMs = world.nowMs;
    await Promise.all(Array.from({ length: 2_000 }, (_, i) => db.get(['small', i])));
    return world.nowMs - beganMs;
  });
  expect(tookMs).toBeLessThan(6 * roundTripMs);
});
