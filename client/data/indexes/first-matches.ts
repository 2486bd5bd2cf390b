/**
 * A row with several entries in the range of a lookup is listed at the first of them. Its value tells which one that is, so a cursor
 * needs no memory of earlier rows.
 */
import { otherFormOf } from '../../keys/indexes.ts';
import type { EncodedKey } from '../../keys/keys.ts';
import type { Span } from '../../keys/spans.ts';

/** An option of a list that goes back to a previous page. Its rows keep the places that they have in the opposite direction. */
export const goesBack = Symbol('goes back');

/** Computing all entries of a row again for each of them takes quadratic time, which matters from this many on. */
const wideRowEntries = 8;
const wideRowsMax = 100_000;
/** A short list requests so many more entries for each one that it has skipped, so that it needs few requests. */
const entriesPerRepeat = 4;

export class FirstMatches {
  readonly #range: Span;
  readonly #isReverse: boolean;
  /** The first entries of wide rows. This only saves work. */
  readonly #known = new Map<EncodedKey, EncodedKey>();
  #repeats = 0;

  /** `range` is that of the whole lookup, wherever a cursor continues it. */
  constructor(range: Span, isReverse: boolean) {
    this.#range = range;
    this.#isReverse = isReverse;
  }

  /** `entries` are all that the row has in the index, and include `entry`. */
  isFirst(entry: EncodedKey, row: EncodedKey, entries: ReadonlyMap<EncodedKey, unknown>): boolean {
    if (entries.size === 1) return true;
    const { from, to } = this.#range;
    let first = entry;
    for (const other of entries.keys())
      if (other >= from && other < to && (this.#isReverse ? other > first : other < first)) first = other;
    if (entries.size >= wideRowEntries && this.#known.size < wideRowsMax) this.#known.set(row, first);
    if (first !== entry) this.#repeats++;
    return first === entry;
  }

  /** Whether the entry can be skipped without reading its row. */
  isKnownRepeat(entry: EncodedKey, row: EncodedKey): boolean {
    const first = this.#known.get(row) ?? entry;
    const isRepeat = first !== entry && first !== otherFormOf(entry, row);
    if (isRepeat) this.#repeats++;
    return isRepeat;
  }

  /** How many entries to request for so many rows. */
  entriesFor(rows: number, pageSize: number): number {
    return rows && Math.min(rows + entriesPerRepeat * this.#repeats, pageSize);
  }

  /** Call it when the list moves to another timestamp. */
  forgetRows(): void {
    this.#known.clear();
  }
}
