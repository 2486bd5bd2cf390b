/**
 * Refuses a transaction's function that joins a database and also uses that database's pool, where a write commits alone.
 * This cannot see a pool that the client does not know, or a connection that was borrowed before the function began.
 */
import { DtpError } from '../wire/errors.ts';
import { currentPoolUse, trackPools, type PoolUse } from './function-context.ts';

// Only participants import this module. A pool may first become known inside a function.
trackPools();

const watches = new WeakMap<object, PoolWatch>();

export class PoolWatch {
  readonly #owner: string;
  #isExempt = false;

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
    const lend = Reflect.get(pool, method) as (...args: unknown[]) => unknown;
    const value = (...args: unknown[]): unknown => {
      const refusal = this.#isExempt ? undefined : this.#used(currentPoolUse());
      if (refusal === undefined) return lend.apply(pool, args);
      const callback = args.at(-1);
      if (typeof callback !== 'function') throw refusal;
      return void Promise.resolve(refusal).then(callback as (error: Error) => void);
    };
    Reflect.defineProperty(pool, method, { value, configurable: true, writable: true });
  }

  /** Call it in the context of the function that joins a strict participant. */
  joined(): void {
    const use = currentPoolUse();
    if (use?.isRunning !== true) return;
    (use.joined ??= new Set()).add(this);
    const refusal = this.#check(use, { hasUsedPool: true });
    if (refusal !== undefined) throw refusal;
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

  #used(use: PoolUse | undefined): DtpError | undefined {
    if (use?.isRunning !== true) return undefined;
    (use.used ??= new Set()).add(this);
    return this.#check(use) ?? this.#used(use.outer);
  }

  /** `hasUsedPool`: the refusal has come too late for that query. */
  #check(use: PoolUse, details: { hasUsedPool?: true } = {}): DtpError | undefined {
    if (use.joined?.has(this) !== true || use.used?.has(this) !== true) return undefined;
    const advice = 'Use the joined connection, or move the query out of the function.';
    const problem = `A function that called tx.join, or the handler of an xaService, also used the pool of ${this.#owner}.`;
    const message = `${problem} A write there commits alone, and again on each retry. ${advice}`;
    return (use.refusal ??= new DtpError('invalid-argument', message, { advice, ...details }));
  }
}
