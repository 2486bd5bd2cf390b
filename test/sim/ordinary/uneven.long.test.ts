/** Disks and links that are uneven or narrow, under a load far below their capacity. */
import { expect, it } from 'vitest';
import { latency, SimulatedCluster } from '../../../bench/runner/simulated.ts';
import { checkout, quantileMs } from './compare.ts';
import { runUnder } from './run.ts';

const cluster = { seed: 1, nodes: 3, clients: 1, distances: [], link: latency(0.1), flush: latency(1), limits: {} };
const load = { kinds: ['put'], valueBytes: 5_000, perSecond: 60, forMs: 10_000, timeoutMs: 3_000 };
const usual = { ...cluster, ...load, step: null, pauses: [] };

it.each([{ flush: latency(5, 400) }, { link: latency(0.5, 200), perSecond: 150 }])(
  'a steady load meets its deadlines, and no node counts as unhealthy: %o',
  async (uneven) => {
    const { calls, suspicions } = await runUnder({ ...usual, ...uneven }, checkout);
    expect(quantileMs(calls, 1)).toBeLessThan(2_000);
    expect(suspicions.filter((text) => text.endsWith('unhealthy'))).toEqual([]);
  },
);

it('a node with a quick disk allows for the uneven disks of its peers', async () => {
  const simulated = new SimulatedCluster(['n1', 'n2', 'n3'], { seed: 'uneven peers' });
  const { world, driver } = simulated;
  await simulated.start(1_000);
  const random = world.random.fork('flushes');
  for (const id of ['n2', 'n3']) world.host(id).disk.durationMs = () => random.between(5, 300);
  const db = await world.settle(simulated.connect('client', { timeoutMs: 3_000 }));
  const results = await simulated.run(async () => {
    await driver.sleep(3_000);
    const calls = [];
    for (let i = 0; i < 600; i++) {
      calls.push(db.set(['key', i], 'x'.repeat(5_000)).catch(({ code }) => ({ code })));
      await driver.sleep(15);
    }
    return Promise.all(calls);
  });
  expect(results.filter((result) => 'code' in result)).toEqual([]);
});

it('one flush of 1.6 s does not make a replica lag', async () => {
  const simulated = new SimulatedCluster(['n1', 'n2', 'n3'], { seed: 'one long flush' });
  const { world, driver } = simulated;
  await simulated.start(1_000);
  const events = [];
  world.onLog = (_host, event) => events.push(event);
  const db = await world.settle(simulated.connect('client'));
  const longFlushes = [];
  world.host('n2').disk.durationMs = () => longFlushes.pop() ?? 5;
  await simulated.run(async () => {
    const calls = [];
    for (let i = 0; i < 300; i++) {
      if (i === 100) longFlushes.push(1_600);
      calls.push(db.set(['key', i], 'x'.repeat(100)));
      await driver.sleep(15);
    }
    await Promise.all(calls);
  });
  expect(longFlushes).toEqual([]);
  expect(events).not.toContain('replica lags');
});

it.each([
  { seed: 3, flush: latency(10, 300), perSecond: 120, valueBytes: 3_000 },
  { seed: 1, flush: latency(200, 20) },
])('two nodes serve a steady load after the coordinator has died: %o', async (disks) => {
  const { calls } = await runUnder({ ...usual, ...disks, forMs: 8_000, death: { node: 'n1', atMs: 3_000 } }, checkout);
  expect(calls.filter(({ error }) => error !== undefined)).toEqual([]);
});

it.each([{ flush: latency(300, 20), nodes: 5 }, { link: latency(150, 20) }])(
  'the survivors do not keep cancelling each other’s recoveries of a dead coordinator’s commits: %o',
  async (slow) => {
    const death = { node: 'n1', atMs: 3_000 };
    const { calls } = await runUnder({ ...usual, ...slow, valueBytes: 100, forMs: 5_000, death }, checkout);
    expect(quantileMs(calls, 1)).toBeLessThan(5_000);
  },
);

it('an export over narrow links leaves room for small writes', async () => {
  const beside = { nodes: 4, valueBytes: 500, perSecond: 10, exportBytes: 2_000_000 };
  const limits = { linkBytesPerSecond: 500_000 };
  const { calls, suspicions } = await runUnder({ ...usual, ...beside, limits }, checkout);
  expect(suspicions).toEqual([]);
  expect(quantileMs(calls, 1)).toBeLessThan(600);
});

it('the pages of an export over long, narrow links delay writes by less than two round trips', async () => {
  const distances = [[['n1', 'n4', 'n7'], ['n2', 'n3', 'n5', 'n6'], 100]];
  const beside = { nodes: 7, distances, valueBytes: 100, perSecond: 20, exportBytes: 2_000_000 };
  const limits = { linkBytesPerSecond: 500_000 };
  const { calls } = await runUnder({ ...usual, ...beside, limits }, checkout);
  expect(quantileMs(calls, 0.9)).toBeLessThan(280);
});

it('after a death, a commit on slow disks does not wait for the rounds of earlier batches', async () => {
  const disks = { flush: latency(0.2, 400), limits: { diskBytesPerSecond: 6_300_000 } };
  const transfers = { kinds: ['transfer'], valueBytes: 20_000, perSecond: 50, forMs: 12_000 };
  const death = { node: 'n3', atMs: 3_000 };
  const { calls } = await runUnder({ ...usual, ...disks, ...transfers, nodes: 4, death }, checkout);
  expect(quantileMs(calls, 0.9)).toBeLessThan(1_800);
});

it.each([
  { forMs: 150, everyMs: 1_500, suspicions: [] },
  { forMs: 500, everyMs: 2_500, suspicions: ['n3 steps aside'] },
])('three pauses make a node step aside only if they are long: %o', async ({ forMs, everyMs, suspicions }) => {
  const pauses = [0, 1, 2].map((i) => ({ node: 'n3', atMs: 1_000 + i * everyMs, forMs }));
  const result = await runUnder({ ...usual, valueBytes: 100, perSecond: 10, forMs: 9_000, pauses }, checkout);
  expect(result.suspicions).toEqual(suspicions);
});
