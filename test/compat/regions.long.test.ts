/** Regions beside the code of 0.3.0. */
import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import * as plans from '../../client/admin/change-plan.ts';
import * as placements from '../../client/wire/placement/placement.ts';
import * as viewCheck from '../../client/wire/placement/view-check.ts';
import type { View } from '../../client/wire/placement/view.ts';
import * as chain from '../../node/membership/chain.ts';
import { founded, views } from '../unit/regions/layouts.ts';
import { load, released, thirdRelease } from './released.ts';

const old = async <Module>(file: string): Promise<Module> => load<Module>(await released(thirdRelease), file);
const routesOf = (placement: placements.Placement): unknown[] =>
  Array.from({ length: placement.view.partitions }, (_, at) => [placement.groupOf(at), placement.coordinatorsOf(at)]);

it('without regions, new clusters and changes have the placement of 0.3.0', async () => {
  const { chainOf } = await old<typeof chain>('node/membership/chain.js');
  const { planFor } = await old<typeof plans>('client/admin/change-plan.js');
  const join = [{ id: 'x', url: 'ws://x:1', zone: 'a' }];
  const requests = [{ join }, { join, drain: ['n2'] }, { drain: ['n3'] }, { replicas: 3 }, { zones: { n1: 'b' } }];
  let waitingJoins = 0;
  const property = fc.property(views(['']), fc.constantFrom(...requests), (view, request) => {
    expect(chain.firstListOf(view)).toStrictEqual(chainOf(view));
    const full = founded(view);
    // A member that would turn a chain into a ring waits for the other zones, unless the ring is asked for.
    const { remarks } = plans.planFor(full, request);
    const waits = full.placement === 'chain' && remarks.some((line) => line.startsWith('x waits without partitions'));
    if (waits) waitingJoins++;
    const ours = plans.planFor(full, waits ? { ...request, placement: 'ring' } : request);
    expect(ours.proposal).toStrictEqual(planFor(full, request).proposal);
  });
  await fc.assert(property, { seed: 54, numRuns: 80 });
  expect(waitingJoins).toBeGreaterThan(0);
});

it('0.3.0 derives the same routes from the first view, with or without regions', async () => {
  const { Placement } = await old<typeof placements>('client/wire/placement/placement.js');
  const { validateView } = await old<typeof viewCheck>('client/wire/placement/view-check.js');
  const property = fc.property(views(['', 'eu', 'us']), (written) => {
    const view = chain.withFirstList(written, chain.firstListOf(written));
    const ours = new placements.Placement(viewCheck.validateView(view) as View);
    expect(routesOf(new Placement(validateView(view) as View))).toEqual(routesOf(ours));
  });
  await fc.assert(property, { seed: 54, numRuns: 60 });
});
