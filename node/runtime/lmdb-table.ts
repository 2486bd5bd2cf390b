/**
 * The data table in LMDB: a copy-on-write B+tree in a memory-mapped file, whose readers see the last commit.
 *
 * Of the many ways in which lmdb-js writes, one promises what a `Table` promises: the puts of one `batch` enter its
 * queue as one block, its writer thread commits only between blocks, and with `overlappingSync` off the promise
 * resolves after the commit's flush. Three things would break the block, so none of them happens here: an exception
 * between the puts (keys are checked before), and `transactionSync` or `putSync` while a batch is under way (they
 * commit what the thread holds at that moment). A put that fails aborts the whole commit, and the promise of every
 * batch in it is rejected with a `commitError` that says why.
 *
 * A commit writes its pages to places that nothing points to, flushes them, then writes the meta page that points to them. One
 * that fails before leaves everything as it was, and the next one writes its pages anew. Where writing the meta page itself
 * fails, nobody knows which of two trees the file holds; LMDB refuses to read and to write until the file was opened anew
 * (MDB_PANIC). The batches of lmdb-js never end then, and opening the file once more in the same process fails now and then (3.5,
 * tried with meta pages that could not be written), so it takes a new process.
 */
import { Buffer } from 'node:buffer';
import { statSync } from 'node:fs';
import { constants, totalmem } from 'node:os';
import { dirname, join, sep } from 'node:path';
import { promisify } from 'node:util';
import { open } from 'lmdb';
import type { RootDatabase } from 'lmdb';
import { runLater } from '../../client/wire/real-clock.ts';
import { beginPoolWork } from './ending.ts';
import { TableDamaged, TableHalted, tableKeyBytesMax } from './runtime.ts';
import { beginRead, confirmRead, endRead } from './lmdb/read-buffer.ts';
import type { Allocate, CopySteps, Put, Table } from './runtime.ts';
import { copyKeyring, type TableCopies } from './table-copies.ts';
import { addressSpaceLeft, checkTableFile, growthBytes, lackOfRoom } from './lmdb/table-file.ts';
import { interceptLargeValues, isDedicated, noteRead } from './lmdb/large-values.ts';
import { keysAhead } from './lmdb/look-ahead.ts';
import { betweenPrefetches } from './lmdb/page-source.ts';
import { PageCache, type CursorPlace } from './lmdb/page-cache.ts';

/**
 * Address space mapped at the start, not memory and not disk. A table that outgrows it is mapped again, twice as
 * large, while readers hold on to the old map; so begin with more than most tables ever need.
 */
export const mapSizeBytes = 64 * 1_024 ** 3;
/** Other sizes, by node directory. Each applies to all tables below it, such as the copies for compaction and encryption. */
export const mapSizes = new Map<string, number>();
/** For other writes in progress, and for the heap. */
const mapSlackBytes = 32 * 1_024 ** 2;

/** Up to here a loop is faster than making a view to copy from. */
const loopBytesMax = 48;

/**
 * Out of the buffer that lmdb-js uses again for the next row, into Node's pool: its own `binary` encodings allocate memory for each key and
 * value, which doubles what reading a row costs. That buffer's `length` is overwritten with the row's, which `Buffer.copy` stumbles over.
 */
function copyOf(bytes: Uint8Array, start: number, end: number): Buffer {
  return copyInto(Buffer.allocUnsafe(end - start), bytes, start, end);
}

function copyInto(copy: Buffer, bytes: Uint8Array, start: number, end: number): Buffer {
  if (end - start > loopBytesMax) copy.set(new Uint8Array(bytes.buffer, bytes.byteOffset + start, end - start));
  else for (let at = start; at < end; at++) copy[at - start] = bytes[at] as number;
  return copy;
}

/** Views of one of those buffers, by length. Making a view for each row would cost as much as reading it. */
class LentViews {
  #source: Uint8Array | null = null;
  #views: (Buffer | undefined)[] = [];

