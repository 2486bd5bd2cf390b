/**
 * A replica that is out of sync for some of a transaction's partitions gives a partial vote: an OK that counts only in
 * its other groups (docs/how-it-works.md, "Partial votes").
 */
import { addNames, namesOf } from '../../client/wire/messages/fields.ts';
import type { Promised, VoteMessage } from '../../client/wire/messages/messages.ts';
import type { Group, Groups } from '../membership/topology.ts';
import type { Level } from './flow-level.ts';

/** The names of the groups in which an OK vote counts; undefined if it counts in all groups of its replica. */
export type OnlyIn = readonly string[] | undefined;

/** An older program would count a partial vote in every group, whether it came from a peer or from its own journal. */
const levelOfPartialVotes = 5;

const nameOf = ({ members }: Group): string => members.join(' ');

export function countsIn(onlyIn: OnlyIn, group: Group): boolean {
  return onlyIn === undefined || onlyIn.includes(nameOf(group));
}

/** Where this replica's vote on these partitions may count. */
export function groupsInSync(
  partitions: readonly number[],
  groups: Groups,
  syncState: { isInSync(partition: number): boolean },
): OnlyIn {
  if (partitions.every((partition) => !groups.isMine(partition) || syncState.isInSync(partition))) return undefined;
  const own = partitions.filter((partition) => groups.isMine(partition));
  const outOfSync = groups.groupsOf(own.filter((partition) => !syncState.isInSync(partition)));
  return groups
    .groupsOf(own)
    .filter((group) => !outOfSync.includes(group))
    .map(nameOf);
}

export function mayVoteOk(onlyIn: OnlyIn, levels: Level | undefined): boolean {
  return onlyIn === undefined || (onlyIn.length > 0 && (levels?.current ?? 0) >= levelOfPartialVotes);
}

export function withOnlyIn<M extends VoteMessage | Promised>(message: M, onlyIn: OnlyIn): M {
  return onlyIn === undefined ? message : addNames(message, { onlyIn });
}

/** A malformed list counts in no group. */
export function onlyInOf(message: VoteMessage | Promised): OnlyIn {
  const { onlyIn } = namesOf(message);
  if (onlyIn === undefined) return undefined;
  return Array.isArray(onlyIn) ? onlyIn.filter((name): name is string => typeof name === 'string') : [];
}
