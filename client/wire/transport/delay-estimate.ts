/**
 * Estimates the fixed delay of a link or disk from samples that also contain queueing.
 *
 * A mean rises with load, and on a busy machine so does the least recent sample. Routing by either would make clients
 * flee from their own load. But queueing varies about as much as it delays, whereas distance does not. So the estimate
 * is an interval, whose lower end rises only as far as the spread of the samples cannot explain.
 */

export type Delay = readonly [lowMs: number, highMs: number];

/** Eight heartbeats, which leaves time to report a change and react within two seconds. */
const windowPeriods = 7.7;
const samplesMin = 3;
/** Queueing explains a multiple of the spread. The limit lets a slow link be noticed although it is also erratic. */
const queueing = { factor: 3, msMax: 40 } as const;
/** A delay that keeps returning is believed to be over only after a hold, which doubles each time (as in RFC 2439). */
const hold = { firstMs: 2_000, mostMs: 30_000, forgottenAfterMs: 60_000 } as const;

/** Whether the difference is a fault rather than variation. */
export function isMuchSlower(ms: number, usualMs: number): boolean {
  return ms > 1.5 * usualMs + 10;
}

/** The lag of a process whose timer fired this late. Timers are a little late in an idle process too. */
export function lagOf(lateMs: number): number {
  return Math.max(0, Math.round(lateMs) - 3);
}

interface Sample {
  ms: number;
  readonly lagMs: number;
  readonly atMs: number;
}

export class DelayEstimate {
  /** The delay is at least this; 0 while it cannot be told from noise. */
  lowMs = 0;
  /** The delay is at most this. */
  highMs = Number.POSITIVE_INFINITY;
  readonly #samples: Sample[] = [];
  /** In ascending order. */
  readonly #earlierLows: number[] = [];
  readonly #periodMs: number;
  /** Smoothed over several windows, because one window may be steady by chance. A step counts little. */
  #jitterMs = 0;
  #holdMs = 0;
  #confirmedAtMs = 0;
  #recoveredAtMs = Number.NEGATIVE_INFINITY;

  /** `periodMs`: the usual time between samples. */
  constructor(periodMs: number) {
    this.#periodMs = periodMs;
  }

  get bounds(): Delay {
    return [this.lowMs, this.highMs];
  }

  /** `lagMs`: how late the timers of the processes involved have just been, which shows that they are overloaded. */
  add(ms: number, nowMs: number, lagMs = 0): void {
    this.#record({ ms, lagMs, atMs: nowMs });
    const times = this.#samples.map((sample) => sample.ms);
    const lags = this.#samples.map((sample) => sample.lagMs);
    const leastMs = Math.min(...times);
    const queueingMs = Math.min(queueing.msMax, queueing.factor * (quantile(times, 0.75) - leastMs));
    const overloadMs = queueing.factor * quantile(lags, 0.85);
    // A few samples may agree by chance: three leave a doubt of 16 ms, and eight hardly any.
    const doubtMs = 1_000 / 4 ** times.length;
    if (!this.#isHeld(ms, nowMs) && ms < this.lowMs) this.#fallBelow(ms);
    this.lowMs = Math.max(this.lowMs, leastMs - Math.max(queueingMs, 2 * this.#jitterMs) - overloadMs - doubtMs);
    this.highMs = Math.max(this.lowMs, leastMs);
    if (this.lowMs > 1.05 * (this.#earlierLows.at(-1) ?? 0)) this.#earlierLows.push(this.lowMs);
  }

  #record(sample: Sample): void {
    const samples = this.#samples;
    const last = samples.at(-1);
    this.#jitterMs += (Math.min(1, Math.abs(sample.ms - (last ?? sample).ms)) - this.#jitterMs) / 16;
    // Samples that arrive together have waited in the same queue, and count as one.
    if (last !== undefined && sample.atMs - last.atMs < this.#periodMs / 3) last.ms = Math.min(last.ms, sample.ms);
    else samples.push(sample);
    while (samples.length > samplesMin && sample.atMs - samples[0]!.atMs > windowPeriods * this.#periodMs)
      samples.shift();
  }

  /** The sample contains queueing too, so the bound falls further, but not below an earlier bound that still holds. */
  #fallBelow(ms: number): void {
    while ((this.#earlierLows.at(-1) ?? 0) > ms) this.#earlierLows.pop();
    this.lowMs = Math.max(this.#earlierLows.at(-1) ?? 0, ms - queueing.factor * (this.lowMs - ms));
  }

  /** Whether the sample shows a recovery that is not believed yet. */
  #isHeld(ms: number, nowMs: number): boolean {
    if (!isMuchSlower(this.lowMs, ms)) {
      this.#confirmedAtMs = nowMs;
      return false;
    }
    if (nowMs - this.#recoveredAtMs > hold.forgottenAfterMs) this.#holdMs = 0;
    this.#recoveredAtMs = nowMs;
    if (nowMs - this.#confirmedAtMs < this.#holdMs) return true;
    this.#holdMs = Math.min(hold.mostMs, Math.max(hold.firstMs, 2 * this.#holdMs));
    return false;
  }
}

function quantile(values: readonly number[], share: number): number {
  return values.toSorted((a, b) => a - b)[Math.round(share * (values.length - 1))] as number;
}