  /** `start` is the same in all calls. */
  of(bytes: Uint8Array, start: number, end: number): Buffer {
    if (end > lentBytesMax) return copyOf(bytes, start, end);
    if (bytes !== this.#source) [this.#source, this.#views] = [bytes, new Array<undefined>(lentBytesMax + 1)];
    return (this.#views[end] ??= Buffer.from(bytes.buffer, bytes.byteOffset + start, end - start));
  }
}

const lentBytesMax = 1_024;
const [lentKeys, lentValues] = [new LentViews(), new LentViews()];
/** True during a step of a lending cursor: lmdb-js has no option for one read. */
let isLending = false;

function copyOfValue(copy: Buffer, bytes: Uint8Array): Buffer {
  if (bytes.length > lentBytesMax) return copyInto(copy, bytes, 0, bytes.length);
  if (bytes.length > 0) copy.set(lentValues.of(bytes, 0, bytes.length));
  return copy;
}

const encoder = {
  encode: (value: Buffer): Buffer => value,
  decode(bytes: Uint8Array): Buffer {
    confirmRead(bytes);
    if (isDedicated(bytes)) return Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length);
    return isLending ? lentValues.of(bytes, 0, bytes.length) : copyOfValue(Buffer.allocUnsafe(bytes.length), bytes);
  },
};
const keyEncoder = {
  readKey(bytes: Uint8Array, from: number, to: number): Buffer {
    // lmdb-js has then written past the end of its buffer.
    if (to >= bytes.length) throw oversizeKey(to - from);
    const key = isLending ? lentKeys.of(bytes, from, to) : copyOf(bytes, from, to);
    noteRead(key, false);
    return key;
  },
  writeKey(key: Buffer, target: Uint8Array, start: number): number {
    target.set(key, start);
    return start + key.length;
  },
};

/** `eventTurnBatching` opens a batch of its own for each turn, whose promise nobody else gets: when a commit fails it ends the process as an unhandled rejection. */
const options = {
  overlappingSync: false, encoding: 'binary', encoder, keyEncoder, eventTurnBatching: false,
} as const;

/**
 * What LMDB says of a file that it can't have written: a page of the wrong type, one that there is not, another format, a tree that is too
 * deep, a page that is too full, a size that can't be, and whatever it calls unexpected. Its pages have no checksums: a bit that has
 * changed may as well end the process, or hide rows (store/damage.ts).
 */
const damageCodes = new Set([-30_796, -30_797, -30_794, -30_793, -30_787, -30_786, -30_781, -30_779]);
/** The transaction met something that it did not expect: one that reads, damage; one that writes, perhaps a disk that took no page of it, but such a disk says so in its own words sooner or later. */
const brokenTransaction = -30_782;
const brokenWritesInRowMax = 5;
/** Its number is -30795, or that of another error, according to what was read (mdb_strerror puts both in words). */
const halted = 'MDB_PANIC';
const anyKey = Buffer.from([0]);

interface Entry {
  readonly key: Buffer;
  readonly value: Buffer;
}

/** LMDB keeps its pages at least a quarter full, so this is about one report for each. */
const bytesPerReport = 1_024;

class Cursor implements Iterator<Entry> {
  readonly #rows: Iterator<Entry>;
  readonly #isLent: boolean;
  readonly #pages: PageCache;
  readonly #heading: Omit<CursorPlace, 'key'>;
  #bytes = 0;
  /** Not reported to the page cache yet. */
  #newBytes = 0;
  #newRows = 0;

  constructor(rows: Iterator<Entry>, isLent: boolean, pages: PageCache, heading: Omit<CursorPlace, 'key'>) {
    this.#pages = pages;
    this.#heading = heading;
    this.#rows = rows;
    this.#isLent = isLent;
  }

  next(): IteratorResult<Entry> {
    const step = this.#step();
    this.#newRows++;
    if (step.done !== true) {
      this.#newBytes += step.value.key.length + step.value.value.length;
      if (this.#newBytes < bytesPerReport && this.#bytes > 0) return step;
    }
    const hasFaulted = this.#pages.afterRead(this.#newBytes, this.#newRows);
    this.#bytes += this.#newBytes;
    this.#newBytes = this.#newRows = 0;
    if (hasFaulted) this.#faulted(step.done === true ? this.#heading.bound : step.value.key);
    return step;
  }

  #faulted(key: Buffer): void {
    try {
      this.#pages.afterCursorFault({ key, ...this.#heading }, this.#bytes);
    } catch (interruption) {
      // A loop does not close an iterator that throws, and an open cursor keeps LMDB from reusing pages.
      this.return();
      throw interruption;
    }
  }

