/**
 * The order in which one client's waiting requests are served.
 *
 * Under lasting overload, a plain queue would start every request just before its deadline, and all would fail. So a
 * request that has waited for half of its time is *late*, and is served only when no other waits. Nothing is given up
 * while it can still succeed, so a burst that fits its deadlines succeeds whole.
 *
 * A write never passes an earlier write of the same key, or the older value would be the one that stays.
 */

export interface Queued {
  readonly queuedAtMs: number;
  readonly deadlineAtMs: number;
  /** Once this is false, the queue forgets the request. */
  readonly isWaiting: boolean;
  /** The key of a commit that writes one key and has read nothing. */
  readonly orderKey?: string | undefined;
}

/** A first-in, first-out queue that skips what no longer waits. Each operation takes constant amortized time. */
export class Fifo<T extends { readonly isWaiting: boolean }> {
  #items: (T | undefined)[] = [];
  #head = 0;
  readonly #onSkipped: ((item: T) => void) | undefined;

  constructor(onSkipped?: (item: T) => void) {
    this.#onSkipped = onSkipped;
  }

  get first(): T | undefined {
    while (this.#items[this.#head]?.isWaiting === false) {
      this.#onSkipped?.(this.#items[this.#head] as T);
      this.shift();
    }
    return this.#items[this.#head];
  }

  push(item: T): void {
    // Pushing to an empty array reserves room for 17 items, and most queues of a key have one.
    if (this.#items.length === 0) this.#items = [item];
    else this.#items.push(item);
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
  readonly #fresh = new Fifo<T>((request) => this.#forget(request));
  readonly #late = new Fifo<T>((request) => this.#forget(request));
  readonly #writesByKey = new Map<string, Fifo<T>>();
  readonly #giveUp: (request: T) => void;

  /** `giveUp` gets each request that can no longer meet its deadline, and must end its waiting. */
  constructor(giveUp: (request: T) => void) {
    this.#giveUp = giveUp;
  }

  /** `isStarted`: the request continues work that would otherwise be wasted, so it goes first. */
  add(request: T, isStarted: boolean): void {
    (isStarted ? this.#started : this.#fresh).push(request);
    const { orderKey } = request;
    if (isStarted || orderKey === undefined) return;
    let writes = this.#writesByKey.get(orderKey);
    if (writes === undefined) this.#writesByKey.set(orderKey, (writes = new Fifo()));
    writes.push(request);
  }

  /** A further write of this key must join this queue, whatever its size. */
  hasWriteOf(orderKey: string | undefined): boolean {
    return this.#firstWriteOf(orderKey) !== undefined;
  }

  /** The request to serve next. `neededMs` is the time that a late request must have left. */
  next(nowMs: number, neededMs: number): T | undefined {
    const started = this.#firstOnTime(this.#started, nowMs);
    const fresh = this.#firstOnTime(this.#fresh, nowMs);
    let late = this.#late.first;
    for (; late !== undefined && late.deadlineAtMs - nowMs <= neededMs; late = this.#late.first) this.#giveUp(late);
    return started ?? (fresh === undefined ? late : this.#firstOfSameKey(fresh, nowMs + neededMs));
  }

  #firstOfSameKey(request: T, endMs: number): T {
    for (;;) {
      const first = this.#firstWriteOf(request.orderKey) ?? request;
      if (first === request || first.deadlineAtMs > endMs) return first;
      this.#giveUp(first);
    }
  }

  #firstWriteOf(orderKey: string | undefined): T | undefined {
    return orderKey === undefined || this.#writesByKey.size === 0 ? undefined : this.#writesByKey.get(orderKey)?.first;
  }

  #forget({ orderKey }: T): void {
    if (orderKey !== undefined && !this.hasWriteOf(orderKey)) this.#writesByKey.delete(orderKey);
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
