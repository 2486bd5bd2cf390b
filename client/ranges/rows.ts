/** The public row iterator. It is not a generator, which would cost several promises per row. */
import { isPlainObject } from '../keys/indexes.ts';
import { KeyDecoder } from '../keys/key-parts.ts';
import type { EncodedKey, KeyPart } from '../keys/keys.ts';
import type { SelectedTenant } from '../keys/tenant-selector.ts';
import { boundedInteger, flagOf, invalid, operationOptionNames, refuseUnknown } from '../options.ts';
import { inSpace, valueStored, type SpaceDefinition } from '../keys/space.ts';
import { withRowVersion } from '../keys/row-version.ts';
import { withKey } from '../keys/stored.ts';
import { expiryBytes } from '../wire/values/expiry.ts';
import { limits } from '../wire/limits.ts';
import { RowReader } from '../wire/messages/packed-rows.ts';
import { RangeFlag, type PackedRows } from '../wire/messages/range-messages.ts';
import { schemaVersionAt } from '../wire/values/schema-version.ts';
import { decodeValueIn } from '../wire/values/value-reader.ts';
import { DtpError } from '../wire/errors.ts';

export interface Row<Value = unknown, K = readonly KeyPart[]> {
  /** Always a tuple, even for a string key. */
  readonly key: K;
  /** Undefined with `keysOnly`. */
  readonly value: Value;
  /** 0 for a row that the listing transaction has changed itself. */
  readonly version: number;
  /** Present if the key has an expiry. */
  readonly expiresAt?: Date;
}

export interface Filter<Value = unknown, K = readonly KeyPart[]> {
  /** Leaves out the rows for which this returns a falsy value. It runs in the client, which still reads those rows. */
  where?: ((value: Value, key: K) => unknown) | undefined;
}

export interface RowOptions<Value = unknown, K = readonly KeyPart[]> extends Filter<Value, K> {
  /** The maximum number of rows. With `where`, it counts the matches. Default: all. */
  limit?: number | undefined;
  /** Lists in descending key order. */
  reverse?: boolean | undefined;
  /** Skips fetching values; they are `undefined`. */
  keysOnly?: boolean | undefined;
  /** Rows fetched per request. The default and maximum is 1,000. */
  pageSize?: number | undefined;
  /** Skips rows that do not fit the schema of their space, and reports each here. Without it, such a row ends the loop. */
  onInvalid?: OnInvalid | undefined;
}

/** `error.details.key` is the key of the row. */
export type OnInvalid = (error: DtpError) => void;

/** Returns a function that decodes a row, or gives undefined after reporting an invalid one. */
export function skippingInvalid<R>(
  decode: (reader: RowReader) => R,
  onInvalid: OnInvalid | undefined,
): (reader: RowReader) => R | undefined {
  if (onInvalid === undefined) return decode;
  if (typeof onInvalid !== 'function') throw invalid('onInvalid', 'a function', onInvalid);
  return (reader) => {
    try {
      return decode(reader);
    } catch (error) {
      if (!(error instanceof DtpError) || error.code !== 'value-invalid') throw error;
      onInvalid(error);
      return undefined;
    }
  };
}

export const rowOptionNames: Record<keyof RowOptions, true> = {
  where: true,
  limit: true,
  reverse: true,
  keysOnly: true,
  pageSize: true,
  onInvalid: true,
};

/** For a method of `tx`. As with `refuseOptions`, the index that `map` adds passes, and so do the options of an operation. */
export function whereOf(options: Filter | number | undefined, method: string): Filter['where'] {
  // A filter in place of the options would otherwise be ignored.
  if (!isPlainObject(options as unknown) && typeof options !== 'function') return undefined;
  refuseUnknown(options, { where: true, ...operationOptionNames }, `the options of ${method}`);
  return (options as Filter).where;
}

/** A filter gets the values even if the caller does not. */
export const needsValues = ({ keysOnly, where }: RowOptions): boolean =>
  !flagOf('keysOnly', keysOnly) || where !== undefined;

export function flagsOf(options: RowOptions): number {
  return (flagOf('reverse', options.reverse) ? RangeFlag.reverse : 0) | (needsValues(options) ? 0 : RangeFlag.keysOnly);
}

/** Returns a function that gives a matching row as the caller wants it, and undefined for any other. */
function filterOf({ where, keysOnly }: RowOptions): ((row: Row) => Row | undefined) | undefined {
  if (where === undefined) return undefined;
  if (typeof where !== 'function') throw invalid('where', 'a function, such as (row) => row.total > 0,', where);
  return (row) => {
    const isMatch = where(row.value, row.key);
    // Every row would match.
    if (isMatch instanceof Promise) throw invalid('where', 'a function that is not asynchronous', where);
    if (!isMatch) return undefined;
    return keysOnly === true ? { ...row, value: undefined } : row;
  };
}

export type RowDecoder = (reader: RowReader) => Row;

/** Creates the decoder for one list or watch. Its rows belong to `common` if that is given, or to the spaces of `tenant`. */
export function rowDecoder(common: SpaceDefinition | undefined, tenant?: SelectedTenant): RowDecoder {
  const keys = new KeyDecoder();
  return ({ key: encoded, version, bareCell: dueMs, values, valueAt, valueEnd }) => {
    const parts = keys.decode(encoded);
    const space = common ?? tenant?.spaces.get(parts[1]);
    const key = inSpace(space, parts);
    try {
      const start = dueMs ? valueAt + expiryBytes : valueAt;
      const hasValue = values !== null && typeof dueMs === 'number';
      let value = hasValue ? decodeValueIn(values, start, valueEnd) : undefined;
      const schemaVersion = hasValue ? schemaVersionAt(values, start, valueEnd) : undefined;
      if (schemaVersion !== undefined && space !== undefined) value = valueStored(key, value, schemaVersion);
      const row = dueMs ? { key, value, version, expiresAt: new Date(dueMs) } : { key, value, version };
      return space === undefined && schemaVersion !== undefined ? withRowVersion(row, schemaVersion) : row;
    } catch (error) {
      throw withKey(error, key);
    }
  };
}

