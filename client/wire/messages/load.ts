/** What a node reports about its load, in the fields `load` and `table` of its status. */

/** The resource that limits an overloaded node. */
export interface Bottleneck {
  /** The kind of resource with the longest delay. */
  readonly resource: 'processor' | 'disk' | 'link';
  /** The member that has this resource. It need not be the overloaded one. */
  readonly node: string;
  /** The other end of a link. */
  readonly peer: string | null;
}

export interface LoadSource {
  /** Null without a login. */
  readonly user: string | null;
  /** The network address of these clients. */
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
  /** The time in which some reader waited, since the node started. */
  readonly waitedMs: number;
  /** All disk reads for rows since the node started, including `faults`. */
  readonly diskReads: number;
  /** The disk reads for which the event loop waited, since the node started. */
  readonly faults: number;
}

export interface NodeLoad {
  /** 0 unless requests have been waiting for admission for at least a second. */
  readonly overloadedForMs: number;
  /** The number of requests that wait for admission now. */
  readonly waiting: number;
  /** The longest of their waits. */
  readonly longestWaitMs: number;
  /** The requests that had to wait, since the node started. */
  readonly delayed: number;
  /** The requests that were refused without effect, since the node started. */
  readonly refused: number;
  /** Null unless the node is overloaded. */
  readonly bottleneck: Bottleneck | null;
  /** The largest ones, in descending order. */
  readonly sources: readonly LoadSource[];
}
