/** Simulated clusters with calls that do not wait for one another. */
import { expect, it } from 'vitest';
import { inSimulation } from '../../../bench/overload/simulated.ts';
import { measureCapacity, measureLoad, missedGoals } from '../../../bench/overload/traffic.ts';
import { diagnose } from '../../../client/diagnosis/diagnose.ts';
import { simulate } from '../../../node/testing/index.ts';
import { RawCluster } from '../../../client/backup/cluster.ts';
import { SnapshotBlocks } from '../../../client/backup/format2/snapshot-blocks.ts';
import { writeAll } from '../../../client/backup/writer.ts';
import { encodeKey } from '../../../client/keys/keys.ts';
import { encodeFor } from '../../../client/keys/stored.ts';
import { routerOf } from '../../../client/router-of.ts';

const setup = { nodes: 3, clients: 1, timeoutMs: 3_000 };
const many = (count, call) => Array.from({ length: count }, (_, i) => call(i));

it.each([
  ['link', 'large-put'],
  ['disk', 'large-put'],
  ['processor', 'transfer'],
  ['link', 'list'],
])(
  'three times the capacity of the %s, with %s, meets the goals and is reported',
  async (resource, workload) => {
    await inSimulation({ ...setup, resource, workload }, async (subject) => {
      const problem = async () =>
        diagnose({ nodes: await subject.floodClients[0].status() }).find(({ id }) => id === 'overloaded');
      const capacity = await measureCapacity(subject);
      const [point, during] = await Promise.all([
        measureLoad(subject, capacity, 3, 10_000),
        subject.sleep(16_000).then(problem),
      ]);
      expect(missedGoals(point, setup.timeoutMs), `${JSON.stringify(point)}`).toEqual([]);
      expect(during.details[0]).toMatch(new RegExp(`limited by the ${resource} .* comes from`));
      expect(await problem()).toBeUndefined();
    });
  },
  120_000,
);

it(
  'sixteen clients that flood weak processors together end no session',
  () =>
    inSimulation({ ...setup, clients: 16, resource: 'processor', workload: 'put' }, async (subject) => {
      const events = new Set();
      subject.world.onLog = (_host, event) => events.add(event);
      const point = await measureLoad(subject, 240, 10, 4_000);
      expect([...events]).not.toContain('peer down');
      expect(point.lightFailures).toBe(0);
    }),
  120_000,
);

it(
  'disks that take seconds to fill a journal file keep committing under a flood',
  () =>
    inSimulation({ ...setup, resource: 'disk', workload: 'put' }, async (subject) => {
      for (const node of ['n1', 'n2', 'n3']) subject.world.host(node).disk.bytesPerMs.change(100);
      const point = await measureLoad(subject, 160, 10, 7_000);
      expect(point.goodput).toBeGreaterThan(0.7);
      expect(point.lightFailures).toBe(0);
    }),
  120_000,
);

it('a burst that fits its deadline succeeds whole, and of a larger one the rest has no effect', async () => {
  await inSimulation({ ...setup, resource: 'link', workload: 'put' }, async ({ lightClient: db }) => {
    const burst = (name, count) =>
      Promise.allSettled(many(count, (i) => db.set([name, i], 'x'.repeat(100), { timeoutMs: 10_000 })));
    const failures = (results) => results.flatMap(({ reason }) => reason ?? []);
    expect(failures(await burst('fits', 3_000))).toEqual([]);
    const errors = failures(await burst('more', 6_000));
    expect(new Set(errors.map(({ code, details }) => `${code} ${details.overloaded}`))).toEqual(
      new Set(['deadline-exceeded true']),
    );
    expect(await db.count({ prefix: ['more'] }, { timeoutMs: 60_000 })).toBe(6_000 - errors.length);
  });
}, 120_000);

it("a client's own narrow link leaves no outcome unknown", async () => {
  await inSimulation({ ...setup, resource: 'link', workload: 'large-put' }, async (subject) => {
    for (const node of ['n1', 'n2', 'n3']) subject.world.network.link('c0', node).bytesPerMs.change(250);
    const point = await measureLoad(subject, 250 / 15, 10, 10_000);
    expect(missedGoals(point, setup.timeoutMs), `${JSON.stringify(point)}`).toEqual([]);
  });
}, 120_000);

it('commits that wait for one key do not delay other calls of their client', async () => {
  await simulate({}, async ({ db, sleep, now }) => {
    const increment = async (tx) => tx.set('hot', ((await tx.get('hot')) ?? 0) + 1);
    const hot = Promise.all(many(600, () => db.transaction(increment, { timeoutMs: 60_000 })));
    await sleep(100);
    const beganMs = now();
    await db.set('other', 1);
    expect(now() - beganMs).toBeLessThan(50);
    expect(await db.get('hot')).toBeLessThan(300);
    await hot;
  });
}, 120_000);

it('retries during an outage stay within the budget, and all calls succeed soon after it', async () => {
  await simulate({}, async ({ db, cluster, sleep, now }) => {
    const requests = async () => (await db.status())[0].transactions.commits.requests;
    for (const node of ['n2', 'n3']) cluster.crash(node);
    await sleep(2_000);
    const calls = Promise.all(many(2_000, (i) => db.set(['k', i], i, { timeoutMs: 30_000 })));
    await sleep(1_000);
    const before = await requests();
    await sleep(5_000);
    expect((await requests()) - before).toBeLessThan(1_200);
    const endedMs = now();
    await cluster.restart('n2');
    await calls;
    expect(now() - endedMs).toBeLessThan(3_000);
  });
}, 120_000);

it('an import, a repair and a backup over narrow links leave room for a light client', async () => {
  await simulate({}, async ({ db, cluster, sleep, now }) => {
    const bulk = new RawCluster(routerOf(await cluster.connect()));
    const slowestBeside = async (work) => {
      let isOver = false;
      let slowestMs = 0;
      const done = work.finally(() => (isOver = true));
      while (!isOver) {
        const beganMs = now();
        await db.set('light', beganMs);
        slowestMs = Math.max(slowestMs, now() - beganMs);
        await sleep(100);
      }
      await done;
      return slowestMs;
    };
    cluster.limit(cluster.nodes, { linkBytesPerSecond: 250_000 });
    cluster.crash('n3');
    const puts = many(1_500, (i) => ({
      key: encodeKey(['row', i]),
      value: encodeFor('row', 'x'.repeat(2_000)),
      seen: 0,
    }));
    expect(await slowestBeside(writeAll(bulk, [puts])), 'import').toBeLessThan(1_000);
    await cluster.restart('n3');
    cluster.crash('n2');
    await db.set('has a majority again', true);
    expect(await slowestBeside(sleep(20_000)), 'repair').toBeLessThan(1_000);
    const backup = bulk.during({ isBackup: true }, async (snapshot) => {
      const blocks = new SnapshotBlocks(bulk.calls, snapshot);
      const layout = await blocks.layout();
      const known = Buffer.alloc(16 * layout.partitions * layout.leavesPerPartition);
      const leaves = [];
      for await (const changed of blocks.changedLeaves(layout, known, 0, 0)) leaves.push(...changed);
      expect(leaves.length).toBeGreaterThan(50);
    });
    expect(await slowestBeside(backup), 'backup').toBeLessThan(1_000);
    cluster.heal();
  });
}, 120_000);
