/**
 * Reconstructs a cluster's views from its messages: the groups of each epoch, and which views each process has sent to
 * whom.
 */
import { fieldsOf } from '../../../client/wire/messages/fields.ts';
import { decodeView } from '../../../client/wire/placement/full-view-codec.ts';
import { groupsIn, viewKey, type FullView, type Move } from '../../../client/wire/placement/full-view.ts';
import { Tag, type Message } from '../../../client/wire/messages/messages.ts';
import type { Placement } from '../../../client/wire/placement/placement.ts';
import type { Version } from '../../../client/wire/messages/transaction.ts';
import { getOrAdd } from './get-or-add.ts';
import type { Observed } from './rule.ts';

/** A change of one partition's group. */
export interface Switch extends Omit<Move, 'isSettled'> {
  readonly before: readonly string[];
  readonly after: readonly string[];
  /** When it first appeared in a message. */
  readonly atMs: number;
  isSettled: boolean;
}

export class Views {
  /** The initial members, and every node named in a view or seen in a handshake. */
  readonly nodes: Set<string>;
  /** Null while the first view has no successor. */
  newest: FullView | null = null;
  /** Some group has had a single replica, whose actions produce no messages. */
  hasHadSingles: boolean;
  /** Called with each version of the view when it first appears, before it is recorded. */
  readonly onView: ((view: FullView) => void)[] = [];
  readonly onSettled: ((settled: Switch, view: FullView) => void)[] = [];
  readonly #first: () => Placement;
  readonly #byVersion = new Map<Version, FullView>();
  readonly #byEpoch = new Map<number, FullView>();
  /** By partition, the oldest first. */
  readonly #switches = new Map<number, Switch[]>();
  /** By process, and by process and peer: the newest epoch that the process has sent. */
  readonly #reported = new Map<string, number>();

  constructor(first: () => Placement) {
    const { members, replicationFactor } = first().view;
    this.#first = first;
    this.nodes = new Set(members.map(({ id }) => id));
    this.hasHadSingles = replicationFactor === 1;
  }

  /** Undefined for the first view, and for one that its rebalance coordinator had no peer to send to. */
  at(epoch: number): FullView | undefined {
    return this.#byEpoch.get(epoch);
  }

  switchesOf(partition: number): readonly Switch[] {
    return this.#switches.get(partition) ?? [];
  }

  groupOf(partition: number, epoch = Infinity): readonly string[] {
    return (
      this.#switches.get(partition)?.findLast((each) => each.epoch <= epoch)?.after ?? this.#first().groupOf(partition)
    );
  }

  /** The newest epoch that the process has sent to this peer, or to any peer. */
  announcedBy(process: string, peer?: string): number {
    return this.#reported.get(peer === undefined ? process : `${process} ${peer}`) ?? 1;
  }

  sent({ atMs, from, to, process, message }: Observed): void {
    if (message[0] === Tag.hello && fieldsOf(message).nodeId === from) this.nodes.add(from);
    const reported = viewIn(message);
    if (reported === null) return;
    const { epoch } = getOrAdd(this.#byVersion, reported.version, () => this.#learn(reported.bytes, atMs));
    if (message[0] !== Tag.notice) return;
    for (const name of [process, `${process} ${to}`])
      this.#reported.set(name, Math.max(epoch, this.#reported.get(name) ?? 1));
  }

  #learn(bytes: Uint8Array, atMs: number): FullView {
    const view = decodeView(bytes);
    if (typeof view === 'string') throw new Error(`a node sent ${view}`);
    for (const listener of this.onView) listener(view);
    this.#byEpoch.set(view.epoch, view);
    const known = this.newest?.epoch ?? 1;
    if (view.epoch <= known) return view;
    this.newest = view;
    for (const { id } of view.members) this.nodes.add(id);
    this.hasHadSingles ||= groupsIn(view).some(({ length }) => length === 1);
    for (const move of view.moves.filter(({ epoch }) => epoch > known)) {
      const before = this.groupOf(move.partition);
      const after = [...before.filter((id) => id !== move.removed), ...(move.added === null ? [] : [move.added])];
      getOrAdd(this.#switches, move.partition, () => []).push({ ...move, before, after, atMs, isSettled: false });
    }
    for (const open of [...this.#switches.values()].flat().filter(({ isSettled }) => !isSettled)) {
      open.isSettled =
        view.moves.find(({ epoch, partition }) => epoch === open.epoch && partition === open.partition)?.isSettled ??
        true;
      if (open.isSettled) for (const listener of this.onSettled) listener(open, view);
    }
    return view;
  }
}

/** Ignores the configuration's view, which has version 0. */
function viewIn(message: Message): { version: Version; bytes: Uint8Array } | null {
  if (message[0] === Tag.viewIs) {
    const [, , version, bytes] = message;
    return version === 0 ? null : { version, bytes };
  }
  if (message[0] !== Tag.notice) return null;
  const { key, version, value } = fieldsOf(message);
  return key === viewKey && value !== null ? { version, bytes: value } : null;
}
