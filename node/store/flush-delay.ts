/** Measures how long a flush of the journal takes, so that commits can avoid a slow disk. */
import { DelayEstimate, type Delay } from '../../client/wire/transport/delay-estimate.ts';
import type { OwnPauses } from '../own-pauses.ts';

/** The quickest flush of each such period is a sample. */
const periodMs = 140;
/** A flush that has not ended by then yields samples too, because a disk that hangs yields no others. */
const hangsAfterMs = 700;
const idleProbeMs = 1_000;
/** After an unusually slow flush, this many samples are taken without a pause, unless one is normal. */
const confirmationsMax = 8;

export class FlushDelay {
  /** Set once the node runs. */
  pauses: Pick<OwnPauses, 'lateMs'> | undefined;
  readonly #estimate = new DelayEstimate(periodMs);
  #quickestMs = Number.POSITIVE_INFINITY;
  #sampledAtMs = 0;
  #tickedAtMs = Number.NEGATIVE_INFINITY;
  #unusualMs = Number.POSITIVE_INFINITY;
  #confirmations = 0;

  get bounds(): Delay {
    return this.#estimate.bounds;
  }

  /** The next sample is due, and no write has provided it. */
  get needsProbe(): boolean {
    return (
      !Number.isFinite(this.#quickestMs) &&
      (this.#confirmations > 0 || this.#tickedAtMs - this.#sampledAtMs >= idleProbeMs)
    );
  }

  flushed(tookMs: number): void {
    this.#quickestMs = Math.min(this.#quickestMs, tookMs);
  }

  /** `pendingMs` is the age of the flush in progress, or 0. */
  tick(nowMs: number, pendingMs: number): void {
    this.#tickedAtMs = nowMs;
    const ms = pendingMs > Math.max(hangsAfterMs, this.#estimate.lowMs) ? pendingMs : this.#quickestMs;
    if (nowMs - this.#sampledAtMs < periodMs || !Number.isFinite(ms)) return;
    // An overloaded node is late to see that a flush has ended, and as late with its ticks.
    this.#estimate.add(ms, nowMs, this.pauses?.lateMs);
    this.#quickestMs = Number.POSITIVE_INFINITY;
    this.#sampledAtMs = nowMs;
    this.#confirmations = ms > this.#unusualMs ? (this.#confirmations + 1) % confirmationsMax : 0;
    if (this.#confirmations === 0) this.#unusualMs = 2 * this.bounds[1] + 3;
  }
}
