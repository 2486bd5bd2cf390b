/**
 * The placement while members are out. The *home* placement is the one that the operator chose, with all members. In each
 * group of a member that is out, a *stand-in* takes its place and nothing else changes. So only lost replicas are copied,
 * and a member that returns gets exactly its former share. A member that cannot copy a partition gets a stand-in too.
 */
import { without } from '../without.ts';
import { groupsIn, listOf, shapeOf, type FullMember, type FullView, type Goal } from './full-view.ts';
import { Spread } from './domains.ts';
import type { Member } from './view.ts';

type Ids = readonly string[];

export function homeOf(view: FullView): Goal {
  const shape = shapeOf(view);
  return { ...shape, replicas: view.home ?? view.change?.to.replicas ?? listOf(shape.members, groupsIn(view)) };
}

/** The view stores the home placement only while its goal may differ from it. */
export function withHome(view: FullView, home: Goal): FullView {
  const hasStandIns = view.change !== null && view.change.to !== home;
  const isNeeded = hasStandIns || view.members.some(({ state, out }) => state === 'in' && out !== undefined);
  return isNeeded ? { ...view, home: home.replicas } : without(view, 'home');
}

export interface Receivers {
  /** How many partitions a member can take that it does not have yet. */
  readonly roomOf: (id: string) => number;
  /** Whether a member's copy of a partition could not finish now. */
  readonly isStuck: (id: string, partition: number) => boolean;
  /** Being stuck outweighs the failure domains. False at first, because a starting member is stuck until its links are up. */
  readonly isLasting: boolean;
  /** Whether a member that is not out needs a stand-in for this partition. */
  readonly needsStandIn: (id: string, partition: number) => boolean;
  /** Whether a member that is being evacuated has the partition, or its replacement has not settled. */
  readonly hasLostReplica: (partition: number) => boolean;
  /** A partition for which no member has room keeps its plan, instead of failing the whole goal. */
  readonly mayWait: boolean;
}

const unhindered: Receivers = {
  roomOf: () => Infinity,
  isStuck: () => false,
  isLasting: true,
  needsStandIn: () => false,
  hasLostReplica: () => false,
  mayWait: false,
};

/** Returns `home` itself if it needs no stand-in, and null if some partition finds none. */
export function withStandIns(view: FullView, home: Goal, receivers: Partial<Receivers> = {}): Goal | null {
  return new StandIns(view, home, { ...unhindered, ...receivers }).goal();
}

interface Counts {
  load: number;
  room: number;
}

class StandIns {
  readonly #home: Goal;
  readonly #receivers: Receivers;
  readonly #out: ReadonlyMap<string, FullMember['out']>;
  readonly #current: readonly Ids[];
  readonly #planned: readonly Ids[];
  readonly #spread: Spread;
  readonly #counts: ReadonlyMap<string, Counts>;

  constructor(view: FullView, home: Goal, receivers: Receivers) {
    this.#home = home;
    this.#receivers = receivers;
    this.#out = new Map(view.members.map(({ id, out }) => [id, out]));
    this.#current = groupsIn(view);
    this.#planned = groupsIn(view.change?.to ?? view);
    this.#spread = new Spread(home.members);
    this.#counts = new Map(home.members.map(({ id }) => [id, { load: 0, room: receivers.roomOf(id) }]));
  }

  goal(): Goal | null {
    const home = this.#home;
    const wanted = groupsIn(home);
    const groups = wanted.map((group, partition) => group.filter((id) => this.#mayStay(id, partition)));
    groups.forEach((group, partition) => group.forEach((id) => this.#assign(id, partition)));
    for (const partition of interleaved(groups)) {
      const group = groups[partition] as string[];
      while (group.length < home.replicationFactor) {
        const standIn = this.#bestFor(group, partition) ?? this.#waitingIn(group, partition);
        if (standIn === undefined) return null;
        group.push(standIn);
        this.#assign(standIn, partition);
      }
      for (const id of wanted[partition] as Ids)
        if (group.includes(id) && this.#receivers.needsStandIn(id, partition)) this.#bypass(id, group, partition);
    }
    const isHome = groups.every((group, partition) => group.every((id, at) => wanted[partition]?.[at] === id));
    return isHome ? home : { ...home, replicas: listOf(home.members, groups) };
  }

  /** Unless a replica is lost, the group must stay as well separated as the operator planned, or as an earlier bypass left it. */
  #bypass(id: string, group: string[], partition: number): void {
    const rest = group.filter((each) => each !== id);
    const standIn = this.#bestFor(rest, partition, id);
    if (standIn === undefined || this.#receivers.isStuck(standIn, partition)) return;
    const planned = this.#planned[partition] as Ids;
    const accepted = Math.max(
      this.#spread.overlapOf(group),
      planned.includes(id) ? 0 : this.#spread.overlapOf(planned),
    );
    const isLessSeparated = this.#spread.overlapOf([...rest, standIn]) > accepted;
    if (isLessSeparated && !this.#receivers.hasLostReplica(partition)) return;
    group.splice(0, group.length, ...rest, standIn);
    this.#assign(standIn, partition);
  }

  /** A copy that can finish matters most, then the failure domains, then a copy that has begun, then an even load. */
  #bestFor(group: Ids, partition: number, except?: string): string | undefined {
    const { isStuck, isLasting } = this.#receivers;
    const stuck = ({ id }: Member): number => Number(isStuck(id, partition));
    const overlap = ({ id }: Member): number => this.#spread.addedBy(id, group);
    const work = ({ id }: Member): number =>
      this.#holds(id, partition) ? 0 : this.#planned[partition]?.includes(id) ? 1 : 2;
    const load = ({ id, weight }: Member): number => this.#countsOf(id).load / weight;
    const compare = (a: Member, b: Member): number =>
      (isLasting ? stuck(a) - stuck(b) : 0) ||
      overlap(a) - overlap(b) ||
      stuck(a) - stuck(b) ||
      work(a) - work(b) ||
      load(a) - load(b);
    let best: Member | undefined;
    for (const each of this.#home.members) {
      const { id } = each;
      if (id === except || group.includes(id) || !this.#mayStay(id, partition)) continue;
      if (this.#countsOf(id).room < 1 && !this.#holds(id, partition)) continue;
      if (!best || compare(each, best) < 0) best = each;
    }
    return best?.id;
  }

  /** The receiver that was planned, or else the member that is out and still has the partition. */
  #waitingIn(group: Ids, partition: number): string | undefined {
    if (!this.#receivers.mayWait) return undefined;
    const planned = (this.#planned[partition] as Ids).filter((id) => this.#mayStay(id, partition));
    return [...planned, ...(this.#current[partition] as Ids)].find((id) => this.#counts.has(id) && !group.includes(id));
  }

  #holds(id: string, partition: number): boolean {
    return (this.#current[partition] as Ids).includes(id);
  }

  #mayStay(id: string, partition: number): boolean {
    const out = this.#out.get(id);
    return out === undefined || (out === 'paused' && this.#holds(id, partition));
  }

  #countsOf(id: string): Counts {
    return this.#counts.get(id) as Counts;
  }

  #assign(id: string, partition: number): void {
    this.#countsOf(id).load++;
    if (!this.#holds(id, partition)) this.#countsOf(id).room--;
  }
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
