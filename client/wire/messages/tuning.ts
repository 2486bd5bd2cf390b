/** A value that a node adapts by itself, as reported in its status. `dtp status --tuning` describes each. */
export interface TunedValue {
  readonly name: 'failure-detection' | 'vote-wait' | 'batch-size' | 'round-wait' | 'send-window' | 'repair-rate';
  readonly value: number;
  readonly min: number;
  /** Null if there is no upper bound. */
  readonly max: number | null;
  /** The measurement that the value follows; null if there is none yet. */
  readonly observed: number | null;
}
