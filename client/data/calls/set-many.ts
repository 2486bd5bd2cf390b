/** Writes any number of rows. The transactions run one at a time, so a failure leaves exactly a prefix of the rows written. */
import { expiring, valueExpiryNames, type ValueExpiry } from '../../keys/expiring.ts';
import { decodeParts } from '../../keys/key-parts.ts';
import { encodeKey, type EncodedKey, type Key } from '../../keys/keys.ts';
import { inSpace, spaceOf, type InputOf } from '../../keys/space.ts';
import { encodeFor } from '../../keys/stored.ts';
import { checkOptions, flagOf, invalid, operationOptionNames, refuseUnknown } from '../../options.ts';
import { inHalves } from '../../ranges/steps.ts';
import { routerOf } from '../../router-of.ts';
import type { SetOptions } from '../../transaction/single.ts';
import type { Timer } from '../../wire/environment.ts';
import { DtpError } from '../../wire/errors.ts';
import { limits } from '../../wire/limits.ts';
import { messageOf } from '../../wire/message-of.ts';
import type { Handle } from '../handle.ts';
import { entriesOf } from '../indexes/entries.ts';
import { writeKeepingExpiry } from './expiry.ts';
import { untilDeadline } from './write-order.ts';
import { withProgress } from '../../partial-work.ts';

/** A row's own expiry options replace those of the call. */
export type SetManyRow<K extends Key = Key> = readonly [key: K, value: InputOf<K>, expiry?: ValueExpiry | undefined];

/** `timeoutMs` applies to each transaction. */
export interface SetManyOptions extends SetOptions {
  /** Leaves out this many first rows, and counts them as written. To resume, pass the error's `details.written`. */
  skip?: number | undefined;
  /** Called and awaited after each transaction, with the number of rows written so far. */
  onProgress?: ((written: number) => unknown) | undefined;
}

type Source = Iterator<unknown> | AsyncIterator<unknown>;

interface EncodedRow {
  readonly key: Key;
  readonly encodedKey: EncodedKey;
  readonly value: Uint8Array;
  readonly keepsExpiry: boolean;
  /** Both include the index entries. */
  readonly keys: number;
  readonly bytes: number;
}

const optionNames = { ...operationOptionNames, ...valueExpiryNames, skip: true, onProgress: true };
/** Leaves room to delete the index entries of the replaced values. */
const batchKeysMax = limits.transactionKeysMax / 2;
const batchBytesMax = limits.transactionBytesMax / 4;
/** How long a row waits for a slow source to fill its batch. */
const lingerMs = 100;

export async function setMany(db: Handle, rows: unknown, options: SetManyOptions = {}): Promise<number> {
  checkOptions(options, optionNames, 'the options of setMany');
  const { skip = 0, onProgress } = options;
  if (!Number.isSafeInteger(skip) || skip < 0) throw invalid('skip', 'a number of rows', skip);
  if (onProgress !== undefined && typeof onProgress !== 'function')
    throw invalid('onProgress', 'a function', onProgress);
  const iterable = rows as Partial<Iterable<unknown> & AsyncIterable<unknown>> | null | undefined;
  const iterate = iterable?.[Symbol.asyncIterator] ?? iterable?.[Symbol.iterator];
  if (typeof rows === 'string' || typeof iterate !== 'function')
    throw invalid('rows', 'an iterable of [key, value], such as an array, a Map or Object.entries(object)', rows);
  return new RowWriter(db, (iterate as () => Source).call(rows), options).run();
}

class RowWriter {
  readonly #db: Handle;
  readonly #source: Source;
  readonly #options: SetManyOptions;
  #batch = { rows: new Map<EncodedKey, EncodedRow>(), keys: 0, bytes: 0, isDue: false };
  #lingering: Timer | undefined;
  /** Interrupts the wait for the source. */
  #wake: (() => void) | undefined;
  #written: number;
  /** The rows of the latest transaction. */
  #sent = 0;

  constructor(db: Handle, source: Source, options: SetManyOptions) {
    this.#db = db;
    this.#source = source;
    this.#options = options;
    this.#written = options.skip ?? 0;
  }

