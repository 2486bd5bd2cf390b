/**
 * Unsent writes that must move to another node, while an earlier write of their key is unanswered on this one. They wait for
 * that answer, or the older value could be the one that stays.
 */
interface Ordered {
  readonly orderKey: string | undefined;
  readonly size: number;
}

export class MovingWrites<T extends Ordered> {
  /** The total size of the writes that were added and not deleted. */
  size = 0;
  readonly #byKey = new Map<string | undefined, { readonly unanswered: Set<T>; readonly waiting: Set<T> }>();

  /** Starts to track each key that has both unanswered and unsent writes. */
  track(unanswered: Iterable<T>, unsent: readonly T[]): void {
    const keys = new Set(unsent.map(({ orderKey }) => orderKey));
    for (const write of unanswered) {
      if (write.orderKey === undefined || !keys.has(write.orderKey)) continue;
      const writes = this.#byKey.get(write.orderKey) ?? { unanswered: new Set(), waiting: new Set() };
      writes.unanswered.add(write);
      this.#byKey.set(write.orderKey, writes);
    }
  }

  has(orderKey: string | undefined): boolean {
    return this.#byKey.size > 0 && this.#byKey.has(orderKey);
  }

  /** The key must be tracked. */
  add(write: T): void {
    this.#byKey.get(write.orderKey)!.waiting.add(write);
    this.size += write.size;
  }

  /** An added write has moved, or its call has ended. */
  delete(write: T): void {
    this.#byKey.get(write.orderKey)?.waiting.delete(write);
    this.size -= write.size;
  }

  /** Returns the writes that can move now, in their order. The key must be tracked. */
  answered(write: T): T[] {
    const { unanswered, waiting } = this.#byKey.get(write.orderKey)!;
    unanswered.delete(write);
    if (unanswered.size > 0) return [];
    this.#byKey.delete(write.orderKey);
    return [...waiting];
  }
}
