/**
 * The view as a node sees it: which partitions are its own, and each partition's replica group with its quorums.
 *
 * Groups are interned by their members: partitions placed on the same nodes share one `Group` object, so the quorums
 * of a transaction are counted once per distinct group however many partitions it touches.
 *
 * A transaction lives with the groups of the view in which it began, until it is decided and forgotten: majorities of two
 * views need not share a member. The moves of the present view, taken back, give the groups of the earlier ones.
 */
import {
  groupBefore, groupsIn, mustMakeRoom, isServing, type FullMember, type FullView, type Move,
} from '../../client/wire/placement/full-view.ts';
import { Placement } from '../../client/wire/placement/placement.ts';
import type { Key } from '../../client/wire/messages/transaction.ts';
import type { View } from '../../client/wire/placement/view.ts';
import { invariant } from '../invariant.ts';

export interface Group {
  /** Sorted. */
  readonly members: readonly string[];
  /** The least number of members any two sets of which share one. */
  readonly majority: number;
}

export interface GroupMove extends Move {
  readonly before: Group;
}

/** Of one view. */
export type Groups = Pick<Topology, 'isMine' | 'groupOf' | 'groupsOf'>;

/** A topology for those who hold transactions: it tells no group unless they say which view they mean. */
export type Views = Pick<Topology, 'self' | 'partitionOf' | 'present' | 'at' | 'knows' | 'hasMoved' | 'keeps' | 'allGroups'>;

const noMoves: readonly GroupMove[] = [];

export class Topology {
  readonly self: string;
  /** Clients with an older view are told to fetch this one (moves/views.ts). */
  clientEpochMin: number;
  /** The members that self-healing has taken out of service. */
  out: readonly string[] = [];
  /** Of these, the ones that hold no partition. */
  evacuated: readonly string[] = [];
  /** The members without which old views may be cleaned up (moves/next-view.ts). */
  excused: readonly string[] = [];
  /** The members that have joined, and are neither dead nor out. */
  serving: readonly string[] = [];
  /** The distinct groups of this view. */
  currentGroups: readonly Group[] = [];
  #view!: View;
  #full: FullView | null = null;
  #active: readonly string[] = [];
  #placement!: Placement;
  #groups: Group[] = [];
  /** The group of all partitions, if they have the same. Then no key has to be hashed to find its group. */
  #soleGroup: Group | null = null;
  #mine: boolean[] = [];
  #own: readonly number[] = [];
  #wanted: boolean[] = [];
  #moves = new Map<number, readonly GroupMove[]>();
  #interned = new Map<string, Group>();

  constructor(view: View | FullView, self: string) {
    this.self = self;
    this.clientEpochMin = view.epoch;
    this.adopt(view);
  }

