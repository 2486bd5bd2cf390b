/**
 * A hybrid logical clock (Kulkarni et al., "Logical Physical Clocks", 2014): timestamps that follow the wall clock when it
 * behaves, and causality always. One integer below 2^53: milliseconds since 2025 times 4,096, plus a counter that may
 * carry into the milliseconds. It lasts until 2094.
 *
 * Timestamps are proposals. Replicas raise them above every version they must follow, so a clock that jumps costs
 * nothing but, at worst, an extra round trip.
 */
import type { Clock } from '../../client/wire/environment.ts';
import { instantAt, ticksPerMs } from '../../client/wire/instants.ts';

export { ticksPerMs };
/** A minute: far more than clocks that are kept at all differ by. */
const claimLeadMax = 60_000 * ticksPerMs;
/** A reader's clock may be so far ahead. Versions are by as much once it has read, so it is little. */
const instantLeadMax = 1_000 * ticksPerMs;

export class HybridClock {
  readonly #clock: Clock;
  #last = 0;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** A timestamp above all that this clock gave or saw before. */
  next(): number {
    this.#last = Math.max(this.#last + 1, this.wall);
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
    if (timestamp <= this.wall + claimLeadMax) this.observe(timestamp);
  }

  /** The largest timestamp given or seen. */
  get last(): number {
    return this.#last;
  }

  /** What it shows, without giving a timestamp away. */
  get now(): number {
    return Math.max(this.#last, this.wall);
  }

  /** May a client read at this instant, by which the clocks of replicas come to it? */
  isPlausible(instant: number): boolean {
    return instant <= this.#last || instant <= this.wall + instantLeadMax;
  }

  get wallMs(): number {
    return this.#clock.wallMs();
  }

  /** The wall clock alone, as a timestamp. */
  get wall(): number {
    return instantAt(this.wallMs);
  }
}
