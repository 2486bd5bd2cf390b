/**
 * Selects the partitions that choose the successor of a view. Any selection is safe, because the view stores it. A good
 * one keeps its majority when a replica group is lost.
 */
import { pack, unpack } from 'msgpackr';
import type { Version } from '../../client/wire/messages/transaction.ts';
import { machineOf } from '../../client/wire/placement/domains.ts';
import { groupsIn, isServing, viewKey, type FullView } from '../../client/wire/placement/full-view.ts';
import { partitionOf } from '../../client/wire/placement/placement.ts';
import type { View } from '../../client/wire/placement/view.ts';

type Ids = readonly string[];

export const levelOfDeciders = 5;

/** Three neighbours in a chain break three groups. */
const decidersMax = 7;

/** The deciders of the last view that was written to the view's key, and the version of that view. */
export type FirstDeciders = readonly [version: Version, deciders: readonly number[]];

export const encodeFirstDeciders = (first: FirstDeciders): Uint8Array => new Uint8Array(pack(first));
export const decodeFirstDeciders = (bytes: Uint8Array): FirstDeciders => unpack(bytes) as FirstDeciders;

/** In a smaller cluster, nothing can be healed once a group has lost its majority. */
export function needsDeciders({ members, replicationFactor }: View): boolean {
  return replicationFactor >= 3 && members.length >= replicationFactor + 2;
}

/** An odd number of partitions, from the groups that survive the most failures and overlap the least. */
export function decidersFor(view: FullView, isHealthy: (id: string) => boolean = () => true): number[] {
  // A single replica forgets its register if it is restored. `mayBeBehind` guards against that for this partition only.
  const mayForget = groupsIn(view).some(({ length }) => length === 1);
  if (!needsDeciders(view) || mayForget) return [partitionOf(viewKey, view.partitions)];
  const machines = new Map(view.members.map((member) => [member.id, machineOf(member)]));
  // A shared pair of members or machines breaks both groups, so it weighs more than two single ones.
  const overlapOf = (one: Ids, other: Ids): number =>
    one.filter((id) => other.includes(id)).length ** 2 +
    one.filter((id) => other.some((each) => machines.get(each) === machines.get(id))).length ** 2;
  const left = safestGroups(view, isHealthy).map((candidate) => ({ ...candidate, overlap: 0 }));
  const count = Math.min(decidersMax, left.length - 1 + (left.length % 2));
  return Array.from({ length: count }, () => {
    const best = left.reduce((least, each) => (each.overlap < least.overlap ? each : least));
    left.splice(left.indexOf(best), 1);
    for (const each of left) each.overlap += overlapOf(each.group, best.group);
    return best.partition;
  });
}

interface Candidate {
  readonly partition: number;
  readonly group: Ids;
}

/** The distinct groups that can spare a replica; failing that, those that come closest. */
function safestGroups(view: FullView, isHealthy: (id: string) => boolean): Candidate[] {
  // A view without moves may stay for years, so it must not reflect a passing sickness.
  const mayLast = view.change === null && view.moves.length === 0;
  const able = new Set(
    view.members.filter((each) => isServing(each) && (mayLast || isHealthy(each.id))).map(({ id }) => id),
  );
  const arriving = new Map(
    view.moves.filter(({ isSettled }) => !isSettled).map((move) => [move.partition, move.added]),
  );
  const byName = new Map<string, Candidate>();
  let most = -Infinity;
  for (const [partition, group] of groupsIn(view).entries()) {
    const voters = group.filter((id) => able.has(id) && id !== arriving.get(partition)).length;
    const spare = Math.min(1, voters - Math.floor(group.length / 2) - 1);
    if (spare < most) continue;
    if (spare > most) byName.clear();
    most = spare;
    const name = group.toSorted().join();
    if (!byName.has(name)) byName.set(name, { partition, group });
  }
  return [...byName.values()];
}
