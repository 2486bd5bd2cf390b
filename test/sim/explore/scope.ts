/** What is explored: which nodes keep which keys, and which transactions meet on them. */
import { encodeBody } from '../../../client/wire/messages/codec.ts';
import { endOfKeys, type KeyRange } from '../../../client/wire/placement/key-range.ts';
import type { Body, Key, Version } from '../../../client/wire/messages/transaction.ts';
import type { View } from '../../../client/wire/placement/view.ts';
import { Topology } from '../../../node/membership/topology.ts';
import { changeOf, epochs, movingPartition, type Change } from './change.ts';
import { holdBody, type HoldStep } from './holds.ts';

export interface Plan {
  /** The node whose coordinator runs it. Its number there is one more than its place among the plans. */
  readonly coordinator: number;
  /** Which of the batches it is in. */
  readonly batch: number;
  readonly reads: readonly Key[];
  /** It has read by the list, and names the range in place of the keys. */
  readonly lists: boolean;
  /** The partition of the first one is its home. */
  readonly writes: readonly Key[];
  /** In an ordered batch, how far its version is above the batch's decision. */
  readonly offset: number;
  /** A release begins after the first plan has taken its hold. */
  readonly hold: HoldStep | undefined;
}

export interface Scope {
  readonly name: string;
  readonly nodes: readonly string[];
  readonly topologies: readonly Topology[];
  readonly keys: readonly Key[];
  /** What to call them. */
  readonly letters: readonly string[];
  /** Of the view by which clients send their transactions, and ask for them. */
  readonly epoch: number;
  readonly change: Change | null;
  /** Clients that ask for an outcome name the new view, although they sent the transaction in the old one. */
  readonly isMisnamed: boolean;
  /** The new replica never resyncs. */
  readonly isStalled: boolean;
  /** A node that crashes returns with an empty disk. */
  readonly losesDisk: boolean;
  /** Commits are endorsed where they can be. This is the partner's place among the coordinator's two fellow replicas. */
  readonly partner: number | null;
  /** The places among the keys of those whose partition moves. */
  readonly moving: readonly number[];
  /** For each key, the nodes that keep it in that view. */
  readonly groups: readonly (readonly number[])[];
  readonly plans: readonly Plan[];
  /** What travels together, plan by plan in ascending order; one alone is a batch of one. In the name of the last a batch is committed. */
  readonly batches: readonly (readonly number[])[];
  /** All batches leave at once, as the parts of a round, and what is said of them in one turn travels in bundles. */
  readonly isRound: boolean;
  /** If the first batch is an ordered one, its own number, which is that of its last plan. That plan touches no key. */
  readonly orderedNumber: number | null;
  /** At some time this node lists all keys: at an instant, or at the newest. */
  readonly list: { readonly asker: number; readonly at: Version | null } | null;
}

interface Layout {
  readonly says: string;
  readonly nodes: number;
  readonly replicationFactor: number;
  /** Which nodes keep x, and which keep y. */
  readonly x: readonly string[];
  readonly y: readonly string[];
  /** Where the partition of x moves to, if it does. */
  readonly to?: readonly string[];
  readonly losesDisk?: boolean;
  /** Who coordinates the first and the second transaction. */
  readonly coordinators: readonly [number, number];
}

interface Conflict {
  readonly says: string;
  /** `batch`: which one it is in; each has one of its own unless told. What is in the first is the first coordinator's, and so on. */
  readonly transactions: readonly { readonly reads: string; readonly writes: string; readonly batch?: number; readonly hold?: HoldStep }[];
  /** All of it is the first coordinator's. */
  readonly isOfOne?: boolean;
  /** The same, and all leave in one round. */
  readonly isRound?: boolean;
  /** The first batch is an ordered one. Its last transaction touches no key, and stands for the batch's own number. */
  readonly isOrdered?: boolean;
  /** Where a partition moves, clients have the new view. */
  readonly isLate?: boolean;
  readonly isMisnamed?: boolean;
  readonly isStalled?: boolean;
  /** The last node lists at this instant; null for the newest. A transaction that reads does so by that list, at that node. */
  readonly listAt?: Version | null;
}

function moving(says: string, from: readonly number[], to: readonly number[]): Layout {
  const named = (group: readonly number[]): string[] => group.map((node) => `n${node}`);
  const nodes = Math.max(...from, ...to);
  return { says, nodes, replicationFactor: from.length, x: named(from), y: named(from), to: named(to), coordinators: [0, 1] };
}

