/**
 * A targeted sync is an exchange about specific partitions that are moving. The two nodes need not both replicate them.
 */
export interface TargetedSync {
  readonly peer: string;
  readonly partitions: readonly number[];
  /** A replica cannot vote until this sync is done, so it preempts other exchanges. */
  readonly isUrgent: boolean;
  /** Also called after an interruption. A later sync covers the partitions that are still needed. */
  ended(passed: readonly number[]): void;
}

export interface TargetedSyncSource {
  /** Partitions that blocks are still filling have to wait. `filledAtMs`: when blocks completed one, if they did. */
  nextTargetedSync(
    isCopying: (partition: number) => boolean,
    filledAtMs: ReadonlyMap<number, number>,
  ): TargetedSync | null;
}
