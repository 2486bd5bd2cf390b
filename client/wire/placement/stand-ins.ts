/**
 * The placement while members are out. The *home* placement is the one that the operator chose, with all members. In each
 * group of a member that is out, a *stand-in* takes its place and nothing else changes. So only lost replicas are copied,
 * and a member that returns gets exactly its former share.
 */
import { without } from '../without.ts';
import { groupsIn, listOf, shapeOf, type FullView, type Goal } from './full-view.ts';
import { Spread } from './domains.ts';
import type { Member } from './view.ts';

type Ids = readonly string[];

export function homeOf(view: FullView): Goal {
  const shape = shapeOf(view);
  return { ...shape, replicas: view.home ?? view.change?.to.replicas ?? listOf(shape.members, groupsIn(view)) };
}

/** The view stores the home placement only while its goal may differ from it. */
export function withHome(view: FullView, home: Goal): FullView {
  const isNeeded = view.members.some(({ state, out }) => state === 'in' && out !== undefined);
  return isNeeded ? { ...view, home: home.replicas } : without(view, 'home');
}

/**
 * Returns null if some partition finds no stand-in. `roomOf`: how many partitions a member can take that it does not have
 * yet. `isStuck`: whether its copy of a partition could not finish now. `isLasting`: that has gone on for so long that it
 * outweighs the failure domains. A member that has just started is stuck until all its links are up.
 */
export function withStandIns(
  view: FullView,
  home: Goal,
  roomOf: (id: string) => number = () => Infinity,
  isStuck: (id: string, partition: number) => boolean = () => false,
  isLasting = true,
): Goal | null {
  const out = new Map(view.members.flatMap(({ id, out: phase }) => (phase === undefined ? [] : [[id, phase]])));
  if (out.size === 0) return home;
  const current = groupsIn(view);
  const planned = groupsIn(view.change?.to ?? view);
  const spread = new Spread(home.members);
  const holds = (id: string, partition: number): boolean => (current[partition] as Ids).includes(id);
  const mayStay = (id: string, partition: number): boolean =>
    !out.has(id) || (out.get(id) === 'paused' && holds(id, partition));
  const counts = new Map(home.members.map(({ id }) => [id, { load: 0, room: roomOf(id) }]));
  const countsOf = (id: string): { load: number; room: number } => counts.get(id) ?? { load: 0, room: 0 };
  const assign = (id: string, partition: number): void => {
    countsOf(id).load++;
    if (!holds(id, partition)) countsOf(id).room--;
  };

  /** A copy that can finish matters most, then the failure domains, then a copy that has begun, then an even load. */
  const bestFor = (group: Ids, partition: number): Member | undefined => {
    const stuck = ({ id }: Member): number => Number(isStuck(id, partition));
    const overlap = ({ id }: Member): number => spread.addedBy(id, group);
    const work = ({ id }: Member): number => (holds(id, partition) ? 0 : planned[partition]?.includes(id) ? 1 : 2);
    const load = ({ id, weight }: Member): number => countsOf(id).load / weight;
    const compare = (a: Member, b: Member): number =>
      (isLasting ? stuck(a) - stuck(b) : 0) ||
      overlap(a) - overlap(b) ||
      stuck(a) - stuck(b) ||
      work(a) - work(b) ||
      load(a) - load(b);
    let best: Member | undefined;
    for (const each of home.members) {
      const { id } = each;
      if (group.includes(id) || !mayStay(id, partition) || (countsOf(id).room < 1 && !holds(id, partition))) continue;
      if (!best || compare(each, best) < 0) best = each;
    }
    return best;
  };

  const groups = groupsIn(home).map((group, partition) => group.filter((id) => mayStay(id, partition)));
  groups.forEach((group, partition) => group.forEach((id) => assign(id, partition)));
  for (const partition of interleaved(groups)) {
    const group = groups[partition] as string[];
    while (group.length < home.replicationFactor) {
      const standIn = bestFor(group, partition);
      if (standIn === undefined) return null;
      group.push(standIn.id);
      assign(standIn.id, partition);
    }
  }
  return { ...home, replicas: listOf(home.members, groups) };
}

/** The partitions, taking one of each group in turn. Otherwise the first group would use up stand-ins that a later one needs. */
function interleaved(groups: readonly Ids[]): number[] {
  const seen = new Map<string, number>();
  const turns = groups.map((group) => {
    const name = group.join();
    const turn = seen.get(name) ?? 0;
    seen.set(name, turn + 1);
    return turn;
  });
  return [...groups.keys()].sort((a, b) => (turns[a] as number) - (turns[b] as number));
}
