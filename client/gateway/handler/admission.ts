/**
 * Bounds the items that running requests can hold in memory. A small request can ask for a hundred items of 400 KB, and their sizes
 * are unknown until they arrive. Most are small, so a request waits for its turn instead of being refused.
 */
import type { Clock } from '../../wire/environment.ts';
import { throttled } from '../errors.ts';

const itemsMax = 256;
const itemsOfRequestMax = 100;
/** A page ends after 1 MB, and the client reads ahead. */
const itemsOfPage = 4;
const waitMsMax = 5_000;

/** `body` is not validated yet. */
export function itemsIn(operation: string, body: object): number {
  if (operation === 'Query' || operation === 'Scan') return itemsOfPage;
  const { TransactItems, RequestItems } = body as Record<string, unknown>;
  const lengthOf = (list: unknown): number => (Array.isArray(list) ? list.length : 0);
  let items = lengthOf(TransactItems);
  if (typeof RequestItems === 'object' && !Array.isArray(RequestItems))
    for (const each of Object.values(RequestItems ?? {}) as ({ Keys?: unknown } | null)[])
      items += lengthOf(each?.Keys ?? each);
  return Math.min(itemsOfRequestMax, Math.max(1, items));
}

interface Waiting {
  readonly items: number;
  readonly untilMs: number;
  readonly resolve: () => void;
  readonly reject: (error: Error) => void;
}

export class Admission {
  readonly #clock: Clock;
  readonly #waiting = new Set<Waiting>();
  #free = itemsMax;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  enter(items: number): Promise<void> | undefined {
    if (this.#waiting.size === 0 && items <= this.#free) return void (this.#free -= items);
    const untilMs = this.#clock.monotonicMs() + waitMsMax;
    return new Promise((resolve, reject) => this.#waiting.add({ items, untilMs, resolve, reject }));
  }

  leave(items: number): void {
    this.#free += items;
    for (const next of this.#waiting) {
      if (this.#clock.monotonicMs() > next.untilMs)
        next.reject(throttled('The request has waited too long for earlier ones. Try again.'));
      else if (next.items > this.#free) return;
      else {
        this.#free -= next.items;
        next.resolve();
      }
      this.#waiting.delete(next);
    }
  }
}
