/** Slow replicas, stalling nodes and recoveries under load. Each simulation also checks the protocol, and that replicas converge. */
import { describe, expect, it } from 'vitest';
import { inSimulation } from '../../bench/overload/simulated.ts';
import { rateOf } from '../../bench/overload/traffic.ts';
import { describeTuning } from '../../client/cli/output/tuning-text.ts';
import { diagnose } from '../../client/diagnosis/diagnose.ts';
import { routerOf } from '../../client/router-of.ts';
import { simulate, type Simulation, type TestCluster } from '../../node/testing/index.ts';

const value = 'x'.repeat(2_000);

/** Starts 50 writes a second, which is 100 kB. Resolves to the share that took less than 50 ms. */
async function write({ db, now, sleep }: Simulation, forMs: number) {
  const calls: Promise<boolean>[] = [];
  for (const endMs = now() + forMs; now() < endMs; await sleep(20)) {
    const beganMs = now();
    calls.push(db.set(['k', calls.length % 100], value).then(() => now() - beganMs < 50));
  }
  return (await Promise.all(calls)).filter(Boolean).length / calls.length;
}

const coordinatorOf = ({ db }: Simulation) => routerOf(db).coordinatorFor(0, null)?.id;
const problemsOf = async ({ db }: Simulation) => diagnose({ nodes: await db.status() }).map(({ id }) => id);
const transactionsOf = async ({ db }: Simulation) =>
  (await db.status()).map((node) => (node as unknown as { transactions: Record<string, number> }).transactions);

describe('a replica that cannot keep up', () => {
  it.each([{ linkBytesPerSecond: 20_000 }, { diskBytesPerSecond: 30_000 }, { processorSpeed: 0.002 }])(
    'delays no commit, holds back few records, is reported, and still forms a majority: %o',
    async (limits) => {
      await simulate({ seed: 1 }, async (simulation) => {
        const { db, cluster } = simulation;
        cluster.limit(['n3'], limits);
        await write(simulation, 4_000);
        expect(await write(simulation, 4_000)).toBeGreaterThan(0.95);
        const [first] = await transactionsOf(simulation);
        expect(first?.['unacknowledged']).toBeLessThan(60);
        // While the slow disk writes its first checkpoint, the report names the stalled disk instead.
        await write(simulation, 4_000);
        expect(await problemsOf(simulation)).toContain('node-unhealthy');
        cluster.crash('n2');
        await db.set('small', 1);
      });
    },
  );

  it.each([
    ['dies', (cluster: TestCluster) => cluster.crash('n2')],
    ['has a hanging disk', (cluster: TestCluster) => cluster.slowDisk('n2', 20_000)],
  ])('stands in under every protocol when the other replica %s', async (_how, fail) => {
    await simulate({ seed: 2 }, async (simulation) => {
      const { db, cluster } = simulation;
      cluster.limit(['n3'], { linkBytesPerSecond: 40_000 });
      await write(simulation, 3_000);
      const protocols = ['dtp', '2pc', 'o2pc', '3pc'] as const;
      const writes = protocols.map((protocol) => db.set(protocol, 1, { protocol, timeoutMs: 4_000 }));
      fail(cluster);
      await Promise.all(writes);
      expect(db.stats.retries).toBe(0);
    });
  });

  it('is not blocked by megabytes that were sent before it lagged', async () => {
    await simulate({ seed: 3 }, async ({ db, cluster, sleep }) => {
      cluster.limit(['n3'], { linkBytesPerSecond: 20_000 });
      await Promise.all(Array.from({ length: 200 }, (_, i) => db.set(['k', i], 'x'.repeat(10_000))));
      await sleep(200);
      cluster.crash('n2');
      await db.set('small', 1);
      expect(await db.get(['k', 199])).toHaveLength(10_000);
    });
  });

  it('votes between the slices of its checkpoint', () =>
    simulate({ seed: 3 }, async ({ db, cluster, sleep }) => {
      await Promise.all(Array.from({ length: 600 }, (_, i) => db.set(['k', i], value.slice(0, 500))));
      cluster.limit(['n3'], { diskBytesPerSecond: 10_000 });
      cluster.crash('n2');
      for (let i = 0; i < 12; i++, await sleep(1_000)) await db.set('small', i, { timeoutMs: 4_000 });
      expect(await db.get('small')).toBe(11);
      cluster.heal();
    }));

  it('catches up and votes again when its limit ends', async () => {
    await simulate({ seed: 4 }, async (simulation) => {
      const { db, cluster } = simulation;
      cluster.limit(['n3'], { linkBytesPerSecond: 20_000 });
      await write(simulation, 2_000);
      cluster.heal();
      await simulation.sleep(12_000);
      expect((await db.verify()).identical).toBe(true);
      await write(simulation, 1_000);
      const [before] = await transactionsOf(simulation);
      await write(simulation, 200);
      const [after] = await transactionsOf(simulation);
      expect(after?.['fastCommits']).toBeGreaterThan(before?.['fastCommits'] ?? Infinity);
    });
  });
});