  #step(): IteratorResult<Entry> {
    isLending = this.#isLent;
    beginRead();
    try {
      return this.#rows.next();
    } catch (error) {
      throw whileReading(error);
    } finally {
      isLending = false;
      endRead();
    }
  }

  return(): IteratorResult<Entry> {
    reading(() => this.#rows.return?.());
    return { done: true, value: undefined };
  }
}

export class LmdbTable implements Table {
  readonly pages: PageCache;
  readonly #database: RootDatabase<Buffer, Buffer>;
  #file: string;
  readonly #copies: TableCopies;
  readonly #onClosed: () => void;
  readonly #hasAddressLimit = Number.isFinite(addressSpaceLeft());
  #isCopying = false;
  #hasLeaks = false;
  #isHalted = false;
  #brokenInRow = 0;
  /** Closes what may not be closed while it is copied. */
  #close: (() => void) | null = null;

  /**
   * Opens the table in this directory. Throws what `checkTableFile` and LMDB throw when it can't. For an encrypted table LMDB must clear
   * its new pages: otherwise their unused parts carry freed memory of this process to the disk, with values and keys in plain text.
   * `bytes`: the size that a new table is going to have.
   */
  constructor(directory: string, copies: TableCopies, onClosed: () => void, { isEncrypted = false, pages = new PageCache(), bytes = 0 } = {}) {
    this.pages = pages;
    this.#file = join(directory, 'data.mdb');
    const mapSize = [...mapSizes].find(([top]) => directory.startsWith(top + sep))?.[1] ?? mapSizeBytes;
    checkTableFile(directory, mapSize);
    // Read-ahead quickly warms a table that fits in memory. In a larger one it only evicts useful pages.
    const memoryBytes = Math.min(totalmem(), process.constrainedMemory() || Infinity);
    const noReadAhead = Math.max(bytes, statSync(this.#file, { throwIfNoEntry: false })?.size ?? 0) > memoryBytes / 2;
    const settings = { path: directory, ...options, mapSize, noReadAhead, noMemInit: !isEncrypted };
    this.#database = reading(() => open<Buffer, Buffer>(settings));
    interceptLargeValues(this.#database, () => this.#file, () => {
      const [first] = this.range(anyKey, Buffer.of(0xff));
      return first;
    });
    this.#copies = copies;
    this.#onClosed = onClosed;
  }

  get usedBytes(): number | undefined {
    return this.#bytesOf(['treeLeafPageCount', 'overflowPages']);
  }

  /** The rest of the file is free. LMDB's statistics of its free list count only the pages that hold that list. */
  get treeBytes(): number | undefined {
    return this.#bytesOf(['treeBranchPageCount', 'treeLeafPageCount', 'overflowPages']);
  }

  #bytesOf<Pages extends string>(kinds: readonly Pages[]): number | undefined {
    try {
      const stats = this.#database.getStats() as Record<'pageSize' | Pages, number>;
      return stats.pageSize * kinds.reduce((pages, kind) => pages + stats[kind], 0);
    } catch {
      // It is closed or has halted, which those learn who read or write.
      return undefined;
    }
  }

