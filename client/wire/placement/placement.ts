/**
 * Which nodes keep which keys: key -> partition -> replica group, the same on every node and client that has the view.
 *
 * Keys hash to a fixed number of partitions, whose replicas the view lists (node/membership/chain.ts makes the list).
 *
 * Where it lists none, consistent hashing (Karger et al. 1997; here the ketama ring of
 * `hashring`) places the partitions on nodes, so adding a node moves only its own share. A partition's group is the
 * first distinct nodes met clockwise from its point on the ring. A look-up on the ring costs microseconds, so each
 * partition is looked up once per view; keys then cost one hash and one table access.
 *
 * 256 virtual nodes of 4 points each per unit of weight keep the shares even: by primary within 6 to 11 % of the mean
 * with 1,024 partitions (standard deviation), which is close to what that many partitions can do.
 *
 * Reads go to a key's primary, and so spread over all nodes. Transactions go to one node for all partitions that have the same
 * replicas: the more of them meet, the fewer abort one another, and the more are committed with one vote
 * (node/commit/coordinator/batches.ts).
 */
import { hash } from 'node:crypto';
import HashRing from 'hashring';
import { Spread } from './domains.ts';
import { familyOf } from './families.ts';
import type { Key } from '../messages/transaction.ts';
import type { Member, Replicas, View } from './view.ts';
import { xxh32 } from './xxh32.ts';

const vnodesPerWeight = 256;

export class Placement {
  readonly view: View;
  /** The ids of all members. */
  readonly nodes: readonly string[];
  readonly #groups: readonly (readonly string[])[];
  readonly #coordinators: readonly (readonly string[])[];

  constructor(view: View) {
    this.view = view;
    this.nodes = view.members.map(({ id }) => id);
    const { groups, coordinators } = view.replicas === undefined ? placed(view) : listed(view, view.replicas);
    this.#groups = groups;
    this.#coordinators = coordinators;
  }

  /** The ids of the partition's replicas in the order in which reads prefer them; the first is its primary. */
  groupOf(partition: number): readonly string[] {
    const group = this.#groups[partition];
    if (group === undefined) throw new RangeError(`partition ${partition} of ${this.view.partitions}`);
    return group;
  }

  /** The same replicas, in the order in which they are to coordinate transactions: the first that is up. It is the same for all partitions of theirs. */
  coordinatorsOf(partition: number): readonly string[] {
    return this.#coordinators[partition] ?? this.groupOf(partition);
  }

  partitionOf(key: Key): number {
    return partitionOf(key, this.view.partitions);
  }
}

export function partitionOf(key: Key, partitions: number): number {
  return xxh32(routedPart(key)) & (partitions - 1);
}

/**
 * The part of an encoded key that decides its partition: all of it, its family, or the text between the first '{' and the next '}'
 * of a key that is a single string, unless that is empty (as in Redis Cluster). Keys with one tag share a partition.
 */
export function routedPart(key: Key): string {
  const family = familyOf(key);
  if (family !== null) return family;
  const open = key.indexOf('{');
  if (open < 0 || !isSingleString(key)) return key;
  const close = key.indexOf('}', open + 1);
  return close > open + 1 ? key.slice(open + 1, close) : key;
}

/** In the tuple encoding a string is 02, its UTF-8 bytes with 00 as 00 FF, 00: single if nothing follows its end. */
function isSingleString(key: Key): boolean {
  if (key.charCodeAt(0) !== 0x02) return false;
  let end = key.indexOf('\0', 1);
  while (end >= 0 && key.charCodeAt(end + 1) === 0xff) end = key.indexOf('\0', end + 2);
  return end === key.length - 1;
}

interface Placed {
  readonly groups: readonly (readonly string[])[];
  readonly coordinators: readonly (readonly string[])[];
}

/**
 * Behind the primary the others take turns, from partition to partition: so they share its reads when it is gone. On the ring all take
 * turns, for there a node may coordinate more than its share, or everything.
 */
function listed({ members, placement }: View, { groups, groupOf }: Replicas): Placed {
  const fixed = placement === 'ring' ? 0 : 1;
  const orders = groups.map((group) => group.map((position) => (members[position] as Member).id));
  const coordinators = groupOf.map((group) => orders[group] as string[]);
  const latest = new Map<readonly string[], readonly string[]>();
  const nextTurn = (order: readonly string[]): readonly string[] => {
    const before = latest.get(order);
    const turn = before === undefined ? order : [...before.slice(0, fixed), ...before.slice(fixed + 1), ...before.slice(fixed, fixed + 1)];
    latest.set(order, turn);
    return turn;
  };
  return { groups: coordinators.map(nextTurn), coordinators };
}

/** By partition. */
export function primariesOnRing(view: View): string[] {
  return placed({ ...view, replicationFactor: 1 }).groups.flat();
}

let last: { readonly of: string; readonly placed: Placed } | null = null;

