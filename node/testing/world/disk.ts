/**
 * A simulated disk. It outlives the processes that mount it: what they were told is durable is there when the next
 * one mounts it, and of what was under way at a crash anything may be there that a real disk could have left.
 *
 * A log write that a crash cuts leaves nothing, all, a prefix to the byte, or any subset of its 512-byte sectors, since
 * a drive writes sectors whole but in any order. A table commit leaves all or nothing. Renaming, removing and making
 * a file are durable at once, as the real disk flushes the directory before it returns.
 *
 * Faults come from whoever drives the simulation: `faults` is looked at whenever something begins.
 */
import type { Timer } from '../../../client/wire/environment.ts';
import { Setting } from '../setting.ts';
import { drawLatency } from './latency.ts';
import type { Latency } from './latency.ts';
import { prices } from './prices.ts';
import type { SimProcess } from './process.ts';
import type { Random } from './random.ts';
import type { Event, Scheduler } from './scheduler.ts';
import { TableImage } from './table-image.ts';
import type { Trace } from './trace.ts';
import { TurnWork } from './turn-work.ts';

export interface DiskOptions {
  readonly flush: Latency;
  readonly bytesPerMs: number;
  /** Without it the table is always in memory. */
  readonly coldTable?: ColdTable | undefined;
}

export interface ColdTable {
  /** The time that another thread needs to load some rows. */
  readonly load: Latency;
  /** A row is evicted this long after it was last read. */
  readonly residentMs: number;
  /** Even the rows of busy keys have to be loaded each time. Otherwise a workload with few keys would seldom wait. */
  readonly thrashes?: boolean;
}

/** An NVMe drive, or a virtual one on such. */
export const defaultDisk: DiskOptions = { flush: { baseMs: 0.08, jitterMs: 0.1, tailChance: 0.002, tailMs: 10 }, bytesPerMs: 500_000 };

export interface DiskFaults {
  /** No new blocks: files can't grow, the table can't be written. Preallocated logs still can. */
  full: boolean;
  /** Nothing can be written, made, renamed or removed. What was under way with a directory may have been done all the same. */
  readOnly: boolean;
  /** Everything takes so much longer. */
  delayMs: number;
  /** How often a log write, or a table commit, fails, 0 to 1. */
  logFailureChance: number;
  tableFailureChance: number;
}

/** A disk's content at a moment. */
export interface DiskImage {
  readonly logs: ReadonlyMap<string, Buffer>;
  readonly table: TableImage;
  readonly lastFlush?: SimDisk['lastFlush'];
}

/** Concurrent writes to a limited disk take turns in pieces of this size. */
const pieceBytes = 32_768;
const hungRetryMs = 200;

export class SimDisk {
  readonly name: string;
  readonly scheduler: Scheduler;
  readonly random: Random;
  readonly trace: Trace;
  /** This disk is always slower than the others by so much. */
  extraMs = 0;
  coldTable: ColdTable | undefined;
  readonly faults: DiskFaults = { full: false, readOnly: false, delayMs: 0, logFailureChance: 0, tableFailureChance: 0 };
  /** A limit that the journal and the table share, as on a cloud volume. */
  readonly bytesPerMs = new Setting(Infinity);
  readonly turnWork: TurnWork;
  readonly #options: DiskOptions;
  /** Only the open handle of a log changes its bytes. */
  readonly logs: Map<string, Buffer> = new Map();
  /** What the file system reports. It does not limit writes. */
  space: { usedBytes: number; freeBytes: number } | undefined;
  table = TableImage.empty;
  /** Something that was durable has changed since: nobody can be held to what stood there. */
  isSpoilt = false;
  /** Bits of it have changed by themselves: it may not know of what it has lost. */
  hasRotted = false;
  readonly copies = new Map<string, { readonly table: TableImage; readonly note: string }>();
  /** What a log write made durable last. */
  lastFlush: { readonly name: string; readonly position: number; readonly bytes: number } | null = null;
  /** Called with what a process hands to a log, whatever becomes of it. */
  onLogWrite: ((bytes: Buffer) => void) | null = null;
  #mountedBy: SimProcess | null = null;
  #delayedUntilMs = 0;
  #freeAtMs = 0;
  #isHung = false;
  readonly #commitWatches = new Set<() => void>();

