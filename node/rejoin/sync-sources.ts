/**
 * The sync sources that a replica needs in order to have every commit of a partition (resync.ts explains the number).
 *
 * A new replica that is replaced before its resync ends never gets in sync, yet its group supplies sources until the
 * partition settles. So a source for an earlier group need only be intact: it has all that it voted for. The older
 * commits and the collection mark come from the *original* group, the one before the first unsettled move.
 */
import type { Group, Topology } from '../membership/topology.ts';
import type { SyncState } from '../store/sync-state.ts';

export function originalGroup(topology: Pick<Topology, 'movesOf' | 'groupOf'>, partition: number): Group {
  return topology.movesOf(partition).find(({ isSettled }) => !isSettled)?.before ?? topology.groupOf(partition);
}

/**
 * The groups before each unsettled move, plus the current group if this node may have forgotten its votes there. A new
 * replica has not voted there, and a replica that stays in sync while another is removed has forgotten nothing.
 */
export function syncSourceGroups(
  topology: Topology,
  syncState: Pick<SyncState, 'isInSync' | 'isArriving'>,
  partition: number,
): Group[] {
  const earlier = topology
    .movesOf(partition)
    .filter(({ isSettled }) => !isSettled)
    .map(({ before }) => before);
  const isNewReplica = syncState.isArriving(partition) && topology.unsettledMoveOf(partition)?.added === topology.self;
  return isNewReplica || syncState.isInSync(partition) ? earlier : [...earlier, topology.groupOf(partition)];
}

export function meetsEveryMajority({ members, majority }: Group, sources: readonly string[]): boolean {
  return members.filter((member) => sources.includes(member)).length >= members.length - majority + 1;
}

/**
 * During a membership change, a node that lost its disk has lost its view too. In a group of even size the sync sources
 * are only half of it, and may all be equally outdated. So a majority must have answered, in sync or not: each of them
 * then has the requester's view, or has sent it a newer one. An intact requester has kept its view, and counts too.
 */
export function knowsView(
  { members, majority }: Group,
  answered: ReadonlySet<string>,
  self: string,
  isIntact: boolean,
): boolean {
  const able = members.filter((member) => isIntact || member !== self);
  return able.filter((member) => member === self || answered.has(member)).length >= Math.min(majority, able.length);
}
