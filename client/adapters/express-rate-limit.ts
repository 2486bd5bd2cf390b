/** A store for express-rate-limit: one counter per client, which expires at the end of its window. */
import type { Database, DtpError, OperationResult } from '../index.ts';
import { databaseOf, expiryAfter, keyOf, type DatabaseSource } from './items.ts';
import { checkAdapterOptions } from './options.ts';

export interface RateLimitStoreOptions {
  /** The first part of the keys. Limiters with the same prefix share their counters, so give each its own. */
  prefix: string;
  /** Each hit starts the window again, so a client must pause for a whole window. */
  resetExpiryOnChange?: boolean | undefined;
}

export interface Hits {
  /** The client's requests in the current window. */
  totalHits: number;
  /** When that window ends. */
  resetTime: Date | undefined;
}

interface Waiter {
  resolve(hits: Hits): void;
  reject(error: unknown): void;
}

/** The counters of one limiter. */
export class RateLimitStore {
  /** Separates the counters of several limiters. */
  readonly prefix: string;
  /** Tells the limiter that all processes share the counters. */
  readonly localKeys = false;
  readonly #db: Promise<Database>;
  /** By client: the hits that wait for the commit in progress, and will share the next one. */
  readonly #waiting = new Map<string, Waiter[]>();
  readonly #resetsExpiry: boolean;
  #windowMs = 60_000;

  constructor(db: DatabaseSource, options: RateLimitStoreOptions) {
    checkAdapterOptions('RateLimitStore', options ?? {}, { prefix: 'string', resetExpiryOnChange: 'boolean' });
    if (typeof options?.prefix !== 'string')
      throw new TypeError(
        "RateLimitStore needs a prefix that no other limiter has, such as { prefix: 'login-limit' }.",
      );
    const { prefix, resetExpiryOnChange = false } = options;
    this.#resetsExpiry = resetExpiryOnChange;
    this.#db = databaseOf(db);
    this.prefix = prefix;
  }

  /** Called by the limiter. */
  init({ windowMs }: { windowMs: number }): void {
    this.#windowMs = windowMs;
  }

  /** Reads a client's count without changing it. */
  async get(client: string): Promise<Hits | undefined> {
    const entry = await (await this.#db).entry<number>(keyOf([this.prefix], client));
    return entry && { totalHits: entry.value, resetTime: entry.expiresAt };
  }

  /** Counts a request, and resolves to the new count. */
  increment(client: string): Promise<Hits> {
    return new Promise((resolve, reject) => {
      const waiting = this.#waiting.get(client);
      if (waiting !== undefined) return void waiting.push({ resolve, reject });
      const first = [{ resolve, reject }];
      this.#waiting.set(client, first);
      void this.#count(client, first);
    });
  }

  /** Takes one request back. */
  async decrement(client: string): Promise<void> {
    try {
      await (await this.#db).add(keyOf([this.prefix], client), -1, { min: 0 });
    } catch (error) {
      // The window has ended since the hit.
      if ((error as { code?: string }).code !== 'bound-crossed') throw error;
    }
  }

  /** Deletes a client's counter. */
  async resetKey(client: string): Promise<void> {
    await (await this.#db).delete(keyOf([this.prefix], client));
  }

  /** Deletes all counters of this store. */
  async resetAll(): Promise<void> {
    await (await this.#db).deleteAll([this.prefix]);
  }

  async #count(client: string, waiting: Waiter[]): Promise<void> {
    while (waiting.length > 0) {
      let batch: Waiter[] | undefined;
      try {
        const db = await this.#db;
        batch = waiting.splice(0);
        const { length } = batch;
        const key = keyOf([this.prefix], client);
        const expiry = expiryAfter(this.#windowMs);
        const result = await db.add(key, length, expiry);
        const value = countOf(result);
        const { expiresAt } = result;
        const isRenewed =
          this.#resetsExpiry && expiresAt !== undefined && value > length && (await db.expire(key, expiry));
        const resetTime = isRenewed ? new Date(Date.now() + this.#windowMs) : expiresAt;
        batch.forEach((waiter, i) => waiter.resolve({ totalHits: value - length + i + 1, resetTime }));
      } catch (error) {
        for (const waiter of batch ?? waiting.splice(0)) waiter.reject(error);
      }
    }
    this.#waiting.delete(client);
  }
}

/** An estimate may include simultaneous hits of other processes, which a limiter can count too. */
function countOf(result: OperationResult<number>): number {
  try {
    return result.value;
  } catch (error) {
    const estimate = (error as DtpError).details['estimate'];
    if (typeof estimate !== 'number') throw error;
    return estimate;
  }
}