  get rowCount(): number {
    return (reading(() => this.#database.getStats()) as { entryCount: number }).entryCount;
  }

  /** Its files were renamed while it was open. */
  movedTo(directory: string): void {
    this.#file = join(directory, 'data.mdb');
  }

  prefetch(keys: readonly Buffer[], done: () => void): void {
    // lmdb-js does not check that its thread has got a transaction, which a closed or halted table refuses.
    if (this.#close !== null || this.#isHalted) return runLater(done);
    void this.#database.prefetch(keys.map((key) => key.subarray(0, tableKeyBytesMax)), () => queueMicrotask(done));
  }

  keysAhead(place: CursorPlace, bytes: number): Buffer[] {
    return keysAhead(this.#file, place, bytes);
  }

  get(key: Buffer, allocate?: Allocate): Buffer | undefined {
    this.pages.beforeSeek(key);
    const value = this.#lookUp(key, allocate);
    this.pages.afterRead(value?.length ?? 0);
    return value;
  }

  #lookUp(key: Buffer, allocate?: Allocate): Buffer | undefined {
    noteRead(key, true);
    beginRead();
    try {
      if (allocate === undefined) return reading(() => this.#database.get(key));
      const bytes = reading(() => this.#database.getBinaryFast(key));
      return bytes && copyOfValue(allocate(bytes.length), confirmRead(bytes));
    } finally {
      endRead();
    }
  }

  range(from: Buffer, to: Buffer, isReverse = false, isLent = false): Iterable<Entry> {
    const bounds = isReverse
      ? { start: to, end: from, reverse: true, exclusiveStart: true, inclusiveEnd: true }
      : { start: from, end: to };
    const begin = (): Cursor => {
      this.pages.beforeSeek(bounds.start);
      const rows = reading(() => this.#database.getRange(bounds)[Symbol.iterator]());
      return new Cursor(rows, isLent, this.pages, { bound: bounds.end, isReverse });
    };
    return { [Symbol.iterator]: begin };
  }

  write(puts: readonly Put[], done: (error?: Error) => void): void {
    for (const { 0: key, 1: value } of puts) {
      // Such a key comes from the repair of a damaged row, which LMDB cannot remove.
      if (value === null && key.length > tableKeyBytesMax) return runLater(() => done(oversizeKey(key.length)));
      if (key.length === 0 || key.length > tableKeyBytesMax) throw new RangeError(`a key has 1 to ${tableKeyBytesMax} bytes, not ${key.length}`);
    }
    const refusal = this.#hasAddressLimit ? this.#lackOfAddressSpace(puts) : null;
    if (refusal !== null) return runLater(() => done(refusal));
    const database = this.#database;
    let previous: Promise<boolean> | null = null;
    const committed = despiteFakeTimers(() => database.batch(() => {
      for (const { 0: key, 1: value } of puts) {
        const put = value === null ? database.remove(key) : database.put(key, value);
        // The puts of a turn share a promise, which is rejected beside the batch's own.
        if (put !== previous) put.catch(() => {});
        previous = put;
      }
    }));
    const ended = beginPoolWork();
    committed.then(
      () => {
        ended();
        this.#brokenInRow = 0;
        queueMicrotask(done);
      },
      (error: unknown) => {
        ended();
        void reason(error, this.#file).then((cause) => queueMicrotask(() => done(this.#judge(cause))));
      },
    );
  }

  /** LMDB doubles a full map and keeps the old ones. If that fails, it goes on with unrelated memory as its pages. */
  #lackOfAddressSpace(puts: readonly Put[]): Error | null {
    try {
      const stats = reading(() => this.#database.getStats()) as Record<'mapSize' | 'pageSize' | 'lastPageNumber', number>;
      const bytes = stats.pageSize * stats.lastPageNumber;
      const needed = bytes + growthBytes(bytes, puts) + mapSlackBytes;
      if (needed < stats.mapSize || 4 * needed - 2 * stats.mapSize < addressSpaceLeft()) return null;
      return Object.assign(new Error('the table has outgrown its map, and this process cannot map more (ulimit -v)'), { code: 'ENOMEM' });
    } catch (error) {
      return error as Error;
    }
  }

  #judge(error: Error): Error {
    try {
      this.#database.resetReadTxn();
      this.get(anyKey);
    } catch (refusal) {
      this.#isHalted = refusal instanceof TableHalted;
      if (this.#isHalted) return new TableHalted(error.message, { cause: error });
    }
    this.#brokenInRow = codeOf(error.cause) === brokenTransaction ? this.#brokenInRow + 1 : 0;
    return damageCodes.has(codeOf(error.cause)) || this.#brokenInRow > brokenWritesInRowMax ? damage(error.cause as Error) : error;
  }

  /**
   * LMDB's own copy, in threads of its own. The compacting one: it writes a megabyte at a time, where the other one takes the
   * disk for itself for as long as a gigabyte takes (writes beside it waited 0.2 s instead of 0.06, at their 99th percentile).
   * But it counts on the free list, and refuses a table of which pages have leaked.
   */
  copy(name: string, note: (bytes: number) => string, steps: CopySteps): void {
    const ended = (error?: NodeJS.ErrnoException): void => {
      this.#isCopying = false;
      // Who closes only now, in `done`, needs nobody to do it.
      const close = this.#close;
      if (error === undefined) steps.done();
      else steps.done(error);
      close?.();
    };
    this.#copies.make(name, statSync(this.#file).size, note, (into) => this.#backup(into), { ...steps, done: ended });
    this.#isCopying = true;
  }

  async #backup(into: string): Promise<void> {
    try {
      await this.#database.backup(into, !this.#hasLeaks);
      copyKeyring(dirname(this.#file), into);
    } catch (error) {
      if (this.#hasLeaks || !String(error).includes('INCOMPATIBLE')) throw error;
      this.#hasLeaks = true;
      throw new Error('LMDB found leaked pages in its file; try again, and they will be copied too', { cause: error });
    }
  }

  close(done: () => void): void {
    this.#close = () => {
      const closed = (): void => {
        this.#onClosed();
        queueMicrotask(done);
      };
      // Every acknowledged write is durable already, so a failure to close loses nothing.
      betweenPrefetches(() => void this.#database.close().then(closed, closed));
    };
    if (!this.#isCopying) this.#close();
  }
}

/** lmdb-js starts a batch with the global `setImmediate`, which never calls back under the fake timers of an application's tests. */
function despiteFakeTimers<T>(enqueue: () => T): T {
  const installed: unknown = globalThis.setImmediate;
  // Only the function of Node.js has its promisified variant behind a getter.
  if (typeof installed === 'function' && 'get' in (Object.getOwnPropertyDescriptor(installed, promisify.custom) ?? {})) return enqueue();
  let start = (): void => {};
  Reflect.set(globalThis, 'setImmediate', (action: () => void) => void (start = action));
  try {
    return enqueue();
  } finally {
    Reflect.set(globalThis, 'setImmediate', installed);
    start();
  }
}

function codeOf(error: unknown): number {
  return Number((error as { readonly code?: unknown } | undefined)?.code);
}

function oversizeKey(bytes: number): TableDamaged {
  return new TableDamaged(`a stored key has the impossible size of ${bytes} bytes`);
}

function damage(error: Error): TableDamaged {
  return new TableDamaged(`LMDB says ${error.message.trimEnd()}`, { cause: error });
}

/** The error, or what it means: of whatever LMDB threw while it read, or where nobody caught it. */
export function whileReading(error: unknown): unknown {
  const code = codeOf(error);
  const isHalted = error instanceof Error && error.message.includes(halted);
  if (isHalted) return new TableHalted('a write of its first page had failed', { cause: error });
  // lmdb-js gives this error no code.
  if (error instanceof Error && error.message.startsWith('Invalid key size')) return damage(error);
  return damageCodes.has(code) || code === brokenTransaction ? damage(error as Error) : error;
}

function reading<T>(read: () => T): T {
  try {
    return read();
  } catch (error) {
    throw whileReading(error);
  }
}

/** The rejection of a batch names no cause: that comes in a second promise, which is rejected with it. */
async function reason(error: unknown, file: string): Promise<Error> {
  try {
    if (error instanceof Error && 'commitError' in error) await error.commitError;
  } catch (cause) {
    const words = cause instanceof Error ? cause.message.trimEnd() : String(cause);
    const lack = codeOf(cause) === constants.errno.EIO ? await lackOfRoom(file) : null;
    return new Error(`the table could not be written: ${lack === null ? words : `${lack} (LMDB says: ${words})`}`, { cause });
  }
  return error instanceof Error ? error : new Error(String(error));
}