it('a replica that pauses briefly is avoided meanwhile, and is never left out', () =>
  simulate({ seed: 1 }, async (simulation) => {
    const { db, cluster, sleep } = simulation;
    await sleep(1_000);
    cluster.pause('n3', 700);
    const statuses = [600, 1_200].map((ms) => sleep(ms).then(() => db.status()));
    await write(simulation, 1_200);
    const [during, after] = (await Promise.all(statuses)).map((nodes) =>
      describeTuning(nodes, { paint: (_, text) => text }).join(),
    );
    expect(during).toMatch(/n1 +n3 +avoided +late/);
    expect(after).not.toContain('not prompt');
  }));

it('commits a transaction that takes longer than all timeouts to arrive, in one attempt', async () => {
  await simulate({ seed: 5 }, async ({ db, cluster }) => {
    cluster.limit(cluster.nodes, { linkBytesPerSecond: 50_000 });
    await Promise.all([db.set('small', 1), db.set('large', 'x'.repeat(250_000))]);
    expect(db.stats.retries).toBe(0);
  });
});

it.each([
  [600, 700],
  [100, 150],
  [300, 1_000],
])('calls leave a node that pauses for %i ms of every %i, and return once', async (pauseMs, everyMs) => {
  await simulate({ seed: 6 }, async (simulation) => {
    const route = ['n1'];
    const follow = async (forMs: number) => {
      for (let ms = 0; ms < forMs; ms += 100) {
        await simulation.sleep(100);
        if (coordinatorOf(simulation) !== route.at(-1)) route.push(coordinatorOf(simulation)!);
      }
    };
    simulation.cluster.stutter('n1', pauseMs, everyMs);
    await follow(12_000);
    expect(await write(simulation, 1_000)).toBe(1);
    expect(await problemsOf(simulation)).toContain('node-stalls');
    simulation.cluster.heal();
    await follow(15_000);
    expect(route).toEqual(['n1', 'n2', 'n1']);
  });
});

it('transactions that queue for a key leave a pausing coordinator with the new calls', async () => {
  await simulate({ seed: 6 }, async ({ db, cluster, now, sleep }) => {
    await sleep(1_000);
    for (const node of cluster.nodes) cluster.slowDisk(node, 12);
    cluster.stutter('n1', 570, 600);
    const calls: Promise<number>[] = [];
    for (let i = 0; i < 120; i++) {
      const beganMs = now();
      const call = db.transaction(async (tx) => {
        if (!(await tx.has(['receipt', i]))) tx.add('paid', 1);
      });
      calls.push(call.then(() => now() - beganMs));
      await sleep(25);
    }
    expect(Math.max(...(await Promise.all(calls)))).toBeLessThan(7_000);
    expect(await db.get('paid')).toBe(120);
  });
});

it('a transaction that a pausing coordinator returns too late fails as overloaded', async () => {
  const returned = [];
  // The deadline passes just after the return in fewer than half of the seeds, and each change of timing moves them.
  for (let seed = 1; seed <= 20 && returned.length === 0; seed++)
    await simulate({ seed }, async ({ db, cluster, sleep }) => {
      await sleep(1_000);
      for (const node of cluster.nodes) cluster.slowDisk(node, 12);
      cluster.stutter('n1', 570, 600);
      const pay = (i: number) =>
        db.transaction(
          async (tx) => {
            if (!(await tx.has(['receipt', i]))) tx.add('paid', 1);
          },
          { timeoutMs: 1_800 },
        );
      const calls = await Promise.allSettled(Array.from({ length: 300 }, (_, i) => sleep(15 * i).then(() => pay(i))));
      const errors = calls.flatMap((call) => (call.status === 'rejected' ? [call.reason] : []));
      returned.push(...errors.filter(({ message }) => message.includes('stalling')));
    });
  expect(returned.length).toBeGreaterThan(0);
  for (const error of returned)
    expect(error).toMatchObject({ code: 'deadline-exceeded', details: { overloaded: true } });
});

it.each([
  { runMs: 300, afterMs: 2_000 },
  { runMs: 1_000, afterMs: 1_200 },
])('a transaction of $runMs ms gives up its reservation on a pausing coordinator', async ({ runMs, afterMs }) => {
  await simulate({ seed: 1 }, async ({ db, cluster, sleep }) => {
    const increment = (ms: number) =>
      db.transaction(async (tx) => {
        const count = (await tx.get<number>('count')) ?? 0;
        await sleep(ms);
        tx.set('count', count + 1);
      });
    await sleep(1_000);
    cluster.stutter('n1', 540, 600);
    const slow = sleep(afterMs).then(() => increment(runMs));
    const quick = Array.from({ length: 150 }, (_, i) => sleep(100 * i).then(() => increment(0)));
    await Promise.all([slow, ...quick]);
    expect(await db.get('count')).toBe(151);
  });
});

it('requests that wait in the client leave a pausing node with the new calls', async () => {
  await simulate({ seed: 6 }, async ({ db, cluster, sleep }) => {
    await sleep(1_000);
    cluster.slow(['c1'], 20);
    cluster.stutter('n1', 590, 600);
    const lists = Array.from({ length: 600 }, (_, i) => db.transaction((tx) => tx.list([['a', i]]).toArray()));
    expect((await Promise.allSettled(lists)).filter(({ status }) => status === 'rejected')).toEqual([]);
  });
});

