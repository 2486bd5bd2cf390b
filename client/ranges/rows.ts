/** The rows of a list as a caller gets them. No generator: that would cost several promises a row. */
import { KeyDecoder } from '../key-parts.ts';
import type { EncodedKey, Key, KeyPart } from '../keys.ts';
import { boundedInteger, flagOf, invalid } from '../options.ts';
import { inSpaceOf } from '../space.ts';
import { decodeOf } from '../stored.ts';
import { dueMsOf } from '../wire/expiry.ts';
import { limits } from '../wire/limits.ts';
import { EXPIRED, RangeFlag, type Cell, type Rows as FlatRows } from '../wire/range-messages.ts';
import type { Version } from '../wire/transaction.ts';

export interface Row<Value = unknown, K = readonly KeyPart[]> {
  /** Always a tuple, also of one string. */
  readonly key: K;
  readonly value: Value;
  /** 0 for what the transaction that lists has changed. */
  readonly version: number;
  readonly expiresAt?: Date;
}

export interface RowOptions {
  /** At most so many rows; by default all. */
  limit?: number | undefined;
  /** From the last key to the first. */
  reverse?: boolean | undefined;
  /** Values are not fetched, and are `undefined`. */
  keysOnly?: boolean | undefined;
  /** Rows that are fetched at a time; 1,000 by default and at most. */
  pageSize?: number | undefined;
}

export const rowOptionNames: Record<keyof RowOptions, true> = { limit: true, reverse: true, keysOnly: true, pageSize: true };

export function flagsOf({ reverse, keysOnly }: RowOptions): number {
  return (flagOf('reverse', reverse) ? RangeFlag.reverse : 0) | (flagOf('keysOnly', keysOnly) ? RangeFlag.keysOnly : 0);
}

/** `writtenAt`: from when an expiry counts. */
export type RowDecoder = (encoded: EncodedKey, version: Version, cell: Cell, writtenAt?: Version) => Row;

/** For one list or watch, whose rows are of the space of `model`. */
export function rowDecoder(model: Key): RowDecoder {
  const keys = new KeyDecoder();
  return (encoded, version, cell, writtenAt = version) => {
    const key = inSpaceOf(model, keys.decode(encoded));
    const bytes = typeof cell === 'number' || cell === EXPIRED ? null : cell;
    const value = decodeOf(key, bytes);
    const dueMs = typeof cell === 'number' && cell > 0 ? cell : dueMsOf(bytes, writtenAt);
    return dueMs === null ? { key, value, version } : { key, value, version, expiresAt: new Date(dueMs) };
  };
}

export interface RowSource<R> {
  /** No page follows. */
  readonly isDone: () => boolean;
  readonly page: (limit: number) => Promise<{ readonly rows: FlatRows }>;
  readonly row: (key: EncodedKey, version: Version, cell: Cell) => R;
  /** The caller has wanted one more row, and learned that there is none. */
  readonly ended?: () => void;
}

/** Each row is given once: a second loop goes on where the first was left. After an error, that is all that it gives. */
export class Rows<R> implements AsyncIterableIterator<R> {
  readonly #source: RowSource<R>;
  readonly #pageSize: number;
  #wanted: number;
  #page: FlatRows | null = null;
  #index = 0;
  #loading: Promise<void> | null = null;
  #failure: { readonly error: unknown } | null = null;
  #lastTaken: EncodedKey | null = null;
  /** The last key that the caller has got. */
  protected lastGiven: EncodedKey | null = null;

  /** Made by `list`. */
  constructor(source: RowSource<R>, { limit = Infinity, pageSize = limits.pageRowsMax }: RowOptions) {
    if (limit !== Infinity && !(Number.isSafeInteger(limit) && limit >= 0)) throw invalid('limit', 'a whole number from 0 on', limit);
    this.#source = source;
    this.#wanted = limit;
    this.#pageSize = boundedInteger('pageSize', pageSize, limits.pageRowsMax);
  }

  [Symbol.asyncIterator](): this {
    return this;
  }

  async next(): Promise<IteratorResult<R, undefined>> {
    try {
      while (!this.#hasRow) {
        if (this.#ends()) return { done: true, value: undefined };
        await (this.#loading ??= this.#load());
      }
      const value = this.#take();
      this.lastGiven = this.#lastTaken;
      return { done: false, value };
    } catch (error) {
      this.#failure = { error };
      throw error;
    }
  }

  /** All rows that are left. */
  async toArray(): Promise<R[]> {
    const rows: R[] = [];
    try {
      for (;;) {
        while (this.#hasRow) rows.push(this.#take());
        if (this.#ends()) break;
        await (this.#loading ??= this.#load());
      }
    } catch (error) {
      this.#failure = { error };
      throw error;
    }
    this.lastGiven = this.#lastTaken;
    return rows;
  }

  /** The caller has got all that the range holds. */
  protected get isExhausted(): boolean {
    return this.#failure === null && this.#loading === null && this.#source.isDone() && this.#index === this.#page?.length;
  }

  get #hasRow(): boolean {
    return this.#page !== null && this.#index < this.#page.length && this.#wanted > 0 && this.#failure === null;
  }

  #ends(): boolean {
    if (this.#failure !== null) throw this.#failure.error;
    // What waited for the page has grown old meanwhile, and would keep its rows alive until the next full collection.
    if (this.#index === this.#page?.length) this.#index = this.#page.length = 0;
    if (this.#wanted === 0) return this.#page !== null;
    if (this.isExhausted) this.#source.ended?.();
    return this.isExhausted;
  }

  async #load(): Promise<void> {
    this.#page = (await this.#source.page(Math.min(this.#wanted, this.#pageSize))).rows;
    this.#index = 0;
    this.#loading = null;
  }

  #take(): R {
    const page = this.#page as FlatRows;
    const index = this.#index;
    this.#index += 3;
    this.#wanted--;
    this.#lastTaken = page[index] as EncodedKey;
    return this.#source.row(this.#lastTaken, page[index + 1] as Version, page[index + 2] as Cell);
  }
}
