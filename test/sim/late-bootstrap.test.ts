/**
 * The membership changes before n3 has completed its bootstrap: every other node has connected to it, but never all at
 * once.
 */
import { expect, it } from 'vitest';
import { metaKey } from '../../node/store/rows.ts';
import type { Client } from '../../node/testing/client.ts';
import { SimCluster } from '../../node/testing/cluster.ts';
import { goodDay } from '../../node/testing/plan/conditions.ts';
import { Random } from '../../node/testing/world/random.ts';
import { World } from '../../node/testing/world/world.ts';

const late = 'n3';
const keys = Array.from({ length: 24 }, (_, i) => `key ${i}`);

async function until(cluster: SimCluster, condition: () => boolean): Promise<void> {
  for (let looks = 0; looks < 600 && !condition() && cluster.failures.length === 0; looks++)
    await cluster.world.runFor(100);
  expect(cluster.failures).toEqual([]);
  expect(condition()).toBe(true);
}

function run(cluster: SimCluster, name: string, main: (client: Client) => Promise<unknown>): Promise<void> {
  cluster.addClient(
    name,
    { random: new Random(name), hasty: false, cacheBytes: 0 },
    async (client) => void (await main(client)),
  );
  return until(cluster, () => cluster.clientsDone);
}

/** Returns a cluster in which n3 is down and a change from `from` to `to` replicas is in progress. */
async function changedWithoutOne(from: number, to: number): Promise<SimCluster> {
  const shape = { nodes: 4, replicationFactor: from, partitions: 16, timing: {}, store: {} };
  const cluster = new SimCluster(new World({ seed: 'late' }), shape, goodDay);
  const isFounded = (id: string): boolean => cluster.nodes.get(id)?.status['founded'] === true;
  for (const id of cluster.ids) cluster.start(id);
  const first = cluster.world.network.partition([late], ['n1']);
  await until(cluster, () => isFounded('n2') && isFounded('n4'));
  const second = cluster.world.network.partition([late], ['n2']);
  cluster.crash(late, 0);
  first.heal();
  await until(cluster, () => isFounded('n1'));
  expect(isFounded(late)).toBe(false);
  cluster.crash(late, 600_000);
  second.heal();
  await run(cluster, 'operator', async ({ db }) => {
    await Promise.allSettled(keys.map((key) => db.set(key, key, { timeoutMs: 1_000 })));
    await db.changeMembers({ replicas: to });
  });
  await cluster.world.runFor(3_000);
  return cluster;
}

async function endChange(cluster: SimCluster): Promise<void> {
  await until(cluster, () => cluster.roster.view.change === null);
  await run(cluster, 'user', async ({ db }) => {
    await Promise.all(keys.map((key) => db.set(key, 'later')));
    expect(await db.verify()).toMatchObject({ identical: true });
  });
}

const hasLostData = (cluster: SimCluster, id: string): boolean =>
  cluster.world.host(id).disk.table.get(metaKey('reborn')) !== undefined;

it.each([
  [1, 2],
  [2, 3],
  [3, 4],
  [4, 3],
])('a node that bootstraps late keeps its disk, and a change from %i to %i replicas completes', async (from, to) => {
  const cluster = await changedWithoutOne(from, to);
  cluster.start(late);
  await endChange(cluster);
  expect(hasLostData(cluster, late)).toBe(false);
});

it("the first view is retained until the end of the late node's bootstrap is durable", async () => {
  const cluster = await changedWithoutOne(1, 2);
  const { faults, table } = cluster.world.host(late).disk;
  const cut = cluster.world.network.partition([late], ['n1']);
  cluster.start(late);
  await until(cluster, () => cluster.nodes.get(late)?.status['epoch'] === cluster.roster.view.epoch);
  await cluster.world.runFor(1_000);
  faults.tableFailureChance = 1;
  cut.heal();
  await until(cluster, () => cluster.nodes.get(late)?.status['founded'] === true);
  await cluster.world.runFor(10_000);
  expect(table.get(metaKey('unfounded'))).toBeDefined();
  cluster.crash(late, 0);
  faults.tableFailureChance = 0;
  await endChange(cluster);
  expect(hasLostData(cluster, late)).toBe(false);
});

it('an empty disk on the late node counts as lost, although the view records no disk for it', async () => {
  const cluster = await changedWithoutOne(3, 4);
  cluster.wipe(late);
  cluster.start(late);
  await endChange(cluster);
  expect(hasLostData(cluster, late)).toBe(true);
});
