/**
 * A hybrid logical clock (Kulkarni et al., "Logical Physical Clocks", 2014): timestamps that follow the time of day when
 * it behaves, and causality always. One integer below 2^53: milliseconds since 2025 times 4,096, plus a counter that may
 * carry into the milliseconds.
 *
 * Timestamps are proposals. Replicas raise them above every version they must follow, so no clock affects the order of
 * commits.
 *
 * Timestamps never go back, so they stay ahead when a fast clock is corrected. They then advance with the monotonic
 * clock, a little slower than real time: their differences remain durations, and the time of day catches up.
 */
import type { Clock } from '../../client/wire/environment.ts';
import { instantAt, ticksPerMs, wallMsOf } from '../../client/wire/instants.ts';
import { clockToleranceMs, leadingRate, type VersionLead } from '../../client/wire/version-lead.ts';
import { ClusterTime } from './cluster-time.ts';

export { ticksPerMs };
/** A minute: far more than clocks that are kept at all differ by. */
const claimLeadMax = 60_000 * ticksPerMs;
/** A reader's clock may be so far ahead. Versions are by as much once it has read, so it is little. */
const instantLeadMax = 1_000 * ticksPerMs;
const tolerance = clockToleranceMs * ticksPerMs;
/** 2090. Timestamps reach 2^53 in 2094, and the years between are left to the counter. A later clock is ignored. */
const wallMsEnd = Date.UTC(2090, 0, 1);
const timestampEnd = instantAt(wallMsEnd);
/** Nothing expires by a clock that is ignored. */
const usable = (wallMs: number): number => (wallMs < wallMsEnd ? wallMs : 0);

export class HybridClock {
  readonly clusterTime: ClusterTime;
  readonly #clock: Clock;
  #last = 0;
  /** While timestamps are ahead: since when, and the last one that came from elsewhere. Times are monotonic. */
  #leading: { readonly sinceMs: number; timestamp: number; atMs: number } | null = null;

  constructor(clock: Clock) {
    this.#clock = clock;
    this.clusterTime = new ClusterTime(clock);
  }

  /** A timestamp above all that this clock gave or saw before. */
  next(): number {
    this.#last = Math.max(this.#last + 1, this.now);
    return this.#last;
  }

  /** What this clock will give in so many milliseconds, if it isn't hurried. */
  ahead(ms: number): number {
    return this.next() + ms * ticksPerMs;
  }

  /** Takes note of a timestamp from elsewhere. */
  observe(timestamp: number): void {
    if (timestamp > this.#last) this.#last = timestamp;
  }

  /**
   * Takes note of a version that a client says it read. It may have made it up, and a clock that believed everything would
   * take all others along, to the end of time in the end; so it counts only as far as clocks may reasonably differ.
   * Nothing is lost by the rest: the replicas that hold the version raise the timestamp above it.
   */
  observeClaim(timestamp: number): void {
    if (timestamp > this.#last && timestamp <= this.wall + claimLeadMax) this.observe(timestamp);
  }

  /** The largest timestamp given or seen. */
  get last(): number {
    return this.#last;
  }

  /** The current timestamp. Unlike `next`, it may repeat. */
  get now(): number {
    const { wall } = this;
    if (this.#last > wall + tolerance) return this.#advanceAhead();
    this.#leading = null;
    return Math.max(this.#last, wall);
  }

  /** May a client read at this instant, by which the clocks of replicas come to it? */
  isPlausible(instant: number): boolean {
    return instant <= this.now || instant <= this.wall + instantLeadMax;
  }

  /** This node's own wall clock, by which it votes on an expiry. */
  get ownWallMs(): number {
    return usable(this.#clock.wallMs());
  }

  /** The time up to which keys may have expired: by this node's clock, or by the cluster's if this one is slow. */
  get wallMs(): number {
    return Math.max(this.ownWallMs, usable(this.clusterTime.nowMs));
  }

  /** The cluster's time of day as a timestamp; 0 if it is past 2090. */
  get wall(): number {
    const wall = instantAt(this.clusterTime.nowMs);
    return wall < timestampEnd ? wall : 0;
  }

  /** How far timestamps are ahead of the time of day. */
  get leadMs(): number {
    return Math.max(0, Math.floor(wallMsOf(this.#last) - this.clusterTime.nowMs));
  }

  /** Why the time of day is unusable, or null. */
  get fault(): string | null {
    const { nowMs } = this.clusterTime;
    if (nowMs < wallMsEnd) return null;
    return `the clock shows the year ${new Date(nowMs).getUTCFullYear()}, but versions end in 2090: correct the clock`;
  }

  /** Null unless timestamps are known to be ahead of the time of day. */
  get lead(): VersionLead | null {
    const { now } = this;
    if (this.#leading === null || !this.clusterTime.isKnown || this.fault !== null) return null;
    return [Math.ceil(this.#clock.monotonicMs() - this.#leading.sinceMs), now, Math.floor(this.clusterTime.nowMs)];
  }

  /** The time from which `expireInMs` counts; null if the version of the commit tells that time. */
  get expiryStartMs(): number | null {
    const { isKnown, latestMs } = this.clusterTime;
    return isKnown && latestMs < wallMsEnd && Math.abs(this.now - instantAt(latestMs)) > tolerance ? latestMs : null;
  }

  #advanceAhead(): number {
    const atMs = this.#clock.monotonicMs();
    const leading = (this.#leading ??= { sinceMs: atMs, timestamp: this.#last, atMs });
    const advanced = leading.timestamp + Math.floor((atMs - leading.atMs) * leadingRate * ticksPerMs);
    // Adding the elapsed time to another node's timestamp would count that time twice.
    if (this.#last > advanced) Object.assign(leading, { timestamp: this.#last, atMs });
    else this.observe(Math.min(advanced, timestampEnd));
    return this.#last;
  }
}
