/** An external merge sort: turns any number of unordered rows into one sorted stream, in bounded memory. */
import type { Folder } from '../folder.ts';
import { merge, type Row, type Rows } from '../rows.ts';
import { readSegments, SegmentWriter, type Place } from '../segments.ts';

interface Run extends Place {
  readonly files: number;
  /** How many merge passes produced this run. */
  readonly level: number;
}

const fanIn = 32;
const batchRows = 1_000;
const segmentBytes = 256 * 1_024;
/** The approximate memory overhead of a row's objects. */
const rowOverheadBytes = 200;

export class Sorter {
  readonly #scratch: () => Folder;
  #folder: Folder | undefined;
  readonly #onDuplicate: (earlier: Row, later: Row) => Row;
  readonly #memoryBytes: number;
  readonly #runs: Run[] = [];
  #runsMade = 0;
  #rows: Row[] = [];
  #bytes = 0;

  /**
   * `scratch` is called once, if the rows do not fit in memory. `onDuplicate` chooses between two rows of one key, or
   * throws, at the latest while `sorted` is read.
   */
  constructor(scratch: () => Folder, onDuplicate: (earlier: Row, later: Row) => Row, memoryBytes = 16 * 1_024 * 1_024) {
    this.#scratch = scratch;
    this.#onDuplicate = onDuplicate;
    this.#memoryBytes = memoryBytes;
  }

  async add(rows: readonly Row[]): Promise<void> {
    for (const row of rows) {
      this.#rows.push(row);
      this.#bytes += rowOverheadBytes + row.key.length + (row.value?.length ?? 0);
    }
    if (this.#bytes >= this.#memoryBytes) await this.#spill();
  }

  /** May be read several times. */
  async *sorted(): AsyncGenerator<readonly Row[]> {
    if (this.#runs.length === 0) {
      const rows = this.#sortedInMemory();
      for (let at = 0; at < rows.length; at += batchRows) yield rows.slice(at, at + batchRows);
      return;
    }
    if (this.#rows.length > 0) await this.#spill();
    yield* this.#merged(this.#runs);
  }

  #sortedInMemory(): Row[] {
    const rows: Row[] = [];
    for (const row of this.#rows.sort((a, b) => (a.key < b.key ? -1 : a.key > b.key ? 1 : 0)))
      rows.push(rows.at(-1)?.key === row.key ? this.#onDuplicate(rows.pop() as Row, row) : row);
    return rows;
  }

  async #spill(): Promise<void> {
    const rows = this.#sortedInMemory();
    [this.#rows, this.#bytes] = [[], 0];
    await this.#write([rows], 0);
    for (let level = 0; this.#runs.at(-fanIn)?.level === level; level++) {
      const runs = this.#runs.splice(-fanIn);
      await this.#write(this.#merged(runs), level + 1);
      for (const { id } of runs) await this.#folder?.remove(id);
    }
  }

  #merged(runs: readonly Run[]): Rows {
    return merge(
      runs.map((run) => readSegments(run, run.files)),
      this.#onDuplicate,
    );
  }

  async #write(rows: Rows, level: number): Promise<void> {
    const id = `run-${this.#runsMade++}`;
    this.#folder ??= this.#scratch();
    const place = { folder: this.#folder.folder(id), id };
    const writer = new SegmentWriter(place, segmentBytes);
    for await (const batch of rows) {
      for (const row of batch) {
        writer.add(row);
        if (writer.isFull) await writer.flush();
      }
    }
    await writer.flush();
    this.#runs.push({ ...place, files: writer.files, level });
  }
}
