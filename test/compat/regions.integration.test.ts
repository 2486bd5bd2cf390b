/** Regions beside the code of 0.3.0. */
import { readFileSync } from 'node:fs';
import fc from 'fast-check';
import { expect, it } from 'vitest';
import * as plans from '../../client/admin/change-plan.ts';
import * as client from '../../client/index.ts';
import * as placements from '../../client/wire/placement/placement.ts';
import * as viewCheck from '../../client/wire/placement/view-check.ts';
import type { View } from '../../client/wire/placement/view.ts';
import * as chain from '../../node/membership/chain.ts';
import { untilWhole, useClusters } from '../cluster/harness.ts';
import { Machine } from '../cluster/members/machines.ts';
import { founded, views } from '../unit/regions/layouts.ts';
import { load, released, thirdRelease } from './released.ts';

const makeCluster = useClusters();
const old = async <Module>(file: string): Promise<Module> => load<Module>(await released(thirdRelease), file);
const routesOf = (placement: placements.Placement): unknown[] =>
  Array.from({ length: placement.view.partitions }, (_, at) => [placement.groupOf(at), placement.coordinatorsOf(at)]);

it('without regions, new clusters and changes have the placement of 0.3.0', async () => {
  const { chainOf } = await old<typeof chain>('node/membership/chain.js');
  const { planFor } = await old<typeof plans>('client/admin/change-plan.js');
  const join = [{ id: 'x', url: 'ws://x:1', zone: 'a' }];
  const requests = [{ join }, { join, drain: ['n2'] }, { drain: ['n3'] }, { replicas: 3 }, { zones: { n1: 'b' } }];
  const property = fc.property(views(['']), fc.constantFrom(...requests), (view, request) => {
    expect(chain.firstListOf(view)).toStrictEqual(chainOf(view));
    const full = founded(view);
    expect(plans.planFor(full, request).proposal).toStrictEqual(planFor(full, request).proposal);
  });
  fc.assert(property, { seed: 54, numRuns: 80 });
});

it('0.3.0 derives the same routes from the first view, with or without regions', async () => {
  const { Placement } = await old<typeof placements>('client/wire/placement/placement.js');
  const { validateView } = await old<typeof viewCheck>('client/wire/placement/view-check.js');
  const property = fc.property(views(['', 'eu', 'us']), (written) => {
    const view = chain.withFirstList(written, chain.firstListOf(written));
    const ours = new placements.Placement(viewCheck.validateView(view) as View);
    expect(routesOf(new Placement(validateView(view) as View))).toEqual(routesOf(ours));
  });
  fc.assert(property, { seed: 54, numRuns: 60 });
});

it('real nodes with regions serve a client of 0.3.0, which cannot remove the regions', async () => {
  const cluster = await makeCluster({ nodes: 4 });
  const nodes = cluster.nodes.map(({ id, url }, at) => ({ id, url, region: ['eu', 'EU', 'us', 'asia'][at] }));
  cluster.writeConfig({ partitions: 16, nodes });
  await cluster.start();
  await using db = await client.connect({ nodes: cluster.urls, timeoutMs: 60_000 });
  await untilWhole(db);
  const { connect } = await old<typeof client>('client/index.js');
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
