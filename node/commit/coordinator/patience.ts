/**
 * For how long a coordinator waits for the last votes, which would spare it a second round trip. Either way is right, so this is about
 * speed alone.
 */
export interface VoteTimes {
  readonly startedAtMs: number;
  /** When a majority of each group had voted OK; null before. */
  readonly majorityAtMs: number | null;
}

export interface PatienceRule {
  /** Until when the votes on a transaction are waited for. */
  endsAtMs(times: VoteTimes): number;
  isOver(times: VoteTimes, nowMs: number): boolean;
  majorityAfter?(ms: number): void;
  fastCommitAfter?(ms: number): void;
}

/**
 * Learns from all transactions how long a majority takes, and waits twice as long once more. One slow replica does not change the time of
 * a majority, so nobody waits longer for its sake. And counted from the majority, a pause of the coordinator's own is held against nobody.
 */
export function learningPatience(leastMs: number): PatienceRule {
  let usualMs = 0;
  const endsAtMs = ({ startedAtMs, majorityAtMs }: VoteTimes): number => (majorityAtMs ?? startedAtMs) + Math.max(leastMs, 2 * usualMs);
  return { endsAtMs, isOver: (times, nowMs) => nowMs >= endsAtMs(times), majorityAfter: (ms) => void (usualMs += (ms - usualMs) / 16) };
}

/** Of simulated nodes that stand for the first release: it learns from fast commits alone, and so not at all once none is fast. */
export function firstPatience(leastMs: number): PatienceRule {
  let usualMs = 0;
  const waitMs = (): number => Math.max(leastMs, 2 * usualMs);
  return {
    endsAtMs: ({ startedAtMs }) => startedAtMs + waitMs(), isOver: ({ startedAtMs }, nowMs) => nowMs - startedAtMs >= waitMs(),
    fastCommitAfter: (ms) => void (usualMs += (ms - usualMs) / 16),
  };
}
