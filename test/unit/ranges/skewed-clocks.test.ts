import { expect, it } from 'vitest';
import { SimCluster } from '../../../node/testing/cluster.ts';
import { goodDay } from '../../../node/testing/plan/conditions.ts';
import { Random } from '../../../node/testing/world/random.ts';
import { World } from '../../../node/testing/world/world.ts';

it.each([
  [0, 20_000],
  [20_000, 0],
])('a list has a whole history window for its next page when clocks are %i and %i ms ahead', async (...skews) => {
  const world = new World({ seed: 'skewed' });
  const history = { windowMs: 1_000 };
  const shape = { nodes: 2, replicationFactor: 1, partitions: 16, timing: {}, store: {}, history };
  const cluster = new SimCluster(world, shape, {
    ...goodDay,
    clocks: skews.map((skewMs) => ({ skewMs, driftPpm: 0 })),
  });
  for (const id of cluster.ids) cluster.start(id);
  const values: unknown[] = [];
  cluster.addClient('c1', { random: new Random('c1'), hasty: false }, async ({ db, sleep }) => {
    for (let i = 0; i < 6; i++) await db.set(['row', i], i);
    await sleep(3_000);
    const first = db.list(['row'], { limit: 3 });
    const rows = await first.toArray();
    await sleep(500);
    rows.push(...(await db.list(['row'], { cursor: first.cursor }).toArray()));
    values.push(...rows.map(({ value }) => value));
  });
  await world.until(() => cluster.clientsDone || cluster.failures.length > 0);
  expect([cluster.failures, values]).toEqual([[], [0, 1, 2, 3, 4, 5]]);
});
