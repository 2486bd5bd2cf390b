/** How long one replica has lately taken from a prepare to its vote. */

/** Older samples are dropped, so a change in either direction shows within this time. */
const windowMs = 1_000;
/** Samples are summarized in slots of this length, which bounds memory and work under load. */
const slotMs = 125;
/** This many slots are kept whatever their age. Fewer samples cannot tell a slow replica from a pause. */
const slotsMin = 3;

interface Slot {
  readonly sinceMs: number;
  leastMs: number;
  totalMs: number;
  count: number;
}

export class VoteTimes {
  readonly #slots: Slot[] = [];
  #leastMs = 0;
  #usualMs = 0;
  /** When it was first asked after its last vote. A replica whose disk hangs yields no samples. */
  #silentSinceMs = Number.POSITIVE_INFINITY;

  /** The quickest recent vote, which load and pauses hardly raise; 0 while there are too few. */
  leastMs(nowMs: number): number {
    return this.#isSilent(nowMs) ? Number.POSITIVE_INFINITY : this.#leastMs;
  }

  /** The median of the slots' means; 0 before the first vote. */
  usualMs(nowMs: number): number {
    return this.#isSilent(nowMs) ? Number.POSITIVE_INFINITY : this.#usualMs;
  }

  asked(nowMs: number): void {
    this.#silentSinceMs = Math.min(this.#silentSinceMs, nowMs);
  }

  answered(): void {
    this.#silentSinceMs = Number.POSITIVE_INFINITY;
  }

  add(tookMs: number, nowMs: number): void {
    const slots = this.#slots;
    while (slots.length >= slotsMin && nowMs - (slots[0] as Slot).sinceMs > windowMs) slots.shift();
    const newest = slots.at(-1);
    if (newest !== undefined && slots.length >= slotsMin && nowMs - newest.sinceMs < slotMs) {
      newest.leastMs = Math.min(newest.leastMs, tookMs);
      newest.totalMs += tookMs;
      newest.count++;
      this.#leastMs = Math.min(this.#leastMs, tookMs);
      return;
    }
    slots.push({ sinceMs: nowMs, leastMs: tookMs, totalMs: tookMs, count: 1 });
    if (slots.length >= slotsMin) this.#leastMs = Math.min(...slots.map(({ leastMs }) => leastMs));
    this.#usualMs = Float64Array.from(slots, ({ totalMs, count }) => totalMs / count).sort()[
      slots.length >> 1
    ] as number;
  }

  #isSilent(nowMs: number): boolean {
    return nowMs - this.#silentSinceMs > windowMs;
  }
}
