import { expect, it } from 'vitest';
import { latency, SimulatedCluster } from '../../../bench/runner/simulated.ts';
import { refill } from './run.ts';

const valueBytes = 2_000;

interface Case {
  readonly settings: object;
  readonly flushMs: number;
  readonly rows: number;
  readonly versionsPerRow: number;
}

/** The bytes of values that a refill copies in a second, beside twenty writes a second. */
async function refillRate({ settings, flushMs, rows, versionsPerRow }: Case): Promise<number> {
  const cluster = new SimulatedCluster(['n1', 'n2', 'n3'], {
    seed: 'rate',
    settings: { partitions: 16, ...settings },
    disk: { flush: latency(flushMs, flushMs / 10) },
  });
  const { world, driver } = cluster;
  world.onExit = () => {};
  await cluster.start(3_000);
  const db = await world.settle(cluster.connect('client'));
  return cluster.run(async () => {
    for (let first = 0; first < rows * versionsPerRow; first += 250)
      await db.setMany(
        Array.from({ length: 250 }, (_, i) => [[['row'], (first + i) % rows], 'x'.repeat(valueBytes)] as const),
      );
    await driver.sleep(8_000);
    world.host('n3').crash();
    const beganMs = world.nowMs;
    const ended = refill(cluster, 'n3').then(() => true);
    const writes: Promise<unknown>[] = [];
    while ((await Promise.race([ended, driver.sleep(50)])) !== true) writes.push(db.set(['other', writes.length], 1));
    const seconds = (world.nowMs - beganMs) / 1_000;
    await Promise.all(writes);
    return (rows * versionsPerRow * valueBytes) / seconds;
  });
}

it('a refill keeps healing.bytesPerSecondMax for rows and their history', async () => {
  const bytesPerSecondMax = 256 * 1_024;
  const settings = { history: { windowMs: 600_000 }, healing: { bytesPerSecondMax } };
  const rate = await refillRate({ settings, flushMs: 1, rows: 500, versionsPerRow: 4 });
  expect(rate).toBeLessThan(1.05 * bytesPerSecondMax);
  expect(rate).toBeGreaterThan(0.5 * bytesPerSecondMax);
});

it('a light load does not limit a refill to one small block for each slow flush', async () => {
  const flushMs = 60;
  const rate = await refillRate({
    settings: { history: { windowMs: 1_000 } },
    flushMs,
    rows: 8_000,
    versionsPerRow: 1,
  });
  expect(rate).toBeGreaterThan((64 * 1_024 * 1_000) / flushMs);
});
