/**
 * How a node's components read a table that may not be in memory (lmdb/page-cache.ts):
 *
 *     const page = store.cold.read(() => readPage(...), () => this.#answer(question));
 *     if (page === waiting) return;
 *
 * The first function only reads: it may be interrupted and run again. The second is called when the rows are loaded. Anything
 * may have happened by then, so it must check locks, views and sessions again.
 */
import type { Key } from '../../../client/wire/messages/transaction.ts';
import { byKey, Miss, type AttemptOptions, type PageCache } from '../../runtime/lmdb/page-cache.ts';

export const waiting = Symbol('the rows are being loaded');
export { byKey };
/** For a step of background work, which reads about a thousand rows in table order. */
export const inOrder: AttemptOptions = { aheadBytes: 256 * 1_024 };

export type PeriodicRead = <T>(read: () => T, options?: AttemptOptions) => T | typeof waiting;

/** Seconds of work for a cloud disk. Whoever asked has turned to another replica by then. */
const waitingReadsMax = 4_096;

export class ColdReads {
  /** Runs each retry. The node makes it an entrance from outside, and drops it when it is stopping. */
  resume: (retry: () => void) => void = (retry) => retry();
  readonly pages: PageCache;
  readonly #head: (key: Key) => unknown;

  constructor(pages: PageCache, head: (key: Key) => unknown) {
    this.pages = pages;
    this.#head = head;
  }

  /** Requests that nothing else bounds must be declined instead of waiting. */
  get isFull(): boolean {
    return this.pages.waitingCount >= waitingReadsMax;
  }

  /** Without `retry` nothing is loaded, for a caller that can do without the rows. */
  read<T>(read: () => T, retry: ((diskReads: number) => void) | null, options?: AttemptOptions): T | typeof waiting {
    const result = this.pages.attempt(read, options);
    if (!(result instanceof Miss)) return result;
    if (retry !== null) this.pages.load(result, (diskReads) => this.resume(() => retry(diskReads)));
    return waiting;
  }

  /** Within `read`: reads independent items, so that the rows of all of them are loaded together. */
  each<T>(items: readonly T[], read: (item: T, index: number) => unknown): void {
    for (let i = 0; i < items.length; i++) {
      try {
        read(items[i] as T, i);
      } catch (error) {
        this.pages.skip(error);
      }
    }
  }

  /** The same for one item of any other loop. Returns undefined if it was skipped. */
  orSkip<T>(read: () => T): T | undefined {
    try {
      return read();
    } catch (error) {
      return void this.pages.skip(error);
    }
  }

  /** `read` for a generator, whose driver passes each `Miss` to `pages.load`. That works while the node stops too. */
  *inSteps<T>(read: () => T, options?: AttemptOptions): Generator<Miss, T> {
    for (;;) {
      const result = this.pages.attempt(read, options);
      if (!(result instanceof Miss)) return result;
      yield result;
    }
  }

  /** Returns a `read` for work that ticks repeat. It reads nothing while an earlier call's rows are being loaded. */
  periodic(onLoaded: (diskReads: number) => void = () => {}): PeriodicRead {
    let isLoading = false;
    const loaded = (diskReads: number): void => {
      isLoading = false;
      onLoaded(diskReads);
    };
    return (read, options) => {
      const result = isLoading ? waiting : this.read(read, loaded, options);
      isLoading = result === waiting;
      return result;
    };
  }

  /** For work that cannot be interrupted. Returns false if it can compare and install versions of these keys now. */
  waitsForHeads(keys: readonly Key[], retry: (() => void) | null): boolean {
    return this.read(() => this.each(keys, this.#head), retry, byKey) === waiting;
  }
}
