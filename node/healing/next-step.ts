/**
 * The rules of self-healing: a pure function of the view and of the members' health.
 *
 * A step marks members as out or takes them back, and sets the goal that follows (stand-ins.ts). The rebalance coordinator
 * then makes the moves, by rules that are safe for any goal. So a wrong step here costs copies, but cannot lose a commit.
 *
 * A majority suffices to evacuate a member, but all must reach it before it returns. A member that only some reach
 * therefore stays as it is.
 */
import { replicasByNode } from '../../client/admin/goal.ts';
import { domainOf, type DomainKind } from '../../client/wire/placement/domains.ts';
import { groupsIn, isServing, movesTo, shapeOf } from '../../client/wire/placement/full-view.ts';
import type { FullMember, FullView, Goal } from '../../client/wire/placement/full-view.ts';
import { isTooLarge } from '../../client/wire/placement/proposal.ts';
import { homeOf, withHome, withStandIns } from '../../client/wire/placement/stand-ins.ts';
import { without } from '../../client/wire/without.ts';

/** A member's judgement of the others (absences.ts). */
export interface Verdicts {
  readonly lost: readonly string[];
  /** Their evacuation has begun, and should not continue now. */
  readonly suspended: readonly string[];
  readonly back: readonly string[];
}

export interface Health extends Verdicts {
  readonly epoch: number;
  readonly outOfSync: ReadonlySet<number>;
  /** It holds a blocked transaction. */
  readonly hasBlocked: boolean;
  /** It can take partitions: it has bootstrapped, is not in maintenance, and its disk accepts writes. */
  readonly isWritable: boolean;
  /** It is deleting rows of partitions that have moved away. */
  readonly hasLeftovers: boolean;
  readonly dataBytes: number;
  readonly roomBytes: number;
}

/** The recent health of each member that this node reaches. */
export type Healths = ReadonlyMap<string, Health>;

export interface Step {
  readonly next: FullView | null;
  /** By member, why its evacuation or return cannot start. */
  readonly obstacles: ReadonlyMap<string, string>;
}

export function nextStep(view: FullView, healths: Healths, wallMs: number): Step {
  return new Planner(view, healths, wallMs).step();
}

/** The members that have stopped copying for self-healing, because their disks reached the limit. */
export function fullReceivers(view: FullView, healths: Healths): string[] {
  if (view.change?.healing === undefined) return [];
  return [...gainsOf(view, view.change.to).keys()].filter((id) => healths.get(id)?.roomBytes === 0);
}

/** The next view in which other members than `avoided` take over from full receivers; null if none can. */
export function redirected(view: FullView, healths: Healths, avoided: ReadonlySet<string>): FullView | null {
  const full = fullReceivers(view, healths);
  if (full.length === 0) return null;
  const limited = new Map([...healths].map(([id, each]) => [id, avoided.has(id) ? { ...each, roomBytes: 0 } : each]));
  const next = new Planner(view, limited, 0).replan();
  return next !== null && fullReceivers(next, healths).length < full.length ? next : null;
}

/** The mean size of a partition's replica; at least 1. */
export function partitionBytesOf(view: FullView, healths: Healths): number {
  const held = replicasByNode(groupsIn(view));
  let [bytes, replicas] = [0, 0];
  for (const [id, { dataBytes, outOfSync }] of healths) {
    if (!held.has(id) || outOfSync.size > 0) continue;
    bytes += dataBytes;
    replicas += held.get(id) ?? 0;
  }
  return Math.max(1, bytes / Math.max(1, replicas));
}

/** For each member, the number of partitions that the goal gives it and that it lacks. */
export function gainsOf(view: FullView, goal: Goal): Map<string, number> {
  const groups = groupsIn(view);
  return replicasByNode(groupsIn(goal).map((to, partition) => to.filter((id) => !groups[partition]?.includes(id))));
}

export function lackOfMajority(view: FullView, healths: Healths): string | null {
  const { length } = groupsIn(view).filter(
    (group, partition) =>
      2 * group.filter((id) => healths.get(id)?.outOfSync.has(partition) === false).length <= group.length,
  );
  return length === 0 ? null : `${length} of ${view.partitions} partitions have no majority that is in sync`;
}

export const lackOfRoom = (ids: readonly string[]): string =>
  `the disk of ${ids.join(', ')} would be fuller than healing.diskPercentMax allows (80% by default)`;

class Planner {
  readonly #view: FullView;
  readonly #healths: Healths;
  readonly #wallMs: number;
  readonly #voters: readonly string[];
  readonly #partitionBytes: number;
  readonly #obstacles = new Map<string, string>();

  constructor(view: FullView, healths: Healths, wallMs: number) {
    this.#view = view;
    this.#healths = healths;
    this.#wallMs = Math.round(wallMs);
    this.#voters = view.members.filter(isServing).map(({ id }) => id);
    this.#partitionBytes = partitionBytesOf(view, healths);
  }

