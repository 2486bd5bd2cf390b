/**
 * Estimates the fixed delay of a link or disk from samples that also contain queueing.
 *
 * A mean rises with load, and on a busy machine so does the least recent sample. Routing by either would make clients
 * flee from their own load. But queueing varies about as much as it delays, whereas distance does not. So the estimate
 * is an interval, whose lower end rises only as far as the spread of the samples cannot explain.
 */
import { knobs } from '../knobs.ts';

export type Delay = readonly [lowMs: number, highMs: number];

/** Whether the difference is a fault rather than variation. */
export function isMuchSlower(ms: number, usualMs: number): boolean {
  return ms > 1.5 * usualMs + 10;
}

/** A busy processor also delays flushes and round trips, by a few iterations of its event loop. */
export const lagFactor = 4;

/** The lag of a process whose timer fired this late. Timers are a little late in an idle process too. */
export function lagOf(lateMs: number): number {
  return Math.max(0, Math.round(lateMs) - 3);
}

/** The mean round trip of a session, without the part that busy processors explain. */
export function linkMsOf({ roundTripMs, meanLag }: MeanRoundTrip): number {
  return Math.max(0, roundTripMs - lagFactor * (meanLag.ownMs + meanLag.peerMs));
}

interface MeanRoundTrip {
  readonly roundTripMs: number;
  readonly meanLag: { readonly ownMs: number; readonly peerMs: number };
}

interface Sample {
  ms: number;
  readonly lagMs: number;
  readonly atMs: number;
}

export class DelayEstimate {
  /** The delay is at least this; 0 while it cannot be told from noise. */
  lowMs = 0;
  bounds: Delay = [0, Number.POSITIVE_INFINITY];
  readonly #samples: Sample[] = [];
  /** In ascending order. */
  readonly #earlierLows: number[] = [];
  readonly #periodMs: number;
  /** Smoothed over several windows, because one window may be steady by chance. A step counts little. */
  #jitterMs = 0;
  #holdMs = 0;
  /** Null during a recovery, which takes two steps if a sample was under way when the delay ended. */
  #confirmedAtMs: number | null = 0;
  #recoveredAtMs = Number.NEGATIVE_INFINITY;

  /** `periodMs`: the usual time between samples. */
  constructor(periodMs: number) {
    this.#periodMs = periodMs;
  }

  /** `lagMs`: how late the timers of the processes involved have just been, which shows that they are overloaded. */
  add(ms: number, nowMs: number, lagMs = 0): void {
    this.#record({ ms, lagMs, atMs: nowMs });
    let leastMs = ms;
    for (const sample of this.#samples) leastMs = Math.min(leastMs, sample.ms);
    const spreadMs = quantile(this.#samples, 0.75, (sample) => sample.ms) - leastMs;
    const queueingMs = Math.min(knobs.delays.queueingMsMax, knobs.delays.queueingFactor * spreadMs);
    const overloadMs = knobs.delays.queueingFactor * quantile(this.#samples, 0.85, (sample) => sample.lagMs);
    // A few samples may agree by chance: three leave a doubt of 16 ms, and eight hardly any.
    const doubtMs = 1_000 / 4 ** this.#samples.length;
    if (!this.#isHeld(ms, nowMs) && ms < this.lowMs) this.#fallBelow(ms);
    this.lowMs = Math.max(this.lowMs, leastMs - Math.max(queueingMs, 2 * this.#jitterMs) - overloadMs - doubtMs);
    this.bounds = [this.lowMs, Math.max(this.lowMs, leastMs)];
    if (this.lowMs > 1.05 * (this.#earlierLows.at(-1) ?? 0)) this.#earlierLows.push(this.lowMs);
  }

  #record(sample: Sample): void {
    const samples = this.#samples;
    const last = samples.at(-1);
    this.#jitterMs += (Math.min(1, Math.abs(sample.ms - (last ?? sample).ms)) - this.#jitterMs) / 16;
    // Samples that arrive together have waited in the same queue, and count as one.
    if (last !== undefined && sample.atMs - last.atMs < this.#periodMs / 3) last.ms = Math.min(last.ms, sample.ms);
    else samples.push(sample);
    while (
      samples.length > knobs.delays.samplesMin &&
      sample.atMs - samples[0]!.atMs > knobs.delays.windowPeriods * this.#periodMs
    )
      samples.shift();
  }

  /** The sample contains queueing too, so the bound falls further, but not below an earlier bound that still holds. */
  #fallBelow(ms: number): void {
    while ((this.#earlierLows.at(-1) ?? 0) > ms) this.#earlierLows.pop();
    this.lowMs = Math.max(this.#earlierLows.at(-1) ?? 0, ms - knobs.delays.queueingFactor * (this.lowMs - ms));
  }

  /** Whether the sample shows a recovery that is not believed yet. */
  #isHeld(ms: number, nowMs: number): boolean {
    if (!isMuchSlower(this.lowMs, ms)) {
      this.#confirmedAtMs = nowMs;
      return false;
    }
    if (this.#confirmedAtMs === null) return false;
    if (nowMs - this.#recoveredAtMs > 2 * knobs.delays.holdMsMax) this.#holdMs = 0;
    this.#recoveredAtMs = nowMs;
    if (nowMs - this.#confirmedAtMs < this.#holdMs) return true;
    this.#confirmedAtMs = null;
    this.#holdMs = Math.min(knobs.delays.holdMsMax, Math.max(knobs.delays.holdMsMin, 2 * this.#holdMs));
    return false;
  }
}

const quantile = (samples: readonly Sample[], share: number, msOf: (sample: Sample) => number): number =>
  nthLeast(samples.map(msOf), 1 + Math.round(share * (samples.length - 1)));

/** `n` starts at 1. For a few values, counting is far cheaper than sorting. */
export function nthLeast(values: readonly number[], n: number): number {
  let least = Number.POSITIVE_INFINITY;
  for (const value of values) {
    if (value >= least) continue;
    let count = 0;
    for (const other of values) if (other <= value) count++;
    if (count >= n) least = value;
  }
  return least;
}
