/** Idle clients, watches and workers cause little traffic, and react as quickly as busy ones. */
import { once } from 'node:events';
import { describe, expect, it } from 'vitest';
import { inSimulation } from '../../bench/overload/simulated.ts';
import { queue, workflow } from '../../client/index.ts';
import { routerOf } from '../../client/router-of.ts';
import { Tag } from '../../client/wire/messages/messages.ts';
import { messagesIn } from '../../node/testing/frames.ts';
import { simulate } from '../../node/testing/index.ts';

const many = (count, call) => Array.from({ length: count }, (_, i) => call(i));
/** Its limit on disks is far above what these tests write. */
const setup = { nodes: 3, clients: 1, timeoutMs: 10_000, resource: 'disk', workload: 'large-put' };

async function trafficPerSecond({ world, sleep }, seconds, isCounted = () => true) {
  const traffic = { frames: 0, messages: 0, watchRequests: 0 };
  world.network.onSent = (from, to, frame) => {
    if (!isCounted(`${from} ${to}`)) return;
    traffic.frames += 1 / seconds;
    const messages = messagesIn(frame);
    traffic.messages += messages.length / seconds;
    traffic.watchRequests += messages.filter(([tag]) => tag === Tag.watch).length / seconds;
  };
  await sleep(1_000 * seconds);
  world.network.onSent = null;
  return traffic;
}

async function msOf(now, action) {
  const beganMs = now();
  await action();
  return now() - beganMs;
}

describe('an idle client', () => {
  it.each([0.1, 120])('exchanges few frames over links of %d ms', (baseMs) =>
    inSimulation(setup, async (subject) => {
      const latency = { baseMs, jitterMs: 0, tailChance: 0, tailMs: 0 };
      for (const node of ['n1', 'n2', 'n3']) {
        subject.world.network.link('c0', node).latency.change(latency);
        subject.world.network.link(node, 'c0').latency.change(latency);
      }
      await subject.sleep(20_000);
      const { frames } = await trafficPerSecond(subject, 15, (link) => link.includes('c0'));
      expect(frames).toBeGreaterThan(1);
      expect(frames).toBeLessThan(6);
    }),
  );

  it.each([0, 400, 800, 1_200, 1_600, 3_000])('fails over from a node that froze %i ms before its call', (frozenMs) =>
    simulate({ seed: frozenMs }, async ({ db, cluster, sleep, now }) => {
      await sleep(5_000);
      cluster.pause('n1', 10_000);
      await sleep(frozenMs);
      expect(await msOf(now, () => db.set('k', 1))).toBeLessThan(1_200);
    }),
  );

  it('fails over from two frozen nodes at once', () =>
    simulate({ seed: 1, nodes: 5, replicationFactor: 5 }, async ({ db, cluster, sleep, now }) => {
      await sleep(5_000);
      for (const node of routerOf(db).coordinatorsOf(0).slice(0, 2)) cluster.pause(node, 10_000);
      expect(await msOf(now, () => db.set('k', 1))).toBeLessThan(1_200);
    }));

  it('keeps its session while a large request crosses a narrow link', () =>
    inSimulation(setup, async ({ world, sleep, floodClients: [db] }) => {
      for (const node of ['n1', 'n2', 'n3']) world.network.link('c0', node).bytesPerMs.change(50);
      await sleep(5_000);
      await db.set('large', 'x'.repeat(200_000));
      expect(db.stats.lost).toBe(0);
    }));

  it('learns that a link has become slow, and that it has recovered', () =>
    simulate({ seed: 1 }, async ({ db, cluster, sleep }) => {
      await sleep(5_000);
      cluster.slow(['n1'], 50);
      await sleep(5_000);
      expect(routerOf(db).coordinatorFor(0, null).id).toBe('n2');
      cluster.heal();
      await sleep(5_000);
      expect(routerOf(db).coordinatorFor(0, null).id).toBe('n1');
    }));
});

const flow = workflow('never', async () => {});
const waiters = {
  watch: (db, i) => db.watch(['quiet', i], { heartbeatMs: Infinity }).next(),
  worker: async (db, i) => db.work(queue(`quiet-${i}`), () => {}),
  workflowResult: async (db) => db.workflowResult(flow, await db.transaction((tx) => tx.startWorkflow(flow, null))),
};

