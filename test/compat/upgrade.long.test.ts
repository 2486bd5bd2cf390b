/** A first-release cluster is upgraded under load: node by node, downgraded, upgraded again, and finished. */
import assert from 'node:assert/strict';
import path from 'node:path';
import { expect, it } from 'vitest';
import * as present from '../../client/index.ts';
import { spawnNode } from '../../client/cli/local/node-process.ts';
import { untilCaughtUp } from '../cluster/caught-up.ts';
import {
  eventually,
  nodeProgram,
  untilWhole,
  useClusters,
  type TestCluster,
  type TestNode,
} from '../cluster/harness.ts';
import { filesIn } from './archive.ts';
import { Load } from './load.ts';
import { load, released, whyMissing } from './released.ts';

const makeCluster = useClusters();

const missing = whyMissing();
const release = missing === null ? await released() : null;

type Spawn = TestNode['spawn'];

const spawnPresent: Spawn = (options, onLine) => spawnNode({ ...options, program: nodeProgram }, onLine);

/** Upgrades a cluster while its clients keep running. */
class Upgrade {
  readonly #cluster: TestCluster;
  readonly #db: present.Database;
  readonly #loads: readonly Load[];

  constructor(cluster: TestCluster, db: present.Database, loads: readonly Load[]) {
    this.#cluster = cluster;
    this.#db = db;
    this.#loads = loads;
  }

  /** Restarts each node with the given program, waiting for all nodes to reconnect before the next. */
  async exchange(ids: readonly string[], spawn: Spawn, how: 'stop' | 'kill' = 'stop'): Promise<void> {
    for (const id of ids) {
      const node = this.#cluster.node(id);
      await node[how]();
      node.spawn = spawn;
      await node.start();
      await untilWhole(this.#db);
      await Promise.all(this.#loads.map((each) => each.progress()));
    }
  }

  /** Kills the node's new program before it serves or soon after, and starts it again. */
  async exchangeWithDeaths(id: string, spawn: Spawn, aliveMs: readonly number[]): Promise<void> {
    const node = this.#cluster.node(id);
    await node.stop();
    node.spawn = spawn;
    for (const ms of aliveMs) {
      const ended = node.launch();
      await new Promise((resume) => setTimeout(resume, ms));
      await node.kill();
      await ended;
    }
    await node.start();
    await untilWhole(this.#db);
  }
}

it('a rolling upgrade is rolled back, repeated and finished, and no call fails', async ({ skip }) => {
  const old = release ?? skip(String(missing));
  const { spawnNode: spawnOld } = await load<{ spawnNode: Spawn }>(old, 'client/cli/node-process.js');
  const cluster = await makeCluster();
  for (const node of cluster.nodes) node.spawn = spawnOld;
  await cluster.start();
  await using db = await present.connect({ nodes: cluster.urls });
  const client = await load<typeof present>(old, 'client/index.js');
  await using oldDb = await client.connect({ nodes: cluster.urls });
  await untilWhole(db);
  // A 2PC transaction waits for its coordinator, and blocks every transaction on the same accounts.
  const clients = { present: db, old: oldDb };
  const loads = { 'DTP alone': await Load.begin(clients, ['dtp']), 'all protocols': await Load.begin(clients) };
  const upgrade = new Upgrade(cluster, db, Object.values(loads));

  await upgrade.exchange(['n1'], spawnPresent);
  await upgrade.exchangeWithDeaths('n2', spawnPresent, [150, 600, 1_500]);
  await upgrade.exchange(['n3'], spawnPresent, 'kill');
  expect(JSON.parse((await cluster.dtp('upgrade', '--json')).stdout)).toMatchObject({
    level: 1,
    levelMax: 7,
    heldBackBy: [],
  });
  await upgrade.exchange(['n3', 'n1', 'n2'], spawnOld);
  await upgrade.exchange(['n2', 'n3'], spawnPresent);
  expect(JSON.parse((await cluster.dtp('upgrade', '--json')).stdout)).toMatchObject({ level: 1, heldBackBy: ['n1'] });
  await upgrade.exchange(['n1'], spawnPresent, 'kill');
  expect(JSON.parse((await cluster.dtp('upgrade', '--finish', '--json')).stdout)).toMatchObject({ level: 7 });
  await upgrade.exchange(['n1'], spawnPresent);

  for (const [name, work] of Object.entries(loads)) {
    expect(await work.end(db)).toEqual([]);
    console.info(`${name}: the longest call took ${Math.round(work.longestMs)} ms`);
    expect(work.failedCalls).toBe(0);
  }
  await untilCaughtUp(db, oldDb);
  for (const each of [db, oldDb]) expect(await each.verify()).toMatchObject({ identical: true });

  const node = cluster.node('n2');
  const directory = path.join(cluster.dataDirectory, node.id);
  await node.stop();
  const before = filesIn(directory);
  node.spawn = spawnOld;
  expect(await node.launch()).toMatchObject({ code: 73 });
  expect(node.tail()).toMatch(/format 5/);
  assert.deepStrictEqual(filesIn(directory), before);
  node.spawn = spawnPresent;
  await node.start();
  await untilWhole(db);
});

it('a node that was down when the level rose, and returns with the old release, is rejected until it is upgraded', async ({
  skip,
}) => {
  const old = release ?? skip(String(missing));
  const { spawnNode: spawnOld } = await load<{ spawnNode: Spawn }>(old, 'client/cli/node-process.js');
  const cluster = await makeCluster();
  const away = cluster.node('n3');
  away.spawn = spawnOld;
  await cluster.start();
  await using db = await present.connect({ nodes: cluster.urls });
  await untilWhole(db);
  await db.set('kept', 1);
  await away.stop();
  away.spawn = spawnPresent;
  await away.start();
  await untilWhole(db);
  await away.stop();
  expect(JSON.parse((await cluster.dtp('upgrade', '--finish', '--json')).stdout)).toMatchObject({ level: 7 });

  away.spawn = spawnOld;
  await away.start();
  await eventually('the node logs the reason', () =>
    away.lines.some((line) => line.includes('the program of node n3 supports level 1')),
  );
  await db.set('kept', 2);
  await away.stop();
  away.spawn = spawnPresent;
  await away.start();
  await untilWhole(db);
  expect(await db.get('kept')).toBe(2);
  await untilCaughtUp(db);
  expect(await db.verify()).toMatchObject({ identical: true });
});
