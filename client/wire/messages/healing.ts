/** What a cluster does without an operator, as its nodes report it in their status. */

export interface HealingAction {
  /**
   * `evacuate`: the partitions of an absent member are copied to the others. `return`: a member that is back gets its
   * share again. `refill`: a node replaces its damaged journal and table. `compact`: a node shrinks its table file.
   */
  readonly kind: 'evacuate' | 'return' | 'refill' | 'compact';
  /** The member that the action concerns. */
  readonly node: string;
  /** `waiting` is not due yet. `blocked` may need an operator. `done` stays in the status for a while. */
  readonly state: 'waiting' | 'blocked' | 'running' | 'done';
  /** Why the action is needed, as a clause: `its journal is corrupt`. */
  readonly reason: string;
  /** When the action entered this state, in milliseconds since 1970. */
  readonly since: number;
  /** The estimated time until this state ends, if it is known. */
  readonly remainingMs?: number;
  /** Why the action cannot start or continue, as a clause. */
  readonly obstacle?: string;
}

/** Every node reports these actions. The others come only from the node that they concern. */
export function movesPartitions({ kind }: HealingAction): boolean {
  return kind === 'evacuate' || kind === 'return';
}

/** A member for which an operator has suspended self-healing. */
export interface MaintenanceWindow {
  /** The member's ID. */
  readonly node: string;
  /** The time until the maintenance ends by itself. */
  readonly remainingMs: number;
}
