/**
 * Detects a missing `await` in a transaction function.
 *
 * An unused read only causes a warning, because it may be intended. The typical mistake is `if (tx.get(key)) …`, which
 * compiles and is always true. A write after the function has returned, as in `forEach(async …)`, fails the
 * transaction.
 */
import type { Router } from '../connection/routing.ts';
import { inspect } from '../inspect.ts';
import type { Key } from '../keys/keys.ts';
import type { Environment } from '../wire/environment.ts';
import { DtpError } from '../wire/errors.ts';

/** Bounds memory use if an application derives the first parts of its keys from data. */
const warnedMax = 1_000;
const warned = new Set<unknown>();

/** Enough microtasks for a cached read to pass through a few nested async functions. */
const idleMicrotasks = 8;
/** Only a function that leaves a read behind waits for it, so polling is good enough. */
const drainPollMs = 2;
const nextMicrotask = Promise.resolve();

/** Warns once per first key part. */
export function warnOfUnusedRead(environment: Environment, key: Key): void {
  const first = typeof key === 'string' ? key : key.flat()[0];
  if (environment.warn === undefined || warned.size >= warnedMax || warned.has(first)) return;
  warned.add(first);
  environment.warn(
    `The function of a transaction has returned without waiting for ${inspect(key)}: is an await missing?`,
    'DTP_MISSING_AWAIT',
  );
}

/**
 * Calls back when the transaction has been unused for a few microtasks. Waiting for an event-loop tick would delay
 * every commit.
 */
function whenIdle(transaction: { readonly activity: number }, action: () => void): void {
  let seen = transaction.activity;
  let left = idleMicrotasks;
  const step = (): void => {
    if (transaction.activity !== seen) [seen, left] = [transaction.activity, idleMicrotasks];
    if (left-- === 0) action();
    else void nextMicrotask.then(step);
  };
  step();
}

/** Calls back when the transaction is idle and waits for no answer. */
export function whenDrained(
  router: Pick<Router, 'later'>,
  transaction: { readonly activity: number },
  isWaiting: () => boolean,
  action: () => void,
): void {
  const step = (): void => {
    if (isWaiting()) router.later(drainPollMs, () => whenIdle(transaction, step));
    else action();
  };
  whenIdle(transaction, step);
}

export function lateWrite(key: Key): DtpError {
  const message =
    `Key ${inspect(key)} was written after the transaction's function had returned, so nothing was committed. ` +
    'An await is missing; use for...of or Promise.all instead of forEach(async ...).';
  return new DtpError('invalid-argument', message, { key });
}

/** The call came too late to stop the commit. It also throws, but in code that nobody awaits. */
export function warnOfLateCall(environment: Environment): void {
  environment.warn?.(
    'A transaction was used after its function had returned, and that call had no effect: is an await missing?',
    'DTP_MISSING_AWAIT',
  );
}
