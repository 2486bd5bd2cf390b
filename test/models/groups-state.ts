/**
 * The states of the model in groups.ts. Views are numbered from 0, one for each successive replica group of the
 * partition.
 */
import { has, membersOf, only, sizeOf, type NodeSet } from './node-sets.ts';

/** `level` means in sync, and also resynchronized from the group before the last move. */
export const Sync = { out: 0, in: 1, level: 2 } as const;

/** A node's copy of the partition. */
export interface Copy {
  readonly sync: (typeof Sync)[keyof typeof Sync];
  /** Timestamps of the last write and of the last read that it knows to be committed. */
  readonly version: number;
  readonly watermark: number;
}

export interface Node {
  readonly view: number;
  readonly copy: Copy;
  /**
   * The copy after a restart. Outcomes are in the journal, but data from an exchange is durable only after a
   * checkpoint.
   */
  readonly durable: Copy;
  /** The transaction that holds the key's lock. */
  readonly lock: number | null;
  /** Its sync sources so far, and all nodes that have replied. A reply shows that its sender has the same view. */
  readonly witnesses: NodeSet;
  readonly answers: NodeSet;
  /** Whether it knows that the move into its view is settled. This matters only while it is out of sync. */
  readonly knowsSettled: boolean;
  /** It may have lost data, through a lost disk or a damaged row. */
  readonly hasLostData: boolean;
  /** It has lost nothing, or has resynchronized since. */
  readonly isIntact: boolean;
  /** Its vote gate rejects coordinators that do not know of the lost disk. */
  readonly knowsLoss: boolean;
  readonly isDead: boolean;
}

export interface Transaction {
  readonly phase: 'waiting' | 'voting' | 'committed' | 'aborted';
  readonly view: number;
  /** The OK votes that the coordinator has received, including those that the voters have since lost. */
  readonly votes: NodeSet;
  readonly timestamp: number;
  readonly knowsLoss: boolean;
}

export interface State {
  readonly newest: number;
  /** The view whose new replica was removed again before its move was settled. */
  readonly abandoned: number | null;
  /**
   * The nodes that have reported `level` in the newest view to the rebalance coordinator. A report may be out of date.
   */
  readonly reported: NodeSet;
  readonly hadMishap: boolean;
  readonly nodes: readonly Node[];
  readonly transactions: readonly Transaction[];
}

export const noEvidence = { witnesses: 0, answers: 0 } as const;
const emptyCopy: Copy = { sync: Sync.out, version: 0, watermark: 0 };
export const emptyNode: Node = {
  view: 0,
  copy: emptyCopy,
  durable: emptyCopy,
  lock: null,
  ...noEvidence,
  knowsSettled: false,
  hasLostData: false,
  isIntact: true,
  knowsLoss: false,
  isDead: false,
};
export const waiting: Transaction = { phase: 'waiting', view: 0, votes: 0, timestamp: 0, knowsLoss: false };

/** Views and timestamps stay below 4, so they take two bits. */
export const codeOf = ({ sync, version, watermark }: Copy): number => sync | (version << 2) | (watermark << 4);

/** Nodes that belong to the same groups are interchangeable, so they are sorted by their state. */
export function keyOf(
  { newest, abandoned, reported, hadMishap, nodes, transactions }: State,
  roles: readonly number[],
): string {
  const codes = nodes.map(
    ({ view, copy, durable, lock, witnesses, knowsSettled, hasLostData, isIntact, knowsLoss, isDead }, at) => {
      let code = codeOf(copy) | (codeOf(durable) << 6) | (view << 12) | ((lock ?? 3) << 14) | (sizeOf(witnesses) << 16);
      code |=
        (+hasLostData << 19) |
        (+knowsLoss << 20) |
        (+isDead << 21) |
        (+has(reported, at) << 22) |
        (+knowsSettled << 23) |
        (+isIntact << 24);
      for (const { votes } of transactions) code = (code << 1) | +has(votes, at);
      return (
        (code << 4) | nodes.reduce((given, other) => given + +has(other.witnesses, at) + +has(other.answers, at), 0)
      );
    },
  );
  const order = nodes.map((_node, at) => at).sort((a, b) => roles[a]! - roles[b]! || codes[a]! - codes[b]!);
  const key = [newest, abandoned ?? 0, +hadMishap];
  const renamed = (set: NodeSet): NodeSet =>
    set && membersOf(set).reduce((all, node) => all | only(order.indexOf(node)), 0);
  for (const at of order)
    key.push(codes[at]! >> 16, codes[at]! & 0xffff, renamed(nodes[at]!.witnesses), renamed(nodes[at]!.answers));
  for (const { phase, view, timestamp, knowsLoss } of transactions)
    key.push(phase.charCodeAt(0), view, timestamp, +knowsLoss);
  return String.fromCharCode(...key);
}
