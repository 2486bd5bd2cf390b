/**
 * The branches that the scrub reads before all others.
 *
 * A replica that lags under load suspects its busy families all the time, and reading them would make it lag more. So
 * after a large branch was found intact, the next suspicion of it waits, in proportion to its size.
 */

const suspectsMax = 256;
const delay = { rowsMin: 256, msPerRow: 100, msMax: 3_600_000 } as const;

export class SuspectBranches {
  readonly #due = new Set<number>();
  readonly #delayed = new Map<number, { readonly untilMs: number; isSuspect: boolean }>();

  add(place: number): void {
    const delayed = this.#delayed.get(place);
    if (delayed !== undefined) delayed.isSuspect = true;
    else if (this.#due.size < suspectsMax) this.#due.add(place);
  }

  /** Removes and returns the next branch to read. */
  take(nowMs: number): number | undefined {
    for (const [place, { untilMs, isSuspect }] of this.#delayed) {
      if (nowMs < untilMs) continue;
      this.#delayed.delete(place);
      if (isSuspect) this.#due.add(place);
    }
    const [next] = this.#due;
    if (next !== undefined) this.#due.delete(next);
    return next;
  }

  foundIntact(place: number, rows: number, nowMs: number): void {
    if (rows < delay.rowsMin) return;
    const untilMs = nowMs + Math.min(delay.msMax, delay.msPerRow * rows);
    this.#delayed.set(place, { untilMs, isSuspect: this.#due.delete(place) });
  }
}
