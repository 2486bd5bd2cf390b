/**
 * How four nodes with three replicas agree on a placement at bootstrap, despite crashes, wiped disks and mixed
 * releases.
 */
import assert from 'node:assert/strict';
import { describe, expect, it } from 'vitest';
import { Node } from '../../node/node.ts';
import { lostPut } from '../../node/store/meta.ts';
import { effort } from '../effort.ts';
import type { Client } from '../../node/testing/client.ts';
import { SimCluster, type MakeNode } from '../../node/testing/cluster.ts';
import { factsOn } from '../../node/testing/directory-facts.ts';
import { withRows } from '../../node/testing/faults/losses.ts';
import { goodDay } from '../../node/testing/plan/conditions.ts';
import { allOf, type ReleaseName } from '../../node/testing/plan/releases.ts';
import { Random } from '../../node/testing/world/random.ts';
import { World } from '../../node/testing/world/world.ts';

const keys = Array.from({ length: 24 }, (_, i) => `key ${i}`);

const allOn = (kind: 'ring' | 'chain'): unknown[] => Array.from({ length: 4 }, () => ({ kind, proposed: false }));

const write = async ({ db }: Client): Promise<void> =>
  void (await Promise.all(keys.map((key) => db.set(key, key, { timeoutMs: 60_000 }))));

async function findAll({ db }: Client): Promise<void> {
  expect(await db.transaction((tx) => tx.getMany(keys))).toEqual(keys);
  expect(await db.verify()).toMatchObject({ identical: true });
}

class Stage extends SimCluster {
  #clients = 0;

  constructor(seed: string, release: ReleaseName, makeNode?: MakeNode) {
    const shape = {
      nodes: 4,
      replicationFactor: 3,
      partitions: 16,
      timing: {},
      store: {},
      releases: allOf(release, 4),
    };
    super(new World({ seed }), shape, goodDay, makeNode);
  }

  static async filled(release: ReleaseName): Promise<Stage> {
    const stage = new Stage(release, release);
    await stage.settle();
    await stage.run(write);
    return stage;
  }

  statusOf(id: string): Record<string, unknown> | undefined {
    return this.nodes.get(id)?.status;
  }

  async until(condition: () => boolean): Promise<void> {
    for (let looks = 0; looks < 600 && !condition() && this.failures.length === 0; looks++)
      await this.world.runFor(100);
    assert.deepEqual(this.failures, []);
    assert.ok(condition(), 'not within a simulated minute');
  }

  /** Starts all nodes, and returns their placements once they are connected and in sync. */
  async settle(): Promise<unknown[]> {
    for (const id of this.ids) this.start(id);
    await this.world.runFor(100);
    await this.until(() => this.ids.every((id) => this.statusOf(id)?.['doubtful'] === null && this.peersOf(id) === 3));
    return this.ids.map((id) => this.statusOf(id)?.['placement']);
  }

  peersOf(id: string): number {
    return (this.statusOf(id)?.['peers'] as { up: boolean }[]).filter(({ up }) => up).length;
  }

  connect(main: (client: Client) => Promise<void>, release: ReleaseName = 'present'): void {
    this.addClient(`c${++this.#clients}`, { random: new Random('client'), hasty: false, cacheBytes: 0, release }, main);
  }

  run(main: (client: Client) => Promise<void>, release?: ReleaseName): Promise<void> {
    this.connect(main, release);
    return this.until(() => this.clientsDone);
  }

  restartAs(id: string, release: ReleaseName, disk: 'kept' | 'wiped' = 'kept'): void {
    this.programs.exchange(id, release);
    this.crash(id, 0);
    if (disk === 'wiped') this.wipe(id);
  }
}

