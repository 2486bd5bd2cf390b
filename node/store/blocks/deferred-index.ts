/**
 * Adds the rows of blocks to the key index and the expiry queue, after the rows themselves are written.
 *
 * Both are ordered differently from the data, so a block's entries would each rewrite a page of their own. They gather
 * in memory instead, and are written in order when the memory is used up or a caller waits. Until then the partition
 * has a durable mark, and lists leave it out. After a crash the marked partitions are read again.
 */
import type { Key, Value, Version } from '../../../client/wire/messages/transaction.ts';
import { isReserved } from '../../../client/wire/placement/reserved-keys.ts';
import type { Put } from '../../runtime/runtime.ts';
import { dueOf, placeOf } from '../history/due-queue.ts';
import type { Mvcc } from '../history/mvcc.ts';
import type { Versions } from '../versions.ts';
import type { BlockMarks } from './block-marks.ts';
import { SortedRuns } from './sorted-runs.ts';

/** Decides when background work may run. */
export interface Pace {
  readonly hasForegroundWork: boolean;
  /** False if the action was not accepted. */
  whenFree(action: () => void): boolean;
}

export interface DeferredIndexOptions {
  readonly versions: Pick<Versions, 'rows'>;
  readonly past: Pick<Mvcc, 'index' | 'due'>;
  readonly marks: BlockMarks;
  readonly bytesMax: number;
  readonly rowsPerStep: number;
  readonly write: (puts: readonly Put[], done: () => void) => void;
  readonly isOpen: () => boolean;
  /** There is room again, and some partitions may be indexed. */
  readonly onWritten: () => void;
}

interface Entries {
  readonly keys: SortedRuns;
  readonly dues: SortedRuns;
  readonly partitions: Set<number>;
}

const noEntries = (): Entries => ({ keys: new SortedRuns(), dues: new SortedRuns(), partitions: new Set() });
/** Larger batches cost fewer flushes. */
const idleStepFactor = 8;

export class DeferredIndex {
  pace: Pace = { hasForegroundWork: false, whenFree: (action) => (action(), true) };
  readonly #options: DeferredIndexOptions;
  #gathering = noEntries();
  #writing: Entries | null = null;
  /** The partitions that were marked at the start, each with the key behind which to continue reading. */
  readonly #toRead: Map<number, Key | null>;
  #isStepping = false;
  #isWanted: boolean;

  constructor(options: DeferredIndexOptions) {
    this.#options = options;
    this.#toRead = new Map([...options.marks.unindexed].map((partition) => [partition, null]));
    this.#isWanted = this.#toRead.size > 0;
  }

  get hasRoom(): boolean {
    return this.#writing === null && !this.#isFull;
  }

  /** The caller writes the marks together with the row. */
  add(partition: number, key: Key, version: Version, value: Value): void {
    const { keys, dues, partitions } = this.#gathering;
    if (!partitions.has(partition)) {
      partitions.add(partition);
      this.#options.marks.unindexed.add(partition);
    }
    keys.add(key);
    const due = dueOf(key, version, value);
    if (due !== null) dues.add(placeOf(due));
  }

  /** Writes all that has gathered, without waiting for more. */
  flush(): void {
    this.#isWanted = true;
    this.goOn();
  }

  /** Call after adding, and periodically. */
  goOn(): void {
    if (this.#isStepping || !this.#options.isOpen()) return;
    if (this.#options.marks.unindexed.size === 0) this.#isWanted = false;
    if (!this.#isWanted && this.hasRoom) return;
    this.#isStepping = true;
    if (!this.pace.whenFree(() => this.#step())) this.#isStepping = false;
  }

  get #isFull(): boolean {
    const { keys, dues } = this.#gathering;
    return keys.bytes + dues.bytes >= this.#options.bytesMax;
  }

  #step(): void {
    const { isOpen, rowsPerStep, write } = this.#options;
    if (!isOpen()) return;
    const rowsMax = rowsPerStep * (this.pace.hasForegroundWork ? 1 : idleStepFactor);
    const ended = (): void => {
      this.#isStepping = false;
      this.goOn();
    };
    if (this.#toRead.size > 0 && this.hasRoom) {
      this.#read(rowsMax);
      // The next tick continues, so that one turn of the event loop does not read everything.
      this.#isStepping = false;
      return;
    }
    if (this.#writing === null) [this.#writing, this.#gathering] = [this.#gathering, noEntries()];
    const { index, due } = this.#options.past;
    const keys = this.#writing.keys.take(rowsMax);
    if (keys.length > 0) return write(index.putsOf(keys), ended);
    const places = this.#writing.dues.take(rowsMax);
    if (places.length === 0) return this.#endWriting(this.#writing, ended);
    write(due.putsOf(places), () => {
      due.stored(places);
      ended();
    });
  }

  #read(rowsMax: number): void {
    let rowsLeft = rowsMax;
    for (const [partition, after] of this.#toRead) {
      this.#gathering.partitions.add(partition);
      for (const [key, { version, value }] of this.#options.versions.rows(partition, null, after)) {
        if (!isReserved(key)) this.add(partition, key, version, value);
        if (--rowsLeft <= 0) return void this.#toRead.set(partition, key);
      }
      this.#toRead.delete(partition);
    }
  }

  #endWriting({ partitions }: Entries, ended: () => void): void {
    const { marks, write, onWritten } = this.#options;
    this.#writing = null;
    for (const partition of partitions)
      if (!this.#gathering.partitions.has(partition) && !this.#toRead.has(partition)) marks.unindexed.delete(partition);
    write([marks.put()], () => {
      ended();
      onWritten();
    });
  }
}
