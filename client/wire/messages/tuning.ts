/** A value that a node adapts by itself, as reported in its status. `dtp status --tuning` describes each. */
export interface TunedValue {
  /** What the value controls. */
  readonly name: 'failure-detection' | 'vote-wait' | 'batch-size' | 'round-wait' | 'send-window' | 'repair-rate';
  /** The value that the node uses now. */
  readonly value: number;
  /** Its lower bound. */
  readonly min: number;
  /** Null if there is no upper bound. */
  readonly max: number | null;
  /** The measurement that the value follows; null if there is none yet. */
  readonly observed: number | null;
}
