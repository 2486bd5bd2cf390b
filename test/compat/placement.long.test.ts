/**
 * Five real nodes with three replicas: first-release clients on a chain placement, and current nodes on that release's
 * ring.
 */
import assert from 'node:assert/strict';
import { rmSync } from 'node:fs';
import path from 'node:path';
import { expect, it } from 'vitest';
import * as present from '../../client/index.ts';
import { eventually, untilWhole, useClusters, type TestCluster, type TestNode } from '../cluster/harness.ts';
import { filesIn } from './archive.ts';
import { Load } from './load.ts';
import { load, released, whyMissing, type Release } from './released.ts';

const makeCluster = useClusters();

const missing = whyMissing();
const release = missing === null ? await released() : null;

const keys = Array.from({ length: 200 }, (_, i) => `key ${i}`);

async function programsOf(old: Release): Promise<{ connectOld: typeof present.connect; spawnOld: TestNode['spawn'] }> {
  const { spawnNode } = await load<{ spawnNode: TestNode['spawn'] }>(old, 'client/cli/node-process.js');
  const { connect } = await load<typeof present>(old, 'client/index.js');
  return { connectOld: connect, spawnOld: spawnNode };
}

async function expectAllKeys(db: present.Database): Promise<void> {
  expect(await db.transaction((tx) => tx.getMany(keys))).toEqual(keys);
  expect(await db.getMany(keys)).toEqual(keys);
  expect(await Promise.all(keys.map((key) => db.get(key)))).toEqual(keys);
  const { identical, nodes } = await db.verify();
  expect({ identical, replicas: nodes.reduce((sum, { partitions }) => sum + partitions, 0) }).toEqual({
    identical: true,
    replicas: 3_072,
  });
}

async function wipe(cluster: TestCluster, id: string, db: present.Database): Promise<void> {
  await cluster.node(id).kill();
  rmSync(path.join(cluster.dataDirectory, id), { recursive: true });
  await cluster.node(id).start();
  await untilWhole(db);
}

async function restore(cluster: TestCluster, id: string, db: present.Database): Promise<void> {
  await cluster.node(id).stop();
  expect(await cluster.dtp('restore', '--node', id, '--from', 'early')).toMatchObject({ code: 0 });
  await cluster.node(id).start();
  await untilWhole(db);
}

it('a new cluster uses the chain, and clients that compute the ring find every key in it', async ({ skip }) => {
  const { connectOld, spawnOld } = await programsOf(release ?? skip(String(missing)));
  const cluster = await makeCluster({ nodes: 5 });
  await cluster.start();
  await using db = await present.connect({ nodes: cluster.urls });
  await using oldDb = await connectOld({ nodes: cluster.urls, cacheBytes: 0 });
  await untilWhole(db);
  expect(await cluster.dtp('checkpoint', 'early', '--node', 'n3')).toMatchObject({ code: 0 });
  await Promise.all(keys.map((key) => oldDb.set(key, key)));
  await expectAllKeys(oldDb);

  const work = await Load.begin({ old: oldDb, present: db }, ['dtp']);
  for (const node of cluster.nodes) {
    await work.progress();
    // Frozen first, so that commits to it are in flight when it is killed.
    node.pause();
    const writes = Promise.all(keys.slice(0, 40).map((key) => oldDb.set(key, key, { timeoutMs: 60_000 })));
    await node.kill();
    await writes;
    await work.progress();
    await node.start();
    await untilWhole(db);
  }
  expect(await work.end(oldDb)).toEqual([]);
  expect(oldDb.stats.resolved).toBeGreaterThan(0);

  await wipe(cluster, 'n2', db);
  await restore(cluster, 'n3', db);
  await untilWhole(oldDb);
  await eventually('all have caught up', async () => (await db.verify()).identical);
  for (const each of [db, oldDb]) await expectAllKeys(each);
  expect((await cluster.dtp('status')).stdout).toContain('Placement: chained');

  const node = cluster.node('n2');
  await node.stop();
  const before = filesIn(path.join(cluster.dataDirectory, 'n2'));
  node.spawn = spawnOld;
  expect(await node.launch()).toMatchObject({ code: 73 });
  assert.deepStrictEqual(filesIn(path.join(cluster.dataDirectory, 'n2')), before);
});

it('a cluster of the first release keeps its ring when it is upgraded, and nodes are wiped and restored', async ({
  skip,
}) => {
  const { connectOld, spawnOld } = await programsOf(release ?? skip(String(missing)));
  const cluster = await makeCluster({ nodes: 5 });
  const spawnPresent = cluster.node('n1').spawn;
  for (const node of cluster.nodes) node.spawn = spawnOld;
  await cluster.start();
  await using db = await present.connect({ nodes: cluster.urls, cacheBytes: 0 });
  await using oldDb = await connectOld({ nodes: cluster.urls, cacheBytes: 0 });
  await untilWhole(db);
  await Promise.all(keys.map((key) => oldDb.set(key, key)));
  expect(await cluster.dtp('checkpoint', 'early', '--node', 'n3')).toMatchObject({ code: 0 });
  const shares = async (): Promise<unknown[]> => (await db.status()).map((node) => node['partitions']);
  const before = await shares();

  for (const node of cluster.nodes) node.spawn = spawnPresent;
  // The first node connects to all others, and all others connect to the last.
  for (const id of ['n1', 'n5']) await wipe(cluster, id, db);
  for (const id of ['n2', 'n3', 'n4']) {
    await cluster.node(id).stop();
    await cluster.node(id).start();
    await untilWhole(db);
  }
  expect(JSON.parse((await cluster.dtp('upgrade', '--finish', '--json')).stdout)).toMatchObject({ level: 7 });
  await wipe(cluster, 'n2', db);
  await restore(cluster, 'n3', db);
  await untilWhole(oldDb);

  expect(await shares()).toEqual(before);
  expect((await cluster.dtp('status')).stdout).toContain('Placement: on the ring');
  for (const each of [db, oldDb]) await expectAllKeys(each);
});
