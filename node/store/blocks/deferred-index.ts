/**
 * Adds the rows of blocks to the key index and the expiry queue, after the rows themselves are written.
 *
 * Both are ordered differently from the data, so a block's entries would each rewrite a page of their own. They are
 * sorted instead, in memory and then in runs on disk, and written in one pass when a caller waits for them. Until then
 * the partition has a durable mark, and lists leave it out. After a crash the marked partitions are read again.
 */
import type { Key, Value, Version } from '../../../client/wire/messages/transaction.ts';
import { isReserved } from '../../../client/wire/placement/reserved-keys.ts';
import type { Put } from '../../runtime/runtime.ts';
import { dueOf, placeOf } from '../history/due-queue.ts';
import type { Mvcc } from '../history/mvcc.ts';
import type { Row } from '../rows.ts';
import type { Versions } from '../versions.ts';
import type { BlockMarks } from './block-marks.ts';
import { SortedRuns } from './sorted-runs.ts';
import { StoredRuns } from './stored-runs.ts';
import { inOrder, waiting } from '../reading/cold-reads.ts';
import { Miss } from '../../runtime/lmdb/page-cache.ts';

export interface DeferredIndexOptions {
  readonly versions: Pick<Versions, 'rows' | 'table' | 'cold'>;
  readonly past: Pick<Mvcc, 'index' | 'due'>;
  readonly marks: BlockMarks;
  readonly bytesMax: number;
  readonly rowsPerStep: number;
  readonly write: (puts: readonly Put[], done: () => void) => void;
  readonly isOpen: () => boolean;
  /** There is room again, and some partitions may be indexed. */
  readonly onWritten: () => void;
}

type Kind = 'keys' | 'dues';
/** Continues when the last batch is durable. No block is taken in meanwhile. */
type Batches = Generator<Put[] | Miss, Put[]>;

/** Larger batches cost fewer flushes, but block the event loop for longer. */
const stepsPerBatch = 4;

export class DeferredIndex {
  readonly #options: DeferredIndexOptions;
  readonly #inMemory: Record<Kind, SortedRuns> = { keys: new SortedRuns(), dues: new SortedRuns() };
  readonly #stored: Record<Kind, [first: number, end: number][]> = { keys: [], dues: [] };
  readonly #runs: StoredRuns;
  #writing: Batches | null = null;
  /** The partitions whose keys were lost in a crash or with a run, each with the key behind which to continue reading. */
  readonly #toRead: Map<number, Key | null>;
  #isStepping = false;
  #isWanted: boolean;

  constructor(options: DeferredIndexOptions) {
    this.#options = options;
    this.#runs = new StoredRuns(options.versions);
    this.#toRead = new Map([...options.marks.unindexed].map((partition) => [partition, null]));
    this.#isWanted = this.#toRead.size > 0;
  }

  get hasRoom(): boolean {
    return this.#writing === null && !this.#isFull;
  }

  /** The caller writes the marks together with the row. */
  add(partition: number, key: Key, version: Version, value: Value): void {
    const { keys, dues } = this.#inMemory;
    this.#options.marks.unindexed.add(partition);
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
    this.#step();
  }

  get #isFull(): boolean {
    const { keys, dues } = this.#inMemory;
    return keys.bytes + dues.bytes >= this.#options.bytesMax;
  }

  get #rowsMax(): number {
    return this.#options.rowsPerStep * stepsPerBatch;
  }

  #step(): void {
    const {
      write,
      onWritten,
      versions: { cold },
    } = this.#options;
    const goOn = (): void => {
      this.#isStepping = false;
      this.goOn();
    };
    if (this.#toRead.size > 0 && this.hasRoom) {
      if (cold.read(() => this.#read(), goOn, inOrder) === waiting) return;
      // The next tick continues, so that one turn of the event loop does not read everything.
      this.#isStepping = false;
      return;
    }
    this.#writing ??= this.#isWanted && this.#toRead.size === 0 ? this.#writeIndex() : this.#writeRuns();
    const batch = this.#writing.next();
    if (batch.done === true) this.#writing = null;
    if (batch.value instanceof Miss) return cold.pages.load(batch.value, goOn);
    write(batch.value, () => {
      goOn();
      if (batch.done === true) onWritten();
    });
  }

  #read(): void {
    let rowsLeft = this.#rowsMax;
    for (const [partition, after] of this.#toRead) {
      const add = (key: Key, { version, value }: Row): void => {
        // The row that covers a stored one follows it, and its checkpoint adds it to the expiry queue.
        if (!isReserved(key) && this.#toRead.get(partition) !== key) this.add(partition, key, version, value);
        this.#toRead.set(partition, key);
      };
      for (const [key, row] of this.#options.versions.rows(partition, null, after, { onCovered: add })) {
        add(key, row);
        if (--rowsLeft <= 0) return;
      }
      this.#toRead.delete(partition);
    }
  }

  /** Frees the memory. */
  *#writeRuns(): Batches {
    for (const kind of ['keys', 'dues'] as const) {
      const first = this.#runs.end;
      for (const texts of this.#inOrder(this.#inMemory[kind])) yield this.#runs.putsOf(texts);
      if (this.#runs.end > first) this.#stored[kind].push([first, this.#runs.end]);
      this.#inMemory[kind] = new SortedRuns();
    }
    return [this.#options.marks.put()];
  }

  *#writeIndex(): Batches {
    const {
      past,
      marks,
      rowsPerStep,
      versions: { cold },
    } = this.#options;
    for (const kind of ['keys', 'dues'] as const) {
      const all = this.#inMemory[kind];
      this.#inMemory[kind] = new SortedRuns();
      const stored = this.#stored[kind].splice(0).map(([first, end]) => this.#runs.open(first, end));
      yield* this.#runs.readAhead(stored, this.#rowsMax);
      for (const run of stored) all.addRun(this.#runs.read(run));
      for (;;) {
        const count = this.#rowsMax;
        yield* this.#runs.readAhead(stored, count);
        const texts = all.take(count);
        if (texts.length === 0) break;
        yield kind === 'keys' ? yield* cold.inSteps(() => past.index.putsOf(texts)) : past.due.putsOf(texts);
        if (kind === 'dues') past.due.stored(texts);
      }
    }
    if (this.#runs.hasDamage) for (const partition of marks.unindexed) this.#toRead.set(partition, null);
    yield* this.#runs.clear(rowsPerStep);
    if (this.#toRead.size === 0) marks.unindexed.clear();
    return [marks.put()];
  }

  *#inOrder(runs: SortedRuns): Generator<string[]> {
    for (let texts = runs.take(this.#rowsMax); texts.length > 0; texts = runs.take(this.#rowsMax)) yield texts;
  }
}
