/** Routing in simulated sites, through the public testing API. */
import { describe, expect, it } from 'vitest';
import { diagnose } from '../../client/diagnosis/diagnose.ts';
import type { Database } from '../../client/index.ts';
import { encodeKey } from '../../client/keys/keys.ts';
import { routerOf } from '../../client/router-of.ts';
import { leadTtlMs } from '../../client/wire/placement/key-affinity.ts';
import { simulate, type Simulation, type TestCluster } from '../../node/testing/index.ts';

const regions = [
  ['n1', 'n2', 12],
  ['n1', 'n3', 65],
  ['n2', 'n3', 75],
] as const;
const zones = [
  ['n1', 'n2', 2],
  ['n1', 'n3', 3],
  ['n2', 'n3', 4],
] as const;
const coordinatorOf = (db: Database): string | undefined => routerOf(db).coordinatorFor(0, null)?.id;
const clientsOf = (cluster: TestCluster): Promise<Database[]> =>
  Promise.all(cluster.nodes.map((near) => cluster.connect({ near })));

async function medianMs({ now }: Simulation, call: (i: number) => Promise<unknown>): Promise<number> {
  const times: number[] = [];
  for (let i = 0; i < 15; i++) {
    const beganMs = now();
    await call(i);
    times.push(now() - beganMs);
  }
  return times.sort((a, b) => a - b)[7]!;
}

describe('in three sites', () => {
  it('a call takes one round trip to the nearest majority', async () => {
    await simulate({ distances: regions }, async (simulation) => {
      const clients = await clientsOf(simulation.cluster);
      await simulation.sleep(2_000);
      for (const [c, db] of clients.entries()) {
        for (const call of [
          (i: number) => db.set([c, i], i),
          (i: number) => db.get(['row', i]),
          (i: number) => db.list({ prefix: [[i]] }).toArray(),
        ]) {
          const ratio = (await medianMs(simulation, call)) / (c === 2 ? 65 : 12);
          expect(ratio).toBeGreaterThan(1);
          expect(ratio).toBeLessThan(1.25);
        }
      }
    });
  });

  it('reads return to the nearest replica when a key is no longer contended', async () => {
    await simulate({ distances: regions }, async ({ cluster, sleep, now }) => {
      const far = await cluster.connect({ near: 'n3' });
      await sleep(3_000);
      const router = routerOf(far);
      const readMs = (key: string, contendedAgoMs: number): Promise<number> => {
        router.affinity.learn([encodeKey(key)], 0, router.nowMs() - contendedAgoMs);
        const beganMs = now();
        return far.transaction((tx) => tx.get(key).then(() => now() - beganMs));
      };
      expect(await readMs('recent', 0)).toBeGreaterThan(65);
      expect(await readMs('earlier', leadTtlMs + 1)).toBeLessThan(12);
    });
  });

  it('no site starves on a contended key', async () => {
    await simulate({ distances: zones }, async ({ db, cluster, sleep, now }) => {
      const clients = await clientsOf(cluster);
      await sleep(3_000);
      expect(clients.map(coordinatorOf)).toEqual(cluster.nodes);
      const endMs = now() + 800;
      const counts = await Promise.all(
        [...clients, ...clients, ...clients, ...clients].map(async (client) => {
          let count = 0;
          for (; now() < endMs; count++)
            await client.transaction(async (tx) => tx.set('hot', ((await tx.get<number>('hot')) ?? 0) + 1));
          return count;
        }),
      );
      expect(Math.min(...counts)).toBeGreaterThan(0.7 * Math.max(...counts));
      expect(await db.get('hot')).toBe(counts.reduce((sum, count) => sum + count));
    });
  });

  it('six nodes serve each client in its own region, although the first invites all commits', async () => {
    const names = { n1: 'eu', n2: 'eu', n3: 'east', n4: 'east', n5: 'west', n6: 'west' };
    const distances = [
      ['eu', ['east', 'west'], 90],
      ['east', 'west', 20],
    ] as const;
    await simulate({ nodes: 6, regions: names, distances, gathering: true }, async (simulation) => {
      const west = await simulation.cluster.connect({ near: 'n5' });
      await Promise.all(
        Array.from({ length: 24 }, (_, caller) => medianMs(simulation, (i) => simulation.db.set([caller, i], i))),
      );
      expect(routerOf(west).members[0]?.peer.gathers).toBeGreaterThan(0);
      expect(await medianMs(simulation, (i) => west.set(['west', i], i))).toBeLessThan(25);
    });
  });
});

describe.each([
  ['slow-link', (cluster: TestCluster) => cluster.slow(['n1'], 50), /link between n1 and n2 is slow/],
  ['slow-disk', (cluster: TestCluster) => cluster.slowDisk('n1', 50), /n1 has a slow disk/],
])('a node with a %s', (problem, inject, text) => {
  it.each([
    ['idle', []],
    ['busy', []],
    ['idle', zones],
  ] as const)('is left, reported, and used again (%s, %j)', async (load, distances) => {
    await simulate({ distances }, async ({ db, cluster, sleep, now }) => {
      const route = ['n1'];
      const pass = async (ms: number): Promise<string[]> => {
        for (const endMs = now() + ms; now() < endMs; await sleep(20)) {
          if (coordinatorOf(db) !== route.at(-1)) route.push(coordinatorOf(db)!);
          if (load === 'busy') await db.set('key', 1);
        }
        return route;
      };
      const reported = async (): Promise<string> =>
        diagnose({ nodes: await db.status() })
          .flatMap(({ id, details }) => (id === problem ? details : []))
          .join();
      await pass(5_000);
      inject(cluster);
      // An idle client sends fewer heartbeats, so it needs longer to measure a link.
      expect(await pass(load === 'idle' && problem === 'slow-link' ? 5_000 : 2_000)).toEqual(['n1', 'n2']);
      await pass(4_000);
      expect(routerOf(db).leaderFor(0)?.id).toBe('n2');
      expect(await reported()).toMatch(text);
      cluster.heal();
      expect(await pass(2_000)).toEqual(['n1', 'n2', 'n1']);
      expect(await reported()).toBe('');
    });
  });
});

it('a node that has only probed its disk restarts with its data', async () => {
  await simulate({}, async ({ db, cluster, sleep }) => {
    await db.set('before', 1);
    await sleep(3_000);
    await db.set('after', 2);
    await Promise.all(cluster.nodes.map((node) => cluster.restart(node)));
    expect(await db.getMany(['before', 'after'])).toEqual([1, 2]);
  });
});

it.each([
  [{ 'n1-n2': 12 }, /a list such as/],
  [['n1', 'n2', 12], /a list such as/],
  [[['n1', 'eu', 12]], /no node, region or zone .eu.; there are n1, n2, n3/],
  [[['n1', 'n2', '12ms']], /a round trip from 0 to 600 ms/],
])('the distances %j are refused', async (distances, message) => {
  await expect(simulate({ distances: distances as never }, () => {})).rejects.toThrow(message);
});

it('the longest distance allows a commit', async () => {
  const all = ['n1', 'n2', 'n3'];
  const { result } = await simulate({ distances: [[all, all, 600]] }, ({ db }) =>
    db.set('key', 1).then(() => db.get('key')),
  );
  expect(result).toBe(1);
});
