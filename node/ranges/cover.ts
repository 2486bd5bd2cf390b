/** Chooses the replicas to query for a range. */
import type { KeyRange } from '../../client/wire/placement/key-range.ts';
import type { Outbox } from '../membership/outbox.ts';
import type { Group, Topology } from '../membership/topology.ts';

/** By view, the groups of all partitions. */
const allGroups = new WeakMap<object, readonly Group[]>();

export function groupsIn(topology: Topology, { first, end, only }: KeyRange): readonly Group[] {
  if (only !== undefined) return topology.groupsOf([...only.values()]);
  const isAll = end - first === topology.view.partitions;
  const known = isAll ? allGroups.get(topology.view) : undefined;
  if (known !== undefined) return known;
  const groups = new Set<Group>();
  for (let partition = first; partition < end; partition++) groups.add(topology.groupOf(partition));
  if (isAll) allGroups.set(topology.view, [...groups]);
  return [...groups];
}

/**
 * A small set of live nodes, this one first, that contains the wanted number of members of each group where possible.
 */
export function cover(
  { topology, outbox }: { readonly topology: Topology; readonly outbox: Outbox },
  range: KeyRange,
  wanted: (group: Group) => number,
  preferredFor = range.first,
): string[] {
  const groups = groupsIn(topology, range);
  const chosen = groups.some(({ members }) => members.includes(topology.self)) ? [topology.self] : [];
  for (const group of groups) {
    let missing = wanted(group) - group.members.filter((member) => chosen.includes(member)).length;
    const preferred =
      groups.length === 1
        ? topology.preferenceOf(topology.groupOf(preferredFor) === group ? preferredFor : range.first)
        : group.members;
    for (const member of outbox.distances?.nearestFirst(group.members, preferred) ?? preferred) {
      if (!chosen.includes(member) && outbox.isUp(member) && missing-- > 0) chosen.push(member);
    }
  }
  return chosen;
}
