/**
 * Limits the work in flight to what completes within a target delay. Nodes admit requests by it, and clients send by it.
 *
 * Beyond the capacity of the bottleneck, more work in flight only takes longer, whether the bottleneck is a link, a disk or a
 * processor. So each request that is quicker than the target widens the window, and each slower one narrows it. The window
 * also never holds much more than what has completed within the last target delay (Little's law), so a limit that was learned
 * earlier or from cheaper requests cannot let a flood in.
 *
 * The target includes the delay without load, because distance and slow flushes are not overload. A standing queue would
 * hide that delay. So a full window periodically drains and times one request alone, as BBR does. The periods follow the
 * wall clock, so that windows which share a bottleneck drain together.
 *
 * A longer delay counts as latency in two cases: it has jumped while work arrives at its usual rate, or even the smallest
 * window has not shortened it. It stops counting as soon as a request is quicker.
 *
 * Growth takes round trips, which a burst cannot afford on long links or slow disks. So until a window meets congestion, it
 * starts at what an ordinary link carries during the known latency, and grows faster.
 */
import { knobs } from '../knobs.ts';
import { Demand } from './demand.ts';

/** Work is measured in bytes. Each key counts this much more, for the processor time that it takes. */
export const costPerKey = 256;
export const windowBounds = {
  min: 8 * 1_024,
  /** An eighth of the send backlog at which a session is closed. */
  max: 8 * 1_024 * 1_024,
} as const;
const { window: tuning, wideStart } = knobs;

export interface Slot {
  readonly cost: number;
  /** The work in flight once the request had entered. */
  readonly load: number;
  readonly isProbe: boolean;
}

export class DelayWindow {
  /** The acceptable delay from queueing. */
  queueMs: number;
  /** A delay that some requests are known to have without load, although the quickest do not. */
  distanceMs = 0;
  /** The duration of a flush without load, if the requests need one. */
  flushMs = 0;
  /** The steady part of the present flushes and round trips. It is latency only if a narrow window does not shorten it. */
  steadyMs = 0;
  /** A delay that the load was found not to cause. */
  #provenLatencyMs = 0;
  readonly #demand = new Demand();
  #limit = tuning.firstBytes;
  #inFlight = 0;
  /** One large request may be in flight beside the window, so that it neither starves nor blocks small ones. */
  #oversize: Slot | null = null;
  /** The completed work, which decays with the target as its time constant. */
  #completed = 0;
  #slackMs = 0;
  #congestedAtMs = Number.NEGATIVE_INFINITY;
  /** 0 if the latency is short. */
  #wideLimit = 0;
  /** A long latency allows few rounds a second, so each has to widen the window more. */
  #gain = 1;
  #hadRoomAtMs = Number.NEGATIVE_INFINITY;
  #decayedAtMs = 0;
  #delayMs = 0;
  #period = 0;
  /** The least delays of this period and of the one before. */
  #leastMs = Number.POSITIVE_INFINITY;
  #earlierLeastMs = 0;
  /** Null unless the window drains. */
  #probeUntilMs: number | null = null;

  constructor(queueMs: number) {
    this.queueMs = queueMs;
  }

