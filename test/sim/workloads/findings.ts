/** What a check of a run comes to. */
export interface Findings {
  /** What is wrong, each in words that begin with a name; none if nothing is. */
  readonly failures: readonly string[];
  /** How many observations that rests on: a run that saw nothing proves nothing. */
  readonly observations: number;
}
