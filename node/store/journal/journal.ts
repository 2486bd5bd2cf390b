/**
 * The journal: what a node must remember of transactions, on the disk before anyone is told.
 *
 * Group commit: records gather in a batch while the batch before is being written and flushed; then they go together, as one
 * block with one write. The disk sets the pace: the busier it is, the more records share a flush. An action that
 * must come after the records appended so far (a vote that leaves, say) rides with their batch. A flush is what a commit
 * costs most, so one is made only for who waits; records that nobody waits for (an outcome that the votes
 * already imply) go along with the next one, at the latest when `flush` is called.
 *
 * A disk that refuses a write keeps everybody waiting and loses nothing: the records are still here, nobody was told of
 * them, and they are written again, whole, in another file (segments.ts), until the disk takes them.
 */
import type { Timer } from '../../../client/wire/environment.ts';
import { writePlain } from '../../../client/wire/messages/plain-writer.ts';
import { invariant } from '../../invariant.ts';
import type { Disk } from '../../runtime/runtime.ts';
import { blockBytes, seal, type Position } from './block.ts';
import { encryptedPayloadBytes, encryptPayload } from './encrypted-payload.ts';
import { commonRecords, type JournalRecord } from '../records.ts';
import { Scratch } from '../scratch.ts';
import { Segments } from './segments.ts';
import type { Survey } from './survey.ts';
import type { DiskHealth } from '../disk-health.ts';

/** A journal that stays in one segment for this long needs no extra spare files. */
const idleAfterMs = 30_000;
const fillPollMs = 2;

interface Batch {
  readonly records: JournalRecord[];
  readonly actions: (() => void)[];
  bytes: number;
  /** Somebody waits for it; without, it goes along with the next one that somebody waits for. */
  forced: boolean;
}

export interface JournalOptions {
  readonly journalSegmentBytes: number;
  readonly journalBlockBytesMax: number;
}

export interface JournalEnvironment {
  readonly disk: Disk;
  /** Runs an action at the end of the turn. */
  defer(action: () => void): void;
  after(delayMs: number, action: () => void): Timer;
  readonly diskHealth: DiskHealth;
  /** Of the directory; level 1, unless told, whose programs know no common records. */
  readonly format?: { readonly level: number };
  /** Files could not be renamed or removed. That is tried again with the next ones. */
  untrimmed(error: unknown): void;
  /** A batch is durable and its actions have run. */
  written(): void;
}

export class Journal {
  readonly #environment: JournalEnvironment;
  readonly #blockBytesMax: number;
  readonly #segments: Segments;
  /** Holds the block that is being written. */
  readonly #scratch = new Scratch();
  /** Waiting to be written, in order; each will be one block. */
  readonly #waiting: Batch[] = [];
  #underWay: Batch | null = null;
  /** The actions that are just being run, of records that are durable. */
  #running: (() => void)[] | null = null;
  readonly #betweenWrites: (() => void)[] = [];
  #scheduled = false;
  #closed = false;
  #retry: Timer | null = null;
  #lastSeen = { segment: -1, sinceMs: 0 };
  flushes = 0;
  bytesWritten = 0;
  /** Bytes, as estimated, of the records that are not durable yet. */
  backlogBytes = 0;

  constructor(environment: JournalEnvironment, options: JournalOptions, survey: Survey) {
    this.#environment = environment;
    this.#blockBytesMax = options.journalBlockBytesMax;
    this.#segments = new Segments(environment.disk, options.journalSegmentBytes, survey);
  }

  /** The segment that the next record goes to, or one before it: a record is never in an older one than this said. */
  get segment(): number {
    return this.#segments.sequence;
  }

  /** The oldest segment that is kept. */
  get oldest(): number {
    return this.#segments.oldest;
  }

  get fileCount(): number {
    return this.#segments.fileCount;
  }

  /** Behind the last durable record. */
  get durable(): Position {
    return this.#segments.position;
  }

  /** What a restart would have to read, in bytes. */
  get liveBytes(): number {
    return this.#segments.liveBytes;
  }

