/** A continuous series beside the nodes and commands of 0.3.0. */
import path from 'node:path';
import { expect, it } from 'vitest';
import { open as openEmbedded } from '../../client/index.ts';
import { runDtp, useClusters } from '../cluster/harness.ts';
import { commandOf, released, spawnerOf, thirdRelease } from './released.ts';
import { open } from './stage.ts';

const makeCluster = useClusters();

it('0.3.0 refuses a continuous series of the current level, and its nodes get no continuous backup', async () => {
  const release = await released(thirdRelease);
  const cluster = await makeCluster({ nodes: 1 });
  const db = await openEmbedded(':memory:');
  await db.set('a', 1);
  await db.backup(path.join(cluster.directory, 'series'), { continuous: true, onError: () => {} });
  await db.close();
  cluster.node('n1').spawn = await spawnerOf(release);
  await cluster.start();
  const { stderr } = await runDtp(['restore-cluster', 'series'], cluster.directory, commandOf(release));
  expect(stderr).toContain('format 3');
  expect(await (await open(cluster.urls)).get('a')).toBeUndefined();
  expect((await cluster.dtp('backup', 'other', '--continuous')).stderr).toContain('needs feature level 4');
});