/** By name: where the keys x and y lie; read watermarks are kept by partition, and theirs are two. */
export const layouts: Readonly<Record<string, Layout>> = {
  one: { says: 'a single node', nodes: 1, replicationFactor: 1, x: ['n1'], y: ['n1'], coordinators: [0, 0] },
  two: { says: 'one group of two', nodes: 2, replicationFactor: 2, x: ['n1', 'n2'], y: ['n1', 'n2'], coordinators: [0, 1] },
  three: { says: 'one group of three', nodes: 3, replicationFactor: 3, x: ['n1', 'n2', 'n3'], y: ['n1', 'n2', 'n3'], coordinators: [0, 1] },
  lost: {
    says: 'one group of three, in which a crash destroys the disk', nodes: 3, replicationFactor: 3,
    x: ['n1', 'n2', 'n3'], y: ['n1', 'n2', 'n3'], coordinators: [0, 1], losesDisk: true,
  },
  guest: { says: 'one group of three, the first coordinator outside it', nodes: 4, replicationFactor: 3, x: ['n2', 'n3', 'n4'], y: ['n2', 'n3', 'n4'], coordinators: [0, 1] },
  remote: { says: 'one replica, the second coordinator elsewhere', nodes: 2, replicationFactor: 1, x: ['n1'], y: ['n1'], coordinators: [0, 1] },
  chain: { says: 'two groups of two that share a node', nodes: 3, replicationFactor: 2, x: ['n1', 'n2'], y: ['n2', 'n3'], coordinators: [0, 2] },
  overlap: { says: 'two groups of three that share two nodes', nodes: 4, replicationFactor: 3, x: ['n1', 'n2', 'n3'], y: ['n2', 'n3', 'n4'], coordinators: [0, 3] },
  apart: { says: 'two groups of one node each', nodes: 2, replicationFactor: 1, x: ['n1'], y: ['n2'], coordinators: [0, 1] },
  wiped: {
    says: 'two groups of three that share two nodes, in which a crash destroys the disk', nodes: 4, replicationFactor: 3,
    x: ['n1', 'n2', 'n3'], y: ['n2', 'n3', 'n4'], coordinators: [0, 3], losesDisk: true,
  },
  pass: moving('the only replica of x is replaced', [1], [2]),
  double: moving('x gets a second replica', [1], [1, 2]),
  halve: moving('x has two replicas, and the coordinator is removed', [1, 2], [2]),
  shrink: moving('x has two replicas, and only the coordinator remains', [1, 2], [1]),
  add: moving('x gets a third replica', [1, 2], [1, 2, 3]),
  remove: moving('x has three replicas, and one is removed', [1, 2, 3], [1, 2]),
  replace: moving('x has three replicas, and one is replaced', [1, 2, 3], [1, 2, 4]),
  leave: moving('x has three replicas, and the coordinator is replaced', [1, 2, 3], [2, 3, 4]),
  receive: { ...moving('x gets a third replica, which y needs for a majority', [1, 2], [1, 2, 3]), y: ['n2', 'n3'] },
  evacuate: { ...moving('a replica of x is replaced by another replica of y', [1, 2, 3], [1, 2, 4]), y: ['n2', 'n3', 'n4'] },
  vacate: { ...moving('x moves to the only replica of y, so its old group is not in the new view', [1], [2]), y: ['n2'] },
};

const writers = (...all: string[]): Conflict['transactions'] => all.map((writes) => ({ reads: '', writes }));
const orderedBatch = writers('x', 'x', '').map((transaction) => ({ ...transaction, batch: 0 }));
const heldAgainst = (other: Conflict['transactions'][number], reads = ''): Conflict['transactions'] => (
  [{ reads, writes: 'z', hold: 'take' }, other, { reads: '', writes: 'zx', hold: 'release' }]);
/** The home of the first, and of the batch, is the group of y. That of the second is the group of x. */
const pairBatch = [{ reads: 'x', writes: 'yx', batch: 0 }, { reads: '', writes: 'zw', batch: 0 }];
const listAndWrite = { reads: 'xy', writes: 'y' };

