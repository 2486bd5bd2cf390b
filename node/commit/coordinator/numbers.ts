/**
 * The numbers of this incarnation's transactions. Clients draw them from ranges granted to their sessions, so that a client
 * knows its transaction's name before the coordinator does: if the coordinator dies, it can ask anybody.
 *
 * A session is granted more before it has used up what it has, and until it begins with them, its old numbers count: some
 * may be under way. Within a session they come in ascending order.
 *
 * A number that was granted and not used holds the watermark back. Therefore a session that lags, be it slow or idle,
 * loses its numbers and gets new ones, and so does one that ended: a commit under a void number is refused.
 *
 * Nor may a number be used long after it was granted: outcomes are forgotten from below (retention.ts), and of a new transaction
 * with an old number nobody could say that it was not committed. So there are new ones from time to time.
 */
const rangeSize = 1_024;
/** A commit under a granted number may be so long under way, and its grant before it. */
const ageMsMin = 10_000;
/** A range is void after this many transactions of all sessions: so many, and no more, are remembered because of one that is slow. */
const lagMax = 16 * rangeSize;

interface Range {
  next: number;
  readonly end: number;
  /** How many numbers had been taken when it was granted. */
  readonly takenBefore: number;
  readonly grantedAtMs: number;
}

export class Numbers<Holder> {
  /** In order of their numbers; none is empty. */
  readonly #ranges = new Map<Holder, Range[]>();
  #next = 1;
  #taken = 0;

  /** The lowest number that was never granted. */
  get next(): number {
    return this.#next;
  }

  /** A further range for this holder, of this share of the usual size. */
  grant(holder: Holder, nowMs = 0, share = 1): { first: number; count: number } {
    const count = Math.ceil(share * rangeSize);
    const range = { next: this.#next, end: this.#next + count, takenBefore: this.#taken, grantedAtMs: nowMs };
    this.#next = range.end;
    const ranges = this.#ranges.get(holder);
    if (ranges === undefined) this.#ranges.set(holder, [range]);
    else ranges.push(range);
    return { first: range.next, count };
  }

  /** Uses a number above all that were granted, for a transaction of no session. */
  takeNext(): number {
    return this.#next++;
  }

  /** Uses a number. False if it was never granted to this holder, or is void or used. Those below that it skips are void. */
  take(holder: Holder, number: number): boolean {
    const ranges = this.#ranges.get(holder) ?? [];
    const at = ranges.findIndex(({ next, end }) => number >= next && number < end);
    const range = ranges[at];
    if (range === undefined) return false;
    range.next = number + 1;
    const usedUp = range.next < range.end ? at : at + 1;
    if (usedUp > 0) ranges.splice(0, usedUp);
    this.#taken++;
    return true;
  }

  /** Should this holder get a further range now, because it has few numbers left? */
  wants(holder: Holder, share = 1): boolean {
    const ranges = this.#ranges.get(holder);
    return ranges !== undefined && ranges.reduce((left, { next, end }) => left + end - next, 0) < (share * rangeSize) / 2;
  }

  get holders(): Iterable<Holder> {
    return this.#ranges.keys();
  }

  /** Takes their numbers from those that hold the watermark back, and says who they are: they should get new ones. */
  revokeLagging(): Holder[] {
    const lagging: Holder[] = [];
    for (const [holder, [first]] of this.#ranges) if (first !== undefined && this.#taken - first.takenBefore > lagMax) lagging.push(holder);
    for (const holder of lagging) this.revoke(holder);
    return lagging;
  }

  /**
   * Says whose newest numbers are older than a quarter of the time for which outcomes are kept: they should get further ones.
   * Those that they had before these are void. So a
   * number is good for half of that time, and then its client may ask for as long as a deadline; that must be over before
   * outcomes are forgotten.
   */
  aged(nowMs: number, outcomeRetentionMs: number): Holder[] {
    return this.olderThan(Math.max(ageMsMin, outcomeRetentionMs / 4), nowMs);
  }

  /** The same for any age. */
  olderThan(ageMs: number, nowMs: number): Holder[] {
    const aged: Holder[] = [];
    for (const [holder, ranges] of this.#ranges) {
      const newest = ranges.at(-1);
      if (newest === undefined || nowMs - newest.grantedAtMs < ageMs) continue;
      ranges.splice(0, ranges.length - 1);
      aged.push(holder);
    }
    return aged;
  }

  revoke(holder: Holder): void {
    this.#ranges.delete(holder);
  }

  /** All numbers below this one are used or void. */
  get lowestUnused(): number {
    let lowest = this.#next;
    for (const [first] of this.#ranges.values()) if (first !== undefined) lowest = Math.min(lowest, first.next);
    return lowest;
  }
}
