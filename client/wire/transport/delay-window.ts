/**
 * Limits the work in flight to what completes within a target delay. Nodes admit requests by it, and clients send by it.
 *
 * Beyond the capacity of the bottleneck, more work in flight only takes longer, whether the bottleneck is a link, a disk or a
 * processor. So each request that is quicker than the target widens the window, and each slower one narrows it. The window
 * also never holds much more than what has completed within the last target delay (Little's law), so a limit that was learned
 * earlier or from cheaper requests cannot let a flood in.
 *
 * The target includes the latency, because distance and slow flushes are not overload. Latency can rise at any time, so one
 * request is always timed while it is in flight. The work ahead of it explains only so much delay. The rest is latency,
 * which no narrower window would shorten. It raises the target until a request is quicker.
 *
 * Growth takes round trips, which calls cannot afford on long links or slow disks. So until a window meets congestion, it
 * also admits what its usual rate, the node's journal, or an ordinary link or disk carries during the latency.
 */
import { knobs } from '../knobs.ts';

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
  readonly atMs: number;
}

export class DelayWindow {
  /** The acceptable delay from queueing. */
  queueMs: number;
  /** A delay that some requests are known to have without load, although the quickest do not. */
  distanceMs = 0;
  /** The steady part of the present flushes and round trips, which can include a standing queue. */
  steadyMs = 0;
  /** The mean of the present round trips, which can include any queue; 0 until the first has been measured. */
  wholeRoundTripMs = 0;
  /** That mean without the part that busy processors may explain. */
  meanRoundTripMs = 0;
  /** The part of the mean flush that its size does not explain. */
  flushMs = 0;
  /** The rate of work that the path has lately carried, also for other windows. */
  carriedPerMs = 0;
  /** An upper bound of the latency, if another measure gives one. */
  latencyMsMax = Number.POSITIVE_INFINITY;
  /** Other work may fill the bottleneck, so the window assumes no rate that it has not seen. */
  isShared = false;
  /** Such work is known to run now, which explains a jump in the delay. */
  isDisturbed = false;
  /** The part of the delay that the load does not explain. */
  #latencyMs = 0;
  /** The mean round trip when the window was last idle, or a lower one since. */
  #idleRoundTripMs = 0;
  #hasRoundTrip = false;
  /** The request that is timed while in flight. Its `load` includes those that entered with it, which share its batch. */
  #timed: { readonly slot: Slot; load: number; readonly perMs: number; readonly mayJump: boolean } | null = null;
  #limit = tuning.firstBytes;
  #inFlight = 0;
  /** One large request may be in flight beside the window, so that it neither starves nor blocks small ones. */
  #oversize: Slot | null = null;
  /** The rate of completed work, with the target as its time constant. */
  #servedPerMs = 0;
  /** The time since that rate was updated. */
  #unservedMs = 0;
  /** The largest request that has recently been served. */
  #usualCost = 0;
  #slackMs = 0;
  #congestedAtMs = Number.NEGATIVE_INFINITY;
  /** The longest delay of that congestion, without the acceptable queueing. */
  #congestedDelayMs = 0;
  #fullAtMs = Number.NEGATIVE_INFINITY;
  #nowMs = 0;
  #delayMs = 0;

  constructor(queueMs: number) {
    this.queueMs = queueMs;
  }

