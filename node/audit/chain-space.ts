/**
 * Manages the disk space of one hash chain: allocates its next file, and removes the oldest ones.
 *
 * The next file is always allocated in advance, so a full disk does not lock out the operator who wants to make room.
 */
import { rotateAction, type AuditEvent, type Link } from '../../client/formats/audit/format.ts';
import type { LogFile, LogFolder } from '../runtime/runtime.ts';
import type { ChainFiles } from './chain-files.ts';
import { UserShares } from './user-shares.ts';

export interface SpaceOptions {
  readonly folder: LogFolder;
  readonly bytesMax: number;
  /** Runs the end of a write as an external event of the node. */
  readonly during: (work: () => void) => void;
}

export interface ChainWriter {
  /** Returns 0 if the entry was dropped. */
  append(event: AuditEvent): number;
  /** Appends the copy of an entry that must outlive its file. It is never dropped. */
  retain(copy: AuditEvent): void;
  whenDurable(done: (error?: Error) => void): void;
  failed(error: Error): void;
  allocated(): void;
}

const fileBytesMax = 1_024 * 1_024;
const filesMin = 8;

export class ChainSpace {
  readonly fileBytes: number;
  readonly shares: UserShares;
  readonly #options: SpaceOptions;
  readonly #files: ChainFiles;
  readonly #writer: ChainWriter;
  /** The files up to this one have no more entries that must be kept. */
  #lastReleased = 0;
  #spare = 0;
  #isAllocating = false;
  #isRotating = false;

  constructor(options: SpaceOptions, files: ChainFiles, writer: ChainWriter) {
    this.#options = options;
    this.#files = files;
    this.#writer = writer;
    this.fileBytes = Math.min(fileBytesMax, Math.floor(options.bytesMax / filesMin));
    this.shares = new UserShares(options.bytesMax, files.sequences.at(-1) ?? 0);
  }

  get isAllocating(): boolean {
    return this.#isAllocating;
  }

  /** Files are removed only after the chain says so. That tells a rotation from a deletion. */
  makeRoomFor(nextFile: number): void {
    const files = this.#files;
    const excess = files.sequences.length + 1 - Math.floor(this.#options.bytesMax / this.fileBytes);
    if (excess <= 0) return this.#allocateSpare(nextFile);
    let released: number[];
    let last: Link | null;
    try {
      released = this.#release(files.sequences.slice(0, excess));
      if (this.#isRotating) return;
      last = files.lastEntry(released);
    } catch (error) {
      return this.#writer.failed(error as Error);
    }
    if (last !== null) {
      const details = { number: last.number, hash: last.hash };
      if (this.#writer.append({ action: rotateAction, outcome: 'done', details }) === 0) return;
    }
    this.#isRotating = true;
    this.#writer.whenDurable((error) => {
      this.#isRotating = false;
      if (error === undefined) files.removeOldest(released.length);
    });
  }

  /** Reads at most one of the files. That keeps up with the writes, because each write fills at most one. */
  #release(excess: readonly number[]): number[] {
    const append = (copy: AuditEvent): void => this.#writer.retain(copy);
    for (const file of excess.filter((each) => each > this.#lastReleased)) {
      const wasRead = this.shares.release(file, () => this.#files.linesOf(file), append);
      this.#lastReleased = file;
      if (wasRead) break;
    }
    return excess.filter((file) => file <= this.#lastReleased);
  }

  #allocateSpare(file: number): void {
    if (this.#spare === file || this.#isAllocating) return;
    let handle: LogFile;
    try {
      handle = this.#options.folder.openLog(this.#files.nameOf(file), this.fileBytes);
    } catch {
      // The next write tries again.
      return;
    }
    this.#isAllocating = true;
    // A write ends only after the file is filled.
    handle.write(0, [Buffer.alloc(1)], (error) =>
      this.#options.during(() => {
        handle.close();
        this.#isAllocating = false;
        if (error === undefined) this.#spare = file;
        this.#writer.allocated();
      }),
    );
  }
}
