/** What a cluster must reach by itself while some machines stay lost: all replicas on the others, and no state kept for the lost. */
import { domainKinds, domainOf } from '../../client/wire/placement/domains.ts';
import { groupsIn, type FullMember, type FullView } from '../../client/wire/placement/full-view.ts';
import type { SimCluster } from './cluster.ts';

interface Status {
  readonly epoch: number;
  readonly founded: boolean;
  readonly doubtful: unknown;
  readonly healing: unknown;
  readonly membership: { readonly waitsFor: readonly string[] };
  readonly transactions: { readonly undecided: number; readonly unacknowledged: number };
  readonly tombstones: { readonly kept: number };
}

/** With longer intervals, a run does not wait for the collection of tombstones. */
const collectionMsMax = 1_000;

/** Null if the cluster is fully replicated, or cannot be. */
export function unreplicated({ roster: { view, switchedOff }, ids, nodes, config }: SimCluster): string | null {
  const lost = ids.filter((id) => switchedOff.has(id));
  if (lost.length === 0 || !isPossible(view, lost)) return null;
  const live = ids.filter((id) => !lost.includes(id));
  const statuses = new Map(live.map((id) => [id, nodes.get(id)?.status as Status | undefined]));
  // A cluster is not founded until all its first members have met.
  if (view.needed === 1 && [...statuses.values()].some((status) => status?.founded === false)) return null;
  const said = (): string =>
    JSON.stringify([...statuses].map(([id, status]) => [id, status?.healing, status?.membership.waitsFor]));
  const isWhole = (group: readonly string[]): boolean =>
    group.length === view.replicationFactor && group.every((id) => live.includes(id));
  if (!groupsIn(view).every(isWhole)) return `partitions lack replicas in epoch ${view.epoch}: ${said()}`;
  if (view.change !== null || view.moves.length > 0) return `epoch ${view.needed} is not cleaned up: ${said()}`;
  const isCollected = Math.max(config.timing.tombstoneCollectionIntervalMs, config.history.windowMs) <= collectionMsMax;
  for (const [id, status] of statuses) {
    if (status?.epoch !== view.epoch || status.doubtful !== null) return `${id} is not in sync in epoch ${view.epoch}`;
    if (status.transactions.undecided + status.transactions.unacknowledged > 0) return `${id} has open transactions`;
    if (isCollected && status.tombstones.kept > 0) return `${id} keeps ${status.tombstones.kept} tombstones`;
  }
  return null;
}

/** The faults leave every group a majority, so only the members that are left decide this. */
function isPossible({ members, replicationFactor }: FullView, lost: readonly string[]): boolean {
  const present = members.filter(({ state }) => state !== 'dead');
  const isInOutage = (member: FullMember): boolean =>
    domainKinds.some((kind) => {
      const name = domainOf(kind, member);
      const within = present.filter((other) => domainOf(kind, other) === name);
      return kind !== 'machine' && name !== null && within.length > 1 && within.every(({ id }) => lost.includes(id));
    });
  // An operator's join waits for its node.
  if (present.some(isInOutage) || present.some(({ id, state }) => state === 'joining' && lost.includes(id)))
    return false;
  return present.filter(({ id, state }) => state !== 'leaving' && !lost.includes(id)).length >= replicationFactor;
}
