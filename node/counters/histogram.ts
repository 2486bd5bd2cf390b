/** Counts durations in fixed buckets, without allocating. */
import { latencyBoundsMs } from '../../client/wire/messages/samples.ts';

export class Histogram {
  /** Per bucket, not cumulative. */
  readonly counts = new Float64Array(latencyBoundsMs.length + 1);
  sumMs = 0;
  count = 0;

  observe(durationMs: number): void {
    let bucket = 0;
    while (bucket < latencyBoundsMs.length && durationMs > (latencyBoundsMs[bucket] as number)) bucket++;
    (this.counts[bucket] as number)++;
    this.sumMs += durationMs;
    this.count++;
  }
}
