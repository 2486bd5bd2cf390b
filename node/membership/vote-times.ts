/** How long one member has lately taken to answer. Commit paths and all timeouts of a commit use this one estimate. */
import { knobs } from '../../client/wire/knobs.ts';
import { nthLeast } from '../../client/wire/transport/delay-estimate.ts';

interface Slot {
  readonly sinceMs: number;
  leastMs: number;
  /** Of the finite samples. */
  longestMs: number;
  totalMs: number;
  count: number;
}

export class VoteTimes {
  readonly #slots: Slot[] = [];
  /** The quickest recent vote, which load and pauses hardly raise; 0 while there are too few. */
  leastMs = 0;
  /** The median of the slots' means; 0 before the first vote. */
  usualMs = 0;

  /** The slowest recent vote. It counts until the next one is overdue, which may take as long. */
  longestMs(nowMs: number): number {
    let ms = 0;
    for (const { sinceMs, longestMs } of this.#slots)
      if (nowMs - sinceMs < knobs.votes.windowMs + longestMs) ms = Math.max(ms, longestMs);
    return ms;
  }

  add(tookMs: number, nowMs: number): void {
    const slots = this.#slots;
    const newest = slots.at(-1);
    const longestMs = Number.isFinite(tookMs) ? tookMs : 0;
    // Votes that have waited through the same pause share a slot.
    const isNeeded =
      (slots.length < knobs.delays.samplesMin || this.#isOldestStale(nowMs)) &&
      nowMs - longestMs >= (newest?.sinceMs ?? 0);
    if (newest !== undefined && !isNeeded && nowMs - newest.sinceMs < knobs.votes.slotMs) {
      newest.leastMs = Math.min(newest.leastMs, tookMs);
      newest.longestMs = Math.max(newest.longestMs, longestMs);
      newest.totalMs += tookMs;
      newest.count++;
      this.leastMs = Math.min(this.leastMs, tookMs);
      return;
    }
    while (slots.length >= knobs.delays.samplesMin && this.#isOldestStale(nowMs)) slots.shift();
    slots.push({ sinceMs: nowMs, leastMs: tookMs, longestMs, totalMs: tookMs, count: 1 });
    if (slots.length >= knobs.delays.samplesMin) this.leastMs = Math.min(...slots.map(({ leastMs }) => leastMs));
    const means = slots.map(({ totalMs, count }) => totalMs / count);
    this.usualMs = nthLeast(means, Math.ceil(means.length / 2));
  }

  #isOldestStale(nowMs: number): boolean {
    return nowMs - (this.#slots[0] as Slot).sinceMs > knobs.votes.windowMs;
  }
}
