/**
 * The disk of an embedded node. It tracks open files and pending writes, so that they can be closed after the node has failed.
 * A node process leaves that to its exit.
 */
import { runLater } from '../../client/wire/real-clock.ts';
import { invariant } from '../invariant.ts';
import type { Disk, KeptCopy, LogFile, LogFolder, Put, Table, TableFile } from '../runtime/runtime.ts';
import type { Reserving } from '../store/admission.ts';

export interface EmbeddedDisk extends Disk, Reserving {
  /** The error with which a write to the table fails without being tried; null if there is room for it. */
  lackOfRoomFor?(puts: readonly Put[]): Error | null;
  /** Whether another process has changed the data, so that the node must not answer any more. */
  isOutdated?(): boolean;
}

export interface DiskGuard {
  /** Runs a callback of the node, unless the node has stopped. Never throws. */
  enter(action: () => void): void;
  /** Throws if the node must not change the disk any more. */
  checkRunning(): void;
}

export class GuardedDisk implements Disk {
  readonly cipher: Disk['cipher'];
  readonly isReadOnly: Disk['isReadOnly'];
  readonly freeBytes?: () => number;
  readonly auditFiles: LogFolder | undefined;
  readonly #disk: EmbeddedDisk;
  readonly #guard: DiskGuard;
  readonly #logs = new Set<LogFile>();
  #closeTable: (() => Promise<void>) | null = null;
  readonly #pending = { journal: new Set<Promise<void>>(), table: new Set<Promise<void>>() };

  constructor(disk: EmbeddedDisk, guard: DiskGuard) {
    this.#disk = disk;
    this.#guard = guard;
    this.cipher = disk.cipher;
    this.isReadOnly = disk.isReadOnly;
    if (disk.freeBytes) this.freeBytes = disk.freeBytes.bind(disk);
    const folder = disk.auditFiles;
    this.auditFiles = folder && {
      logs: () => folder.logs(),
      readLog: (name) => folder.readLog(name),
      openLog: (name, sizeBytes) => this.#openIn(folder, name, sizeBytes),
      removeLog: (name) => {
        guard.checkRunning();
        folder.removeLog(name);
      },
    };
  }

  /** The operations that are in progress. */
  get pending(): Promise<void>[] {
    return [...this.#pending.journal, ...this.#pending.table];
  }

  /** Resolves when nothing is open and no write can still reach the disk. A halted table writes nothing and never closes. */
  async close({ isTableHalted }: { readonly isTableHalted: boolean }): Promise<void> {
    for (const log of this.#logs) log.close();
    await Promise.all(this.#pending.journal);
    if (isTableHalted) return;
    await Promise.all(this.#pending.table);
    invariant(this.pending.length === 0, 'a write began after the node had stopped');
    await this.#closeTable?.();
  }

  shortage(): string | null {
    return this.#disk.shortage?.() ?? null;
  }

  displacement(): string | null {
    return this.#disk.displacement?.() ?? null;
  }

  logs(): string[] {
    return this.#disk.logs();
  }

  readLog(name: string): Buffer {
    return this.#disk.readLog(name);
  }

  openLog(name: string, sizeBytes: number): LogFile {
    return this.#openIn(this.#disk, name, sizeBytes);
  }

  #openIn(folder: LogFolder, name: string, sizeBytes: number): LogFile {
    this.#guard.checkRunning();
    const log = folder.openLog(name, sizeBytes);
    this.#logs.add(log);
    return {
      write: (position, chunks, done) => this.#track('journal', (end) => log.write(position, chunks, end), done),
      isFilling: () => log.isFilling?.() === true,
      hasFailed: () => log.hasFailed?.() === true,
      close: () => {
        this.#logs.delete(log);
        log.close();
      },
    };
  }

  renameLog(from: string, to: string): void {
    this.#guard.checkRunning();
    this.#disk.renameLog(from, to);
  }

  removeLog(name: string): void {
    this.#guard.checkRunning();
    this.#disk.removeLog(name);
  }

  openTable(): Table {
    const table = this.#disk.openTable();
    let closed: Promise<void> | undefined;
    const close = (): Promise<void> => (closed ??= new Promise((resolve) => table.close(resolve)));
    this.#closeTable = close;
    if (table.pages !== undefined) table.pages.enter = (action) => this.#guard.enter(action);
    return {
      pages: table.pages,
      get usedBytes() {
        return table.usedBytes;
      },
      get: (key) => table.get(key),
      range: (from, to, isReverse, isLent) => table.range(from, to, isReverse, isLent),
      write: (puts, done) => {
        const lack = this.#disk.lackOfRoomFor?.(puts) ?? null;
        this.#track('table', (end) => (lack === null ? table.write(puts, end) : runLater(() => end(lack))), done);
      },
      copy: (name, note, steps) => {
        const begun = (): void => this.#guard.enter(() => steps.begun());
        const written = (bytes: number, of: number): void => this.#guard.enter(() => steps.written?.(bytes, of));
        this.#track('table', (done) => table.copy(name, note, { begun, written, done }), steps.done.bind(steps));
      },
      close: (done) => void close().then(() => this.#guard.enter(done)),
    };
  }

  get tableFile(): TableFile | undefined {
    const file = this.#disk.tableFile;
    const guard = this.#guard;
    return (
      file && {
        bytes: () => file.bytes(),
        freeBytes: () => file.freeBytes(),
        attemptedAtMs: () => file.attemptedAtMs(),
        compact: (steps, done) => {
          const { pace } = steps;
          // `open` waits for the short copy at a start. Nothing may wait for a paced one, which only closing the table ends.
          if (pace === undefined) return this.#track('table', (end) => file.compact(steps, end), done);
          guard.checkRunning();
          file.compact({ ...steps, pace: (slice) => guard.enter(() => pace(slice)) }, (error) =>
            guard.enter(() => done(error)),
          );
        },
      }
    );
  }

  copies(): KeptCopy[] {
    return this.#disk.copies();
  }

  removeCopy(name: string, done: (error?: Error) => void): void {
    this.#track('table', (end) => this.#disk.removeCopy(name, end), done);
  }

  #track(
    part: 'journal' | 'table',
    begin: (end: (error?: Error) => void) => void,
    done: (error?: Error) => void,
  ): void {
    this.#guard.checkRunning();
    let resolve: () => void;
    const operation = new Promise<void>((ended) => (resolve = ended));
    begin((error) => {
      this.#pending[part].delete(operation);
      resolve();
      this.#guard.enter(() => done(error));
    });
    this.#pending[part].add(operation);
  }
}
