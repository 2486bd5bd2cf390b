/**
 * A view as a node sees it: which partitions are its own, and each partition's replica group with its quorums.
 *
 * Groups are interned by their members: partitions placed on the same nodes share one `Group` object, so the quorums
 * of a transaction are counted once per distinct group however many partitions it touches.
 *
 * A transaction lives with the groups of the view in which it began, until it is decided and forgotten: majorities of two
 * views need not share a member. So the topology of the present view leads to those of the earlier ones, by their epochs.
 */
import { Placement } from '../../client/wire/placement.ts';
import type { Key } from '../../client/wire/transaction.ts';
import type { View } from '../../client/wire/view.ts';
import { invariant } from '../invariant.ts';

export interface Group {
  /** Sorted. */
  readonly members: readonly string[];
  /** The least number of members any two sets of which share one. */
  readonly majority: number;
}

/** A topology for those who hold transactions: it tells no group unless they say which view they mean. */
export type Views = Pick<Topology, 'self' | 'partitionOf' | 'present' | 'at' | 'knows' | 'keeps' | 'allGroups'>;

export class Topology {
  readonly self: string;
  readonly view: View;
  readonly #placement: Placement;
  readonly #groups: Group[] = [];
  readonly #mine: boolean[] = [];
  readonly #earlier: readonly Topology[];

  /** `earlier`: the views before this one in which a transaction may have begun that is not forgotten yet. */
  constructor(view: View, self: string, earlier: readonly Topology[] = []) {
    this.#earlier = earlier;
    this.view = view;
    this.self = self;
    this.#placement = new Placement(view);
    const interned = new Map(earlier.flatMap(({ allGroups }) => allGroups).map((group) => [group.members.join(' '), group]));
    for (let partition = 0; partition < view.partitions; partition++) {
      const members = [...this.#placement.groupOf(partition)].sort();
      const name = members.join(' ');
      let group = interned.get(name);
      if (group === undefined) {
        invariant(members.length > 0, 'a replica group without members', partition);
        invariant(new Set(members).size === members.length, 'a replica group with a member that counts twice', name);
        interned.set(name, (group = { members, majority: Math.floor(members.length / 2) + 1 }));
      }
      this.#groups.push(group);
      this.#mine.push(members.includes(self));
    }
  }

  get epoch(): number {
    return this.view.epoch;
  }

  /** The view in which transactions begin, and in which this node votes. */
  get present(): Topology {
    return this;
  }

  /** To be asked before `at`, of every epoch that a client or a peer names. */
  knows(epoch: number): boolean {
    return epoch === this.epoch || this.#earlier.some((topology) => topology.epoch === epoch);
  }

  at(epoch: number): Topology {
    const known = epoch === this.epoch ? this : this.#earlier.find((topology) => topology.epoch === epoch);
    invariant(known !== undefined, 'a transaction of a view that is not kept', epoch, this.epoch);
    return known;
  }

  /** Is this node a replica of the partition in any of the views? So long it has the rows, and applies outcomes to them. */
  keeps(partition: number): boolean {
    if (this.isMine(partition)) return true;
    for (const topology of this.#earlier) if (topology.isMine(partition)) return true;
    return false;
  }

  /** The distinct groups of all the views. */
  get allGroups(): Group[] {
    return [...new Set([this, ...this.#earlier].flatMap((topology) => topology.#groups))];
  }

  readonly partitionOf = (key: Key): number => this.#placement.partitionOf(key);

  /** Is this node a replica of the partition in this view? */
  isMine(partition: number): boolean {
    return this.#mine[partition] === true;
  }

  groupOf(partition: number): Group {
    return this.#groups[partition] as Group;
  }

  /** The distinct groups of these partitions, in the order of their first appearance. */
  groupsOf(partitions: readonly number[]): Group[] {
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

/** What besides the number of partitions decides where keys lie, in words. Addresses may change, this may not. */
export function placementInWords({ replicationFactor, members }: View): string {
  const nodes = members.map(
    ({ id, weight, zone }) => `${id}${weight === 1 ? '' : ` of weight ${weight}`}${zone === null ? '' : ` in zone ${zone}`}`,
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
