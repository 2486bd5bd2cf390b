/** The current commands restore and import the backups and exports that the releases wrote. */
import path from 'node:path';
import { expect, it } from 'vitest';
import { runDtp, untilWhole, useClusters, type TestCluster } from '../cluster/harness.ts';
import { putFiles, readArchive } from './archive.ts';
import { expectContent, expectLogins, open } from './stage.ts';
import { testedReleases } from './tested-releases.ts';

const makeCluster = useClusters();
const releases = ['16a9803', 'cc3bc00c', '767f5eee', '5a6693cc', '1c2e69b1', 'abefa2ed'];
const withArchive = (release) => [release, readArchive(path.join(import.meta.dirname, release, 'backups.data'))];

async function emptyCluster(archive): Promise<TestCluster> {
  const cluster = await makeCluster({ nodes: 1, config: { partitions: 8 } });
  putFiles(archive.files, cluster.directory);
  await cluster.start();
  await untilWhole(await open(cluster.urls));
  return cluster;
}

it.each(releases.map(withArchive))(
  'an incremental backup of %s is verified, and restored with its users',
  async (_release, archive) => {
    const cluster = await emptyCluster(archive);
    expect(await cluster.dtp('backup', '--verify', 'incremental')).toMatchObject({ code: 0 });
    const rescue = (await cluster.dtp('user', 'rescue', '--node', 'n1')).stdout.trim();
    const { token } = await (await open(cluster.urls, { token: rescue })).access.addUser('own', { roles: ['admin'] });
    const words = ['restore-cluster', 'incremental', '--access'];
    expect(await runDtp(words, cluster.directory, undefined, { DTP_TOKEN: token })).toMatchObject({ code: 0 });
    await expectContent(await open(cluster.urls), archive, { hasVersions: false });
    expect(archive.logins).toHaveLength(2);
    await expectLogins(cluster.urls, archive);
  },
);

it.each(testedReleases(...releases).map(withArchive))(
  'a backup series and both kinds of export of %s give the same keys and values',
  async (_release, archive) => {
    const cluster = await emptyCluster(archive);
    const db = await open(cluster.urls);
    for (const command of [
      'restore-cluster series',
      'restore-keys series --other-cluster --prefix []',
      'import all.jsonl',
      'import all.csv',
    ]) {
      await db.deleteAll([], { everything: true });
      expect(await cluster.dtp(...command.split(' '))).toMatchObject({ code: 0 });
      await expectContent(db, archive, { hasVersions: false });
    }
  },
);