  async run(): Promise<number> {
    const wake = (): void => this.#wake?.();
    this.#options.signal?.addEventListener('abort', wake);
    try {
      // The rows before a bad one are written too, so that `written` is its position.
      await this.#readAll().finally(() => this.#flush());
      return this.#written;
    } catch (error) {
      // Not awaited, because a generator that hangs would not return either.
      (async () => this.#source.return?.())().catch(() => {});
      throw this.#withProgress(error instanceof DtpError ? error : threw('The next row', error));
    } finally {
      this.#options.signal?.removeEventListener('abort', wake);
    }
  }

  #withProgress(error: DtpError): DtpError {
    const written = this.#written;
    const uncertain = error.definite ? 0 : this.#sent;
    const next = uncertain === 0 ? '' : `, and perhaps all of the next ${uncertain}`;
    return withProgress(error, {
      hasChanged: written > (this.#options.skip ?? 0),
      summary: `setMany wrote ${written} of the rows${next}`,
      howToResume: `resume with { skip: ${written} }`,
      counts: { written, uncertain },
    });
  }

  async #readAll(): Promise<void> {
    const { skip = 0 } = this.#options;
    let count = 0;
    for (let next = await this.#next(); next.done !== true; next = await this.#next()) {
      if (count++ < skip) continue;
      const row = encodeRow(next.value, this.#options);
      const { rows, keys, bytes } = this.#batch;
      // Each value of a repeated key gets its own version, as with `set`.
      if (rows.has(row.encodedKey) || keys + row.keys > batchKeysMax || bytes + row.bytes > batchBytesMax)
        await this.#flush();
      this.#add(row);
    }
    if (count < skip) throw invalid('skip', `at most the ${count} rows of the iterable`, skip);
  }

  async #next(): Promise<IteratorResult<unknown>> {
    const { signal } = this.#options;
    let pending: Promise<IteratorResult<unknown>> | undefined;
    for (;;) {
      if (this.#batch.isDue) await this.#flush();
      if (signal?.aborted === true)
        throw new DtpError('cancelled', 'The AbortSignal fired.', {}, { cause: signal.reason });
      try {
        const next = await new Promise<IteratorResult<unknown> | null>((resolve, reject) => {
          this.#wake = () => resolve(null);
          (pending ??= Promise.resolve(this.#source.next())).then(resolve, reject);
        });
        if (next !== null) return next;
      } catch (error) {
        throw threw('The iterable', error);
      }
    }
  }

  #add(row: EncodedRow): void {
    const batch = this.#batch;
    batch.rows.set(row.encodedKey, row);
    batch.keys += row.keys;
    batch.bytes += row.bytes;
    if (batch.rows.size > 1) return;
    this.#lingering = routerOf(this.#db).later(lingerMs, () => {
      batch.isDue = true;
      this.#wake?.();
    });
  }

  #flush(): Promise<void> {
    const rows = [...this.#batch.rows.values()];
    this.#lingering?.cancel();
    this.#batch = { rows: new Map(), keys: 0, bytes: 0, isDue: false };
    return inHalves(rows, (some) => this.#write(some), [
      'transaction-too-large',
      'unique-violation',
      'not-allowed',
      'space-outdated',
      'tenant-erased',
    ]);
  }

  async #write(rows: readonly EncodedRow[]): Promise<void> {
    this.#sent = rows.length;
    await this.#db.transaction((tx) => {
      for (const { key, value, keepsExpiry } of rows) {
        if (keepsExpiry) writeKeepingExpiry(tx, key, value);
        else tx.writeValue(key, value);
      }
    }, untilDeadline(this.#options));
    this.#written += rows.length;
    try {
      await this.#options.onProgress?.(this.#written);
    } catch (error) {
      throw threw('onProgress', error);
    }
  }
}

/** Keeps nothing of the row, because a source may reuse its objects. */
function encodeRow(row: unknown, defaults: ValueExpiry): EncodedRow {
  if (!Array.isArray(row) || row.length < 2 || row.length > 3)
    throw invalid('row', '[key, value] or [key, value, expiry]', row);
  const [key, input, expiry] = row as unknown as SetManyRow;
  if (expiry !== undefined) refuseUnknown(expiry, valueExpiryNames, 'the expiry of a row');
  const encodedKey = encodeKey(key);
  const value = expiring(key, encodeFor(key, input), expiry ?? defaults);
  const space = spaceOf(key);
  const entries = space?.indexes.length ? [...entriesOf(space, encodedKey, value).keys()] : [];
  return {
    key: typeof key === 'string' ? key : inSpace(space, decodeParts(encodedKey)),
    encodedKey,
    value,
    keepsExpiry: flagOf('keepExpiry', (expiry ?? defaults).keepExpiry),
    keys: 1 + entries.length,
    bytes: entries.reduce((sum, entry) => sum + entry.length + encodedKey.length, encodedKey.length + value.length),
  };
}

/** Also wraps a DtpError, whose code would otherwise seem to describe the rows. */
function threw(subject: string, cause: unknown): DtpError {
  return new DtpError('invalid-argument', `${subject} caused an error: ${messageOf(cause)}`, {}, { cause });
}
