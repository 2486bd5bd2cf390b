/**
 * Sorted runs of strings in temporary rows of the table, for a sort that outgrows its memory. A row holds consecutive
 * strings, each behind its length (u16, big-endian). The rows mean nothing after a restart.
 */
import type { Put, Table } from '../../runtime/runtime.ts';
import { bookkeepingPut, runBounds, runKey, soundValue } from '../rows.ts';

/** A row then fills one page. Longer ones need adjacent pages, which fragments LMDB's free list. */
const rowBytesMax = 3_900;

export class StoredRuns {
  /** A row was missing or corrupt, so the rest of its run was not returned. */
  hasDamage = false;
  readonly #table: Pick<Table, 'get' | 'range'>;
  /** The number of the next row. A run is a range of row numbers. */
  end = 0;

  constructor(table: Pick<Table, 'get' | 'range'>) {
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

  /** Yields the strings of each row. The rows must have been written. */
  *read(first: number, end: number): Generator<string[]> {
    for (let number = first; number < end; number++) {
      const key = runKey(number);
      const stored = this.#table.get(key);
      const row = stored && soundValue(key, stored)?.toString('latin1');
      if (row === undefined) return void (this.hasDamage = true);
      const texts: string[] = [];
      for (let at = 0; at < row.length;) {
        const from = at + 2;
        at = from + (row.charCodeAt(at) << 8) + row.charCodeAt(at + 1);
        texts.push(row.slice(from, at));
      }
      yield texts;
    }
  }

  /** Removes all rows, also those that a crash left behind, and starts anew. */
  *clear(rowsPerBatch: number): Generator<Put[]> {
    for (let from: Buffer = runBounds[0]; ;) {
      const puts: Put[] = [];
      for (const { key } of this.#table.range(from, runBounds[1])) {
        from = Buffer.concat([key, Buffer.alloc(1)]);
        if (puts.push([key, null]) >= rowsPerBatch) break;
      }
      if (puts.length === 0) break;
      yield puts;
    }
    [this.end, this.hasDamage] = [0, false];
  }
}