it.each([
  ['watch', 0.4],
  ['workflowResult', 0.4],
  ['worker', 4],
])('an idle %s causes fewer than %d messages a second', (kind, messagesMax) =>
  inSimulation(setup, async (subject) => {
    await subject.sleep(3_000);
    const without = await trafficPerSecond(subject, 15);
    const ended = Promise.all(many(40, (i) => waiters[kind](subject.lightClient, i)));
    await subject.sleep(15_000);
    const { messages } = await trafficPerSecond(subject, 30);
    expect((messages - without.messages) / 40).toBeLessThan(messagesMax);
    const [outcome] = await Promise.all([ended.catch(({ code }) => code), subject.lightClient.close()]);
    expect(outcome === 'closed').toBe(kind !== 'worker');
  }),
);

it('forty idle workers of one queue fetch renewals in bulk, and one that takes a job sees its cancellation at once', () =>
  inSimulation({ ...setup, clients: 40 }, async (subject) => {
    const { floodClients, lightClient: db, sleep, world } = subject;
    const crowded = queue('crowded');
    let onStart;
    const handler = (job) => (onStart(job), once(job.signal, 'abort'));
    for (const client of floodClients) {
      client.work(crowded, handler, { leaseMs: 9_000, onError: () => {} });
      await sleep(75);
    }
    await sleep(2_000);
    const { watchRequests } = await trafficPerSecond(subject, 3);
    // There are 13 renewals a second.
    expect(watchRequests / 40).toBeLessThan(2);

    const started = new Promise((resolve) => (onStart = resolve));
    await db.transaction((tx) => tx.enqueue(crowded, null));
    const job = await started;
    const cancel = () => Promise.all([once(job.signal, 'abort'), db.transaction((tx) => tx.cancel(crowded, job.id))]);
    expect(await msOf(() => world.nowMs, cancel)).toBeLessThan(100);
  }));

describe('a resting watch', () => {
  const faults = {
    nothing: [20, () => {}],
    'a crash': [100, (cluster, node) => cluster.crash(node)],
    'a restart': [100, (cluster, node) => cluster.restart(node)],
    'a freeze': [2_700, (cluster, node) => void cluster.pause(node, 20_000)],
    'a partition': [
      1_300,
      (cluster, node) =>
        cluster.partition(
          [node],
          cluster.nodes.filter((other) => other !== node),
        ),
    ],
    'a cut link': [1_300, (cluster, node) => cluster.partition([node], ['n1'])],
  };

  it.each([3, 7].flatMap((nodes) => Object.keys(faults).map((fault) => [fault, nodes])))(
    'delivers promptly after %s, on %i nodes',
    (fault, nodes) =>
      simulate({ seed: 1, nodes }, async ({ db, cluster, sleep, now }) => {
        const [msMax, inject] = faults[fault];
        const reader = await cluster.connect();
        const watches = many(12, (i) => reader.watch(['quiet', i]));
        const batches = Promise.all(watches.map((watch) => watch.next()));
        await sleep(3_000);
        expect(watches.every(({ isResting }) => isResting)).toBe(true);
        await inject(cluster, 'n2');
        await Promise.all(many(12, (i) => db.set(['quiet', i, 'k'], i)));
        expect(await msOf(now, () => batches)).toBeLessThan(msMax);
        expect((await batches).map(({ value }) => value.changes[0].value)).toEqual(many(12, (i) => i));
      }),
  );

  it('keeps its heartbeats beside a watch of the same range that has none', () =>
    simulate({ seed: 1 }, async ({ db, now }) => {
      const silent = db.watch(['quiet'], { heartbeatMs: Infinity });
      const ended = silent.next();
      const watch = db.watch(['quiet'], { heartbeatMs: 4_000 });
      for (let i = 0; i < 5; i++) expect(await msOf(now, () => watch.next())).toBeLessThan(5_600);
      await Promise.all([silent.close(), ended]);
    }));

  it.each([0, 500_000])('stays within a history of %i bytes that a few large writes fill', (bytesMax) =>
    simulate({ seed: 1, history: { bytesMax } }, async ({ db, sleep }) => {
      const write = async () => {
        for (let i = 0; i < 45; i++) await Promise.all([db.set('large', `${i}`.padEnd(60_000)), sleep(1_000)]);
        await db.set(['quiet', 'k'], 1);
      };
      const [batch] = await Promise.all([db.watch(['quiet'], { heartbeatMs: Infinity }).next(), write()]);
      expect(batch.value.changes[0].value).toBe(1);
    }),
  );

  it('is forgotten when its client has gone', () =>
    simulate({ seed: 1, nodes: 1 }, async ({ db, cluster, sleep }) => {
      const reader = await cluster.connect();
      const ended = Promise.allSettled([reader.watch(['quiet']).next()]);
      await sleep(3_000);
      expect(JSON.stringify(await db.status())).toContain('"watches":1');
      await Promise.all([reader.close(), ended, sleep(1_000)]);
      expect(JSON.stringify(await db.status())).toContain('"watches":0');
    }));
});
