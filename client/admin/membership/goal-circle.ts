/**
 * Computes the circular node order of a chain after a change. Neighbours stay adjacent, so most groups are unchanged.
 */
import { domainKinds, domainOf, sharesMachines, Spread } from '../../wire/placement/domains.ts';
import { circleOf, spreadFaults } from '../../wire/placement/circle.ts';
import { groupsIn, type FullView, type Shape } from '../../wire/placement/full-view.ts';
import { homeOf } from '../../wire/placement/stand-ins.ts';
import type { Member, PlacementKind } from '../../wire/placement/view.ts';

/**
 * Returns null if no order is found that keeps the replicas of each group in distinct failure domains.
 *
 * Zones and machines grow one at a time, and a chain needs them to be of similar size. So a new member that fits nowhere is left
 * out until its partners have joined. Turning to the ring instead would reassign all partitions, and multiply the groups.
 */
export function circleFor(view: FullView, shape: Shape): Member[] | null {
  const { members, replicationFactor } = shape;
  const whole = circleOfAll(view, shape);
  // Three nodes that get a fourth have no chain to lose, and may never get a sixth.
  const mayWait = view.placement === 'chain' || sharesMachines(members);
  if (whole !== null || !mayWait) return whole;
  const holders = new Set(groupsIn(homeOf(view)).flat());
  const spread = new Spread(members);
  const crowdingOf = ({ id }: Member): number =>
    spread.addedBy(
      id,
      members.map((member) => member.id),
    );
  const waiting = members
    .filter(({ id }) => !holders.has(id))
    .sort((a, b) => crowdingOf(a) - crowdingOf(b))
    .at(-1);
  const rest = members.filter((member) => member !== waiting);
  if (waiting === undefined || rest.length < replicationFactor) return null;
  const isAsSafe = new Spread(rest).leastOverlap(replicationFactor) === spread.leastOverlap(replicationFactor);
  return isAsSafe ? circleFor(view, { ...shape, members: rest }) : null;
}

function circleOfAll(view: FullView, { members, replicationFactor }: Shape): Member[] | null {
  const shared = new SharedPartitions(groupsBeforeChange(view), view.placement);
  const hasGoal = view.change !== null || view.home !== undefined;
  const before = (
    hasGoal && view.placement === 'chain' ? new SharedPartitions(groupsIn(homeOf(view)), 'chain') : shared
  ).circle();
  const joiningNodes = members.filter(({ id }) => !before.includes(id));
  // A joining node that takes a leaving node's position inherits its partitions, and nothing else moves.
  const replacementOf = (id: string): Member[] => {
    const leaving = view.members.find((member) => member.id === id) as Member;
    const kinds = domainKinds.filter(
      (kind) => kind !== 'machine' || members.some((each) => each.machine === leaving.machine),
    );
    const replacement = joiningNodes.findIndex((joining) =>
      kinds.every((kind) => domainOf(kind, joining) === domainOf(kind, leaving)),
    );
    return replacement < 0 ? [] : joiningNodes.splice(replacement, 1);
  };
  const staying = before.flatMap((id) => members.find((member) => member.id === id) ?? replacementOf(id));
  const grown = joiningNodes.reduce(
    (circle, joining) => withJoiningNode(circle, joining, shared, replicationFactor),
    staying,
  );
  return [grown, circleOf(members)].find((circle) => spreadFaults(circle, replicationFactor) === 0) ?? null;
}

/** Undoes the moves that the view still records, so that an abort returns to the original order. */
function groupsBeforeChange(view: FullView): (readonly string[])[] {
  const groups = groupsIn(view);
  for (const { partition, added, removed } of view.moves
    .filter(({ epoch }) => view.change !== null && epoch > view.proposedAt)
    .reverse()) {
    groups[partition] = [
      ...(groups[partition] ?? []).filter((id) => id !== added),
      ...(removed === null ? [] : [removed]),
    ];
  }
  return groups;
}

/**
 * Inserts a node at the best position: fewest badly spread groups, then beside nodes that it still shares partitions with,
 * then where there is most load to take over.
 */
function withJoiningNode(circle: readonly Member[], joining: Member, shared: SharedPartitions, size: number): Member[] {
  const gaps = circle.map(({ id: left }, position) => {
    const { id: right } = circle[(position + 1) % circle.length] as Member;
    const grown = circle.toSpliced(position + 1, 0, joining);
    const own = shared.between(left, joining.id) + shared.between(joining.id, right);
    return { grown, faults: spreadFaults(grown, size), own, load: shared.between(left, right) };
  });
  return gaps.sort((a, b) => a.faults - b.faults || b.own - a.own || b.load - a.load)[0]?.grown ?? [joining];
}

/**
 * Counts the partitions that each pair of nodes shares. A view does not store its order, but neighbours share the most.
 */
class SharedPartitions {
  readonly #shared = new Map<string, Map<string, number>>();

  constructor(groups: readonly (readonly string[])[], placement: PlacementKind) {
    for (const group of groups) {
      for (const from of group) {
        const row = this.#shared.get(from) ?? new Map<string, number>();
        this.#shared.set(from, row);
        // The edge from a group's first node to its second counts twice, which preserves the direction and so the
        // coordinators.
        const next = placement === 'chain' && from === group[0] ? group[1] : undefined;
        for (const to of group) row.set(to, (row.get(to) ?? 0) + (to === next ? 2 : 1));
      }
    }
  }

  between(from: string, to: string): number {
    return this.#shared.get(from)?.get(to) ?? 0;
  }

  /** Reconstructs the order of all nodes that store a partition. */
  circle(): string[] {
    const left = [...this.#shared.keys()].sort();
    const circle: string[] = [];
    while (left.length > 0) {
      const last = left.shift() as string;
      circle.push(last);
      left.sort((a, b) => this.between(last, b) - this.between(last, a));
    }
    return circle;
  }
}