  step(): Step {
    const returns = this.#view.members.filter((member) => this.#mayReturn(member)).map((each) => this.#returned(each));
    const next = this.#pause() ?? this.#evacuate(returns) ?? this.#takeBack(returns);
    return { next, obstacles: this.#obstacles };
  }

  replan(): FullView | null {
    const next = this.#viewWith([]);
    return typeof next === 'string' ? null : next;
  }

  #pause(): FullView | null {
    const held = replicasByNode(groupsIn(this.#view));
    const paused = this.#view.members
      .filter(({ id, out }) => out === 'evacuating' && held.has(id) && this.#isAgreed('suspended', id))
      .map((member): FullMember => ({ ...member, out: 'paused' }));
    const next = paused.length === 0 ? null : this.#viewWith(paused);
    return typeof next === 'string' ? null : next;
  }

  /** Members that return in the same step may be the only ones that can take the partitions. */
  #evacuate(returns: readonly FullMember[]): FullView | null {
    let changed = returns;
    let next: FullView | null = null;
    for (const member of this.#view.members) {
      const isReplaceable = isServing(member) || member.out === 'paused';
      if (!isReplaceable || !this.#isAgreed('lost', member.id)) continue;
      const more = [...changed, this.#evacuated(member)];
      const outage = this.#outageOf('region', member) ?? this.#outageOf('zone', member);
      const tried = lackOfMajority(this.#view, this.#healths) ?? outage ?? this.#viewWith(more);
      if (typeof tried === 'string') this.#obstacles.set(member.id, tried);
      else [changed, next] = [more, tried];
    }
    return next;
  }

  /** A return is never urgent, and its moves could not finish while a member is down. */
  #takeBack(returns: readonly FullMember[]): FullView | null {
    if (returns.length === 0) return null;
    const absent = this.#voters.filter((id) => !this.#isPresent(id));
    const tried = absent.length > 0 ? `it waits for ${absent.join(', ')} to be up` : this.#viewWith(returns);
    if (typeof tried !== 'string') return tried;
    for (const { id } of returns) this.#obstacles.set(id, tried);
    return null;
  }

  #mayReturn({ id, out }: FullMember): boolean {
    const own = this.#healths.get(id);
    // By adopting the view, the member drops votes that the cluster has cleaned up without it (node.ts).
    if (out === undefined || own?.epoch !== this.#view.epoch || own.hasLeftovers) return false;
    const doubts = (voter: string): boolean => this.#isPresent(voter) && !this.#healths.get(voter)?.back.includes(id);
    if (!this.#isAgreed('back', id) || this.#voters.some(doubts)) return false;
    if (!own.isWritable) this.#obstacles.set(id, `the disk of ${id} rejects writes`);
    else if ((gainsOf(this.#view, homeOf(this.#view)).get(id) ?? 0) > this.#roomOf(id))
      this.#obstacles.set(id, lackOfRoom([id]));
    return !this.#obstacles.has(id);
  }

  #evacuated(member: FullMember): FullMember {
    const evacuations = (member.healed?.evacuations ?? 0) + (member.out === 'paused' ? 0 : 1);
    return { ...member, out: 'evacuating', healed: { since: this.#wallMs, evacuations } };
  }

  #returned(member: FullMember): FullMember {
    return { ...without(member, 'out'), healed: { since: this.#wallMs, evacuations: member.healed?.evacuations ?? 0 } };
  }

  /** A zone or region usually comes back as a whole, and copying all its data would overload the remaining members. */
  #outageOf(kind: DomainKind, lost: FullMember): string | null {
    const name = domainOf(kind, lost);
    const ids = this.#view.members
      .filter((member) => name !== null && domainOf(kind, member) === name && member.state !== 'dead')
      .map(({ id }) => id);
    const isOutage = ids.length > 1 && !ids.some((id) => this.#isPresent(id));
    return isOutage ? `all members of ${kind} ${name} are absent (${ids.join(', ')})` : null;
  }

  /** The next view with these members changed, or why there is none. */
  #viewWith(changed: readonly FullMember[]): FullView | string {
    const view = this.#view;
    const members = view.members.map((member) => changed.find(({ id }) => id === member.id) ?? member);
    const home = homeOf(view);
    const marked = { ...view, members };
    const to = withStandIns(marked, home, (id) => this.#roomOf(id));
    if (to === null) return this.#whyUnplaced(marked, home);
    const before = view.change?.healing?.returning ?? [];
    const returning = members
      .filter((member) => member.out === undefined && (changed.includes(member) || before.includes(member.id)))
      .map(({ id }) => id);
    // An operator's change stays the operator's, with its goal as the home placement.
    const isOperators = view.change !== null && view.change.healing === undefined;
    const kind = isOperators ? view.change : { healing: { returning } };
    const change = { from: shapeOf(view), ...kind, to, moves: movesTo(to, view) };
    const next = withHome({ ...marked, epoch: view.epoch + 1, change }, home);
    return isTooLarge(next) ? 'the view would be too large; use the placement “chain”' : next;
  }

  #whyUnplaced(view: FullView, home: Goal): string {
    const able = home.members
      .map(({ id }) => id)
      .filter((id) => this.#isAble(id) && view.members.some((member) => member.id === id && isServing(member)));
    const unlimited = withStandIns(view, home, (id) => (able.includes(id) ? Infinity : 0));
    if (unlimited === null)
      return `too few members are left: ${able.length} can take partitions, and each needs ${view.replicationFactor} replicas`;
    const gains = gainsOf(view, unlimited);
    return lackOfRoom(able.filter((id) => (gains.get(id) ?? 0) > this.#roomOf(id)));
  }

  #isAgreed(verdict: keyof Verdicts, id: string): boolean {
    const { length } = this.#voters.filter((voter) => this.#healths.get(voter)?.[verdict].includes(id));
    return 2 * length > this.#voters.length;
  }

  #isPresent(id: string): boolean {
    return this.#healths.has(id) && !this.#isAgreed('lost', id);
  }

  #isAble(id: string): boolean {
    return this.#isPresent(id) && this.#healths.get(id)?.isWritable === true;
  }

  /** In partitions. */
  #roomOf(id: string): number {
    return this.#isAble(id) ? (this.#healths.get(id)?.roomBytes ?? 0) / this.#partitionBytes : 0;
  }
}
