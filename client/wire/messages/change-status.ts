/** The `membership` field of a node's status. */
export interface ChangeStatus {
  /** True if this node is driving a membership change. `db.status()` sets it for nodes of every release. */
  readonly isRebalanceCoordinator?: boolean;
  /** @deprecated Use `isRebalanceCoordinator`. This is its name on the wire. */
  readonly isSteward: boolean;
  /** The replica moves of the change in progress; null if there is none. */
  readonly moves: { readonly total: number; readonly left: number; readonly unsettled: number } | null;
  /** The members whose state is not `in`, with their states. */
  readonly members: Readonly<Record<string, string>>;
  /** The members whose partitions self-healing has moved to the others. Absent if there are none. */
  readonly evacuated?: readonly string[];
  /** The partitions of which a majority chooses the next view. Absent while one key stores the view. */
  readonly deciders?: readonly number[];
  /** Present if the cluster began the change by itself. */
  readonly isHealing?: true;
  /** Descriptions of what the change is waiting for. Only the rebalance coordinator reports them. */
  readonly waitsFor: readonly string[];
  /** The number of partitions that this node has yet to copy. */
  readonly toCopy: number;
  /** The number of partitions that have moved away, and whose rows it has yet to delete. */
  readonly toDelete: number;
  /** Descriptions of how this node's configuration differs from the view. */
  readonly differences: readonly string[];
}
