/**
 * Sorted runs of strings in temporary rows of the table, for a sort that outgrows its memory. A row holds consecutive
 * strings, each behind its length (u16, big-endian). The rows mean nothing after a restart.
 */
import type { Put, Table } from '../../runtime/runtime.ts';
import { bookkeepingPut, runBounds, runKey, soundValue } from '../rows.ts';
import { inOrder, type ColdReads } from '../reading/cold-reads.ts';
import type { Miss } from '../../runtime/lmdb/page-cache.ts';

/** A row then fills one page. Longer ones need adjacent pages, which fragments LMDB's free list. */
const rowBytesMax = 3_900;

/** A run that is being read: its next row in the table, and the rows that were read ahead. */
export interface OpenRun {
  next: number;
  readonly end: number;
  readonly ahead: string[][];
}

export class StoredRuns {
  /** A row was missing or corrupt, so the rest of its run was not returned. */
  hasDamage = false;
  readonly #table: Pick<Table, 'get' | 'range'>;
  readonly #cold: ColdReads;
  /** The number of the next row. A run is a range of row numbers. */
  end = 0;

  constructor({ table, cold }: { readonly table: Pick<Table, 'get' | 'range'>; readonly cold: ColdReads }) {
    this.#cold = cold;
    this.#table = table;
  }

  /** The rows that append these strings. */
  putsOf(texts: readonly string[]): Put[] {
    const puts: Put[] = [];
    let row = '';
    for (const [i, text] of texts.entries()) {
      row += String.fromCharCode(text.length >> 8, text.length & 0xff) + text;
      if (row.length + 2 + (texts[i + 1]?.length ?? Infinity) <= rowBytesMax) continue;
      puts.push(bookkeepingPut(runKey(this.end++), Buffer.from(row, 'latin1')));
      row = '';
    }
    return puts;
  }

  /** The rows must have been written. */
  open(first: number, end: number): OpenRun {
    return { next: first, end, ahead: [] };
  }

  /** Yields the strings of each row. */
  *read(run: OpenRun): Generator<string[]> {
    while (run.ahead.length > 0 || this.#readRow(run) > 0) yield run.ahead.shift() as string[];
  }

  /** A merge cannot be interrupted, so each run gets the strings that it may have to supply. */
  readAhead(runs: readonly OpenRun[], strings: number): Generator<Miss, void> {
    const fill = (run: OpenRun): void => {
      let count = run.ahead.reduce((sum, texts) => sum + texts.length, 0);
      while (count <= strings && run.next < run.end) count += this.#readRow(run);
    };
    return this.#cold.inSteps(() => this.#cold.each(runs, fill));
  }

  /** Returns the number of its strings, or 0 at the end. */
  #readRow(run: OpenRun): number {
    if (run.next === run.end) return 0;
    const key = runKey(run.next);
    const stored = this.#table.get(key);
    const row = stored && soundValue(key, stored)?.toString('latin1');
    if (row === undefined) {
      [this.hasDamage, run.next] = [true, run.end];
      return 0;
    }
    const texts: string[] = [];
    for (let at = 0; at < row.length;) {
      const from = at + 2;
      at = from + (row.charCodeAt(at) << 8) + row.charCodeAt(at + 1);
      texts.push(row.slice(from, at));
    }
    run.next++;
    run.ahead.push(texts);
    return texts.length;
  }

  /** Removes all rows, also those that a crash left behind, and starts anew. */
  *clear(rowsPerBatch: number): Generator<Put[] | Miss> {
    let from: Buffer = runBounds[0];
    const read = (): Put[] => {
      const puts: Put[] = [];
      for (const { key } of this.#table.range(from, runBounds[1])) if (puts.push([key, null]) >= rowsPerBatch) break;
      return puts;
    };
    for (;;) {
      const puts = yield* this.#cold.inSteps(read, inOrder);
      const [last] = puts.at(-1) ?? [];
      if (last === undefined) break;
      from = Buffer.concat([last, Buffer.alloc(1)]);
      yield puts;
    }
    [this.end, this.hasDamage] = [0, false];
  }
}
