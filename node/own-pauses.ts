/**
 * Measures how long this process did not run, by the lateness of its ticks. Messages wait unread during a pause, so that
 * time must not count against their senders.
 */
import { knobs } from '../client/wire/knobs.ts';
import { lagOf } from '../client/wire/transport/delay-estimate.ts';

export class OwnPauses {
  /** How late the latest tick was. */
  lateMs = 0;
  /** The mean over about the last eight ticks. */
  meanLateMs = 0;
  /** The sum over all ticks. */
  totalMs = 0;
  /** The time of the latest tick, on a clock that advances by at most two intervals per tick. */
  runningMs = 0;
  /** The time before the latest tick, if it was so long that messages of other nodes may be lost; otherwise 0. */
  standstillMs = 0;
  readonly #intervalMs: number;
  #standstillsMs = 0;
  #tickedAtMs = Number.POSITIVE_INFINITY;

  constructor(tickIntervalMs: number) {
    this.#intervalMs = tickIntervalMs;
  }

  /** Call this at the start of each tick. */
  measure(nowMs: number): void {
    const gapMs = Math.max(0, nowMs - this.#tickedAtMs);
    this.#tickedAtMs = nowMs;
    this.lateMs = lagOf(gapMs - this.#intervalMs);
    this.meanLateMs += (this.lateMs - this.meanLateMs) / 8;
    this.totalMs += this.lateMs;
    this.runningMs += Math.min(gapMs, 2 * this.#intervalMs);
    this.standstillMs = gapMs < knobs.pauses.standstillMs ? 0 : gapMs;
    this.#standstillsMs += this.standstillMs;
  }

  /** The sum of all standstills, including one that no tick has followed yet. */
  standstillsMsAt(nowMs: number): number {
    const gapMs = nowMs - this.#tickedAtMs;
    return this.#standstillsMs + (gapMs < knobs.pauses.standstillMs ? 0 : gapMs);
  }
}
