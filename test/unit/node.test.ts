/** A whole node, in a simulated world. */
import { describe, expect, it } from 'vitest';
import { decodeHandshake, encodeHandshake } from '../../client/wire/transport/handshake-codec.ts';
import type { Database } from '../../client/index.ts';
import { Tag, type Hello } from '../../client/wire/messages/messages.ts';
import { protocolVersion } from '../../client/wire/release.ts';
import { SimCluster } from '../../node/testing/cluster.ts';
import { urlOf, type ClusterShape } from '../../node/testing/plan/shape.ts';
import { goodDay } from '../../node/testing/plan/conditions.ts';
import { Random } from '../../node/testing/world/random.ts';
import { World } from '../../node/testing/world/world.ts';

describe('a node that stops', () => {
  const greetings: [who: string, hello: Hello][] = [
    ['a client', [Tag.hello, protocolVersion, 'simulated', null, null, 0, 0, 0, 0, null, 2]],
    ['a peer in a new life', [Tag.hello, protocolVersion, 'simulated', 'n2', 'disk', 2, 0, 5, 0, 'n1', 2]],
  ];
  it.each(greetings)('takes up no session with %s whose connection came before', async (_who, hello) => {
    const world = new World({ seed: 'stop' });
    const cluster = new SimCluster(world, { nodes: 2, replicationFactor: 2, partitions: 4, timing: {}, store: {} }, goodDay);
    cluster.start('n1');
    await world.until(() => cluster.nodes.has('n1'));
    const answers: unknown[] = [];
    let greet: (() => void) | null = null;
    world.addHost('visitor').start((runtime) => {
      const connection = runtime.dial(urlOf('n1'));
      connection.onOpen = () => (greet = () => connection.send(encodeHandshake(hello)));
      connection.onFrame = (frame) => answers.push(decodeHandshake(frame, protocolVersion));
      connection.onClose = () => {};
    });
    await world.until(() => greet !== null);
    let stopped = false;
    cluster.nodes.get('n1')?.stop(() => (stopped = true));
    await world.until(() => stopped);
    (greet as unknown as () => void)();
    await world.runFor(1_000);
    expect([answers, cluster.failures]).toEqual([[[Tag.refuse, 'not-ready', expect.any(String), 0]], []]);
  });
});

describe('a node that stood still', () => {
  it.each([[500, false], [900, true]])('for %i ms compares with all others at once: %s', async (forMs, compares) => {
    const world = new World({ seed: 'still' });
    // Nobody takes another one for dead meanwhile.
    const timing = { healIntervalMs: 600_000, heartbeatIntervalMs: 10_000, recoveryDelayMs: 60_000 };
    const cluster = new SimCluster(world, { nodes: 3, replicationFactor: 3, partitions: 4, timing, store: {} }, goodDay);
    for (const id of cluster.ids) cluster.start(id);
    const lagOf = (id: string) => cluster.nodes.get(id)?.status['lag'] as { exchanges: number; lastAgreementMs: number | null } | undefined;
    await world.until(() => cluster.ids.every((id) => lagOf(id)?.lastAgreementMs != null));
    await world.runFor(5_000);
    const before = lagOf('n2')?.exchanges ?? 0;
    world.host('n2').pause(forMs);
    await world.runFor(forMs + 500);
    expect([(lagOf('n2')?.exchanges ?? 0) - before, cluster.failures]).toEqual([compares ? 2 : 0, []]);
    for (const id of cluster.ids) expect([id, (lagOf(id)?.lastAgreementMs ?? 0) < 1_000]).toEqual([id, compares && id === 'n2']);
  });
});

describe('a setting does what it says and no more:', () => {
  /** Three nodes, of which n1 coordinates what the client writes, and n2 what it reads. One stops for a while when the client has begun. */
  async function withSilent(silent: string, timing: ClusterShape['timing'], work: (db: Database) => Promise<unknown>) {
    const world = new World({ seed: 'silent' });
    const cluster = new SimCluster(world, { nodes: 3, replicationFactor: 3, partitions: 1, timing, store: {} }, goodDay);
    for (const id of cluster.ids) cluster.start(id);
    const run = { world, cluster, beganAtMs: Number.NaN, tookMs: Number.NaN };
    cluster.addClient('client', { random: new Random('client'), hasty: false }, async ({ db }) => {
      await db.set('key', 'before');
      world.host(silent).pause(3_000);
      run.beganAtMs = world.nowMs;
      await work(db);
      run.tookMs = world.nowMs - run.beganAtMs;
    });
    await world.until(() => !Number.isNaN(run.beganAtMs));
    return run;
  }
  /** Nobody takes another one for dead. */
  const patient = { heartbeatIntervalMs: 1_000, recoveryDelayMs: 10_000 };

  it.each([
    ['a read', { fastCommitWaitMs: 5, readHedgeDelayMs: 400 }, 400],
    ['a read', { fastCommitWaitMs: 400, readHedgeDelayMs: 5 }, 5],
    ['a read', { fastCommitWaitMs: 400 }, 400],
    ['a commit', { fastCommitWaitMs: 5, readHedgeDelayMs: 400 }, 5],
    ['a commit', { fastCommitWaitMs: 400, readHedgeDelayMs: 5 }, 400],
  ])('%s with %o waits %i ms for a silent replica', async (what, timing, waitMs) => {
    const isRead = what === 'a read';
    const work = (db: Database): Promise<unknown> => (isRead ? db.get('key') : db.set('key', 'after'));
    const run = await withSilent(isRead ? 'n1' : 'n3', { ...patient, ...timing }, work);
    await run.world.until(() => !Number.isNaN(run.tookMs));
    expect(run.tookMs).toBeGreaterThanOrEqual(waitMs);
    // Reads look at their watch once in a tick.
    expect(run.tookMs).toBeLessThan(waitMs + 60);
  });

  it.each([[100, 1], [5_000, 0]])('an unanswered proposal is given up after ballotTimeoutMs, %i', async (ballotTimeoutMs, started) => {
    const timing = { ...patient, fastCommitWaitMs: 1_000, ballotTimeoutMs };
    const { world, cluster } = await withSilent('n3', timing, (db) => db.set('key', 'after'));
    await world.runFor(100);
    cluster.crash('n2', 10_000);
    await world.runFor(2_800);
    const { transactions, messages } = cluster.nodes.get('n1')?.status as unknown as {
      readonly transactions: { readonly recoveries: { readonly started: number } };
      readonly messages: { readonly recover?: number };
    };
    expect(transactions.recoveries.started).toBe(started);
    // A higher ballot follows on each that is not answered.
    expect((messages.recover ?? 0) > 2).toBe(started === 1);
  });
});
