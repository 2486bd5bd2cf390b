/** An *errand* is an exchange about a few partitions by name, which the two nodes need not share: those that move. */
export interface Errand {
  readonly peer: string;
  readonly partitions: readonly number[];
  /** A replica is silent until it is done: it interrupts other exchanges. */
  readonly isUrgent: boolean;
  /** Also if it was interrupted. What is still wanted then is part of a later one. */
  ended(passed: readonly number[]): void;
}

export interface ErrandSource {
  nextErrand(): Errand | null;
}
