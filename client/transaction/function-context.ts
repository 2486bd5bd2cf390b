/**
 * Runs a transaction's function in the async context of its caller, and tracks the calls that the function makes.
 *
 * Tracking finds two mistakes: the use of a joined database's pool (pool-use.ts), and `db.set` in place of `tx.set`
 * (self-conflict.ts). Only an AsyncLocalStorage shows who makes a call. Entering one takes time, so few functions are tracked.
 */
import { AsyncLocalStorage, AsyncResource } from 'node:async_hooks';
import type { EncodedKey } from '../keys/keys.ts';
import type { Environment } from '../wire/environment.ts';
import type { DtpError } from '../wire/errors.ts';

/** By `PoolWatch`: whether its participant is strict. */
export type JoinedPools = Map<object, boolean>;

/** The pools that one run of a function has joined and used. */
export interface PoolUse {
  readonly environment: Pick<Environment, 'warn'>;
  readonly joined: JoinedPools;
  /** Of the function that started this transaction. */
  outer: PoolUse | undefined;
  readonly used: Set<object>;
  isRunning: boolean;
  refusal?: DtpError;
}

export interface Watched {
  wroteOutside(key: EncodedKey): void;
}

/** The use of pools is tracked in the first functions after a pool becomes known, and then only in a sample. */
const firstRuns = 1_000;
/** A prime, so that a periodic workload does not hide a function. */
const sampleEvery = 251;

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
/** Since the last pool became known. Null until the first. */
let runs: number | null = null;
let tracksAll = false;

export function startSampling(): void {
  runs = 0;
}

/** For a participant with the option `strict`. */
export function trackAllFunctions(): void {
  tracksAll = true;
}

export class FunctionContext extends AsyncResource {
  constructor() {
    super('DTP_TRANSACTION');
  }

  /** `watched` hears of the function's writes until `unwatch`. Functions that work in the same branch share `joined`. */
  run<R>(
    environment: PoolUse['environment'],
    fn: () => Promise<R>,
    watched?: Watched,
    joined?: JoinedPools,
  ): Promise<R> {
    const isSampled = runs !== null && (tracksAll || ++runs <= firstRuns || runs % sampleEvery === 0);
    if (!isSampled && watched === undefined) return this.runInAsyncScope(fn);
    return this.runInAsyncScope(() => {
      const outer = tracked.getStore();
      const store = { pools: outer?.pools, watched: watched === undefined ? outer?.watched : watchOf(watched) };
      if (!isSampled) return tracked.run(store, fn);
      const pools: PoolUse = {
        environment,
        joined: joined ?? new Map(),
        outer: outer?.pools,
        used: new Set(),
        isRunning: true,
      };
      const end = (): void => {
        pools.isRunning = false;
        // Transactions that start each other would otherwise form an endless chain.
        pools.outer = undefined;
      };
      try {
        const result = tracked.run({ ...store, pools }, fn);
        result.then(end, end);
        if (!tracksAll) return result;
        // The function may have caught the refusal.
        return result.then((value) => (pools.refusal === undefined ? value : Promise.reject(pools.refusal)));
      } catch (error) {
        end();
        throw error;
      }
    });
  }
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
