/**
 * Data directories written by a release open under the current nodes with all their content, and accept further writes.
 */
import assert from 'node:assert/strict';
import path from 'node:path';
import { describe, expect, it, onTestFinished } from 'vitest';
import { commitProtocols, type Database } from '../../client/index.ts';
import { encodeKey } from '../../client/keys/keys.ts';
import { presentRelease } from '../../client/wire/release.ts';
import { untilCaughtUp } from '../cluster/caught-up.ts';
import { Dtp, eventually, untilWhole, useClusters, type TestCluster, type TestNode } from '../cluster/harness.ts';
import { filesIn, putFiles, readArchive, type Archive } from './archive.ts';
import { releases } from './installed.ts';
import { writeLabel } from './later-directory.ts';
import { firstRelease, seventhRelease } from './released.ts';
import { expectContent, expectLogins, open, withoutKey } from './stage.ts';
import { testedReleases } from './tested-releases.ts';

const makeCluster = useClusters();

interface Stage {
  readonly archive: Archive;
  readonly cluster: TestCluster;
}

async function unpack(release: string, file: string): Promise<Stage> {
  const archive = readArchive(path.join(import.meta.dirname, release, file));
  const { config } = archive;
  const cluster = await makeCluster({ nodes: config.nodes.length });
  cluster.writeConfig({ ...config, nodes: config.nodes.map((node, i) => ({ ...node, url: cluster.urls[i] })) });
  onTestFinished(() => cluster.stop());
  putFiles(archive.files, cluster.dataDirectory);
  return { archive, cluster };
}

/** Rewrites every key, checks that its version increases, and resolves to the new content. */
async function expectLaterVersions(db: Database, archive: Archive): Promise<Archive> {
  const written = await Promise.all(
    archive.entries.map(async ({ key, value }) => ({ key, value, ...(await db.set(key, value)) })),
  );
  expect(written.filter(({ version }, i) => version <= (archive.entries[i]?.version ?? Infinity))).toEqual([]);
  return { ...archive, entries: written };
}

async function expectRanges(db: Database, { entries, unfinished }: Archive, release: string): Promise<void> {
  const list = db.list([]);
  const rows = new Map((await list.toArray()).map(({ key, ...entry }) => [encodeKey(key), entry]));
  expect([...rows.keys()]).toEqual([...new Set([...entries, ...unfinished].map(({ key }) => encodeKey(key)))].sort());
  assert.deepStrictEqual(
    entries.map(({ key }) => rows.get(encodeKey(key))),
    entries.map(withoutKey),
  );
  await using past = await db.snapshot({ at: list.at });
  await using watch = db.watch([], { from: list.at });
  for (const [i, protocol] of commitProtocols.entries()) {
    const { key, value } = entries[i] as Archive['entries'][number];
    const nextChanges = async () =>
      (await watch.next()).value?.changes.map((change) => [encodeKey(change.key), change.value, change.expired]);
    await db.transaction((tx) => tx.set(key, 'bye', { expireInMs: 100 }), { protocol });
    expect([await nextChanges(), await nextChanges()]).toEqual([
      [[encodeKey(key), 'bye', false]],
      [[encodeKey(key), undefined, true]],
    ]);
    assert.deepStrictEqual([await db.get(key), await past.get(key)], [undefined, value]);
  }
  const left = rows.size - commitProtocols.length;
  const first = past.list([], { limit: 1 });
  expect([...(await first.toArray()), ...(await db.list([], { cursor: first.cursor }).toArray())]).toHaveLength(
    rows.size,
  );
  expect(await db.transaction((tx) => tx.list([], { keysOnly: true }).toArray())).toHaveLength(left);
  // The sequence stays if its release has marked it.
  const kept = releases.indexOf(release) >= releases.indexOf(seventhRelease) ? 1 : 0;
  expect([await db.deleteAll([], { everything: true }), await db.count([]), await past.count([])]).toEqual([
    left - kept,
    kept,
    rows.size,
  ]);
}

async function expectNextPage(db: Database, cursor: string): Promise<void> {
  expect(await db.list(['item'], { cursor, at: 'now', limit: 1 }).toArray()).toMatchObject([{ key: ['item', 2] }]);
}

async function up({ directory }: TestCluster): Promise<Dtp> {
  const dtp = new Dtp(['up', '--json'], directory);
  await eventually('the cluster is up', () => dtp.stdout.includes('"event":"up"'));
  return dtp;
}

async function stop(dtp: Dtp): Promise<void> {
  dtp.child.kill('SIGTERM');
  expect(await dtp.ended).toMatchObject({ code: 0 });
}

async function untilBlocked(cluster: TestCluster, transaction: string): Promise<void> {
  const db = await open(cluster.urls);
  const blockedAt = async () => JSON.stringify((await db.status()).map((node) => node['transactions']));
  await eventually('a node reports it as blocked', async () => (await blockedAt()).includes(transaction));
  await eventually('dtp status does', async () =>
    (await cluster.dtp('status')).stdout.includes(`${transaction} (2pc) is blocked`),
  );
}

