/** What operators see of an upgrade while a node still runs the first release. */
import { expect, it } from 'vitest';
import * as present from '../../client/index.ts';
import { untilWhole, useClusters, type TestNode } from '../cluster/harness.ts';
import { firstRelease, load, released, whyMissing } from './released.ts';

const makeCluster = useClusters();

/** Built before the test starts, because the build takes longer than the test timeout. */
const missing = whyMissing();
const release = missing === null ? await released() : null;

it(`a node of ${firstRelease} holds the upgrade back, and must be restarted manually`, async ({ skip }) => {
  const old = release ?? skip(String(missing));
  const cluster = await makeCluster();
  const third = cluster.node('n3');
  const spawnPresent = third.spawn;
  third.spawn = (await load<{ spawnNode: TestNode['spawn'] }>(old, 'client/cli/node-process.js')).spawnNode;
  await cluster.start();
  await using db = await present.connect({ nodes: cluster.urls });
  await untilWhole(db);

  const status = await cluster.dtp('status');
  expect(status.stdout).toMatch(/^n3 .* 0\.1\.0 +1$/m);
  expect(status.stdout).toMatch(/^The cluster is at level 1, .* n3, which runs 0\.1\.0/m);
  const finished = await cluster.dtp('upgrade', '--finish');
  expect([finished.code, finished.stdout]).toEqual([
    5,
    expect.stringContaining('Install the newest of these versions on n3'),
  ]);
  const before = (await db.status()).map(({ incarnation }) => incarnation);
  const refused = await cluster.dtp('restart', '--rolling');
  expect([refused.code, refused.stderr]).toEqual([5, expect.stringMatching(/^dtp: Node n3 .*\nNot restarted: /)]);
  expect((await db.status()).map(({ incarnation }) => incarnation)).toEqual(before);

  await third.stop();
  third.spawn = spawnPresent;
  await third.start();
  await untilWhole(db);
  expect((await cluster.dtp('upgrade')).stdout).toContain('the level rises automatically in 2');
  expect(await db.finishUpgrade()).toMatchObject({ level: 7, heldBackBy: [] });
});
