/**
 * Runs a transaction's function in the async context of its caller, and tracks the calls that the function makes.
 *
 * Tracking finds two mistakes: the use of a joined database's pool (pool-use.ts), and `db.set` in place of `tx.set`
 * (self-conflict.ts). Only an AsyncLocalStorage shows who makes a call. Entering one takes time, so a function is tracked only
 * if the process has loaded a participant with a pool, or its transaction keeps failing.
 */
import { AsyncLocalStorage, AsyncResource } from 'node:async_hooks';
import type { EncodedKey } from '../keys/keys.ts';
import type { DtpError } from '../wire/errors.ts';

/** The pools that one run of a function has joined and used, each by its `PoolWatch`. */
export class PoolUse {
  joined: Set<object> | undefined;
  used: Set<object> | undefined;
  /** Of the function that started this transaction. */
  outer: PoolUse | undefined;
  isRunning = true;
  refusal: DtpError | undefined;

  /** Call it when the function has ended. Returns the refusal, which the function may have caught. */
  end(): DtpError | undefined {
    this.isRunning = false;
    // Transactions that start each other would otherwise form an endless chain.
    this.outer = undefined;
    return this.refusal;
  }
}

export interface Watched {
  wroteOutside(key: EncodedKey): void;
}

/** A context outlives its transaction, which refers to its caller's context. `unwatch` cuts that chain here. */
interface Watch {
  target: Watched | undefined;
}

interface Tracked {
  readonly pools: PoolUse | undefined;
  readonly watched: Watch | undefined;
}

const tracked = new AsyncLocalStorage<Tracked>();
const allWatched = new Map<Watched, Watch>();
let hasPools = false;

export function trackPools(): void {
  hasPools = true;
}

/** For the next run of a function. Undefined while the process has no pool to watch. */
export const newPoolUse = (): PoolUse | undefined => (hasPools ? new PoolUse() : undefined);

export class FunctionContext extends AsyncResource {
  constructor() {
    super('DTP_TRANSACTION');
  }

  /** `watched` hears of the function's writes until `unwatch`. The caller ends `pools`. */
  run<R>(fn: () => Promise<R>, pools: PoolUse | undefined, watched?: Watched): Promise<R> {
    if (pools === undefined && watched === undefined) return this.runInAsyncScope(fn);
    return this.runInAsyncScope(runTracked<R>, undefined, fn, pools, watched);
  }
}

function runTracked<R>(fn: () => Promise<R>, pools: PoolUse | undefined, watched: Watched | undefined): Promise<R> {
  const outer = tracked.getStore();
  if (pools !== undefined) pools.outer = outer?.pools;
  // The end of the async scope leaves it again. `tracked.run` would copy the context a second time.
  tracked.enterWith({ pools, watched: watched === undefined ? outer?.watched : watchOf(watched) });
  return fn();
}

function watchOf(target: Watched): Watch {
  const watch = allWatched.get(target) ?? { target };
  allWatched.set(target, watch);
  return watch;
}

export function unwatch(transaction: Watched): void {
  const watch = allWatched.get(transaction);
  if (watch !== undefined) watch.target = undefined;
  allWatched.delete(transaction);
}

export const currentPoolUse = (): PoolUse | undefined => tracked.getStore()?.pools;

/** For this package's own use of a pool, if that does not start synchronously. */
export function untracked<T>(work: () => T): T {
  const store = tracked.getStore();
  return store?.pools === undefined ? work() : tracked.run({ ...store, pools: undefined }, work);
}

export const isAnyWatched = (): boolean => allWatched.size > 0;

/** Must be called when a write starts, in its caller's async context. */
export function reportWrite(key: EncodedKey): void {
  tracked.getStore()?.watched?.target?.wroteOutside(key);
}
