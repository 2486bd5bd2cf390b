/** Counts the unfinished writes of each key, so that a later call can wait for them. */
import type { EncodedKey } from '../../keys/keys.ts';

/** Writes of one key that began before the same waiting calls. */
export interface WriteGroup {
  readonly key: EncodedKey;
  count: number;
  waiters: (() => void)[] | undefined;
}

export class PendingWrites {
  readonly #newest = new Map<EncodedKey, WriteGroup>();

  has(key: EncodedKey): boolean {
    return this.#newest.size > 0 && this.#newest.has(key);
  }

  /** Pass the result to `end`. */
  begin(key: EncodedKey): WriteGroup {
    const last = this.#newest.get(key);
    if (last !== undefined && last.waiters === undefined) {
      last.count++;
      return last;
    }
    // The earlier group counts as one write of the new one.
    const group: WriteGroup = { key, count: last === undefined ? 1 : 2, waiters: undefined };
    last?.waiters?.push(() => this.end(group));
    this.#newest.set(key, group);
    return group;
  }

  end(group: WriteGroup): void {
    if (--group.count > 0) return;
    if (group.waiters === undefined) return void this.#newest.delete(group.key);
    // Not at once, because a long chain of groups would overflow the stack.
    void Promise.resolve(group.waiters).then((waiters) => {
      for (const waiter of waiters) waiter();
      if (this.#newest.get(group.key) === group) this.#newest.delete(group.key);
    });
  }

  /** Calls `next` when the writes that have begun so far have ended. */
  after(key: EncodedKey, next: () => void): void {
    const group = this.#newest.get(key);
    if (group === undefined) next();
    else (group.waiters ??= []).push(next);
  }
}
