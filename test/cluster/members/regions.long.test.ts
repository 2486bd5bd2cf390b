/** Real nodes with regions are restored, joined, changed and killed beside a client of 0.3.0. */
import { readFileSync } from 'node:fs';
import { expect, it } from 'vitest';
import * as client from '../../../client/index.ts';
import { load, released, thirdRelease } from '../../compat/released.ts';
import { untilWhole, useClusters } from '../harness.ts';
import { Machine } from './machines.ts';

const makeCluster = useClusters();

it('real nodes with regions serve a client of 0.3.0, which cannot remove the regions', async () => {
  const cluster = await makeCluster({ nodes: 4 });
  const nodes = cluster.nodes.map(({ id, url }, at) => ({ id, url, region: ['eu', 'EU', 'us', 'asia'][at] }));
  cluster.writeConfig({ partitions: 16, nodes });
  await cluster.start();
  await using db = await client.connect({ nodes: cluster.urls, timeoutMs: 60_000 });
  await untilWhole(db);
  const { connect } = await load<typeof client>(await released(thirdRelease), 'client/index.js');
  await using before = await connect({ nodes: cluster.urls, timeoutMs: 60_000 });
  const keys = Array.from({ length: 64 }, (_, at) => `key ${at}`);
  await Promise.all(keys.map((key) => before.set(key, key)));
  await expect(before.changeMembers({ weights: { n1: 2 } })).rejects.toThrow('which this client would remove');
  expect((await cluster.dtp('status')).stdout).toMatch(/on the ring[^]*Regions: eu \(n1, n2\)[^]*any one region/);
  const metrics = await (await fetch(`${cluster.node('n2').url.replace('ws', 'http')}/metrics`)).text();
  expect(metrics).toMatch(/^dtp_node_info\S+region="eu"[^]*^dtp_survives_loss\S+kind="region"\S* 1$/m);

  expect(await cluster.dtp('checkpoint', 'point', '--node', 'n2')).toMatchObject({ code: 0 });
  await cluster.node('n2').stop();
  expect(await cluster.dtp('restore', '--node', 'n2', '--from', 'point')).toMatchObject({ code: 0 });
  await cluster.node('n2').start();
  await untilWhole(db);

  await (await Machine.joining(cluster, 'n5', cluster.node('n1'), '--region', 'US')).start();
  await db.waitForChange();
  expect(await cluster.dtp('change', '--region', 'n1,n2=Europe', '--write-config')).toMatchObject({ code: 0 });
  const written = JSON.parse(readFileSync(cluster.configFile, 'utf8')) as { nodes: typeof nodes };
  expect(written.nodes.map(({ region }) => region)).toEqual(['europe', 'europe', 'us', 'asia', 'us']);

  await Promise.all([cluster.node('n1').kill(), cluster.node('n2').kill()]);
  expect(await before.getMany(keys)).toEqual(keys);
  await Promise.all(keys.map((key) => before.delete(key)));
  expect(JSON.parse((await cluster.dtp('status', '--json')).stdout)).toMatchObject({
    survivesZoneLoss: null,
    survivesRegionLoss: false,
    failureDomains: [0, 16, 16].map((partitionsAtRisk) => ({ partitionsAtRisk })),
  });
});
