import { rejectBy } from '../failure.ts';
import type { Value, Version } from '../wire/messages/transaction.ts';
import { noWaiters, type Entry, type Waiter } from './footprint.ts';

export function takeWaiters(entry: Entry): readonly Waiter[] {
  const { waiters } = entry;
  entry.waiters = noWaiters;
  return waiters;
}

/**
 * A read of a transaction that is under way. Its failure must not end the process as an unhandled rejection, because the function may
 * have returned or thrown without awaiting it. The handler is added only after the failure, so that the stack trace shows the caller.
 */
export class PromisedRead<R> implements Waiter {
  readonly promise: Promise<R>;
  readonly #view: (version: Version, value: Value) => R;
  readonly #hear: () => void;
  #resolve!: (value: R | PromiseLike<R>) => void;

  constructor(view: (version: Version, value: Value) => R, hear: () => void) {
    this.#view = view;
    this.#hear = hear;
    this.promise = new Promise<R>((resolve) => (this.#resolve = resolve));
  }

  give(version: Version, value: Value): void {
    let viewed: R;
    try {
      viewed = this.#view(version, value);
    } catch (error) {
      return this.reject(error); // Another client has stored bytes that are not a value.
    }
    this.#resolve(viewed);
  }

  reject(error: unknown): void {
    rejectBy(this.#resolve, error, () => {
      this.promise.catch(() => {});
      this.#hear();
    });
  }
}
