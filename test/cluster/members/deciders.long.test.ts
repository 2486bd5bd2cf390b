/** Five encrypted nodes of 0.4.0 are upgraded, and their deciders then lose what they have stored. */
import { rmSync } from 'node:fs';
import path from 'node:path';
import { expect, it } from 'vitest';
import { connect } from '../../../client/index.ts';
import { fourthRelease, load, released, spawnerOf } from '../../compat/released.ts';
import { eventually, untilWhole, useClusters } from '../harness.ts';
import { succeed } from '../tls/secured.ts';
import { untilInPlace } from './machines.ts';
import { Transfers } from './transfers.ts';

const makeCluster = useClusters();

it('membership changes finish while nodes return from outdated recovery points or without a disk', async () => {
  const release = await released(fourthRelease);
  const cluster = await makeCluster({ nodes: 5 });
  const ids = cluster.nodes.map(({ id }) => id);
  await succeed(cluster, 'keygen', 'master.key');
  cluster.writeConfig({ partitions: 16, encryption: { key: { file: 'master.key' } } });
  const spawnPresent = cluster.node('n1').spawn;
  for (const node of cluster.nodes) node.spawn = await spawnerOf(release);
  await cluster.start();
  await using db = await connect({ nodes: cluster.urls, timeoutMs: 60_000 });
  await using old = await (await load(release, 'client/index.js')).connect({ nodes: cluster.urls });
  await untilWhole(db);
  const transfers = await Transfers.begin(db, old);
  await succeed(cluster, 'checkpoint', 'level-4', '--all');

  for (const node of cluster.nodes) {
    await node.stop();
    node.spawn = spawnPresent;
    await node.start();
    await untilWhole(db);
  }
  await succeed(cluster, 'upgrade', '--finish');
  const untilDeciders = () =>
    eventually('all nodes use the deciders', async () =>
      (await db.status()).every(({ membership }) => membership?.deciders),
    );
  await untilDeciders();
  await succeed(cluster, 'checkpoint', 'level-5', '--all');

  const losses = {
    n1: () => succeed(cluster, 'restore', '--node', 'n1', '--from', 'level-4'),
    n2: () => succeed(cluster, 'restore', '--node', 'n2', '--from', 'level-5'),
    n3: () => rmSync(path.join(cluster.dataDirectory, 'n3'), { recursive: true }),
  };
  await transfers.underDtpAlone(async () => {
    for (const [id, lose] of Object.entries(losses)) {
      await cluster.node(id).kill();
      await lose();
      await cluster.node(id).start();
      await db.changeMembers({ placement: 'ring', weights: { [id]: 2 } });
      await untilInPlace(db, ids, 3);
      await untilDeciders();
    }
  });
  for (const client of [db, old]) {
    const weights = (await client.members()).view.members.map(({ weight }) => weight);
    expect(weights).toEqual([2, 2, 2, 1, 1]);
  }
  await transfers.check(db);
});