/** By name: what the transactions do to the keys; z lies in the partition of x, and v and w in that of y. */
export const conflicts: Readonly<Record<string, Conflict>> = {
  alone: { says: 'one transaction that reads and writes both keys', transactions: [{ reads: 'xy', writes: 'xy' }] },
  update: { says: 'both read and write both keys', transactions: [{ reads: 'xy', writes: 'xy' }, { reads: 'xy', writes: 'yx' }] },
  race: { says: 'both read and write x', transactions: [{ reads: 'x', writes: 'x' }, { reads: 'x', writes: 'x' }] },
  blind: { says: 'both write both keys and read none', transactions: [{ reads: '', writes: 'xy' }, { reads: '', writes: 'yx' }] },
  skew: { says: 'each reads what the other writes', transactions: [{ reads: 'x', writes: 'y' }, { reads: 'y', writes: 'x' }] },
  near: { says: 'they touch different keys of one partition, whose read watermark they share', transactions: [{ reads: 'z', writes: 'z' }, { reads: '', writes: 'x' }] },
  follow: { says: 'one writes what the other reads before it writes elsewhere', transactions: [{ reads: '', writes: 'x' }, { reads: 'x', writes: 'y' }] },
  cross: { says: 'one writes a key that the other writes beside its own, and reads none', transactions: [{ reads: '', writes: 'x' }, { reads: '', writes: 'yx' }] },
  batch: { says:
    'two transactions in one batch', transactions: [{ reads: 'x', writes: 'x', batch: 0 }, { reads: '', writes: 'z', batch: 0 }] },
  astride: { says: "two in one batch, with a third's number from the same coordinator between theirs", isOfOne: true,
    transactions: [{ reads: '', writes: 'x', batch: 0 }, { reads: '', writes: 'y', batch: 1 }, { reads: '', writes: 'z', batch: 0 }] },
  company: { says: 'two in one batch, and a third that writes a key of one of them', transactions: [{ reads: '', writes: 'x', batch: 0 }, { reads: 'z', writes: 'z', batch: 0 }, { reads: '', writes: 'x', batch: 1 }] },
  convoy: { says: "two in one batch, and a third that reads what one writes, and writes the other's key and one more", transactions: [{ reads: 'x', writes: 'x', batch: 0 }, { reads: '', writes: 'z', batch: 0 }, { reads: 'x', writes: 'yz', batch: 1 }] },
  pair: { says: 'two transactions on both groups in one batch, with different home groups', transactions: pairBatch },
  pairSwapped: { says: 'the same in the other order, so that the home of the batch is the group of x', transactions: pairBatch.toReversed() },
  pairRival: { says: 'such a batch, and a third that reads and writes a key of each member', transactions: [...pairBatch, { reads: 'y', writes: 'yz', batch: 1 }] },
  pairLate: { says: 'such a batch, sent in the new view', isLate: true, transactions: pairBatch },
  pairStalled: { says: 'the same while the resync is stalled', isLate: true, isStalled: true, transactions: pairBatch.toReversed() },
  trio: {
    says: 'three transactions in such a batch, of which the second has neither its number nor its home group',
    transactions: [{ reads: 'x', writes: 'y', batch: 0 }, { reads: 'v', writes: 'z', batch: 0 }, { reads: 'x', writes: 'w', batch: 0 }],
  },
  ordered: { says: 'two sets of one key in an ordered batch', isOrdered: true, transactions: orderedBatch },
  rival: {
    says: 'the same, and a third transaction that reads and writes that key', isOrdered: true,
    transactions: [...orderedBatch, { reads: 'x', writes: 'x', batch: 1 }],
  },
  early: { says: 'one transaction that reads and writes x, sent before x moves', transactions: [{ reads: 'x', writes: 'x' }] },
  late: { says: 'the same, sent in the new view', isLate: true, transactions: [{ reads: 'x', writes: 'x' }] },
  across: { says: 'one transaction on both keys, sent in the new view', isLate: true, transactions: [{ reads: 'xy', writes: 'xy' }] },
  stalled: { says: 'the same while the resync is stalled', isLate: true, isStalled: true, transactions: [{ reads: 'xy', writes: 'xy' }] },
  misnamed: { says: 'one writer of x, sent in the old view and queried in the new one', isMisnamed: true, transactions: writers('x') },
  list: { says: 'a list of the current state against two writers of one key each', listAt: null, transactions: writers('x', 'y') },
  past: { says: 'a list at the first timestamp against two writers that share a key', listAt: 1, transactions: writers('x', 'yx') },
  glance: { says: 'a list at the first timestamp against one writer', listAt: 1, transactions: writers('xy') },
  phantom: { says: 'one writes into a range that the other lists', listAt: null, transactions: [...writers('x'), listAndWrite] },
  phantoms: { says: 'the same with two writers', listAt: null, transactions: [...writers('x', 'x'), listAndWrite] },
  held: { says: 'x is held and released, against a writer of x', transactions: heldAgainst({ reads: '', writes: 'x' }) },
  heldRead: { says: 'the same against a reader of x', transactions: heldAgainst({ reads: 'x', writes: 'y' }) },
  heldSkew: { says: 'the same against a writer of a key that the holder read', transactions: heldAgainst({ reads: '', writes: 'y' }, 'y') },
  holds: { says: 'the same against a second hold on x', transactions: heldAgainst({ reads: '', writes: 'y', hold: 'take' }) },
  round: { says:
    'two parts of a round, on different keys', isRound: true, transactions: [{ reads: 'x', writes: 'x' }, { reads: '', writes: 'y' }] },
  wide: {
    says: 'two parts of a round, one of them on both keys', isRound: true,
    transactions: [{ reads: 'xy', writes: 'yx' }, { reads: '', writes: 'z' }],
  },
  clash: {
    says: 'two parts of a round that conflict on a key', isRound: true,
    transactions: [{ reads: 'x', writes: 'x' }, { reads: 'x', writes: 'yx' }],
  },
};