/** Placing takes milliseconds, and most views that a process meets differ in nothing that matters here: the last result is kept. */
function placed(view: View): Placed {
  const { partitions, replicationFactor, members } = view;
  const of = JSON.stringify([partitions, replicationFactor, members.map(({ id, weight, zone }) => [id, weight, zone])]);
  if (last?.of !== of) {
    const groups = placeAll(view);
    last = { of, placed: { groups, coordinators: coordinatorsIn(view, groups) } };
  }
  return last.placed;
}

interface Load extends Pick<Member, 'id' | 'weight'> {
  partitions: number;
}

/** The largest groups first, each is coordinated by that of its members which has the least to coordinate so far, for its weight. */
function coordinatorsIn({ members }: View, groups: readonly (readonly string[])[]): (readonly string[])[] {
  const loads = new Map(members.map(({ id, weight }) => [id, { id, weight, partitions: 0 }]));
  const byName = new Map<string, { readonly name: string; ids: string[]; partitions: number }>();
  const shared = groups.map((group) => {
    const ids = group.toSorted();
    const name = ids.join('\n');
    const same = byName.get(name) ?? { name, ids, partitions: 0 };
    if (same.partitions++ === 0) byName.set(name, same);
    return same;
  });
  for (const group of [...byName.values()].sort((a, b) => b.partitions - a.partitions || (a.name < b.name ? -1 : 1))) {
    // The sort is stable: of equal loads the least id comes first.
    const order = group.ids.map((id) => loads.get(id) as Load).sort((a, b) => a.partitions / a.weight - b.partitions / b.weight);
    (order[0] as Load).partitions += group.partitions;
    group.ids = order.map(({ id }) => id);
  }
  return shared.map(({ ids }) => ids);
}

function ringOf(view: View): HashRing {
  const servers: Record<string, { vnodes: number }> = {};
  for (const member of view.members) servers[member.id] = { vnodes: Math.round(vnodesPerWeight * member.weight) };
  // The library ignores a server's `vnodes` if they equal its default count, so the default is 0. The one-shot MD5 is faster than its own.
  return new HashRing(servers, (text) => hash('md5', text, 'buffer'), { 'vnode count': 0 });
}

/**
 * The ring's groups when they are spread over regions, by partition and in coordinator order. A view must list them: the ring of a view
 * without a list ignores regions, as released clients do.
 */
export function ringOverRegions(view: View): (readonly string[])[] {
  const { members, partitions, replicationFactor: size } = view;
  const ring = ringOf(view);
  const domains = new Spread(members);
  const least = domains.leastOverlap(size);
  const groupAt = (point: string, count: number): string[] => {
    const group = domains.choose(ring.range(point, Math.min(count, members.length)), size);
    return count >= members.length || domains.overlapOf(group) === least ? group : groupAt(point, 2 * count);
  };
  return coordinatorsIn(view, Array.from({ length: partitions }, (_, partition) => groupAt(`partition-${partition}`, 2 * size)));
}

function placeAll(view: View): string[][] {
  const ring = ringOf(view);
  const size = Math.min(view.replicationFactor, view.members.length);
  const zones = zonesOf(view.members);
  const groups: string[][] = [];
  for (let partition = 0; partition < view.partitions; partition++) {
    const point = `partition-${partition}`;
    groups.push(zones === null ? ring.range(point, size) : spread((count) => ring.range(point, count), size, zones));
  }
  return groups;
}

/** A node without one is a zone of its own. */
function zoneOf({ id, zone }: Member): string {
  return zone === null ? `node ${id}` : `zone ${zone}`;
}

/** Each node's zone, or null where all zones are distinct anyway. */
function zonesOf(members: readonly Member[]): Map<string, string> | null {
  const zones = new Map<string, string>();
  for (const member of members) zones.set(member.id, zoneOf(member));
  return new Set(zones.values()).size === members.length ? null : zones;
}

/** The first nodes of the ring's order that are in distinct zones, filled up with the next ones if there are too few zones. */
function spread(firstOfRing: (count: number) => string[], size: number, zones: ReadonlyMap<string, string>): string[] {
  const distinct = Math.min(size, new Set(zones.values()).size);
  let order = firstOfRing(size);
  let chosen = firstOfEachZone(order, size, zones);
  // The order gets dearer the more of it is asked for, and the first few nodes do for nearly all partitions.
  while (chosen.size < distinct) {
    order = firstOfRing(Math.min(2 * order.length, zones.size));
    chosen = firstOfEachZone(order, size, zones);
  }
  for (const id of order) {
    if (chosen.size === size) break;
    chosen.add(id);
  }
  return order.filter((id) => chosen.has(id));
}

function firstOfEachZone(order: readonly string[], size: number, zones: ReadonlyMap<string, string>): Set<string> {
  const seen = new Set<string>();
  const chosen = new Set<string>();
  for (const id of order) {
    const zone = zones.get(id) as string;
    if (chosen.size === size) break;
    if (seen.has(zone)) continue;
    seen.add(zone);
    chosen.add(id);
  }
  return chosen;
}
