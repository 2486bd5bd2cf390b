/** A restarted node fills a new journal file of 16 MiB, which takes a slow disk several seconds. */
import { expect, it } from 'vitest';
import { latency, SimulatedCluster } from '../../../bench/runner/simulated.ts';
import { limitResources } from '../../../node/testing/world/limits.ts';
import { checkout, quantileMs } from './compare.ts';
import { runUnder } from './run.ts';

it('no write fails if the next node stops as soon as the last one agrees with its peers', async () => {
  const cluster = { seed: 1, nodes: 3, clients: 1, distances: [], link: latency(0.1), flush: latency(2) };
  const load = { kinds: ['put'], valueBytes: 2_000, perSecond: 20, forMs: 25_000, timeoutMs: 3_000 };
  const events = { step: null, pauses: [], restartsAtMs: 1_000, limits: { diskBytesPerSecond: 3e6 } };
  const { calls } = await runUnder({ ...cluster, ...load, ...events }, checkout);
  expect(quantileMs(calls, 1)).toBeLessThan(1_000);
});

it.each([1e6, 3e6])('the steps of dtp restart --rolling fail no write on disks of %i bytes a second', async (rate) => {
  const ids = ['n1', 'n2', 'n3'];
  const cluster = new SimulatedCluster(ids, { seed: 'rolling', store: { journalSegmentBytes: 2 ** 24 } });
  const { world, driver } = cluster;
  await cluster.start(2_000);
  const db = await world.settle(cluster.connect('client', { timeoutMs: 3_000 }));
  const operator = await world.settle(cluster.connect('operator'));
  limitResources(world, ids, ids, { diskBytesPerSecond: rate });
  const before = [...cluster.nodes.values()];
  const restartAll = async () => {
    for (const id of operator.restartOrder().nodes) await operator.restartAndWait(id, { timeoutMs: 600_000 });
    return 'done';
  };
  const results = await cluster.run(async () => {
    const restarts = restartAll();
    const calls = [];
    while ((await Promise.race([restarts, driver.sleep(50)])) !== 'done')
      calls.push(db.set(['key', calls.length], 'x'.repeat(2_000)).catch(({ code }) => ({ code })));
    return Promise.all(calls);
  });
  expect([...cluster.nodes.values()].filter((node) => !before.includes(node))).toHaveLength(3);
  expect(results.filter((result) => 'code' in result)).toEqual([]);
});