const partners = ['first', 'last'];

export const partitions = 16;
export const listedRange: KeyRange = { from: '', to: endOfKeys, first: 0, end: partitions };

/** `layout/conflict`, as in 'three/update', or `layout/conflict/partner`. Throws RangeError for an unknown one. */
export function scopeOf(name: string): Scope {
  const [layoutName = '', conflictName = '', partnerName] = name.split('/');
  const layout = layouts[layoutName];
  const conflict = conflicts[conflictName];
  if (layout === undefined || conflict === undefined) {
    throw new RangeError(`unknown scope ${name}; a scope is one of ${Object.keys(layouts).join(', ')}, a slash, and one of ${Object.keys(conflicts).join(', ')}`);
  }
  const partner = partnerName === undefined ? null : partners.indexOf(partnerName);
  if (partner === -1) throw new RangeError(`${name}: the partner is ${partners.join(' or ')}`);
  const { losesDisk = false } = layout;
  const list = conflict.listAt === undefined ? null : { asker: layout.nodes - 1, at: conflict.listAt };
  if (list !== null && layout.to !== undefined) throw new RangeError(`${name}: lists are explored where no partition moves`);
  const members = Array.from({ length: layout.nodes }, (_, i) => ({ id: `n${i + 1}`, url: `ws://127.0.0.1:${7_101 + i}`, weight: 1, zone: null }));
  const view: View = { epoch: 1, cluster: 'explored', partitions, replicationFactor: layout.replicationFactor, members };
  const nodes = members.map(({ id }) => id);
  const change = layout.to === undefined ? null : changeOf(view, layout.x, layout.to, layout.y);
  const isLate = change !== null && conflict.isLate === true;
  const topologies = nodes.map((node) => new Topology(change?.before ?? view, node));
  const topology = topologies[0] as Topology;
  const x = findKey(topology, (partition) => (change === null ? isKeptBy(topology, partition, layout.x) : partition === movingPartition));
  const y = findKey(topology, (partition) => isKeptBy(topology, partition, layout.y) && partition !== topology.partitionOf(x));
  const z = findKey(topology, (partition, key) => partition === topology.partitionOf(x) && key !== x);
  const w = findKey(topology, (partition, key) => partition === topology.partitionOf(y) && key !== y);
  const v = findKey(topology, (partition, key) => partition === topology.partitionOf(y) && key !== y && key !== w);
  const keyOf = (letter: string): Key => ({ v, w, x, y, z })[letter] as Key;
  const touched = new Set(conflict.transactions.flatMap(({ reads, writes }) => [...reads, ...writes]));
  const letters = [...touched].sort();
  const batchOf = conflict.transactions.map(({ batch }, i) => batch ?? i);
  const keys = letters.map(keyOf);
  const orderedNumber = conflict.isOrdered === true ? batchOf.lastIndexOf(0) + 1 : null;
  return {
    name, nodes, topologies, keys, letters, isRound: conflict.isRound === true, orderedNumber, change, losesDisk, partner, list,
    isStalled: conflict.isStalled === true,
    isMisnamed: change !== null && conflict.isMisnamed === true,
    epoch: isLate ? epochs.after : topology.epoch,
    moving: keys.flatMap((key, at) => (change !== null && topology.partitionOf(key) === movingPartition ? [at] : [])),
    groups: keys.map(topology.partitionOf).map((partition) => (
      isLate && partition === movingPartition ? change.group : topology.groupOf(partition).members.map((id) => nodes.indexOf(id)))),
    plans: conflict.transactions.map(({ reads, writes, hold }, i) => {
      const batch = batchOf[i] as number;
      const lists = list !== null && reads !== '';
      const coordinator = lists ? list.asker : layout.coordinators[(conflict.isOfOne ?? conflict.isRound) === true ? 0 : batch % 2] as number;
      const offset = orderedNumber !== null && i + 1 < orderedNumber ? i : 0;
      return { coordinator, batch, lists, offset, hold, reads: [...reads].map(keyOf), writes: [...writes].map(keyOf) };
    }),
    batches: [...new Set(batchOf)].map((batch) => batchOf.flatMap((each, plan) => (each === batch ? [plan] : []))),
  };
}

