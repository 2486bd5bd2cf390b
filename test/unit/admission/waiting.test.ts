/** Waiting for capacity, for a retry or for a blocked key must not harm other calls. */
import { expect, it } from 'vitest';
import { FairQueue } from '../../../node/admission/fair-queue.ts';
import { simulate } from '../../../node/testing/index.ts';

const many = (count, call) => Array.from({ length: count }, (_, i) => call(i));

it('a write that has waited long does not overwrite a later one', async () => {
  await simulate({}, async ({ db, cluster, sleep }) => {
    cluster.limit(cluster.nodes, { linkBytesPerSecond: 200_000 });
    const writes = [];
    for (let i = 0; i < 300; i++) {
      const value = { round: Math.floor(i / 100), padding: 'x'.repeat(5_000) };
      writes.push(db.set(['k', i % 100], value, { timeoutMs: 9_000 }));
      await sleep(8);
    }
    await Promise.all(writes);
    cluster.heal();
    const values = await Promise.all(many(100, (i) => db.get(['k', i])));
    expect(values.filter(({ round }) => round !== 2)).toHaveLength(0);
  });
}, 120_000);

it("in a node's queue, a small write passes a large one only if their keys differ", () => {
  const queue = new FairQueue(() => expect.unreachable());
  const common = { account: { user: null }, queuedAtMs: 0, deadlineAtMs: 1_000, isWaiting: true };
  queue.add({ ...common, name: 'large', orderKey: 'a', cost: 50_000 }, false);
  queue.add({ ...common, name: 'same key', orderKey: 'a', cost: 300 }, false);
  queue.add({ ...common, name: 'other key', orderKey: 'b', cost: 300 }, false);
  const started = [];
  queue.serve(0, 0, (request) => {
    request.isWaiting = false;
    started.push(request.name);
    return true;
  });
  expect(started).toEqual(['other key', 'large', 'same key']);
});

it('a deletion does not pass a large write that waits', async () => {
  await simulate({}, async ({ db }) => {
    await Promise.all(many(30, (i) => [db.set(['k', i], 'x'.repeat(100_000)), db.delete(['k', i])]).flat());
    expect(await db.count({ prefix: ['k'] })).toBe(0);
  });
}, 120_000);

it('the backlog of an outage is released quickly, even if the application rejects each call', async () => {
  await simulate({}, async ({ db, cluster, sleep, now }) => {
    for (const node of cluster.nodes) cluster.crash(node);
    await sleep(100);
    const withdraw = async (tx) => {
      if ((await tx.get('balance')) === undefined) throw new Error('no funds');
    };
    const calls = Promise.all(many(800, () => db.transaction(withdraw).catch(({ message }) => message)));
    await sleep(500);
    await Promise.all(cluster.nodes.map((node) => cluster.restart(node)));
    const endedMs = now();
    expect(new Set(await calls)).toEqual(new Set(['no funds']));
    expect(now() - endedMs).toBeLessThan(1_000);
  });
}, 120_000);

it('reads that wait for a blocked transaction do not delay the reads of other clients', async () => {
  await simulate({}, async ({ db, cluster, sleep, now }) => {
    const readers = await Promise.all(many(24, () => cluster.connect()));
    const [coordinator] = cluster.replicasOf('blocked');
    const crashed = cluster.crashAt(coordinator, 'send decide');
    const writing = db.set('blocked', 1, { protocol: '2pc', timeoutMs: 30_000 });
    await crashed;
    await sleep(3_000);
    let answered = 0;
    const reads = readers.flatMap((reader) => many(16, () => reader.get('blocked').then(() => answered++)));
    await sleep(100);
    const beganMs = now();
    await Promise.all(many(100, (i) => db.get(['other', i])));
    expect(now() - beganMs).toBeLessThan(50);
    expect(answered).toBe(0);
    await cluster.restart(coordinator);
    await Promise.all([writing, ...reads]);
  });
}, 120_000);

it('reservations last for the reruns of snapshot transactions on long links', async () => {
  await simulate({}, async ({ db, cluster, sleep }) => {
    cluster.slow(cluster.nodes, 70);
    await sleep(2_000);
    const increment = async (tx) => tx.set('hot', ((await tx.get('hot')) ?? 0) + 1);
    await Promise.all(many(6, () => db.transaction(increment, { snapshot: true })));
    expect(db.stats.retries).toBe(5);
  });
}, 120_000);

it('writes that need one of two slow disks do not delay those of sound groups', async () => {
  await simulate({ nodes: 7 }, async ({ db, cluster, sleep, now }) => {
    const slow = ['n1', 'n2'];
    for (const node of slow) cluster.slowDisk(node, 1_500);
    const soundMs = [];
    const write = async (key) => {
      const beganMs = now();
      await db.set(key, 'x'.repeat(5_000), { timeoutMs: 60_000 });
      if (!slow.every((node) => cluster.replicasOf(key).includes(node))) soundMs.push(now() - beganMs);
    };
    const writes = [];
    for (let i = 0; i < 200; i++) {
      writes.push(write(['k', i]));
      await sleep(25);
    }
    cluster.heal();
    await Promise.all(writes);
    expect(soundMs.length).toBeGreaterThan(100);
    expect(Math.max(...soundMs)).toBeLessThan(100);
  });
});