describe('a bootstrap', () => {
  it.each([
    ['chain', 'present'],
    ['ring', 'first'],
  ] as const)('chooses the %s if n3 is %s, whenever n2 crashes', async (kind, n3) => {
    const tries = effort('deaths in a founding');
    let deaths = 0;
    for (let effects = 0; effects < 60; effects += 60 / tries) {
      const stage = new Stage(`death ${effects}`, 'present');
      stage.programs.exchange('n3', n3);
      stage.crashNextStart('n2', effects, 20);
      stage.start('n2');
      stage.world.host('n2').process?.onEnd(() => void deaths++);
      expect(await stage.settle()).toEqual(allOn(kind));
    }
    expect(deaths).toBeGreaterThanOrEqual(tries / 3);
  });

  it('blocks on a node until the partition list is on its disk', async () => {
    const stage = new Stage('full', 'present');
    for (const id of ['n1', 'n2', 'n3']) stage.start(id);
    await stage.world.runFor(500);
    expect(stage.statusOf('n1')).toMatchObject({ founded: false, placement: { proposed: true } });
    stage.start('n4');
    await stage.world.until(() => stage.ids.some((id) => stage.statusOf(id)?.['founded'] === true), 10_000);
    const [first] = stage.ids.filter((id) => stage.statusOf(id)?.['founded'] === true);
    expect(factsOn(stage.world.host(String(first)).disk)).toMatchObject({ level: 7, replicas: {} });
  });

  it('completed by the first release keeps the ring, whatever was proposed on the disks before', async () => {
    const stage = new Stage('back', 'present');
    const { heal } = stage.world.network.partition(['n1', 'n2'], ['n3', 'n4']);
    for (const id of stage.ids) stage.start(id);
    await stage.world.runFor(500);
    for (const id of stage.ids) stage.restartAs(id, 'first');
    heal();
    expect(await stage.settle()).toEqual(allOn('ring'));
    await stage.run(write);
    for (const id of stage.ids) stage.restartAs(id, 'present');
    expect(await stage.settle()).toEqual(allOn('ring'));
    await stage.run(findAll);
  });

  it.each([
    ['chain', 'present'],
    ['ring', 'first'],
  ] as const)('on the %s is picked up by a client that connected earlier', async (kind, n3) => {
    const stage = new Stage('early', 'present');
    stage.programs.exchange('n3', n3);
    stage.start('n1');
    stage.connect((client) =>
      write(client)
        .then(() => client.sleep(3_000))
        .then(() => findAll(client)),
    );
    await stage.until(() => stage.statusOf('n1')?.['clients'] === 1);
    expect(await stage.settle()).toEqual(allOn(kind));
    await stage.until(() => stage.clientsDone);
  });

  it('excludes a node with a different configuration', async () => {
    const stage = new Stage(
      'other',
      'present',
      (runtime, config, id) =>
        new Node(runtime, id === 'n2' ? { ...config, view: { ...config.view, replicationFactor: 2 } } : config, id),
    );
    for (const id of stage.ids) stage.start(id);
    await stage.world.runFor(2_000);
    expect(stage.ids.map((id) => stage.peersOf(id))).toEqual([2, 0, 2, 2]);
  });
});

describe.each(['n1', 'n4'])('the node %s', (id) => {
  it('adopts the ring after it is wiped', async () => {
    const stage = await Stage.filled('first');
    stage.restartAs(id, 'present', 'wiped');
    expect(await stage.settle()).toEqual(allOn('ring'));
    await stage.run(findAll);
  });

  it('adopts the chain, even after the first release has run on its new disk', async () => {
    const stage = await Stage.filled('present');
    stage.restartAs(id, 'first', 'wiped');
    await stage.world.runFor(500);
    stage.restartAs(id, 'present');
    expect(await stage.settle()).toEqual(allOn('chain'));
    await stage.run(findAll);
    await stage.run(findAll, 'first');
  });

  it('stays isolated if its data has a different placement', async () => {
    const old = await Stage.filled('first');
    old.stop();
    await old.until(() => !old.isRunning(id));
    const image = old.world.host(id).disk.image();
    const stage = await Stage.filled('present');
    stage.crash(id, 0);
    stage.restore(id, { ...image, table: withRows(image.table, [lostPut({ above: 2 ** 40, why: 'restored' })]) });
    await stage.world.runFor(6_000);
    expect(stage.statusOf(id)).toMatchObject({ placement: { kind: 'ring' }, level: { cluster: 1 } });
    expect(stage.peersOf(id)).toBe(0);
  });
});

it('a first-release client that compares the replicas of a chain learns which node is down', async () => {
  const stage = await Stage.filled('present');
  stage.crash('n2', 60_000);
  await stage.run(
    async ({ db }) => expect(JSON.stringify(await db.verify())).toContain('node n2 is not connected'),
    'first',
  );
});

it('a new cluster on the ring takes no write before it keeps history', async () => {
  const shape = { nodes: 3, replicationFactor: 3, partitions: 1, timing: {}, store: {} };
  const cluster = new SimCluster(new World({ seed: 'first write' }), shape, goodDay);
  const statuses = (): Record<string, unknown>[] => [...cluster.nodes.values()].map(({ status }) => status);
  for (const id of cluster.ids) cluster.start(id);
  await cluster.world.until(() => statuses().some(({ founded }) => founded === true), 10_000);
  const first = statuses().find(({ founded }) => founded === true);
  expect(first).toMatchObject({ placement: { kind: 'ring' }, level: { cluster: 7 } });
});

it('a node that reports foundedOnDisk is not new again after a crash', async () => {
  const shape = { nodes: 3, replicationFactor: 3, partitions: 1, timing: {}, store: {} };
  // The seed decides whether a write that is under way survives the crash.
  async function foundedAfterCrashAt(field) {
    const results = new Set();
    for (let seed = 0; seed < 8; seed++) {
      const cluster = new SimCluster(new World({ seed }), shape, goodDay);
      const status = () => cluster.nodes.get('n1')?.status;
      for (const id of cluster.ids) cluster.start(id);
      await cluster.world.until(() => status()?.[field] === true, 10_000);
      cluster.switchOff('n2');
      cluster.crash('n1', 10);
      await cluster.world.runFor(200);
      results.add(status().founded);
    }
    return [...results].sort();
  }
  expect(await foundedAfterCrashAt('founded')).toContain(false);
  expect(await foundedAfterCrashAt('foundedOnDisk')).toEqual([true]);
});