  constructor(name: string, scheduler: Scheduler, random: Random, trace: Trace, options: DiskOptions) {
    this.name = name;
    this.scheduler = scheduler;
    this.turnWork = new TurnWork(scheduler, () => this.#mountedBy?.processor.charge(prices.rowRead));
    this.random = random;
    this.trace = trace;
    this.#options = options;
    this.coldTable = options.coldTable;
  }

  /** From now on it belongs to this process, until that ends. One process at a time. */
  claim(process: SimProcess): void {
    this.#refuseMounted();
    this.#mountedBy = process;
    process.onEnd(() => {
      this.#mountedBy = null;
    });
  }

  /** Calls `seen` whenever something has been written to the table, before its writer hears of it. Gives back what ends that. */
  watchCommits(seen: (end: () => void) => void): () => void {
    const watch = (): void => seen(end);
    const end = (): void => void this.#commitWatches.delete(watch);
    this.#commitWatches.add(watch);
    return end;
  }

  committed(): void {
    for (const watch of [...this.#commitWatches]) watch();
  }

  /** How long it takes to make so many bytes durable. */
  durationMs(bytes: number): number {
    const ms = drawLatency(this.random, this.#options.flush) + bytes / this.#options.bytesPerMs + this.extraMs + this.faults.delayMs;
    if (this.faults.delayMs > 0) this.#delayedUntilMs = Math.max(this.#delayedUntilMs, this.scheduler.nowMs + ms);
    return ms;
  }

  /** Calls `done` when so many bytes have passed the limit and are durable. */
  write(bytes: number, done: () => void): Timer {
    const { scheduler } = this;
    const next = (left: number): Event => {
      if (this.#isHung) return scheduler.after(hungRetryMs, null, () => (event = next(left)));
      if (left <= 0 || this.bytesPerMs.now === Infinity) return scheduler.after(this.durationMs(bytes), null, done);
      this.#freeAtMs = Math.max(this.#freeAtMs, scheduler.nowMs) + Math.min(left, pieceBytes) / this.bytesPerMs.now;
      return scheduler.at(this.#freeAtMs, null, () => (event = next(left - pieceBytes)));
    };
    let event = next(bytes);
    return { cancel: () => scheduler.cancel(event) };
  }

  /** No write that begins from now on ends until the returned function is called. */
  hang(): () => void {
    this.#isHung = true;
    return () => (this.#isHung = false);
  }

  /** Whether a write that began during a fault is still delayed by it. */
  get isDelayed(): boolean {
    return this.scheduler.nowMs < this.#delayedUntilMs;
  }

  /** A copy of all that is durable now. */
  image(): DiskImage {
    const logs = new Map([...this.logs].map(([name, bytes]) => [name, Buffer.from(bytes)]));
    return { logs, table: this.table, lastFlush: this.lastFlush };
  }

  /** Puts an old content back, as restoring a backup does. No process may have it mounted. */
  restore(image: DiskImage): void {
    this.#refuseMounted();
    this.trace.record(this.name, 'restored');
    this.isSpoilt = true;
    this.logs.clear();
    this.lastFlush = image.lastFlush ?? null;
    for (const [name, bytes] of image.logs) this.logs.set(name, Buffer.from(bytes));
    this.table = image.table;
  }

  /** Loses everything. No process may have it mounted. */
  wipe(): void {
    this.restore({ logs: new Map(), table: TableImage.empty });
  }

  /** Bit rot: flips one bit of a log. */
  flipLogBit(name: string, byte: number, bit: number): void {
    const bytes = this.logs.get(name);
    if (bytes === undefined || byte >= bytes.length) throw new RangeError(`${this.name} has no byte ${byte} in a log ${name}`);
    this.trace.record(this.name, 'rot', `${name} byte ${byte} bit ${bit}`);
    bytes[byte]! ^= 1 << bit;
    this.isSpoilt = true;
    this.hasRotted = true;
  }

  /** Bit rot: flips one bit of a row's value. Rows are counted in key order. */
  flipTableBit(row: number, byte: number, bit: number): void {
    const value = this.table.rows[row]?.value;
    if (value === undefined || byte >= value.length) throw new RangeError(`${this.name} has no byte ${byte} in a row ${row}`);
    this.trace.record(this.name, 'rot', `row ${row} byte ${byte} bit ${bit}`);
    const rotten = Buffer.from(value);
    rotten[byte]! ^= 1 << bit;
    this.isSpoilt = true;
    this.hasRotted = true;
    this.table = this.table.withValue(row, rotten);
  }

  /** The same in a row's key: it lies somewhere else from now on. Does nothing if there is another row. */
  flipTableKeyBit(row: number, byte: number, bit: number): void {
    const found = this.table.rows[row];
    if (found === undefined || byte >= found.key.length)
      throw new RangeError(`${this.name} has no byte ${byte} in the key of a row ${row}`);
    const rotten = Buffer.from(found.key);
    rotten[byte]! ^= 1 << bit;
    if (this.table.get(rotten) !== undefined) return;
    this.trace.record(this.name, 'rot', `key of row ${row} byte ${byte} bit ${bit}`);
    this.isSpoilt = true;
    this.hasRotted = true;
    this.table = this.table.with([[found.key, null], [rotten, found.value]]);
  }

  #refuseMounted(): void {
    if (this.#mountedBy !== null) throw new Error(`${this.name} is mounted by ${this.#mountedBy.name}`);
  }
}
