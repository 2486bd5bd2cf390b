/** What a node reports about its load, in the fields `load` and `table` of its status. */

/** The resource that limits an overloaded node. */
export interface Bottleneck {
  readonly resource: 'processor' | 'disk' | 'link';
  readonly node: string;
  /** The other end of a link. */
  readonly peer: string | null;
}

export interface LoadSource {
  /** Null without a login. */
  readonly user: string | null;
  readonly address: string;
  /** The number of connected clients with this user and address. */
  readonly clients: number;
  /** Of the work that the node was recently asked for, from 0 to 1. */
  readonly share: number;
}

export interface TableStatus {
  /** Recent reads have needed the disk. */
  readonly isCold: boolean;
  /** The readers that wait for rows now. */
  readonly waiting: number;
  /** The share of the last few seconds in which some reader waited, from 0 to 1. */
  readonly waitShare: number;
  /** These count from the node's start. `faults` are the disk reads for which its event loop waited. */
  readonly waitedMs: number;
  readonly diskReads: number;
  readonly faults: number;
}

export interface NodeLoad {
  /** 0 unless requests have been waiting for admission for at least a second. */
  readonly overloadedForMs: number;
  readonly waiting: number;
  readonly longestWaitMs: number;
  /** Requests that had to wait, and requests that were not started, since the node started. */
  readonly delayed: number;
  readonly refused: number;
  /** Null unless the node is overloaded. */
  readonly bottleneck: Bottleneck | null;
  /** The largest ones, in descending order. */
  readonly sources: readonly LoadSource[];
}
