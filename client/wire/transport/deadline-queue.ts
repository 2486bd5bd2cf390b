/**
 * The order in which one client's waiting requests are served.
 *
 * Under lasting overload, a plain queue would start every request just before its deadline, and all would fail. So a
 * request that has waited for half of its time is *late*, and is served only when no other waits. Nothing is given up
 * while it can still succeed, so a burst that fits its deadlines succeeds whole.
 */

export interface Queued {
  readonly queuedAtMs: number;
  readonly deadlineAtMs: number;
  /** Once this is false, the queue forgets the request. */
  readonly isWaiting: boolean;
}

/** A first-in, first-out queue that skips what no longer waits. Each operation takes constant amortized time. */
export class Fifo<T extends { readonly isWaiting: boolean }> {
  #items: (T | undefined)[] = [];
  #head = 0;

  get first(): T | undefined {
    while (this.#items[this.#head]?.isWaiting === false) this.shift();
    return this.#items[this.#head];
  }

  push(item: T): void {
    this.#items.push(item);
  }

  shift(): void {
    this.#items[this.#head++] = undefined;
    if (2 * this.#head < this.#items.length) return;
    this.#items = this.#items.slice(this.#head);
    this.#head = 0;
  }
}

export class DeadlineQueue<T extends Queued> {
  readonly #started = new Fifo<T>();
  readonly #fresh = new Fifo<T>();
  readonly #late = new Fifo<T>();
  readonly #giveUp: (request: T) => void;

  /** `giveUp` gets each request that can no longer meet its deadline, and must end its waiting. */
  constructor(giveUp: (request: T) => void) {
    this.#giveUp = giveUp;
  }

  /** `isStarted`: the request continues work that would otherwise be wasted, so it goes first. It may be queued already. */
  add(request: T, isStarted: boolean): void {
    (isStarted ? this.#started : this.#fresh).push(request);
  }

  /** The request to serve next. `neededMs` is the time that a late request must have left. */
  next(nowMs: number, neededMs: number): T | undefined {
    const started = this.#firstOnTime(this.#started, nowMs);
    const fresh = this.#firstOnTime(this.#fresh, nowMs);
    let late = this.#late.first;
    for (; late !== undefined && late.deadlineAtMs - nowMs <= neededMs; late = this.#late.first) this.#giveUp(late);
    return started ?? fresh ?? late;
  }

  #firstOnTime(queue: Fifo<T>, nowMs: number): T | undefined {
    for (let first = queue.first; first !== undefined; first = queue.first) {
      if (nowMs - first.queuedAtMs < first.deadlineAtMs - nowMs) return first;
      queue.shift();
      this.#late.push(first);
    }
    return undefined;
  }
}