  get limit(): number {
    return Math.min(this.#limit, tuning.idleBytesMax + this.#gain * this.#servedPerMs * this.targetMs);
  }

  /** The mean delay of recent requests. */
  get delayMs(): number {
    return this.#delayMs;
  }

  get idleRoundTripMs(): number {
    return this.#idleRoundTripMs;
  }

  get targetMs(): number {
    return this.#targetWith(this.#latencyMs);
  }

  /** For giving requests up. A latency that is not steady may have been a pause. */
  get steadyTargetMs(): number {
    return this.#targetWith(Math.min(this.#latencyMs, this.steadyMs));
  }

  /** For a request that needs one round trip and no flush. */
  get pageTargetMs(): number {
    return this.#targetWith(Math.min(this.#latencyMs, this.steadyMs), tuning.pageLatencyFactor);
  }

  #targetWith(latencyMs: number, factor = tuning.latencyFactor): number {
    return this.queueMs + Math.max(this.distanceMs + this.#slackMs, factor * this.#atLeastUsual(latencyMs));
  }

  /** If flushes or round trips are uneven, the quickest request says little about the others. */
  #atLeastUsual(latencyMs: number): number {
    return Math.max(latencyMs, this.#idleRoundTripMs + this.flushMs);
  }

  /** A long latency allows few rounds a second, so each has to widen the window more. */
  get #gain(): number {
    // At worst, the delay grows in proportion to the window.
    const headroom = this.isCongested || this.#keepsUp ? 1 : this.queueMs / this.#delayMs;
    return Math.min(tuning.gainMax, Math.max(1, headroom, (2 * this.#atLeastUsual(this.#latencyMs)) / this.queueMs));
  }

  /** Whether the load has recently caused more than the target delay. */
  get isCongested(): boolean {
    // A slower disk is measured only after its first slow commits. If its latency explains their delay, the load did not cause it.
    const explainedMs = tuning.latencyFactor * this.flushMs;
    return this.#nowMs - this.#congestedAtMs < wideStart.restMs && this.#congestedDelayMs > explainedMs;
  }

  get #isCalm(): boolean {
    return this.#nowMs - this.#congestedAtMs > tuning.calmAfterMs;
  }

  get #keepsUp(): boolean {
    return this.#isCalm && this.#nowMs - this.#fullAtMs > this.queueMs;
  }

  /** Work arrives about as fast as it has lately been served, so it is not the cause of a new delay. */
  get isLoadUsual(): boolean {
    const usualLoad = this.#servedPerMs * (this.queueMs + this.#delayMs + this.#latencyMs);
    return this.#keepsUp && this.#inFlight < wideStart.usualFactor * usualLoad;
  }

  get isHalfFull(): boolean {
    return 2 * this.#inFlight > this.limit;
  }

  /** May widen the window. `leftMs`: the time until the request's deadline. */
  admits(cost: number, leftMs = 0): boolean {
    if (this.#fits(cost) || (cost > tuning.smallCost && this.#oversize === null)) return true;
    const load = this.#inFlight + cost;
    const worstPerMs = Math.max(wideStart.worstBytesPerMs, wideStart.worstShare * this.#servedPerMs);
    if (this.isLoadUsual && load <= Math.min(windowBounds.max, leftMs * worstPerMs)) return true;
    const latencyMs = this.#atLeastUsual(this.isShared ? 0 : this.#latencyMs);
    const ordinaryLimit = wideStart.perDistanceMs * this.distanceMs + wideStart.perLatencyMs * latencyMs;
    // A node that takes over from a dead one gets all of its load at once, but has already carried that load as a replica.
    const wideLimit = Math.max(
      ordinaryLimit,
      this.isShared ? 0 : wideStart.usualFactor * this.carriedPerMs * this.targetMs,
    );
    const widePerMs = this.carriedPerMs + wideStart.worstBytesPerMs;
    const isWide = !this.isCongested && load <= Math.min(wideStart.bytesMax, wideLimit, leftMs * widePerMs);
    if (isWide) this.#limit = Math.max(this.#limit, load);
    else this.#fullAtMs = this.#nowMs;
    return isWide;
  }

  #fits(cost: number): boolean {
    return this.#inFlight - (this.#oversize?.cost ?? 0) + Math.max(cost, tuning.smallCost) <= this.limit;
  }

  /** Counts a request, even if there is no room for it. */
  enter(cost: number, nowMs = this.#nowMs): Slot {
    const slot = { cost, atMs: nowMs, load: this.#inFlight + cost };
    if (cost > tuning.smallCost && !this.#fits(cost)) this.#oversize ??= slot;
    this.#inFlight += cost;
    // A second jump in the delay may come from the work that the first has let in.
    const mayJump = this.#nowMs - this.#fullAtMs > this.queueMs && this.#latencyMs < this.steadyMs + this.queueMs;
    this.#timed ??= { slot, load: 0, perMs: this.#servedPerMs, mayJump };
    if (nowMs - this.#timed.slot.atMs < tuning.togetherMs) this.#timed.load = this.#inFlight;
    return slot;
  }

  /**
   * Call it once for each slot. `delayMs` is null if the request says nothing about the load. The delay of a request that
   * `isAtypical`, for example because it used no link or disk, says nothing about the latency.
   */
  leave(slot: Slot, delayMs: number | null, isAtypical = false): void {
    this.#inFlight -= slot.cost;
    if (slot === this.#oversize) this.#oversize = null;
    if (slot === this.#timed?.slot) {
      this.#raiseLatency(isAtypical ? 0 : (delayMs ?? 0));
      this.#timed = null;
    }
    if (delayMs === null) return;
    // A request that is quicker than a round trip has used only near replicas. Others still need the far ones.
    if (!isAtypical && delayMs >= Math.min(this.steadyMs, this.meanRoundTripMs)) {
      this.#latencyMs = Math.min(this.#latencyMs, delayMs);
      // A request that is overtaken waits for something that others do not need.
      if (slot.atMs > (this.#timed?.slot.atMs ?? 0)) this.#timed = null;
    }
    // The latency can have risen since the last `advance`, which must not count as the start of congestion. During
    // congestion, a late request has waited in the queue, and a higher target would only make that queue longer.
    if (this.#timed !== null && delayMs > this.targetMs && !this.isCongested)
      this.#raiseLatency(slot.atMs + delayMs - this.#timed.slot.atMs);
    this.#usualCost = Math.max(this.#usualCost, slot.cost);
    // A batch ends all at once. If it took several target delays, only a part of it was served within the last one.
    this.#countServed(slot.cost * Math.min(1, this.targetMs / delayMs));
    this.#delayMs += (delayMs - this.#delayMs) * Math.min(1 / 4, slot.cost / slot.load);
    this.#adjust(slot, delayMs);
  }

  /** Nothing completes for a while after the latency has risen. So the rate decays only afterwards, by the new target. */
  #countServed(cost: number): void {
    const { targetMs } = this;
    this.#servedPerMs *= Math.exp(-this.#unservedMs / targetMs);
    this.#servedPerMs += cost / targetMs;
    this.#unservedMs = 0;
  }

  #raiseLatency(ageMs: number): void {
    const { slot, load, perMs, mayJump } = this.#timed!;
    const isAlone = load <= wideStart.usualFactor * Math.min(slot.cost, this.#usualCost);
    const worstQueueMs = load / wideStart.worstBytesPerMs;
    // Rates and delays swing while work waits. Then only a narrow window proves a latency, and heartbeats or flushes must agree.
    let ms = Math.min(this.steadyMs, isAlone ? ageMs : ageMs - worstQueueMs);
    if (mayJump && !this.isDisturbed && (!this.isShared || this.isLoadUsual))
      ms = Math.max(ms, ageMs - (isAlone ? this.#delayMs : Math.min(load / perMs, worstQueueMs)));
    this.#latencyMs = Math.min(this.#isCalm ? this.latencyMsMax : this.steadyMs, Math.max(this.#latencyMs, ms));
  }

  #adjust({ cost, load }: Slot, delayMs: number): void {
    const { targetMs } = this;
    if (delayMs > targetMs && load > windowBounds.min) {
      this.#congestedDelayMs = Math.max(delayMs - this.queueMs, this.isCongested ? this.#congestedDelayMs : 0);
      this.#congestedAtMs = this.#nowMs;
    }
    // A limit that is not used is not tested either.
    if (delayMs <= targetMs && this.#limit > 3 * this.#gain * load) return;
    const share = Math.min(1, cost / this.#limit);
    // Very slow requests weigh more, or quick ones on other links would outweigh them.
    const change = Math.max(-2, 1 - delayMs / targetMs);
    const gain = change > 0 ? this.#gain : 1;
    const limit = this.#limit + gain * change * cost + share * tuning.smallCost;
    // Narrowing does not shorten a delay that remains at the smallest window, or one that other work causes.
    if (change < 0 && (limit < windowBounds.min || this.isDisturbed))
      this.#slackMs = Math.min(tuning.slackMsMax, this.#slackMs + share * (delayMs - targetMs));
    this.#limit = Math.min(windowBounds.max, Math.max(windowBounds.min, limit));
  }

  /** Call it many times per target delay while the window is in use. `isFull`: requests are waiting for room. */
  advance(nowMs: number, isFull: boolean): void {
    // A client's clock steps back when it learns of its own pause.
    const elapsedMs = Math.max(0, nowMs - this.#nowMs);
    this.#nowMs = nowMs;
    this.#unservedMs += elapsedMs;
    if (isFull) this.#fullAtMs = nowMs;
    if (this.#inFlight === 0) {
      this.#countServed(0);
      this.#limit = this.limit;
    }
    const decay = Math.exp(-elapsedMs / tuning.memoryMs);
    this.#usualCost *= decay;
    this.#slackMs *= decay;
    this.#followRoundTrip();
    if (this.#timed !== null) this.#raiseLatency(nowMs - this.#timed.slot.atMs);
    else if (!this.isDisturbed && this.#inFlight + this.#servedPerMs < 1) {
      // An idle window causes no queue.
      this.#latencyMs = this.steadyMs;
      this.#idleRoundTripMs = this.meanRoundTripMs;
    }
  }

  /** A steady load never lets the idle round trip rise again. So neither an unmeasured link nor a paused process may lower it. */
  #followRoundTrip(): void {
    if (this.wholeRoundTripMs === 0) return;
    if (this.#hasRoundTrip) this.#idleRoundTripMs = Math.min(this.#idleRoundTripMs, this.wholeRoundTripMs);
    else this.#idleRoundTripMs = this.meanRoundTripMs;
    this.#hasRoundTrip = true;
  }

  /** The work in flight has stalled, so the unused part of the window is no longer trusted. */
  narrowToLoad(): void {
    this.#limit = Math.max(windowBounds.min, Math.min(this.#limit, this.#inFlight));
  }
}
