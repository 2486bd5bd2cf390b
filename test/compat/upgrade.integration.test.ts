/**
 * Rolling upgrades from each release under load. The release is built from the Git history.
 * upgrade.long.test.ts adds kills during the upgrade and all commit protocols.
 */
import path from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import * as present from '../../client/index.ts';
import { presentRelease } from '../../client/wire/release.ts';
import { untilCaughtUp } from '../cluster/caught-up.ts';
import { runDtp, untilWhole, useClusters, type TestCluster, type TestNode } from '../cluster/harness.ts';
import { Load } from './load.ts';
import {
  commandOf,
  fifthRelease,
  firstRelease,
  fourthRelease,
  load,
  released,
  secondRelease,
  seventhRelease,
  sixthRelease,
  spawnerOf,
  thirdRelease,
  type Release,
} from './released.ts';
import { secureConfig } from './transcript.ts';
import { testedReleases } from './tested-releases.ts';

const makeCluster = useClusters();

/** Starts the release's nodes, and a load from a client of each version. */
async function begin(release: Release, cluster: TestCluster, options: present.ConnectOptions = {}) {
  const spawners = { old: await spawnerOf<TestNode['spawn']>(release), present: cluster.node('n1').spawn };
  for (const node of cluster.nodes) node.spawn = spawners.old;
  await cluster.start();
  const oldClient = await load<typeof present>(release, 'client/index.js');
  const all = { nodes: cluster.urls, connectTimeoutMs: 60_000, timeoutMs: 60_000, ...options };
  const [db, oldDb] = await Promise.all([present.connect(all), oldClient.connect(all)]);
  onTestFinished(async () => void (await Promise.all([db.close(), oldDb.close()])));
  await untilWhole(db);
  const work = await Load.begin({ present: db, old: oldDb }, ['dtp'], 100);

  const replace = async (id: string, version: keyof typeof spawners, how: 'stop' | 'kill' = 'stop') => {
    const node = cluster.node(id);
    await node[how]();
    node.spawn = spawners[version];
    await node.start();
    await untilWhole(db);
    await work.progress();
  };

  /** Upgrades node by node, with one downgrade, and then finishes the upgrade. */
  const upgrade = async () => {
    await replace('n1', 'present');
    await replace('n2', 'present', 'kill');
    await replace('n1', 'old');
    await replace('n3', 'present');
    await replace('n1', 'present');
    const { level, version } = presentRelease;
    expect(await db.finishUpgrade()).toMatchObject({ level, nodes: cluster.nodes.map(() => ({ version })) });
    await work.progress();
    expect(await work.end(db)).toEqual([]);
    expect(work.failedCalls).toBe(0);
    await untilCaughtUp(db, oldDb);
    for (const each of [db, oldDb]) expect(await each.verify()).toMatchObject({ identical: true });
  };
  return { db, oldDb, upgrade };
}

const commits = testedReleases(
  firstRelease,
  secondRelease,
  thirdRelease,
  fourthRelease,
  fifthRelease,
  sixthRelease,
  seventhRelease,
);

// 0.1.0 has no logins or watches.
it.each(commits.filter((commit) => commit === firstRelease))(
  'a cluster of %s is upgraded, and no call fails',
  async (commit) => {
    const { db, upgrade } = await begin(await released(commit), await makeCluster({ config: { partitions: 16 } }));
    await upgrade();
    expect(await db.count(['account'])).toBe(8);
  },
);

it.each(commits.filter((commit) => commit !== firstRelease))(
  'a secured cluster of %s is upgraded, no call fails, and a watch misses nothing',
  async (commit) => {
    const release = await released(commit);
    const cluster = await makeCluster();
    cluster.writeConfig({ partitions: 16, ...secureConfig(cluster.urls) });
    const oldDtp = (...words: string[]) => runDtp(words, cluster.directory, commandOf(release));
    expect(await oldDtp('certs')).toMatchObject({ code: 0 });
    const tls = { certificate: path.join(cluster.directory, 'certs', 'user.administrator.pem') };
    const { db, oldDb, upgrade } = await begin(release, cluster, { tls });
    const { token } = await oldDb.access.addUser('reader', { roles: ['admin'] });
    const counter = ['transfers', 'old dtp of dtp'];
    const before = await oldDb.snapshot();
    const countBefore = (await before.get<number | undefined>(counter)) ?? 0;
    const watch = oldDb.watch(counter, { from: before.at });
    await before.close();
    const counts: unknown[] = [];
    const watching = (async () => {
      for await (const { changes } of watch) {
        if (changes[0]?.deleted) return;
        counts.push(...changes.map(({ value }) => value));
      }
    })();

    await upgrade();

    const countAfter = await db.get<number>(counter);
    await db.delete(counter);
    await watching;
    expect(counts).toEqual(Array.from({ length: countAfter - countBefore }, (_, i) => countBefore + i + 1));
    const authority = path.join(cluster.directory, 'certs', 'authority.pem');
    await using reader = await present.connect({
      nodes: cluster.urls,
      token,
      tls: { authority },
      connectTimeoutMs: 60_000,
    });
    expect(await reader.count(['account'])).toBe(8);
    expect(await oldDtp('status', '--tls-certificate', tls.certificate)).toMatchObject({ code: 0 });
  },
);
