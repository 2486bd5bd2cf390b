import { expect, it, vi } from 'vitest';
import { fullViewOf } from '../../../client/wire/placement/full-view.ts';
import { PlacementAgreement } from '../../../node/membership/placement-agreement.ts';
import { Topology } from '../../../node/membership/topology.ts';
import { Replica } from '../commit/replica.ts';
import { viewOf } from '../commit/topologies.ts';

const ring = viewOf(4);
const { replicas } = fullViewOf(ring);
const partitions = Array.from({ length: ring.partitions }, (_, partition) => partition);

it('a node on the ring that lost its data adopts a stored placement, but not a proposal', () => {
  const { topology, store } = Replica.open(new Topology(ring, 'n1'));
  store.syncState.markOutOfSync(partitions, 'its disk is new');
  const giveWay = vi.fn();
  const agreement = new PlacementAgreement({ topology, store, giveWay });
  agreement.meet('n2', { ...ring, replicas, isProposed: true });
  agreement.meet('n3', { ...ring, replicas });
  expect(giveWay.mock.calls).toEqual([['n3', replicas]]);
});

it('a node that adopts a placement is out of sync in every partition', () => {
  const { store } = Replica.open(new Topology(ring, 'n1'));
  store.placement.takeOver(replicas, () => {});
  expect(partitions.filter((partition) => store.syncState.isInSync(partition))).toEqual([]);
});