  append(record: JournalRecord): void {
    invariant(!this.#closed, 'a record for a closed journal');
    const bytes = estimateBytes(record);
    this.backlogBytes += bytes;
    const last = this.#waiting.at(-1);
    if (last !== undefined && last.bytes + bytes <= this.#blockBytesMax) {
      last.records.push(record);
      last.bytes += bytes;
      return;
    }
    this.#waiting.push({ records: [record], actions: [], bytes, forced: false });
    // A whole block need not wait for more.
    if (last !== undefined) this.#force(last);
  }

  /** Runs the action when all records appended so far are durable, now if they are, and has them written for it. Actions run in order. */
  whenDurable(action: () => void): void {
    this.alongWithNext(action);
    this.flush();
  }

  /** The same, but in no hurry: when others have the records written, or `flush` does. */
  alongWithNext(action: () => void): void {
    const batch = this.#waiting.at(-1) ?? this.#underWay;
    if (batch !== null) batch.actions.push(action);
    else if (this.#running !== null) this.#running.push(action);
    else action();
  }

  /** Has written whatever was appended and nobody waits for. */
  flush(): void {
    const last = this.#waiting.at(-1);
    if (last !== undefined) this.#force(last);
  }

  /** Opens the file for the first record, and calls back once it is filled. The first write reports any error. */
  prepare(done: () => void): void {
    try {
      this.#segments.reserve(0);
    } catch {
      return done();
    }
    const look = (): void => {
      if (this.isFilling) this.#retry = this.#environment.after(fillPollMs, look);
      else done();
    };
    look();
  }

  /** Writes a block without records, unless there is something else to write. */
  probe(): void {
    if (this.#underWay !== null || this.#waiting.length > 0) return;
    this.#waiting.push({ records: [], actions: [], bytes: 0, forced: false });
    this.flush();
  }

  /** Calls back between two writes. The next checkpoint that begins then removes all files that exist then. */
  retireFiles(done: () => void): void {
    if (this.#underWay !== null) return void this.#betweenWrites.push(() => this.retireFiles(done));
    this.#segments.retireFiles();
    done();
  }

  /** Lets go of the segments before this one. */
  trim(before: number): void {
    try {
      this.#segments.trim(before);
    } catch (error) {
      this.#environment.untrimmed(error);
    }
  }

  /** Call periodically. An idle journal removes one file per call, because each removal waits for the disk. */
  releaseSpares(nowMs: number, lacksSpace: () => boolean): void {
    if (this.#lastSeen.segment !== this.segment) this.#lastSeen = { segment: this.segment, sinceMs: nowMs };
    if (!this.#segments.hasExtraSpares) return;
    if (lacksSpace()) this.removeExtraSpares();
    else if (nowMs - this.#lastSeen.sinceMs >= idleAfterMs) this.removeExtraSpares(1);
  }

  /** Whether a new segment is being filled with zeros. */
  get isFilling(): boolean {
    return this.#segments.isFilling;
  }

  removeExtraSpares(count = Infinity): void {
    try {
      if (this.#segments.hasExtraSpares) this.#segments.removeExtraSpares(count);
    } catch (error) {
      this.#environment.untrimmed(error);
    }
  }

  /** What is not durable by now is given up: nobody was told of it. */
  close(): void {
    this.#closed = true;
    this.#retry?.cancel();
    this.#segments.close();
  }

  /** Records are written in order, so with a batch go all before it. */
  #force(batch: Batch): void {
    batch.forced = true;
    if (this.#closed || this.#scheduled || this.#underWay !== null) return;
    this.#scheduled = true;
    this.#environment.defer(() => {
      this.#scheduled = false;
      this.#write();
    });
  }

  #write(): void {
    if (this.#closed || this.#underWay !== null || !this.#waiting.some(({ forced }) => forced)) return;
    const batch = this.#waiting.shift() as Batch;
    this.#underWay = batch;
    const level = this.#environment.format?.level ?? 1;
    this.#attempt(writePlain(level > 1 ? commonRecords.pack(batch.records) : batch.records));
  }

  #attempt(payload: Buffer): void {
    this.#environment.diskHealth.began('journal');
    try {
      const { cipher } = this.#environment.disk;
      this.#segments.reserve(blockBytes(cipher === undefined ? payload.length : encryptedPayloadBytes(payload.length)));
      const { sequence, position } = this.#segments;
      const stored = cipher === undefined ? payload : encryptPayload(cipher, payload, sequence, position);
      this.#scratch.reset();
      const block = seal(stored, sequence, position, this.#scratch.allocate);
      this.#segments.write(block, (error) => (error === undefined ? this.#written(block.length) : this.#failed(error, payload)));
    } catch (error) {
      this.#failed(error, payload);
    }
  }

  /** Whatever is in that file now, nobody may come to rely on it. */
  #failed(error: unknown, payload: Buffer): void {
    if (this.#closed) return;
    this.#segments.abandon();
    const pauseMs = this.#environment.diskHealth.failed('journal', error);
    this.#retry = this.#environment.after(pauseMs, () => this.#attempt(payload));
  }

  #written(bytesWritten: number): void {
    if (this.#closed) return;
    const { actions, bytes } = this.#underWay as Batch;
    this.#underWay = null;
    this.#environment.diskHealth.succeeded('journal', bytesWritten);
    this.flushes++;
    this.bytesWritten += bytesWritten;
    this.backlogBytes -= bytes;
    if (this.#betweenWrites.length > 0) for (const action of this.#betweenWrites.splice(0)) action();
    // The disk goes on with what has gathered while this batch's actions run.
    this.#write();
    this.#running = actions;
    for (let i = 0; i < actions.length; i++) (actions[i] as () => void)();
    this.#running = null;
    this.#environment.written();
  }
}

/** The size of a record in MessagePack, a little too much rather than too little. */
function estimateBytes(record: JournalRecord): number {
  let bytes = 3;
  for (let i = 0; i < record.length; i++) {
    const field = record[i];
    if (typeof field === 'number' || field === null || field === undefined) bytes += 9;
    else if (typeof field === 'string') bytes += 5 + 3 * field.length;
    else if (field instanceof Uint8Array) bytes += 5 + field.length;
    else bytes += 5 + 9 * field.length;
  }
  return bytes;
}
