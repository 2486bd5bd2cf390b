/**
 * Tells whether a run's function is waiting for a promise. V8's async stack trace follows a promise through async functions, `then` and
 * combinators such as `Promise.all`, and ends at one that is settled, such as a decided race. It also ends at a promise with several
 * reactions, so only a yes is certain.
 */
import { afterMicrotasks, reachesRoot } from './scope.ts';

/** A plain promise that is settled from a reaction, where the trace can begin. Nothing else of the run happens in that extra tick. */
export class TracedPromise {
  #react!: (reaction: () => unknown) => void;
  readonly promise = this.#next() as Promise<never>;

  resolve(value: unknown): void {
    this.#react(() => value);
  }

  reject(error: Error): void {
    // The function may await it later, or never. An earlier handler would have ended the trace.
    this.promise.catch(() => {});
    this.#react(() => {
      throw error;
    });
  }

  /** Leaves the promise pending. */
  async isAwaited(): Promise<boolean> {
    let isAwaited = false;
    this.#react(() => {
      isAwaited = reachesRoot();
      return this.#next();
    });
    await afterMicrotasks();
    return isAwaited;
  }

  #next(): Promise<unknown> {
    return new Promise<() => unknown>((resolve) => (this.#react = resolve)).then((reaction) => reaction());
  }
}
