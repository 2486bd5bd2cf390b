/**
 * Estimates the fixed delay of a link or disk from samples that also contain queueing.
 *
 * A mean rises with load, and on a busy machine so does the least recent sample. Routing by either would make clients
 * flee from their own load. But queueing varies about as much as it delays, whereas distance does not. So the estimate
 * is an interval, whose lower end rises only as far as the spread of the samples cannot explain.
 */

export type Delay = readonly [lowMs: number, highMs: number];

/** Eight heartbeats, which leaves time to report a change and react within two seconds. */
const windowMs = 1_150;
const samplesMin = 3;
/** Samples that arrive together have waited in the same queue, and count as one. */
const spacingMs = 50;
/** Queueing explains this many times the spread, up to a limit beyond which the cause does not matter. */
const queueing = { spreads: 3, msMax: 40 } as const;
/** A delay that keeps returning is believed to be over only after a hold, which doubles each time (as in RFC 2439). */
const hold = { firstMs: 2_000, mostMs: 30_000, forgottenAfterMs: 60_000 } as const;

/** Whether the difference is a fault rather than variation. */
export function isMuchSlower(ms: number, usualMs: number): boolean {
  return ms > 1.5 * usualMs + 10;
}

export class DelayEstimate {
  /** The delay is at least this; 0 while it cannot be told from noise. */
  lowMs = 0;
  /** The delay is at most this. */
  highMs = Number.POSITIVE_INFINITY;
  readonly #samples: { ms: number; readonly atMs: number }[] = [];
  #holdMs = 0;
  #confirmedAtMs = 0;
  #recoveredAtMs = Number.NEGATIVE_INFINITY;

  get bounds(): Delay {
    return [this.lowMs, this.highMs];
  }

  add(ms: number, nowMs: number): void {
    const sorted = this.#windowWith(ms, nowMs);
    const leastMs = sorted[0] as number;
    const spreadMs = (sorted[Math.round(0.75 * (sorted.length - 1))] as number) - leastMs;
    // A few samples may agree by chance.
    const doubtMs = queueing.msMax / 4 ** (sorted.length - 1);
    const provenMs = leastMs - Math.min(queueing.msMax, queueing.spreads * spreadMs + doubtMs);
    if (!this.#isHeld(ms, nowMs)) this.lowMs = Math.min(ms, Math.max(this.lowMs, provenMs));
    this.highMs = Math.max(this.lowMs, leastMs);
  }

  #windowWith(ms: number, nowMs: number): number[] {
    const samples = this.#samples;
    const last = samples.at(-1);
    if (last !== undefined && nowMs - last.atMs < spacingMs) last.ms = Math.min(last.ms, ms);
    else samples.push({ ms, atMs: nowMs });
    while (samples.length > samplesMin && nowMs - samples[0]!.atMs > windowMs) samples.shift();
    return samples.map((sample) => sample.ms).sort((a, b) => a - b);
  }

  /** Whether the sample shows a recovery that is not believed yet. */
  #isHeld(ms: number, nowMs: number): boolean {
    if (!isMuchSlower(this.lowMs, ms)) {
      this.#confirmedAtMs = nowMs;
      return false;
    }
    if (nowMs - this.#recoveredAtMs > hold.forgottenAfterMs + this.#holdMs) this.#holdMs = 0;
    if (nowMs - this.#confirmedAtMs < this.#holdMs) return true;
    this.#holdMs = Math.min(hold.mostMs, Math.max(hold.firstMs, 2 * this.#holdMs));
    this.#recoveredAtMs = nowMs;
    return false;
  }
}
