import { expect, it } from 'vitest';
import type { Database } from '../../../client/index.ts';
import { SimCluster } from '../../../node/testing/cluster.ts';
import { goodDay } from '../../../node/testing/plan/conditions.ts';
import { Random } from '../../../node/testing/world/random.ts';
import { World } from '../../../node/testing/world/world.ts';

/** Pages are a hundredth of their real size, so these keys stand for 100,000. */
const keys = 1_000;
const rowsPerAnswer = 10;

const requests: Record<string, (db: Database, before: number) => Promise<unknown>> = {
  list: (db) => db.list(['job']).toArray(),
  reverse: (db) => db.list(['job'], { reverse: true, limit: 1 }).toArray(),
  count: (db) => db.count(['job']),
  past: (db, before) => db.count(['job'], { at: before }),
  together: (db) =>
    Promise.all(Array.from({ length: 40 }, (_, i) => db.count({ start: ['job', i], end: ['job', 60] }))),
  transaction: (db) => db.transaction(async (tx) => tx.set('first', await tx.list(['job'], { limit: 1 }).toArray())),
  deleteAll: (db) => db.deleteAll(['job']),
};

it.each([1, 3])('%i nodes read a few pages per turn at most, however many keys were deleted', async (nodes) => {
  const world = new World({ seed: 'tombstones' });
  const store = { checkpointIntervalMs: 100, headCacheEntries: 10 };
  const sizes = {
    rowsPerAnswer,
    digestDepth: 2,
    leavesPerQuestion: 4,
    rowsPerQuestion: 10,
    keysPerQuestion: 10,
    partsPerBatch: 8,
  };
  const shape = { nodes, replicationFactor: nodes, partitions: 4, timing: {}, store, sizes };
  const cluster = new SimCluster(world, shape, goodDay);
  for (const id of cluster.ids) cluster.start(id);
  const works = cluster.ids.map((id) => world.host(id).disk.turnWork);
  const mostRows: Record<string, number> = {};
  cluster.addClient('c1', { random: new Random('c1'), hasty: false }, async ({ db, sleep }) => {
    const all = Array.from({ length: keys }, (_, i) => ['job', i]);
    await db.transaction((tx) => all.forEach((key) => tx.set(key, 1)));
    const { version: before } = await db.set('mark', 1);
    await db.transaction((tx) => all.forEach((key) => tx.delete(key)));
    await sleep(1_000);
    for (const [name, request] of Object.entries(requests)) {
      for (const work of works) work.mostRows = 0;
      await request(db, before);
      mostRows[name] = Math.max(...works.map((work) => work.mostRows));
    }
  });
  await world.until(() => cluster.clientsDone || cluster.failures.length > 0);
  expect(cluster.failures).toEqual([]);
  expect(Object.keys(mostRows)).toEqual(Object.keys(requests));
  expect(Object.entries(mostRows).filter(([, rows]) => rows === 0 || rows > 12 * rowsPerAnswer)).toEqual([]);
});
