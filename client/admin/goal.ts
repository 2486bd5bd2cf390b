/**
 * Computes the target placement for a new cluster shape. The proposing client does this, to keep the work off the
 * nodes.
 */
import { ringOverRegions } from '../wire/placement/placement.ts';
import { needsSpread } from '../wire/placement/domains.ts';
import { arcsOf, hasEqualWeights } from '../wire/placement/circle.ts';
import {
  fullViewOf,
  groupsIn,
  listOf,
  movesTo,
  type FullView,
  type Goal,
  type Shape,
} from '../wire/placement/full-view.ts';
import type { Member } from '../wire/placement/view.ts';
import { Assignment } from './membership/goal-assignment.ts';
import { circleFor } from './membership/goal-circle.ts';

/**
 * A new group in a large chain takes partitions from groups that share no member with it, so all their replicas move.
 * With three replicas, exactly equal shares would copy 5/3 of the minimum. Groups may therefore deviate from their
 * share, by the first of these fractions that is sufficient.
 */
const tolerances = [0, 0.025, 0.05, 0.075, 0.1, 0.125, 0.15];
const movesPerLeastMax = 1.5;

/**
 * The goal uses the ring if weights or failure domains rule out a chain, or if every node stores every partition. `shape` must be
 * valid.
 */
export function goalFor(view: FullView, shape: Shape): Goal {
  const { members, replicationFactor, placement } = shape;
  const circle =
    placement === 'chain' && replicationFactor < members.length && hasEqualWeights(members)
      ? circleFor(view, shape)
      : null;
  if (circle !== null) return chainGoal(view, shape, circle);
  const ring = { epoch: 1, cluster: view.cluster, partitions: view.partitions, replicationFactor, members };
  const replicas = needsSpread(members) ? listOf(members, ringOverRegions(ring)) : fullViewOf(ring).replicas;
  return { members, replicationFactor, placement: 'ring', replicas };
}

function chainGoal(view: FullView, shape: Shape, circle: readonly Member[]): Goal {
  const { members, replicationFactor } = shape;
  const assignment = new Assignment(
    groupsIn(view),
    arcsOf(circle, replicationFactor).map((arc) => arc.map(({ id }) => id)),
  );
  const budget = movesPerLeastMax * leastCopies(view, shape);
  // An abort should not move more replicas than the change has moved so far.
  const isReturn = view.change !== null && isSameShape(view.change.from, shape);
  const copiesMax = isReturn ? view.change.moves - movesTo(view.change.to, view) : budget;
  let best = assignment.within(0);
  for (const tolerance of view.placement === 'chain' || isReturn ? tolerances.slice(1) : []) {
    if (best.copies <= copiesMax) break;
    const next = assignment.within(tolerance);
    if (next.copies < best.copies) best = next;
  }
  return { members, replicationFactor, placement: 'chain', replicas: listOf(members, best.groups) };
}

/**
 * A lower bound on the replicas to copy: the fair shares of the joining nodes, or the replicas that the remaining nodes
 * lack.
 */
export function leastCopies(view: FullView, { members, replicationFactor }: Shape): number {
  const held = replicasByNode(groupsIn(view));
  const total = view.partitions * replicationFactor;
  const sum = (of: (member: Member) => number): number => members.reduce((all, member) => all + of(member), 0);
  const perWeight = total / sum(({ weight }) => weight);
  const shares = sum(({ id, weight }) => (held.has(id) ? 0 : Math.min(view.partitions, weight * perWeight)));
  return Math.max(shares, total - sum(({ id }) => held.get(id) ?? 0));
}

export function replicasByNode(groups: readonly (readonly string[])[]): Map<string, number> {
  const counts = new Map<string, number>();
  for (const group of groups) for (const id of group) counts.set(id, (counts.get(id) ?? 0) + 1);
  return counts;
}

/** Ignores addresses. */
export function isSameShape(a: Shape, b: Shape): boolean {
  const text = ({ members, replicationFactor, placement }: Shape): string =>
    JSON.stringify([
      replicationFactor,
      placement,
      members.map(({ id, weight, zone, region, machine }) => [id, weight, zone, region, machine]),
    ]);
  return text(a) === text(b);
}