const isKeptBy = (topology: Topology, partition: number, members: readonly string[]): boolean => topology.groupOf(partition).members.join() === members.join();

function findKey(topology: Topology, isWanted: (partition: number, key: Key) => boolean): Key {
  for (let i = 0; i < 10_000; i++) if (isWanted(topology.partitionOf(`k${i}`), `k${i}`)) return `k${i}`;
  throw new RangeError('no key lies where it is wanted');
}

interface BatchBody {
  readonly name: string;
  /** Of the batch's plans in turn, each with its own. */
  readonly parts: readonly { readonly plan: number; readonly versions: readonly Version[]; readonly bytes: Uint8Array }[];
}

/**
 * Transaction bodies, one per batch and versions read. Equal ones are the same bytes in the same place, so that
 * they are parsed once, and states that hold them are written down by their names.
 */
export class Bodies {
  readonly #scope: Scope;
  readonly #bodies: BatchBody[] = [];
  /** By what they are, those that were made of others. */
  readonly #joined = new Map<string, Uint8Array>();

  constructor(scope: Scope) {
    this.#scope = scope;
  }

  /** The number of the body in which the batch's plans have read these versions, one plan after the other; `at`: by a list. */
  of(batch: number, versions: readonly Version[], at: Version | null = null): number {
    const rest = [...versions];
    const parts = (this.#scope.batches[batch] as readonly number[]).map((plan) => ({ plan, versions: rest.splice(0, (this.#scope.plans[plan] as Plan).reads.length) }));
    const name = parts.map((part) => nameOf(part.plan, part.versions, at)).join('+');
    const known = this.#bodies.findIndex((body) => body.name === name);
    if (known >= 0) return known;
    return this.#bodies.push({ name, parts: parts.map((part) => ({ ...part, bytes: this.#encode(part.plan, part.versions, at) })) }) - 1;
  }

  /** The bodies of all batches, where nothing was written before they read. */
  ofRound(): number[] {
    const { batches, plans } = this.#scope;
    return batches.map((own, batch) => this.of(batch, own.flatMap((plan) => (plans[plan] as Plan).reads.map(() => 0))));
  }

  parts(body: number): BatchBody['parts'] {
    return this.#bodies[body]!.parts;
  }

  /** What the plan has read, if that is its batch's body. */
  versions(body: number, plan: number): readonly Version[] {
    return this.parts(body).find((part) => part.plan === plan)!.versions;
  }

  /** The same bytes, in the place where they were met first. */
  same(bytes: Uint8Array): Uint8Array {
    const content = Buffer.from(bytes).toString('latin1');
    const known = this.#joined.get(content);
    if (known !== undefined) return known;
    this.#joined.set(content, bytes);
    nameAs(bytes, `batch ${this.#joined.size}`);
    return bytes;
  }

  #encode(plan: number, versions: readonly Version[], at: Version | null): Uint8Array {
    const { reads, writes, hold } = this.#scope.plans[plan] as Plan;
    const { from, to, first, end } = listedRange;
    const read = reads.flatMap((key, i) => [key, versions[i] as Version]);
    const written = writes.flatMap((key) => [key, Uint8Array.of(plan + 1)]);
    const body: Body = at === null ? [read, written] : [[], written, [], [from, to, first, end, at]];
    // A copy of its own: the encoder's buffer is used again.
    const bytes = Uint8Array.from(encodeBody(hold === undefined ? body : holdBody([read, written], at, this.#scope.keys, partitions)));
    nameAs(bytes, nameOf(plan, versions, at));
    return bytes;
  }
}

function nameOf(plan: number, versions: readonly Version[], at: Version | null): string {
  return `T${plan + 1}(${versions.join()}${at === null ? '' : ` at ${at}`})`;
}

/** So they are written down. */
function nameAs(bytes: Uint8Array, name: string): void {
  Object.defineProperty(bytes, 'toJSON', { value: () => name });
}
