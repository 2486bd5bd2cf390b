/** How far the goal of a view falls short of the one that members without obstacles would allow. */
import { Spread } from '../../client/wire/placement/domains.ts';
import { groupsIn, type FullView, type Goal } from '../../client/wire/placement/full-view.ts';
import { homeOf, withStandIns } from '../../client/wire/placement/stand-ins.ts';

type Placed = Pick<Goal, 'members' | 'replicas'>;

const goalOf = (view: FullView): Placed => view.change?.to ?? view;

/** By member that is not out, the partitions of its home placement that the goal gives to a stand-in. */
export function withheldIn(view: FullView, goal: Placed = goalOf(view)): Map<string, number[]> {
  if (view.home === undefined) return new Map();
  const withheld = new Map(view.members.filter(({ out }) => out === undefined).map(({ id }) => [id, [] as number[]]));
  const groups = groupsIn(goal);
  for (const [partition, group] of groupsIn(homeOf(view)).entries())
    for (const id of group) if (!groups[partition]?.includes(id)) withheld.get(id)?.push(partition);
  return withheld;
}

/** The worst first: replicas that stay on evacuated members, shared failure domains, and withheld partitions. */
function costsOf(view: FullView, goal: Placed): number[] {
  const evacuating = view.members.filter(({ out }) => out === 'evacuating').map(({ id }) => id);
  const spread = new Spread(view.members);
  const groups = groupsIn(goal);
  return [
    groups.flat().filter((id) => evacuating.includes(id)).length,
    groups.reduce((sum, group) => sum + spread.overlapOf(group), 0),
    [...withheldIn(view, goal).values()].flat().length,
  ];
}

export function improves(goal: Placed, view: FullView): boolean {
  const before = costsOf(view, goalOf(view));
  const differences = costsOf(view, goal).map((cost, at) => cost - (before[at] as number));
  return (differences.find((difference) => difference !== 0) ?? 0) < 0;
}

export function hasCompromises(view: FullView): boolean {
  const ideal = view.home === undefined ? null : withStandIns(view, homeOf(view));
  return ideal !== null && improves(ideal, view);
}
