/** Changes the login mode from `none` to `optional` to `required` and back, node by node and under load. */
import { expect, it } from 'vitest';
import * as present from '../../client/index.ts';
import { untilCaughtUp } from '../cluster/caught-up.ts';
import { untilWhole, useClusters, type TestCluster, type TestNode } from '../cluster/harness.ts';
import { administer, certsFile, secure, succeed } from '../cluster/tls/secured.ts';
import { Load } from './load.ts';
import { load, released, whyMissing } from './released.ts';

const makeCluster = useClusters();
const missing = whyMissing();
const release = missing === null ? await released() : null;

async function roll(cluster: TestCluster, db: present.Database, ...loads: Load[]): Promise<void> {
  for (const id of ['n2', 'n3', 'n1']) {
    await cluster.node(id).stop();
    await cluster.node(id).start();
    await untilWhole(db);
    await Promise.all(loads.map((each) => each.progress()));
  }
}

async function expectNoFailure(what: string, work: Load, db: present.Database): Promise<void> {
  expect(await work.end(db)).toEqual([]);
  expect(work.failedCalls).toBe(0);
  console.info(`${what}: the longest call took ${Math.round(work.longestMs)} ms`);
}

/** The cluster must be running without TLS, with its nodes set to use the current release from their next start. */
async function expectThereAndBack(cluster: TestCluster, former: typeof present): Promise<void> {
  const nodes = cluster.urls;
  await using plain = await former.connect({ nodes });
  await untilWhole(plain);
  const before = await Load.begin({ before: plain }, ['dtp']);
  await succeed(cluster, 'certs');
  secure(cluster, 'optional');
  // The command already uses the new configuration, but the nodes do not.
  await succeed(cluster, 'status');
  await roll(cluster, plain, before);
  await succeed(cluster, 'upgrade', '--finish');
  expect(await succeed(cluster, 'status')).toMatch(/127\.0\.0\.1.* TLS|TLS.* 127\.0\.0\.1/);

  await using admin = await administer(cluster);
  await admin.access.setRole('app', { read: [[]], write: [[]] });
  await admin.access.addUser('ann', { roles: ['app'], password: 'correct horse' });
  const login = { user: 'ann', password: 'correct horse', connectTimeoutMs: 60_000 };
  await using ann = await present.connect({ nodes, ...login, tls: { authority: certsFile(cluster, 'authority.pem') } });
  const secured = await Load.begin({ ann, admin });
  await expectNoFailure('none to optional', before, admin);
  secure(cluster, 'required');
  await roll(cluster, admin, secured);
  await expect(former.connect({ nodes })).rejects.toThrow(
    /^(The login failed|No node would have us|All nodes refused the connection): .*this node requires .*a login.*$/,
  );

  secure(cluster, 'optional');
  await roll(cluster, admin, secured);
  await untilWhole(plain);
  const after = await Load.begin({ after: plain }, ['dtp']);
  await expectNoFailure('optional to required and back', secured, admin);
  cluster.writeConfig();
  await roll(cluster, plain, after);
  await expectNoFailure('optional to none', after, plain);
  await untilCaughtUp(plain);
  expect(await plain.verify()).toMatchObject({ identical: true });
  expect((await admin.status({ timeoutMs: 1_000 })).filter(({ reachable }) => reachable)).toEqual([]);
  await cluster.stop();
}

it('a cluster enables and disables TLS and logins, and no call fails', async () => {
  const cluster = await makeCluster();
  await cluster.start();
  await expectThereAndBack(cluster, present);
});

it('a first-release cluster does the same, within the restarts that upgrade it', async ({ skip }) => {
  const old = release ?? skip(String(missing));
  const { spawnNode } = await load<{ spawnNode: TestNode['spawn'] }>(old, 'client/cli/node-process.js');
  const cluster = await makeCluster();
  const { spawn } = cluster.node('n1');
  for (const node of cluster.nodes) node.spawn = spawnNode;
  await cluster.start();
  for (const node of cluster.nodes) node.spawn = spawn;
  await expectThereAndBack(cluster, await load<typeof present>(old, 'client/index.js'));
});
