/**
 * A node's doors to the outside: time, chance and network (from `client/wire/environment.ts`), its disk and its log.
 *
 * Two implementations stand behind this interface: the real one beside this file, and the simulated one in
 * `node/testing`, in which disks lose what was not flushed and networks break. No other file of `node/` may touch a
 * clock, a timer, the process, a socket or a file; `test/tidy.test.ts` sees to it.
 */
import type { Cipher } from '../../client/formats/encryption/cipher.ts';
import type { EncryptionStatus } from '../../client/formats/encryption/options.ts';
import type { Connection, Environment, Timer } from '../../client/wire/environment.ts';
import type { HealingAction } from '../../client/wire/messages/healing.ts';
import type { PortStatus } from '../../client/wire/messages/port-status.ts';
import type { Channel } from '../../client/wire/transport/channel.ts';
import type { Verifier } from '../../client/wire/auth/scram.ts';
import type { PageCache } from './lmdb/page-cache.ts';

export interface Runtime extends Environment {
  readonly disk: Disk;
  readonly log: Log;

  /** Present if the node encrypts its data. */
  readonly encryption?: NodeEncryption | undefined;

  /**
   * Only in the directory of an embedded database. It is called for each client that has opened that directory. The result tells whether
   * the directory has a continuous backup that no process is running.
   */
  readonly watchBackup?: (() => () => boolean) | undefined;

  refill?: {
    /** Reports the refill of a damaged disk, given the share of the node's partitions that are out of sync. */
    actions(missing: number): HealingAction[];
    /** Calls back with the reason why the cluster cannot do without this disk now, or with null. */
    assess(waitMs: number, done: (obstacle: string | null) => void): void;
  } | undefined;

  /** How many connections there can be at once, in and out, with what the disk needs left over. Without it there is no bound. */
  readonly connectionsMax?: number;

  /** What `dtp user rescue` has left in the node's directory. `remove` says whether it is gone. */
  readonly rescue?: { read(): (Verifier & { readonly untilMs: number }) | null; remove(): boolean };

  /** The share of the time since the last call for which the event loop has kept a processor busy. Without it work takes no time. */
  busyShare?(): number;

  /** Absent in the simulator. */
  processUsage?(): ProcessUsage;

  /** Used in place of `after` for the node's periodic tick, which the runtime may delay while the node is idle. */
  tickAfter?(delayMs: number, tick: () => void): Timer;

  /** Accepts connections at this ws:// address. `done` gets an error if the address can't be had. */
  listen(url: string, onConnection: (connection: Connection) => void, done: (error?: Error) => void, port?: PortOptions): Listener;

  /** Of the port at which it listens, if that is a real one. */
  portStatus?(): PortStatus | undefined;

  /** Calls back with the reason why a new process could not take this one's place, or with null. */
  readonly checkRestart?: ((done: (problem: string | null) => void) => void) | undefined;

  /** Stops the node at once: an invariant is broken or the disk can't be trusted, and a wrong vote would be worse. */
  fatal(reason: string, details?: Record<string, unknown>): never;
}

export interface NodeEncryption {
  /** For files beside the store. Its keys survive a restore. */
  readonly cipher: Cipher;
  status(): EncryptionStatus;
  /** Fetches the master key again, and encrypts all data keys with it. `reencrypts` also requests a re-encryption. */
  rekey(reencrypts: boolean, done: (error?: Error) => void): void;
  /** Starts or continues a requested re-encryption in the background. The store must be open. */
  resume(disk: Disk, files: OpenFiles): void;
}

/** The files that a node is writing, as a re-encryption needs them. */
export interface OpenFiles {
  /** Calls back when none of the journal's present files exists any more. */
  renewJournal(done: (error?: Error) => void): void;
  /** Calls back when all entries of the audit log so far are in files that it will not write again. */
  endAuditFiles(done: (error?: Error) => void): void;
}

