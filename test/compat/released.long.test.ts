/** Clients and nodes of a release, built from the Git history, mixed with the current ones. */
import { describe, expect, it } from 'vitest';
import * as present from '../../client/index.ts';
import { untilCaughtUp } from '../cluster/caught-up.ts';
import { runDtp, untilWhole, useClusters, type TestCluster, type TestNode } from '../cluster/harness.ts';
import { presentPackage, programsOf, run } from './installed.ts';
import { digestOfPlaces, releasedPlaces } from './key-places.ts';
import { Load } from './load.ts';
import { commandOf, firstRelease, load, released, whyMissing, type Release } from './released.ts';

const makeCluster = useClusters();

/**
 * Built before any test starts, because the build takes longer than the test timeout. If the release is unavailable,
 * the tests that need it are reported as skipped.
 */
const missing = whyMissing();
const release = missing === null ? await released() : null;
if (missing !== null) console.warn(missing);

/** Every program that talks to nodes. */
const programs = programsOf(firstRelease).filter((program) => program !== 'testing.mjs');

const readOnlyCommands = [['status'], ['verify'], ['explain', '--last'], ['checkpoint', '--list']];

async function start(cluster: TestCluster): Promise<void> {
  await cluster.start();
  await using db = await present.connect({ nodes: cluster.urls });
  await untilWhole(db);
}

async function faultsOf(packageDirectory: string, { urls }: TestCluster): Promise<string> {
  let faults = '';
  for (const program of programs) faults += await run(firstRelease, program, packageDirectory, urls);
  return faults;
}

async function useRelease(old: Release, nodes: readonly TestNode[]): Promise<void> {
  const { spawnNode } = await load<{ spawnNode: TestNode['spawn'] }>(old, 'client/cli/node-process.js');
  for (const node of nodes) node.spawn = spawnNode;
}

describe(`together with ${firstRelease}`, () => {
  it('its clients and commands work with the current nodes', async ({ skip }) => {
    const old = release ?? skip(String(missing));
    const cluster = await makeCluster();
    await start(cluster);
    expect(await faultsOf(old.directory, cluster)).toBe('');
    for (const words of readOnlyCommands)
      expect(await runDtp(words, cluster.directory, commandOf(old))).toMatchObject({ code: 0 });
  });

  it('the current clients and commands work with its nodes, as its own do', async ({ skip }) => {
    const old = release ?? skip(String(missing));
    const cluster = await makeCluster();
    await useRelease(old, cluster.nodes);
    await start(cluster);
    expect(await faultsOf(presentPackage, cluster)).toBe('');
    expect(await faultsOf(old.directory, cluster)).toBe('');
    for (const words of readOnlyCommands) expect(await cluster.dtp(...words)).toMatchObject({ code: 0 });
  });

  it('the recorded key locations match those that it computes', async ({ skip }) => {
    const old = release ?? skip(String(missing));
    const { encodeKey } = await load<typeof import('../../client/keys/keys.ts')>(old, 'client/keys.js');
    const { slotOf } = await load<typeof import('../../node/store/hash.ts')>(old, 'node/store/hash.js');
    const { Placement } = await load<typeof import('../../client/wire/placement/placement.ts')>(
      old,
      'client/wire/placement.js',
    );
    const members = [{ id: 'n1', url: 'ws://127.0.0.1:1', weight: 1, zone: '' }];
    const placement = new Placement({ epoch: 1, cluster: 'test', partitions: 1_024, replicationFactor: 1, members });
    expect(digestOfPlaces(encodeKey, (key) => placement.partitionOf(key), slotOf)).toBe(releasedPlaces);
  });

  it('its client reads and changes a value with an expiry', async ({ skip }) => {
    const { connect } = await load<typeof present>(release ?? skip(String(missing)), 'client/index.js');
    const cluster = await makeCluster();
    await start(cluster);
    await using db = await present.connect({ nodes: cluster.urls });
    await using old = await connect({ nodes: cluster.urls });
    const expiresAt = new Date(Date.now() + 3_600_000);
    await db.set('a', 1, { expireAt: expiresAt });
    expect([await old.getMany(['a']), await old.get('a')]).toEqual([[1], 1]);
    await expect(old.transaction((tx) => tx.add('a', 1, { max: 1 }))).rejects.toMatchObject({ details: { value: 1 } });
    await old.transaction((tx) => tx.add('a', 1));
    expect([await old.get('a'), await db.entry('a')]).toMatchObject([2, { expiresAt }]);
    await db.set('a', 5, { expireAt: expiresAt });
    await old.transaction(async (tx) => tx.set('a', (await tx.get<number>('a')) + 1));
    expect(await db.entry('a')).toEqual({ value: 6, version: expect.any(Number) });
  });

  it('its nodes are sent no family, expiry or range', async ({ skip }) => {
    const cluster = await makeCluster({ nodes: 1 });
    await useRelease(release ?? skip(String(missing)), cluster.nodes);
    await start(cluster);
    await using db = await present.connect({ nodes: cluster.urls });
    const calls = [
      db.set([['a']], 1),
      db.get([['a']]),
      db.set('a', 1, { expireInMs: 1 }),
      db.transaction((tx) => tx.add('a', 1, { expireInMs: 1 })),
      db.count([]),
      db.snapshot(),
      db.watch([]).next(),
      db.transaction((tx) => tx.count([])),
    ];
    expect(await Promise.allSettled(calls)).toMatchObject(calls.map(() => ({ reason: { code: 'not-supported' } })));
  });

  it('its nodes are replaced under load by the current ones, and back', async ({ skip }) => {
    const old = release ?? skip(String(missing));
    const cluster = await makeCluster();
    const [first, second, third] = cluster.nodes as [TestNode, TestNode, TestNode];
    const spawnPresent = first.spawn;
    await useRelease(old, cluster.nodes);
    await start(cluster);
    await using db = await present.connect({ nodes: cluster.urls });
    const client = await load<typeof present>(old, 'client/index.js');
    await using oldDb = await client.connect({ nodes: cluster.urls });
    const work = await Load.begin({ present: db, old: oldDb });
    const exchanges = [
      [first, 'present', 'stop'],
      [second, 'present', 'kill'],
      [third, 'present', 'stop'],
      [first, 'old', 'kill'],
    ] as const;
    for (const [node, next, end] of exchanges) {
      await work.progress();
      await node[end]();
      if (next === 'present') node.spawn = spawnPresent;
      else await useRelease(old, [node]);
      await node.start();
      await untilWhole(db);
    }
    await work.progress();
    expect(await work.end(db)).toEqual([]);
    await untilCaughtUp(db, oldDb);
    expect(await db.verify()).toMatchObject({ identical: true });
    expect(await oldDb.verify()).toMatchObject({ identical: true });
  });
});