/** A node that was stopped has taken a checkpoint, and replays nothing. */
function replayedRecords({ lines }: TestNode): number {
  return Number(/"replayedRecords":(\d+)/.exec(lines.join())?.[1]);
}

async function expectFirstLevel(cluster: TestCluster, db: Database): Promise<void> {
  expect(JSON.parse((await cluster.dtp('upgrade', '--json')).stdout)).toMatchObject({ level: 1, heldBackBy: [] });
  for (const call of [() => db.count([]), () => db.set([['family']], 1), () => db.set('brief', 1, { expireInMs: 1 })]) {
    await expect(call()).rejects.toMatchObject({ code: 'not-supported' });
  }
}

// The first release has the only store format that needs a migration.
describe.each([firstRelease, ...testedReleases(...releases.slice(1))])('a cluster of %s', (release) => {
  it('that was stopped resumes with its data, also from a recovery point', async () => {
    const { archive, cluster } = await unpack(release, 'closed.data');
    const first = await up(cluster);
    const db = await open(cluster.urls);
    await untilWhole(db);
    await expectContent(db, archive);
    await expectLogins(cluster.urls, archive);
    if (archive.cursor !== undefined) await expectNextPage(db, archive.cursor);
    const later = await expectLaterVersions(db, archive);
    await stop(first);

    expect(await cluster.dtp('restore', '--node', 'n1', '--from', 'early', '--json')).toMatchObject({ code: 0 });
    const second = await up(cluster);
    await untilWhole(db);
    await expectContent(db, later);
    await untilCaughtUp(db);
    expect(await db.verify()).toMatchObject({ identical: true });
    await stop(second);
  });
});

describe.each(testedReleases(...releases))('a cluster of %s', (release) => {
  it('that was killed decides its unfinished transactions when their coordinator is back', async () => {
    const { archive, cluster } = await unpack(release, 'killed.data');
    const [blocked] = archive.unfinished as [Archive['unfinished'][number]];
    await Promise.all(['n2', 'n3'].map((id) => cluster.node(id).start()));
    await untilBlocked(cluster, blocked.transaction);
    expect(await cluster.dtp('get', String(blocked.key), '--timeout', '500')).toMatchObject({ code: 2, stdout: '' });

    await cluster.node('n1').start();
    const db = await open(cluster.urls);
    await untilWhole(db);
    for (const node of cluster.nodes) expect(replayedRecords(node)).toBeGreaterThan(5);
    expect(await db.getMany(archive.unfinished.map(({ key }) => key))).toEqual(
      archive.unfinished.map(({ value }) => value),
    );
    await expectContent(db, archive);
    const later = await expectLaterVersions(db, archive);
    await Promise.all(cluster.nodes.map((node) => node.kill()));
    await cluster.start();
    await untilWhole(db);
    await expectContent(db, later);
  });

  it('that was killed accepts a manual decision', async () => {
    const { archive, cluster } = await unpack(release, 'killed.data');
    const [{ transaction, key, value }] = archive.unfinished as [Archive['unfinished'][number]];
    await Promise.all(['n2', 'n3'].map((id) => cluster.node(id).start()));
    await untilBlocked(cluster, transaction);
    const resolved = await cluster.dtp('resolve', transaction, '--commit', '--yes', '--json');
    expect(resolved.code).toBe(0);
    const { version, ...rest } = JSON.parse(resolved.stdout) as { version: number };
    expect(rest).toEqual({ transaction, outcome: 'committed' });
    await cluster.node('n1').start();
    const db = await open(cluster.urls);
    await untilWhole(db);
    expect(await db.entry(key)).toEqual({ value, version });
  });
});

describe.each(testedReleases(...releases))('a cluster of %s', (release) => {
  it('that was killed completes its upgrade, after which a release that is too old leaves the data untouched', async () => {
    const { archive, cluster } = await unpack(release, 'killed.data');
    await cluster.start();
    const db = await open(cluster.urls);
    await untilWhole(db);
    if (release === firstRelease) await expectFirstLevel(cluster, db);
    const { level } = presentRelease;
    expect(JSON.parse((await cluster.dtp('upgrade', '--finish', '--json')).stdout)).toMatchObject({ level });
    await expectContent(db, archive);
    await expectRanges(db, archive, release);

    const node = cluster.node('n1');
    const directory = path.join(cluster.dataDirectory, node.id);
    await node.stop();
    await writeLabel(directory, { uses: ['notices', 'index'] });
    const before = filesIn(directory);
    expect(await node.launch()).toMatchObject({ code: 73 });
    expect(node.tail()).toContain('uses index, which this version does not know');
    assert.deepStrictEqual(filesIn(directory), before);
  });
});
