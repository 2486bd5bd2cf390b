import { expect, it } from 'vitest';
import { SimCluster } from '../../node/testing/cluster.ts';
import { simulate } from '../../node/testing/index.ts';
import { goodDay } from '../../node/testing/plan/conditions.ts';
import { Random } from '../../node/testing/world/random.ts';
import { World } from '../../node/testing/world/world.ts';
import { smallShape } from './planted/blocks/scripted.ts';
import { RateProbe } from './rate-probe.ts';

const latency = { baseMs: 0.1, jitterMs: 1, tailChance: 0.3, tailMs: 30 };
const flush = { baseMs: 0.5, jitterMs: 2, tailChance: 0.05, tailMs: 200 };
const conditions = { ...goodDay, network: { latency }, disk: { flush } };

it('the liveness check notices a cluster that serves single writes promptly, but stays throttled', () =>
  simulate({ seed: 1 }, async ({ db, cluster, sleep, now }) => {
    const plan = {
      conditions: goodDay,
      shape: { replicationFactor: 3, timing: { tickIntervalMs: 50 } },
      injections: [{ fault: 'burst' }],
    };
    const probe = new RateProbe(plan, now, () => 3);
    await probe.measure({ db, sleep });
    cluster.limit(cluster.nodes, { linkBytesPerSecond: 6_000 });
    expect(await probe.awaitReturn({ db, sleep }, 0)).toMatch(/^rate-lost: .* a burst takes/);
    cluster.heal();
    expect(await probe.awaitReturn({ db, sleep }, 0)).toBeNull();
  }));

it('the liveness check allows for the round trip to replicas that were added after its measurement', async () => {
  const shape = {
    ...smallShape,
    nodes: 5,
    replicationFactor: 1,
    timing: { heartbeatIntervalMs: 30, tickIntervalMs: 20 },
    changes: { spares: 0, operators: 0, replicasMin: 1 },
  };
  const world = new World({ seed: '2', network: conditions.network, disk: conditions.disk });
  const cluster = new SimCluster(world, shape, conditions);
  const replicas = () => cluster.roster.view.replicationFactor;
  const probe = new RateProbe(
    { conditions, shape, injections: [{ fault: 'membership' }] },
    () => world.nowMs,
    replicas,
  );
  for (const id of cluster.ids) cluster.start(id);
  const verdicts = [];
  cluster.addClient('c1', { random: new Random('1'), hasty: false }, async (client) => {
    await client.sleep(3_000);
    await probe.measure(client);
    await client.db.changeMembers({ replicas: 5 });
    await client.sleep(5_000);
    verdicts.push(await probe.awaitReturn(client, 0));
    for (const id of ['n1', 'n2', 'n3']) cluster.switchOff(id);
    verdicts.push(await probe.awaitReturn(client, 0));
  });
  await world.until(() => cluster.clientsDone, 120_000);
  expect([cluster.failures, replicas(), verdicts]).toEqual([[], 5, [null, expect.stringMatching(/^rate-lost/)]]);
});

it('the liveness check keeps its limit for a cluster that had several replicas before', () => {
  const plan = { conditions, shape: { replicationFactor: 3, timing: {} }, injections: [] };
  const usualMsWith = (replicas) => new RateProbe(plan, Date.now, () => replicas).usualMs;
  expect(usualMsWith(5)).toBe(usualMsWith(3));
});
