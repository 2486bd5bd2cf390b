/** The circular node order of the `chain` placement, in which each node forms a replica group with its successors. */
import { domainOf, machineOf, membersBy, needsSpread, Spread, zoneOf } from './domains.ts';
import type { Member, View } from './view.ts';

/** A chain requires equal weights: all replicas of a heavy node's partitions would fall on its successors. */
export function hasEqualWeights(members: readonly Member[]): boolean {
  return new Set(members.map(({ weight }) => weight)).size === 1;
}

/** The groups, in the order of their first members. */
export function arcsOf(circle: readonly Member[], size: number): Member[][] {
  const twice = [...circle, ...circle];
  return circle.map((_, first) => twice.slice(first, first + size));
}

/** Counts the groups that are spread over the failure domains less well than they could be. */
export function spreadFaults(circle: readonly Member[], size: number): number {
  if (needsSpread(circle)) {
    const spread = new Spread(circle);
    const least = spread.leastOverlap(size);
    return arcsOf(circle, size).filter((group) => spread.overlapOf(group.map(({ id }) => id)) > least).length;
  }
  // Otherwise only the number of zones counts, so that such clusters keep their placement.
  const zones = zoneCount(circle);
  return zones === circle.length
    ? 0
    : arcsOf(circle, size).filter((group) => zoneCount(group) < Math.min(size, zones)).length;
}

function zoneCount(members: readonly Member[]): number {
  return new Set(members.map(zoneOf)).size;
}

/** Keeps the nodes of one region far apart, within a region those of one zone, and within a zone those of one machine. */
export function circleOf(members: readonly Member[]): Member[] {
  const regions = [...membersBy(members, ({ region }) => region).values()];
  const inZone = (zone: Member[]): Member[] => deal([...membersBy(zone, machineOf).values()]);
  return deal(regions.map((region) => deal([...membersBy(region, zoneOf).values()].map(inZone))));
}

/** Deals the nodes, domain by domain, into as many laps as the largest domain has nodes. */
function deal(domains: readonly Member[][]): Member[] {
  const dealt = domains.toSorted((a, b) => b.length - a.length).flat();
  const laps = Math.max(...domains.map(({ length }) => length));
  return Array.from({ length: laps }, (_, lap) => dealt.filter((_member, i) => i % laps === lap)).flat();
}

export function fitsChain({ members, replicationFactor }: Pick<View, 'members' | 'replicationFactor'>): boolean {
  return hasEqualWeights(members) && spreadFaults(circleOf(members), replicationFactor) === 0;
}

export const adviceToWaiting = 'If no more members will join, dtp change --placement ring gives partitions to all';

/** Why a chain leaves this member out (goal-circle.ts); empty if its failure domains are not the cause. */
export function describeWait(member: Member, members: readonly Member[]): string[] {
  const kind = (['region', 'zone', 'machine'] as const).find((each) => {
    const name = domainOf(each, member);
    const { length } = members.filter((other) => domainOf(each, other) === name);
    return name !== null && length > 1 && length < members.length;
  });
  return kind === undefined
    ? []
    : [`${member.id} waits without partitions until the other ${kind}s have as many members`];
}
