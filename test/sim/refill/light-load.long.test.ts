/** Twenty writes a second leave a node nearly idle, so they must not slow down what an operator waits for. */
import { expect, it } from 'vitest';
import { SimulatedCluster } from '../../../bench/runner/simulated.ts';
import { RawCluster } from '../../../client/backup/cluster.ts';
import { takeBackup } from '../../../client/backup/take.ts';
import type { Database } from '../../../client/index.ts';
import { routerOf } from '../../../client/router-of.ts';
import { MemoryDisk } from '../memory-folder.ts';
import { refill } from './run.ts';

const rows = 8_000;
/** Under load, a backup needs eight times the round trips, which is all that takes time in the simulator. */
const factors: Record<string, number> = { backup: 8, verification: 2, refill: 2 };

async function fill(db: Database, prefix: string | string[]): Promise<void> {
  for (let first = 0; first < rows; first += 500)
    await db.setMany(Array.from({ length: 500 }, (_, i) => [[prefix, first + i], 'x'.repeat(500)] as const));
}

it.each([
  ['a family', ['row']],
  ['plain keys', 'row'],
])('a backup, a verification and a refill of %s do not wait for a light load', async (_shape, prefix) => {
  const settings = { partitions: 16, history: { windowMs: 1_000 }, healing: { bytesPerSecondMax: 4 * 2 ** 20 } };
  const cluster = new SimulatedCluster(['n1', 'n2', 'n3'], { seed: 'light load', settings });
  const { world, driver } = cluster;
  world.onExit = () => {};
  await cluster.start(2_000);
  const db = await world.settle(cluster.connect('client'));
  const raw = new RawCluster(routerOf(db), { timeoutMs: 60_000 });
  const steps = {
    backup: () => takeBackup(raw, new MemoryDisk().folder('full')),
    verification: () => db.verify(),
    refill: () => {
      world.host('n3').crash();
      return refill(cluster, 'n3');
    },
  };
  const msOf = async (step: () => Promise<unknown>, isLoaded: boolean): Promise<number> => {
    const writes: Promise<unknown>[] = [];
    const write = async (until: Promise<unknown>): Promise<void> => {
      const ended = until.then(() => true);
      while ((await Promise.race([ended, driver.sleep(50)])) !== true)
        if (isLoaded) writes.push(db.set(['other', writes.length], 1));
    };
    await write(driver.sleep(3_000));
    const beganMs = world.nowMs;
    await write(step());
    const ms = world.nowMs - beganMs;
    await Promise.all(writes);
    return ms;
  };
  const tooSlow: object[] = [];
  await cluster.run(async () => {
    await fill(db, prefix);
    await driver.sleep(15_000);
    for (const [name, step] of Object.entries(steps)) {
      const idleMs = await msOf(step, false);
      const loadedMs = await msOf(step, true);
      if (loadedMs >= factors[name] * idleMs) tooSlow.push({ name, idleMs, loadedMs });
    }
  });
  expect(tooSlow).toEqual([]);
});
