/**
 * Bounds the rows that scans read in one turn of the event loop. Each scan is small, but one request can lead to any
 * number of them: a node's messages to itself are handled without a pause, and many requests arrive together.
 */
import { invariant } from '../invariant.ts';

export interface TurnBudgetOptions {
  readonly store: { readonly past: { readonly rowsVisited: number } };
  readonly pageRowsMax: number;
  readonly defer: (action: () => void) => void;
  readonly during: (work: () => void) => void;
}

const pagesPerTurn = 2;

export class TurnBudget {
  readonly #options: TurnBudgetOptions;
  /** In order of arrival. */
  #waiting: { readonly read: () => void; readonly rows: number }[] = [];
  /** It is refilled only when it is used up, which saves a callback in every other turn. */
  #rowsLeft: number;
  #isRefillDue = false;
  #isStopped = false;

  constructor(options: TurnBudgetOptions) {
    this.#options = options;
    this.#rowsLeft = pagesPerTurn * options.pageRowsMax;
  }

  /** The store is about to close, so no waiting read runs. */
  stop(): void {
    this.#isStopped = true;
  }

  /** Reads now, or in a later turn. `rows`: the cost of a read that `rowsVisited` does not count. */
  run(read: () => void, rows = 0): void {
    if (this.#rowsLeft > 0 && this.#waiting.length === 0) return this.#charge(read, rows);
    this.#waiting.push({ read, rows });
    this.#refillLater();
  }

  #charge(read: () => void, rows: number): void {
    const { past } = this.#options.store;
    const before = past.rowsVisited;
    read();
    this.#rowsLeft -= rows + past.rowsVisited - before;
  }

  #refillLater(): void {
    const { defer, during } = this.#options;
    if (this.#isRefillDue) return;
    this.#isRefillDue = true;
    defer(() => during(() => this.#refill()));
  }

  #refill(): void {
    if (this.#isStopped) return;
    invariant(this.#waiting.length > 0, 'a refill without a waiting read');
    this.#rowsLeft = pagesPerTurn * this.#options.pageRowsMax;
    let done = 0;
    for (const { read, rows } of this.#waiting) {
      if (this.#rowsLeft <= 0) break;
      this.#charge(read, rows);
      done++;
    }
    this.#waiting = this.#waiting.slice(done);
    this.#isRefillDue = false;
    if (this.#waiting.length > 0) this.#refillLater();
  }
}
