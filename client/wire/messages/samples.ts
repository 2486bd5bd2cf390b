/** A node's activity second by second, and the latency buckets that it shares with the Prometheus histograms. */

/** The inclusive upper bounds of the latency buckets. One more bucket counts everything above the last bound. */
export const latencyBoundsMs: readonly number[] = [
  0.1, 0.25, 0.5, 1, 2.5, 5, 10, 25, 50, 100, 250, 500, 1_000, 2_500, 5_000, 10_000,
];

/** Observations per bucket. Trailing zeros may be omitted. */
export type BucketCounts = readonly number[];

/** What a node did in one interval of about a second. */
export interface Sample {
  /** The end of the interval, in milliseconds since 1970. */
  readonly atMs: number;
  readonly durationMs: number;
  /** Responses to clients. `reads` includes the pages of lists, and `errors` every request that failed. */
  readonly commits: number;
  readonly aborts: number;
  readonly reads: number;
  readonly errors: number;
  /** Journal writes. */
  readonly flushes: number;
  readonly commitLatency: BucketCounts;
  readonly readLatency: BucketCounts;
  readonly flushLatency: BucketCounts;
  /** The processor time and resident memory of the whole process. */
  readonly cpuMs: number;
  readonly memoryBytes: number;
}

/** Combines intervals or nodes. Quantiles cannot be averaged, so add the counts first. */
export function sumOfCounts(all: readonly BucketCounts[]): number[] {
  const sum: number[] = [];
  for (const counts of all) counts.forEach((count, bucket) => (sum[bucket] = (sum[bucket] ?? 0) + count));
  return sum;
}

/** Interpolates within a bucket, as Prometheus does. Null without observations. */
export function quantileMs(counts: BucketCounts, quantile: number): number | null {
  let rank = quantile * counts.reduce((sum, count) => sum + count, 0);
  for (const [bucket, count] of counts.entries()) {
    if (count > 0 && rank <= count) {
      const lower = latencyBoundsMs[bucket - 1] ?? 0;
      return lower + (((latencyBoundsMs[bucket] ?? lower) - lower) * rank) / count;
    }
    rank -= count;
  }
  return null;
}