  adopt(view: View | FullView): void {
    const full = 'moves' in view ? view : null;
    const placement = new Placement(view);
    const intern = this.#internAnew();
    this.#view = view;
    this.#full = full;
    this.#active = (full?.members.filter(({ state }) => state !== 'dead') ?? view.members).map(({ id }) => id);
    this.#placement = placement;
    this.#groups = Array.from({ length: view.partitions }, (_, partition) => intern(placement.coordinatorsOf(partition)));
    this.currentGroups = [...this.#interned.values()];
    this.#soleGroup = this.#interned.size === 1 ? this.groupOf(0) : null;
    this.serving = (full?.members.filter(isServing) ?? view.members).map(({ id }) => id);
    this.out = full?.members.filter(({ out }) => out !== undefined).map(({ id }) => id) ?? [];
    this.evacuated = this.out.filter((id) => !this.#groups.some(({ members }) => members.includes(id)));
    this.excused = full !== null && mustMakeRoom(full) ? this.out : this.evacuated;
    this.#mine = this.#groups.map(({ members }) => members.includes(this.self));
    this.#own = this.partitionsWhere((partition) => this.isMine(partition));
    this.#wanted = full?.change ? groupsIn(full.change.to).map((group) => group.includes(this.self)) : [];
    this.#moves = new Map();
    // Of thousands of moves, most are from the same group to the same.
    const ways = new Map<Group, GroupMove[]>();
    for (const move of full?.moves.toReversed() ?? []) {
      const later = this.movesOf(move.partition);
      const after = later[0]?.before ?? this.groupOf(move.partition);
      const { epoch, partition, added, removed, isSettled } = move;
      const same = ways.get(after)?.find((way) => way.added === added && way.removed === removed);
      const placed = { epoch, partition, added, removed, isSettled, before: same?.before ?? intern(groupBefore(after.members, move)) };
      if (same === undefined) ways.set(after, [placed, ...ways.get(after) ?? []]);
      this.#moves.set(partition, [placed].concat(later));
    }
  }

  /** Groups that the last view had too stay the same objects. */
  #internAnew(): (ids: readonly string[]) => Group {
    const known = this.#interned;
    const byArray = new Map<readonly string[], Group>();
    this.#interned = new Map();
    return (ids) => {
      const same = byArray.get(ids);
      if (same !== undefined) return same;
      const members = ids.toSorted();
      const name = members.join(' ');
      const group = this.#interned.get(name) ?? known.get(name) ?? newGroup(members);
      this.#interned.set(name, group);
      byArray.set(ids, group);
      return group;
    };
  }

  get view(): View {
    return this.#view;
  }

  /** Null while the view is that of the configuration. */
  get full(): FullView | null {
    return this.#full;
  }

  /** This node in the full view. */
  get member(): FullMember | undefined {
    return this.#full?.members.find(({ id }) => id === this.self);
  }

  /** It keeps nothing yet, or nothing any more, and begins no transaction: nobody is to wait for it. */
  get isBystander(): boolean {
    return this.#full !== null && this.#own.length === 0 && (this.member?.state !== 'in' || this.out.includes(this.self));
  }

  /** The ids of all members but dead ones. */
  get active(): readonly string[] {
    return this.#active;
  }

  /** The partitions of which this node is a replica, in order. */
  get own(): readonly number[] {
    return this.#own;
  }

  get epoch(): number {
    return this.#view.epoch;
  }

  /** The view in which transactions begin, and in which this node votes. */
  get present(): Topology {
    return this;
  }

  /** To be asked before `at`, of every epoch that a client or a peer names. */
  knows(epoch: number): boolean {
    return epoch <= this.epoch && epoch >= (this.#full?.needed ?? this.epoch);
  }

  /** Good until the next view is adopted. */
  at(epoch: number): Groups {
    if (epoch === this.epoch) return this;
    invariant(this.knows(epoch), 'a transaction of a view that is not kept', epoch, this.epoch);
    const groupOf = (partition: number): Group => (
      this.movesOf(partition).find((move) => move.epoch > epoch)?.before ?? this.groupOf(partition)
    );
    return {
      groupOf,
      isMine: (partition) => groupOf(partition).members.includes(this.self),
      groupsOf: (partitions) => [...new Set(partitions.map(groupOf))],
    };
  }

  /** May one of these partitions have had another group at any time since that epoch? */
  hasMoved(partitions: readonly number[], since: number): boolean {
    if (since === this.epoch) return false;
    return !this.knows(since) || partitions.some((partition) => (this.movesOf(partition).at(-1)?.epoch ?? 0) > since);
  }

  /** Since the oldest view that is needed, the oldest first. */
  movesOf(partition: number): readonly GroupMove[] {
    return this.#moves.get(partition) ?? noMoves;
  }

  /** The last move of the partition, unless it is settled. */
  unsettledMoveOf(partition: number): GroupMove | undefined {
    const last = this.movesOf(partition).at(-1);
    return last?.isSettled === false ? last : undefined;
  }

  /** Is this node a replica of the partition in any of the views? So long it has the rows, and applies outcomes to them. */
  keeps(partition: number): boolean {
    return this.isMine(partition) || this.movesOf(partition).some(({ removed }) => removed === this.self);
  }

  /** May others count on its copy? Who has left goes on speaking for what it had until the move is settled. */
  vouchesFor(partition: number): boolean {
    return this.isMine(partition) || this.movesOf(partition).some(({ removed, isSettled }) => removed === this.self && !isSettled);
  }

  /** Is it a replica, or a *guest*: one that shall be, and copies the rows beforehand? */
  takesIn(partition: number): boolean {
    return this.isMine(partition) || this.#wanted[partition] === true;
  }

  /** The distinct groups of all the views. */
  get allGroups(): Group[] {
    return [...this.#interned.values()];
  }

  partitionsWhere(holds: (partition: number) => boolean): number[] {
    const partitions: number[] = [];
    for (let partition = 0; partition < this.#groups.length; partition++) if (holds(partition)) partitions.push(partition);
    return partitions;
  }

  /** Partitions with the fewest replicas that are not out come first. Otherwise the order is kept. */
  mostEndangeredFirst(partitions: Iterable<number>): number[] {
    const live = (partition: number): number => this.groupOf(partition).members.filter((id) => !this.out.includes(id)).length;
    return this.out.length === 0 ? [...partitions] : [...partitions].sort((a, b) => live(a) - live(b));
  }

  readonly partitionOf = (key: Key): number => this.#placement.partitionOf(key);

  /** Is this node a replica of the partition in this view? */
  isMine(partition: number): boolean {
    return this.#mine[partition] === true;
  }

  groupOf(partition: number): Group {
    return this.#groups[partition] as Group;
  }

  groupOfKey(key: Key): Group {
    return this.#soleGroup ?? this.groupOf(this.partitionOf(key));
  }

  /** The distinct groups of these partitions, in the order of their first appearance. */
  groupsOf(partitions: readonly number[]): Group[] {
    if (this.#soleGroup !== null && partitions.length > 0) return [this.#soleGroup];
    const groups: Group[] = [];
    for (const partition of partitions) {
      const group = this.groupOf(partition);
      if (!groups.includes(group)) groups.push(group);
    }
    return groups;
  }

  /** The replicas of a partition in the order in which reads prefer them. */
  preferenceOf(partition: number): readonly string[] {
    return this.#placement.groupOf(partition);
  }

  /** The same replicas, in the order in which they are to coordinate transactions. */
  coordinatorsOf(partition: number): readonly string[] {
    return this.#placement.coordinatorsOf(partition);
  }

  get partitionCounts(): { primary: number; replica: number } {
    let primary = 0;
    let replica = 0;
    for (let partition = 0; partition < this.view.partitions; partition++) {
      if (this.#placement.groupOf(partition)[0] === this.self) primary++;
      else if (this.isMine(partition)) replica++;
    }
    return { primary, replica };
  }
}

function newGroup(members: readonly string[]): Group {
  invariant(members.length > 0, 'a replica group without members');
  invariant(new Set(members).size === members.length, 'a replica group with a member that counts twice', members.join(' '));
  return { members, majority: Math.floor(members.length / 2) + 1 };
}

/** What besides the number of partitions decides where keys lie, in words. A configuration may change addresses, but not this. */
export function placementInWords({ replicationFactor, members }: View): string {
  const nodes = members.map(
    ({ id, weight, zone, region, machine }) => `${id}${weight === 1 ? '' : ` of weight ${weight}`}${zone === null ? '' : ` in zone ${zone}`}`
      + (region === undefined ? '' : ` in region ${region}`) + (machine === undefined ? '' : ` on machine ${machine}`),
  );
  return `${replicationFactor} replicas on ${nodes.join(', ')}`;
}

/** All members of these groups, once. */
export function membersOf(groups: readonly Group[]): string[] {
  const [only] = groups;
  if (groups.length === 1 && only !== undefined) return [...only.members];
  const all: string[] = [];
  for (const { members } of groups) for (const member of members) if (!all.includes(member)) all.push(member);
  return all;
}
