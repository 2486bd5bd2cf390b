/**
 * Warns when a transaction's function joins a database and also uses that database's pool, where a write commits alone.
 *
 * Only the async context shows who uses a pool, and enabling it slows every promise in the process. So the first transactions after a
 * pool becomes known are tracked, and then only a sample.
 */
import { AsyncLocalStorage } from 'node:async_hooks';
import type { Environment } from '../wire/environment.ts';

const firstRuns = 1_000;
/** A prime, so that a periodic workload does not hide a function. */
const sampleEvery = 251;

interface Scope {
  readonly environment: Environment;
  readonly joined: Set<PoolWatch>;
  readonly used: Set<PoolWatch>;
  isRunning: boolean;
}

const scopes = new AsyncLocalStorage<Scope>();
const watches = new WeakMap<object, PoolWatch>();
/** Since the last pool became known. Null until the first. */
let runs: number | null = null;
let running = 0;

export function trackPools<R>(environment: Environment, fn: () => Promise<R>): Promise<R> {
  if (runs === null || (++runs > firstRuns && runs % sampleEvery !== 0)) return fn();
  const scope: Scope = { environment, joined: new Set(), used: new Set(), isRunning: true };
  const end = (): void => {
    scope.isRunning = false;
    if (--running === 0) scopes.disable();
  };
  running++;
  try {
    const result = scopes.run(scope, fn);
    result.then(end, end);
    return result;
  } catch (error) {
    end();
    throw error;
  }
}

export class PoolWatch {
  readonly #owner: string;
  #isExempt = false;
  #hasWarned = false;

  /** Wraps the method by which the pool lends a connection. Pools emit their events in the context of another caller. */
  static of(pool: object, method: string, owner: string): PoolWatch {
    return watches.get(pool) ?? new PoolWatch(pool, method, owner);
  }

  static has(pool: object): boolean {
    return watches.has(pool);
  }

  private constructor(pool: object, method: string, owner: string) {
    this.#owner = owner;
    watches.set(pool, this);
    runs = 0;
    const lend = Reflect.get(pool, method) as (...args: unknown[]) => unknown;
    const value = (...args: unknown[]): unknown => {
      if (!this.#isExempt) this.#note('used');
      return lend.apply(pool, args);
    };
    Reflect.defineProperty(pool, method, { value, configurable: true, writable: true });
  }

  /** Call it in the context of the function that joins. */
  joined(): void {
    this.#note('joined');
  }

  /** For this package's own use of the pool, which must start synchronously. */
  exempt<T>(borrow: () => T): T {
    this.#isExempt = true;
    try {
      return borrow();
    } finally {
      this.#isExempt = false;
    }
  }

  #note(how: 'joined' | 'used'): void {
    const scope = scopes.getStore();
    if (this.#hasWarned || scope?.isRunning !== true) return;
    scope[how].add(this);
    if (!scope.joined.has(this) || !scope.used.has(this)) return;
    this.#hasWarned = true;
    scope.environment.warn?.(
      `A function that called tx.join also used the pool of ${this.#owner}. A write there commits alone, and again on each retry. ` +
        'Use the joined connection, or move the query out of the function. Run node with --trace-warnings to see where.',
    );
  }
}
