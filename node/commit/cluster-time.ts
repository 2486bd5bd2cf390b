/**
 * The time of day on which the nodes' clocks agree: the middle one of the fastest clocks that could form a replica
 * group. With three replicas that is the second fastest clock, so one wrong clock has no effect, and no majority of any
 * group is further ahead.
 *
 * The other nodes' clocks are kept as offsets from this node's monotonic clock (clock-readings.ts), so a jump
 * of this node's wall clock shows at once.
 */
import type { Clock } from '../../client/wire/environment.ts';
import { clockToleranceMs } from '../../client/wire/version-lead.ts';

export class ClusterTime {
  readonly #clock: Clock;
  /** The offsets between which this node's clock is the agreed one. An unknown clock counts as infinitely fast. */
  #least = Number.NEGATIVE_INFINITY;
  #most = Number.POSITIVE_INFINITY;
  /** This node's own offset when the readings were requested. */
  #ownOffsetMs = 0;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** The wall clock minus the monotonic clock. It changes only when the wall clock is set. */
  get ownOffsetMs(): number {
    return this.#clock.wallMs() - this.#clock.monotonicMs();
  }

  /** `offsetsMs` has an entry for every other node: infinity if its clock is unknown. */
  setReadings(offsetsMs: readonly number[], replicationFactor: number, ownOffsetMs: number): void {
    const fastestFirst = offsetsMs.toSorted((a, b) => (a === b ? 0 : b - a));
    const rank = Math.ceil(Math.min(replicationFactor, offsetsMs.length + 1) / 2);
    this.#least = fastestFirst[rank - 1] ?? Number.NEGATIVE_INFINITY;
    this.#most = fastestFirst[rank - 2] ?? Number.POSITIVE_INFINITY;
    this.#ownOffsetMs = ownOffsetMs;
  }

  /** False if too few clocks are known. `nowMs` is then this node's own clock. */
  get isKnown(): boolean {
    return this.#least !== Number.POSITIVE_INFINITY;
  }

  /** This node's wall clock, unless the others contradict it. */
  get nowMs(): number {
    const ownMs = this.#clock.wallMs();
    if (!this.isKnown || this.#least === Number.NEGATIVE_INFINITY) return ownMs;
    const monotonicMs = this.#clock.monotonicMs();
    const agreedMs = Math.min(Math.max(ownMs, monotonicMs + this.#least), monotonicMs + this.#most);
    return Math.abs(agreedMs - ownMs) <= clockToleranceMs ? ownMs : Math.ceil(agreedMs);
  }

  /** How far this node's clock is ahead of `nowMs`, or behind it. 0 within the tolerance. */
  get skewMs(): number {
    const skewMs = Math.round(this.#clock.wallMs() - this.nowMs);
    return Math.abs(skewMs) < clockToleranceMs ? 0 : skewMs;
  }

  /**
   * As `nowMs`, but never too early. A machine that was suspended sees the same jump as one whose clock was set forward,
   * and there it is the readings that are wrong.
   */
  get latestMs(): number {
    const hasJumped = this.ownOffsetMs - this.#ownOffsetMs > clockToleranceMs;
    return hasJumped ? Math.max(this.nowMs, this.#clock.wallMs()) : this.nowMs;
  }
}