it.each([1_000, 10])('waiting writes of %i keys leave a pausing node, and keep their order', async (keys) => {
  await simulate({ seed: 6 }, async ({ db, cluster, sleep }) => {
    await sleep(1_000);
    cluster.slow(['c1'], 20);
    cluster.stutter('n1', 590, 600);
    const writes = Array.from({ length: 1_000 }, (_, i) => db.set(['a', i % keys], { i, text: 'x'.repeat(1_000) }));
    expect((await Promise.allSettled(writes)).filter(({ status }) => status === 'rejected')).toHaveLength(0);
    const stored = await db.list(['a']).toArray();
    expect(stored.map(({ value }) => value.i)).toEqual(Array.from({ length: keys }, (_, key) => 1_000 - keys + key));
  });
});

it.each([3_100, 3_650])('a write that is too late for its %i ms does not follow a newer one', async (timeoutMs) => {
  await simulate({ seed: 6 }, async ({ db, cluster, sleep }) => {
    await sleep(1_000);
    cluster.slow(['c1'], 20);
    cluster.stutter('n1', 590, 600);
    const others = Array.from({ length: 150 }, (_, i) => db.set(['a', i], 'x'.repeat(1_000), { timeoutMs }));
    await Promise.allSettled([...others, db.set('k', 'old', { timeoutMs }), db.set('k', 'new')]);
    expect(await db.get('k')).toBe('new');
  });
});

it.each([
  ['leave a node with a weak processor', ['n1'], { processorSpeed: 0.005 }, ['n1', 'n2']],
  ['stay if all processors are weak', ['n1', 'n2', 'n3'], { processorSpeed: 0.005 }, ['n1']],
])('calls %s', async (_what, nodes, limits, expected) => {
  await simulate({ seed: 7 }, async (simulation) => {
    const { db, cluster, now, sleep } = simulation;
    const route = ['n1'];
    await sleep(1_000);
    cluster.limit(nodes, limits);
    for (const endMs = now() + 15_000; now() < endMs;) {
      await Promise.all([db.set('a', value), db.set('b', value), sleep(50)]);
      if (coordinatorOf(simulation) !== route.at(-1)) route.push(coordinatorOf(simulation)!);
    }
    expect(route).toEqual(expected);
  });
});

it('calls leave a node whose links are too narrow for them', () =>
  simulate({ seed: 7 }, async (simulation) => {
    await simulation.sleep(1_000);
    simulation.cluster.limit(['n1'], { linkBytesPerSecond: 60_000 });
    await write(simulation, 8_000);
    expect(coordinatorOf(simulation)).toBe('n2');
  }));

it('calls leave a node whose narrow links empty between bursts', () =>
  simulate({ seed: 7 }, async (simulation) => {
    const { db, cluster, sleep } = simulation;
    await sleep(1_000);
    cluster.limit(['n1'], { linkBytesPerSecond: 200_000 });
    const calls = [];
    for (let second = 0; second < 12; second++, await sleep(1_000))
      for (let i = 0; i < 50; i++) calls.push(db.set(['k', calls.length], value));
    await Promise.all(calls);
    expect(coordinatorOf(simulation)).toBe('n2');
  }));

it('no node steps aside if all links are too narrow', () =>
  inSimulation({ nodes: 3, clients: 1, timeoutMs: 3_000, resource: 'link', workload: 'large-put' }, async (subject) => {
    const events = new Set<string>();
    subject.world.onLog = (_host, event) => events.add(event);
    await rateOf(subject, 100, 6_000);
    expect([...events]).not.toContain('this node steps aside');
  }));

it('groups with two slow disks do not hold up the commits of the other groups', () =>
  simulate({ seed: 1, nodes: 5 }, async ({ db, cluster, sleep, now }) => {
    const slow = cluster.replicasOf('k').slice(0, 2);
    const write = async (key: string) => {
      const beganMs = now();
      await db.set(key, value.slice(0, 500), { timeoutMs: 60_000 });
      return slow.every((node) => cluster.replicasOf(key).includes(node)) ? 0 : now() - beganMs;
    };
    for (const node of slow) cluster.slowDisk(node, 1_500);
    const writes = [];
    for (let i = 0; i < 400; i++, await sleep(50)) writes.push(write(`k${i}`));
    expect(Math.max(...(await Promise.all(writes)).slice(300))).toBeLessThan(500);
    cluster.heal();
  }));

it('a node of an idle cluster does not take a past outage for congestion', () =>
  simulate({ seed: 3 }, async (simulation) => {
    const { cluster, sleep } = simulation;
    const before = coordinatorOf(simulation);
    await sleep(100);
    const cut = cluster.partition(
      [before],
      cluster.nodes.filter((node) => node !== before),
    );
    await sleep(1_000);
    cut.heal();
    await sleep(20_000);
    expect(coordinatorOf(simulation)).toBe(before);
  }));