export interface ProcessUsage {
  readonly cpuMs: number;
  readonly memoryBytes: number;
  /** In milliseconds since 1970. */
  readonly startedAtMs: number;
}

export interface PortOptions {
  /** Further ones are closed as soon as they come. */
  readonly connectionsMax: number;
  /** The time to receive an HTTP request and send its response; by default 5,000. */
  readonly requestMsMax?: number;
  /** Answers a plain HTTP request; without it there is nothing to be had. */
  answer(request: WebRequest): WebAnswer;
  /** Why a request for the dashboard's data lacks the TLS or the token that it needs; null if it does not. */
  denial?(request: Pick<WebRequest, 'channel' | 'authorization'>): WebAnswer | null;
  /** A WebSocket was closed because of its certificate. The node never gets that connection. */
  certificateRefused?(channel: Channel, why: string): void;
}

export interface WebRequest {
  readonly method: string;
  /** Without the query. */
  readonly path: string;
  readonly query?: string | undefined;
  /** The site whose page asks; undefined if it is no page. */
  readonly origin: string | undefined;
  readonly authorization?: string | undefined;
  readonly channel?: Channel | undefined;
}

export interface WebAnswer {
  readonly status: number;
  /** Without the final line break. */
  readonly text: string;
  readonly headers?: Readonly<Record<string, string>>;
}

export interface Listener {
  status?(): PortStatus;
  /** Accepts no more. Connections already accepted live on until their owner closes them. */
  close(): void;
}

/** The subset of pino's interface that the node uses. */
export interface Log {
  debug(details: object, event: string): void;
  info(details: object, event: string): void;
  warn(details: object, event: string): void;
  error(details: object, event: string): void;
}

/**
 * One node's disk: log files for the journal, and one ordered table for the data. Reading is synchronous (it happens
 * at start, or hits memory-mapped pages); writing is not, and is durable when `done` is called without an error.
 */
export interface Disk {
  /** If present, the store encrypts its rows and journal blocks with it (store/encryption/). */
  readonly cipher?: Cipher | undefined;
  /** Writes succeed, but no later run of the node will find them. */
  readonly isReadOnly?: boolean | undefined;
  /** The files of the audit log. */
  readonly auditFiles?: LogFolder | undefined;
  /** The names of the log files, sorted. */
  logs(): string[];
  /** A log file's whole content. */
  readLog(name: string): Buffer;
  /** Opens a log file for writing; creates it with `sizeBytes` zero bytes, durably, if it is not there. */
  openLog(name: string, sizeBytes: number): LogFile;
  /** Renames a log file that is not open, durably: a trimmed segment's blocks serve again under a new name. */
  renameLog(from: string, to: string): void;
  removeLog(name: string): void;
  /** The data table, created if it is not there. At most one is open at a time. */
  openTable(): Table;
  /** The file of the table that was opened last, on disks that have one. */
  readonly tableFile?: TableFile | undefined;
  /** Why writes would not reach the next start, if the open table's file was deleted, moved or replaced. Otherwise null. */
  displacement?(): string | null;
  /** How much more it takes; told by disks that know it. */
  freeBytes?(): number;
  /** The file system's usage as `df` counts it: blocks that are reserved for root are neither used nor free. */
  space?(): { readonly usedBytes: number; readonly freeBytes: number } | undefined;
  /** The copies of the table that are kept, sorted by name. One that a crash cut is not among them. */
  copies(): KeptCopy[];
  /** Removes a copy; it is gone, durably, when `done` comes without an error. */
  removeCopy(name: string, done: (error?: Error) => void): void;
}

export interface TableFile {
  bytes(): number;
  /** The pages that hold no rows. */
  freeBytes(): number;
  /** When the last automatic compaction began, also before a restart, in milliseconds since 1970. */
  attemptedAtMs(): number | undefined;
  /** Replaces the file with a dense copy while reads and writes go on. Closing the table ends it with an error. */
  compact(steps: CompactionSteps, done: (error?: Error) => void): void;
}

