/**
 * The cluster's feature level rises while the coordinating node's disk is full, so that node cannot store the new
 * level.
 */
import { expect, it } from 'vitest';
import { Placement } from '../../client/wire/placement/placement.ts';
import { SimCluster } from '../../node/testing/cluster.ts';
import { goodDay } from '../../node/testing/plan/conditions.ts';
import { allOf } from '../../node/testing/plan/releases.ts';
import { Random } from '../../node/testing/world/random.ts';
import { World } from '../../node/testing/world/world.ts';

const settleMs = 30_000;

it('the other nodes continue, and the full node rejoins when it has free space', async () => {
  const world = new World({ seed: 'level on a full disk' });
  const releases = { ...allOf('first', 3), clients: 'present', settleMs } as const;
  const cluster = new SimCluster(
    world,
    { nodes: 3, replicationFactor: 3, partitions: 1, timing: {}, store: {}, releases },
    goodDay,
  );
  const [coordinator = ''] = new Placement(cluster.config.view).coordinatorsOf(0);
  const { faults } = world.host(coordinator).disk;
  const levels = (): unknown[] =>
    cluster.ids.map((id) => (cluster.nodes.get(id)?.status['level'] as { cluster: number }).cluster);
  let longestMs = 0;
  for (const id of cluster.ids) cluster.start(id);
  cluster.addClient('client', { random: new Random('client'), hasty: false }, async ({ db, sleep }) => {
    const work = async (ms: number): Promise<void> => {
      for (const untilMs = world.nowMs + ms; world.nowMs < untilMs; await sleep(100)) {
        const beganAtMs = world.nowMs;
        await db.set('k', beganAtMs);
        expect(await db.get('k')).toBe(beganAtMs);
        longestMs = Math.max(longestMs, world.nowMs - beganAtMs);
      }
    };
    await work(1_000);
    for (const id of cluster.ids) {
      cluster.programs.exchange(id, 'present');
      cluster.stopNode(id, 100);
      await work(8_000);
    }
    faults.full = true;
    await work(settleMs + 30_000);
    expect(levels().sort()).toEqual([1, 7, 7]);
    faults.full = false;
    await work(10_000);
    expect(levels()).toEqual([7, 7, 7]);
  });
  await world.until(() => cluster.clientsDone || cluster.failures.length > 0, 300_000);
  expect(cluster.failures).toEqual([]);
  expect(longestMs).toBeLessThan(8_000);
});
