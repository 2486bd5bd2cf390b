/**
 * Is the peer alive? A phi-accrual failure detector (Hayashibara, Défago, Yared and Katayama 2004).
 *
 * A fixed timeout is wrong twice: too short for a peer that is slow today, too long for one that always answers at
 * once. Here the intervals between heartbeats are learnt. A peer is suspected after a silence that a living one would keep once in
 * 10^8 times (phi 8), if intervals were normally distributed.
 * As they are not, two allowances are made, as in Akka: the deviation has a floor
 * (perfectly regular heartbeats would make any delay a death), and an acceptable pause is added to the mean
 * (collections, disk stalls and the scheduler stop healthy processes for some hundreds of milliseconds).
 *
 * With the defaults, heartbeats each 150 ms: a peer that stops dead is suspected 0.9 s after its last sign of life; one
 * whose heartbeats come each 600 ms is let be, and once that is learnt it may be silent for 1.5 to 2.5 s.
 */
import type { TunedValue } from '../messages/tuning.ts';

export interface LivenessOptions {
  /** The interval expected before anything is learnt. */
  readonly heartbeatIntervalMs: number;
  /** A silence this much longer than the mean interval is no surprise yet. */
  readonly acceptablePauseMs: number;
  /** The least standard deviation of the interval that is believed. */
  readonly deviationFloorMs: number;
  /** Intervals that are remembered: at 150 ms each, a slow spell is forgotten after 10 s. */
  readonly windowSize: number;
}

export const livenessDefaults: LivenessOptions = { heartbeatIntervalMs: 150, acceptablePauseMs: 500, deviationFloorMs: 50, windowSize: 64 };

/** For the dashboard, whose own polls detect failures. At the usual interval, heartbeats would be most of its cost. */
export const quietHeartbeatIntervalMs = 3_000;

/** Phi is 8 at so many standard deviations, by the logistic approximation of the normal distribution. */
const deviations = 5.226;

export class Liveness {
  readonly #options: LivenessOptions;
  readonly #intervals: Float64Array;
  /** Of all intervals so far, those forgotten included. */
  #count = 0;
  #lastHeardMs: number;
  #lastHeartbeatMs: number;

  /** Starts with the peer heard from at `nowMs`, and two made-up intervals that say: about the expected one. */
  constructor(options: LivenessOptions, nowMs: number) {
    this.#options = options;
    this.#intervals = new Float64Array(options.windowSize);
    this.#lastHeardMs = this.#lastHeartbeatMs = nowMs;
    this.#learn(options.heartbeatIntervalMs * 0.75);
    this.#learn(options.heartbeatIntervalMs * 1.25);
  }

  /** A sign of life that says nothing of the peer's rhythm: any frame. */
  heard(nowMs: number): void {
    this.#lastHeardMs = nowMs;
  }

  /** A heartbeat: a sign of life from whose interval the rhythm is learnt. */
  heartbeat(nowMs: number): void {
    this.#learn(nowMs - this.#lastHeartbeatMs);
    this.#lastHeardMs = this.#lastHeartbeatMs = nowMs;
  }

  /**
   * This process itself was stopped for so long. What the peer sent meanwhile could not be heard, so that time does not
   * count as its silence, nor into its rhythm.
   */
  excuse(pauseMs: number): void {
    this.#lastHeardMs += pauseMs;
    this.#lastHeartbeatMs += pauseMs;
  }

  silenceMs(nowMs: number): number {
    return Math.max(0, nowMs - this.#lastHeardMs);
  }

  /** Its `value` is the silence after which the peer is suspected. */
  get limit(): TunedValue {
    const { acceptablePauseMs, deviationFloorMs } = this.#options;
    const size = Math.min(this.#count, this.#intervals.length);
    let sum = 0;
    for (let i = 0; i < size; i++) sum += this.#intervals[i]!;
    const mean = sum / size;
    let squares = 0;
    for (let i = 0; i < size; i++) squares += (this.#intervals[i]! - mean) ** 2;
    const min = acceptablePauseMs + deviations * deviationFloorMs;
    const value = mean + Math.max(min, acceptablePauseMs + deviations * Math.sqrt(squares / size));
    return { name: 'failure-detection', value, min, max: null, observed: mean };
  }

  #learn(intervalMs: number): void {
    this.#intervals[this.#count++ % this.#intervals.length] = Math.max(0, intervalMs);
  }
}