  get limit(): number {
    return Math.min(this.#limit, Math.max(tuning.idleBytesMax, this.#wideLimit) + this.#gain * this.#completed);
  }

  /** The mean delay of recent requests. */
  get delayMs(): number {
    return this.#delayMs;
  }

  get targetMs(): number {
    const baseMs = Math.max(this.distanceMs, Math.min(this.#leastMs, this.#earlierLeastMs));
    const extraMs = Math.max(this.#slackMs, Math.min(tuning.extraMsMax, tuning.earlierFlushes * baseMs));
    return (
      this.queueMs +
      Math.max(
        baseMs + extraMs,
        (1 + tuning.earlierFlushes) * this.flushMs,
        tuning.latencyFactor * this.#provenLatencyMs,
      )
    );
  }

  get #latencyMs(): number {
    return Math.max(this.flushMs, this.#provenLatencyMs);
  }

  /** Whether the load has recently caused more than the target delay. */
  get isCongested(): boolean {
    return this.#decayedAtMs - this.#congestedAtMs < wideStart.restMs;
  }

  /** Work arrives no faster than it has lately been served, so it is not the cause of a new delay. */
  get isLoadUsual(): boolean {
    return !this.#demand.isSurging && this.#decayedAtMs - this.#congestedAtMs > tuning.periodMs;
  }

  get isHalfFull(): boolean {
    return 2 * this.#inFlight > this.limit;
  }

  hasRoomFor(cost: number): boolean {
    if (this.#probeUntilMs !== null) return this.#inFlight === 0;
    return this.#fits(cost) || (cost > tuning.smallCost && this.#oversize === null);
  }

  #fits(cost: number): boolean {
    return this.#inFlight - (this.#oversize?.cost ?? 0) + Math.max(cost, tuning.smallCost) <= this.limit;
  }

  /** Counts a request, even if there is no room for it. */
  enter(cost: number): Slot {
    const slot = { cost, load: this.#inFlight + cost, isProbe: this.#probeUntilMs !== null && this.#inFlight === 0 };
    if (cost > tuning.smallCost && !this.#fits(cost)) this.#oversize ??= slot;
    // A head start is enough, and leaves a long link idle for less time.
    if (slot.isProbe) this.#probeUntilMs = this.#decayedAtMs + this.queueMs;
    this.#inFlight += cost;
    this.#demand.add(cost);
    return slot;
  }

  /**
   * Call it once for each slot. `delayMs` is null if the request says nothing about the load. The delay of a request that
   * `isAtypical`, for example because it used no link or disk, is not taken for the delay without load.
   */
  leave(slot: Slot, delayMs: number | null, isAtypical = false): void {
    this.#inFlight -= slot.cost;
    if (slot === this.#oversize) this.#oversize = null;
    if (delayMs === null) return;
    if (slot.isProbe) this.#probeUntilMs = null;
    if (!isAtypical) this.#learnLatency(slot, delayMs);
    this.#completed += slot.cost;
    this.#delayMs += (delayMs - this.#delayMs) * Math.min(1 / 4, slot.cost / slot.load);
    this.#adjust(slot, delayMs);
  }

  #learnLatency({ cost, load }: Slot, delayMs: number): void {
    this.#leastMs = Math.min(this.#leastMs, delayMs);
    this.#provenLatencyMs = Math.min(this.#provenLatencyMs, delayMs, this.isLoadUsual ? Infinity : this.steadyMs);
    const { targetMs } = this;
    if (delayMs <= targetMs) {
      if (this.#hadRoomAtMs === this.#decayedAtMs) this.#demand.settle();
      return;
    }
    // A queue grows gradually, so only the jump counts. A second jump may come from the work that the first has let in.
    if (this.isLoadUsual && this.#provenLatencyMs < this.queueMs) this.#provenLatencyMs = delayMs - this.#delayMs;
    else if (Math.max(load - cost, this.#limit) <= windowBounds.min) {
      this.#provenLatencyMs = Math.min(this.steadyMs, delayMs);
      this.#limit *= this.targetMs / targetMs;
    }
  }

  #adjust({ cost, load }: Slot, delayMs: number): void {
    const { targetMs } = this;
    if (delayMs > targetMs && load > windowBounds.min) this.#congestedAtMs = this.#decayedAtMs;
    // A limit that is not used is not tested either.
    const tested = Math.max(
      3 * this.#gain * load,
      Math.min(tuning.idleBytesMax, (load * targetMs) / Math.max(0, delayMs - this.distanceMs)),
    );
    if (delayMs <= targetMs && this.#limit > tested) return;
    const share = Math.min(1, cost / this.#limit);
    // Very slow requests weigh more, or quick ones on other links would outweigh them.
    const change = Math.max(-2, (targetMs - delayMs) / Math.min(2 * targetMs, Math.max(targetMs, delayMs)));
    const gain = change > 0 ? this.#gain : 1;
    // After a wide start, the many slow requests of one round would close the window, although they show what it can hold.
    const proven =
      this.#wideLimit > tuning.idleBytesMax && change < 0 ? (wideStart.provenShare * load * targetMs) / delayMs : 0;
    const limit = Math.max(
      this.#limit + gain * change * cost + share * tuning.smallCost,
      Math.min(this.#limit, proven),
    );
    if (limit < windowBounds.min)
      this.#slackMs = Math.min(tuning.extraMsMax, this.#slackMs + share * (delayMs - targetMs));
    this.#limit = Math.min(windowBounds.max, Math.max(windowBounds.min, limit));
  }

  /** Call it many times per target delay while the window is in use. `isFull`: requests are waiting for room. */
  advance(nowMs: number, wallMs: number, isFull: boolean): void {
    const elapsedMs = Math.max(0, nowMs - this.#decayedAtMs);
    this.#decayedAtMs = nowMs;
    if (this.#probeUntilMs === null) this.#completed *= Math.exp(-elapsedMs / this.targetMs);
    this.#slackMs *= Math.exp(-elapsedMs / tuning.slackDecayMs);
    this.#demand.advance(elapsedMs);
    this.#allowForLatency(isFull);
    if (!isFull) this.#hadRoomAtMs = nowMs;
    if (this.#inFlight === 0 && !isFull) this.#limit = this.limit;
    if (this.#probeUntilMs !== null && nowMs >= this.#probeUntilMs) this.#probeUntilMs = null;
    const period = Math.floor(wallMs / tuning.periodMs);
    if (period === this.#period) return;
    this.#period = period;
    if (period % Math.max(1, Math.ceil(this.#latencyMs / tuning.latencyMsPerPeriod)) !== 0) return;
    const isStarting = this.#wideLimit > 0 && !this.isCongested && nowMs - this.#hadRoomAtMs < tuning.periodMs;
    if (isFull && !isStarting && this.#delayMs > this.targetMs / 2) this.#probeUntilMs = nowMs + 2 * this.targetMs;
    if (Number.isFinite(this.#leastMs)) this.#earlierLeastMs = this.#leastMs;
    this.#leastMs = Number.POSITIVE_INFINITY;
  }

  /** The work in flight has stalled, so the unused part of the window is no longer trusted. */
  narrowToLoad(): void {
    this.#limit = Math.max(windowBounds.min, Math.min(this.#limit, this.#inFlight));
  }

  /** Call it for a request that finds no room, with the time until its deadline. Returns whether it may enter. */
  widenFor(cost: number, leftMs: number): boolean {
    const worstPerMs = Math.max(wideStart.worstBytesPerMs, knobs.demand.worstShare * this.#demand.perMs);
    if (this.isLoadUsual && this.#inFlight + cost <= worstPerMs * leftMs) return true;
    if (this.isCongested) return false;
    this.#limit = Math.max(this.#limit, Math.min(this.#wideLimit, wideStart.worstBytesPerMs * leftMs));
    return this.hasRoomFor(cost);
  }

  #allowForLatency(isFull: boolean): void {
    const { distanceMs, flushMs, isCongested } = this;
    const bytes = wideStart.perDistanceMs * distanceMs + wideStart.perFlushMs * flushMs;
    this.#wideLimit = distanceMs + flushMs < wideStart.latencyMsMin ? 0 : Math.min(wideStart.bytesMax, bytes);
    // At worst, the delay grows in proportion to the window.
    const headroom = isFull && this.#delayMs > 0 ? this.targetMs / this.#delayMs : 1;
    const startGain = isCongested ? 1 : Math.max(headroom, this.#wideLimit / tuning.idleBytesMax);
    this.#gain = Math.min(tuning.gainMax, Math.max(1, startGain, (2 * this.#latencyMs) / this.queueMs));
  }
}
