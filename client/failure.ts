/**
 * Gives errors a stack trace that includes their caller.
 *
 * A call fails when a message arrives or a timer fires, and the stack at that moment does not contain the caller.
 * Inside a promise handler, however, V8 adds the async functions that await the handler's result. The promise of a
 * failed call is therefore chained to a second promise, whose handler captures the stack. Successful calls pay nothing
 * for this.
 */

/** Errors whose stack is final. An error thrown by a transaction function passes through here twice. */
const placed = new WeakSet<object>();

/** Marks the error's stack as final. */
export function keepStack(error: unknown): void {
  if (error instanceof Error) placed.add(error);
}

/** Replaces the error's stack with the current one, omitting `below` and the frames above it. */
export function placeHere(error: unknown, below: (...args: never[]) => unknown = placeHere): void {
  if (!(error instanceof Error) || placed.has(error)) return;
  placed.add(error);
  Error.captureStackTrace(error, below);
}

/** For an error that goes to `rejectBy`. Capturing a stack is the largest cost of a failed call, so it is done only there. */
export function withoutStack<E>(create: () => E): E {
  const { stackTraceLimit } = Error;
  // An assignment would throw if the built-in objects are frozen.
  Reflect.set(Error, 'stackTraceLimit', 0);
  try {
    return create();
  } finally {
    Reflect.set(Error, 'stackTraceLimit', stackTraceLimit);
  }
}

const nextMicrotask = Promise.resolve();

/** Rejects the promise that `resolve` settles. `before` runs just before the rejection, once the stack is captured. */
export function rejectBy(resolve: (value: PromiseLike<never>) => void, error: unknown, before?: () => void): void {
  let open!: () => void;
  const gate = new Promise<void>((opened) => (open = opened));
  resolve(
    gate.then(function failedCall(): never {
      placeHere(error);
      before?.();
      throw error;
    }),
  );
  // A promise adopts another in a separate microtask. Before that, V8 can't find the awaiting functions.
  void nextMicrotask.then(open);
}