export interface CompactionSteps {
  readonly isAutomatic: boolean;
  readonly onProgress: (rows: number, total: number) => void;
  /** Decides when each slice is copied. Without it, the copy runs at full speed. */
  readonly pace: ((slice: CopySlice) => void) | undefined;
}

export interface CopySlice {
  /** Rows are written ahead of the copy faster than it reads them. It might never end if it were slowed down now. */
  readonly isBehind: boolean;
  readonly lastWriteMs: number;
  /** Reads about this many bytes and begins to write them. Returns how many they were. */
  copy(bytesMax: number): number;
  /** Ends the whole copy with this error. */
  cancel(error: Error): void;
}

export type LogFolder = Pick<Disk, 'logs' | 'readLog' | 'openLog' | 'removeLog'>;

/** A copy of the table, with the text that was written beside it. */
export interface KeptCopy {
  readonly name: string;
  readonly note: string;
}

export interface LogFile {
  /**
   * Writes the chunks one after another from `position` on and makes them durable. At most one write is under way. The caller may
   * change the chunks once it has ended. A write beyond the end extends the file.
   */
  write(position: number, chunks: readonly Uint8Array[], done: (error?: Error) => void): void;
  isFilling?(): boolean;
  /** Filling the file or a write has failed, so every further write would. */
  hasFailed?(): boolean;
  close(): void;
}

/** The longest key of a table: what LMDB takes with pages of 4 KiB. Writing a longer one, or an empty one, throws a RangeError. */
export const tableKeyBytesMax = 1_978;

/** A key to write, with its value, or null to remove it. The buffers must not change until the write has ended. */
export type Put = readonly [key: Buffer, value: Buffer | null];

/** What was found in the table can't have been written there. Thrown by whatever reads it, and told of writes that met it. */
export class TableDamaged extends Error {
  override readonly name = 'TableDamaged';
}

/** The table is whole, but only a new process can use it. Thrown by whatever reads it, and told of the write that brought it about. */
export class TableHalted extends Error {
  override readonly name = 'TableHalted';
}

/** Returns an uninitialized buffer of this length. */
export type Allocate = (bytes: number) => Buffer;

/** An ordered key-value store (bytewise order) whose batches are atomic and durable. */
export interface Table {
  /** Absent if the table is always in memory. */
  readonly pages?: PageCache | undefined;
  /** What its rows take, without free pages; told by disks that know it. */
  readonly usedBytes?: number | undefined;
  /** A value committed before, or undefined. The buffer is the caller's to keep, and may come from `allocate`. */
  get(key: Buffer, allocate?: Allocate): Buffer | undefined;
  /**
   * Entries with from <= key < to, in order or backwards, as they were when the iteration began. With `isLent` the buffers of
   * an entry may be overwritten by the next step, and by any other read of any table.
   */
  range(from: Buffer, to: Buffer, isReverse?: boolean, isLent?: boolean): Iterable<{ readonly key: Buffer; readonly value: Buffer }>;
  /** Writes all puts or none; durable, and visible to `get`, when `done` comes without an error. In order of calls. */
  write(puts: readonly Put[], done: (error?: Error) => void): void;
  /**
   * Keeps a copy of the whole table under a name that is free, while reads and writes go on. `note` is asked for the text
   * to write beside it when the copy's size is known. At most one is made at a time.
   */
  copy(name: string, note: (bytes: number) => string, steps: CopySteps): void;
  /** Closes when writes and a copy under way have ended. */
  close(done: () => void): void;
}

export interface CopySteps {
  /** What is written from now on is not in the copy; everything written before is. Not called if it fails earlier. */
  begun(): void;
  /** So many bytes of about so many are written: told now and then, by disks that know it. */
  written?(bytes: number, of: number): void;
  /** The copy is durable. With an error there is none: `code` is ENOSPC if the disk has no room for it. */
  done(error?: NodeJS.ErrnoException): void;
}