/** Reads a list to its end, without keeping its rows. */
export async function countRows(rows: Rows<unknown>): Promise<number> {
  let count = 0;
  while ((await rows.next()).done !== true) count++;
  return count;
}

export interface RowSource<R> {
  /** True if there are no more pages. */
  readonly isDone: () => boolean;
  readonly page: (limit: number) => Promise<{ readonly rows: PackedRows }>;
  /** Undefined skips the row. */
  readonly row: (reader: RowReader) => R | undefined;
  /** Called when the caller has asked for another row and reached the end. */
  readonly ended?: () => void;
}

/** A short list with `where` requests so many more rows for each one that it has left out, so that it needs few requests. */
const rowsPerMismatch = 4;

/** Yields each row once: a second loop continues where the first stopped. After an error, every call rethrows it. */
export class Rows<R> implements AsyncIterableIterator<R> {
  readonly #source: RowSource<R>;
  readonly #rowOf: RowSource<R>['row'];
  readonly #filter: ReturnType<typeof filterOf>;
  readonly #pageSize: number;
  #wanted: number;
  #page: RowReader | null = null;
  #loading: Promise<void> | null = null;
  #failure: { readonly error: unknown } | null = null;
  #lastTaken: EncodedKey | null = null;
  #lastMatched: EncodedKey | null = null;
  /** The last key that the caller has got or passed. */
  protected lastGiven: EncodedKey | null = null;
  /** The key of the last row that the caller has got. */
  protected lastReturned: EncodedKey | null = null;
  /** The rows that `where` has left out. */
  protected mismatches = 0;
  /** The list ends as at its limit when `where` has left out so many rows. @internal */
  mismatchesMax = Infinity;

  /** Created by `list`. */
  constructor(source: RowSource<R>, options: RowOptions) {
    const { limit = Infinity, pageSize = limits.pageRowsMax, onInvalid } = options;
    if (limit !== Infinity && !(Number.isSafeInteger(limit) && limit >= 0))
      throw invalid('limit', 'a non-negative integer', limit);
    this.#source = source;
    this.#rowOf = skippingInvalid(source.row, onInvalid);
    this.#filter = filterOf(options);
    this.#wanted = limit;
    this.#pageSize = boundedInteger('pageSize', pageSize, limits.pageRowsMax);
  }

  [Symbol.asyncIterator](): this {
    return this;
  }

  /** Reads the next row. `for await` calls it. */
  async next(): Promise<IteratorResult<R, undefined>> {
    try {
      for (;;) {
        while (!this.#hasRow) {
          if (this.#ends()) return { done: true, value: undefined };
          await (this.#loading ??= this.#load());
        }
        const value = this.#take();
        this.lastGiven = this.#lastTaken;
        this.lastReturned = this.#lastMatched;
        if (value !== undefined) return { done: false, value };
      }
    } catch (error) {
      this.#failure = { error };
      throw error;
    }
  }

  /** Returns all remaining rows. */
  async toArray(): Promise<R[]> {
    const rows: R[] = [];
    try {
      for (;;) {
        while (this.#hasRow) {
          const row = this.#take();
          if (row !== undefined) rows.push(row);
        }
        if (this.#ends()) break;
        await (this.#loading ??= this.#load());
      }
    } catch (error) {
      this.#failure = { error };
      throw error;
    }
    this.lastGiven = this.#lastTaken;
    this.lastReturned = this.#lastMatched;
    return rows;
  }

  /** True once every row of the range has been returned. */
  protected get isExhausted(): boolean {
    return this.#failure === null && this.#loading === null && this.#source.isDone() && this.#page?.hasRow === false;
  }

  /** Called before each page is requested. */
  protected prepare(): Promise<void> | undefined {
    return undefined;
  }

  /** Whether the list could be continued after a row that `where` has left out. */
  protected get canStopEarly(): boolean {
    return false;
  }

  get #hasRow(): boolean {
    return this.#page !== null && this.#page.hasRow && this.#wanted > 0 && this.#failure === null;
  }

  #ends(): boolean {
    if (this.#failure !== null) throw this.#failure.error;
    if (this.#wanted === 0) return this.#page !== null;
    if (this.isExhausted) this.#source.ended?.();
    return this.isExhausted;
  }

  async #load(): Promise<void> {
    const preparing = this.prepare();
    if (preparing !== undefined) await preparing;
    const limit = Math.min(this.#wanted + rowsPerMismatch * this.mismatches, this.#pageSize);
    this.#page = new RowReader((await this.#source.page(limit)).rows);
    this.#loading = null;
  }

  #take(): R | undefined {
    const page = this.#page as RowReader;
    const row = this.#matching(this.#rowOf(page));
    if (row !== undefined) {
      this.#wanted--;
      this.#lastMatched = page.key;
    }
    this.#lastTaken = page.key;
    page.advance();
    return row;
  }

  #matching(row: R | undefined): R | undefined {
    if (row === undefined || this.#filter === undefined) return row;
    const match = this.#filter(row as Row) as R | undefined;
    if (match === undefined && ++this.mismatches >= this.mismatchesMax && this.canStopEarly) this.#wanted = 0;
    return match;
  }
}
