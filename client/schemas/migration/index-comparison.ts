/**
 * Finds out whether a built index has exactly the entries that a definition gives the rows.
 *
 * Reading the entries of each row would cost as much as writing them. So a scan of the rows and a scan of the entries are summed
 * up in buckets first. Sums also differ where the application has written between the scans, so those buckets are compared exactly.
 */
import { isBuiltState } from '../../keys/index-states.ts';
import { rowKeyIn, type Index } from '../../keys/indexes.ts';
import type { EncodedKey } from '../../keys/keys.ts';
import type { SpaceDefinition } from '../../keys/space.ts';
import { decodeOf } from '../../keys/stored.ts';
import type { Handle } from '../../layers/handle.ts';
import { staleAmong } from '../../layers/indexes/passes.ts';
import type { OperationOptions } from '../../options.ts';
import { firstMissedOf } from '../../ranges/index-coverage.ts';
import { entriesOfIndexes, rowsOfSpace, type Scanned, type ScannedPage, type StoredRow } from '../../ranges/scan.ts';
import { routerOf } from '../../router-of.ts';
import { xxh32 } from '../../wire/placement/xxh32.ts';
import { entriesIfKnown } from './row-plans.ts';

const buckets = 2 ** 20;

export class IndexComparison {
  readonly #db: Handle;
  readonly #space: SpaceDefinition;
  readonly #index: Index;
  readonly #calls: OperationOptions;
  readonly #sums = new Int32Array(buckets);
  #differing = 0;

  constructor(db: Handle, space: SpaceDefinition, index: Index, calls: OperationOptions) {
    this.#db = db;
    this.#space = { ...space, indexes: [index] };
    this.#index = index;
    this.#calls = calls;
  }

  /** Call it for each entry that the definition gives a row. The stored entry then cancels it out. */
  add(entry: EncodedKey, row: EncodedKey): void {
    const bucket = xxh32(row) % buckets;
    const before = this.#sums[bucket] as number;
    const after = before ^ xxh32(entry + row);
    this.#sums[bucket] = after;
    this.#differing += Number(after !== 0) - Number(before !== 0);
  }

  /** Entries that a write without the definition has left behind are no difference, because lookups skip them. */
  async isEqual(pagesOf: (selectors: Scanned[]) => AsyncIterable<ScannedPage>): Promise<boolean> {
    const [db, space, index, calls] = [this.#db, this.#space, this.#index, this.#calls];
    const entries = entriesOfIndexes(space, [index.name]);
    const rowOf = ({ key, value }: StoredRow): EncodedKey =>
      rowKeyIn(index, key, decodeOf(index.stateKey, value)) ?? '';
    for await (const { rows } of pagesOf(entries)) for (const entry of rows) this.add(entry.key, rowOf(entry));
    if (this.#differing === 0) return true;
    for await (const { rows, moment } of pagesOf(rowsOfSpace(space))) {
      const page = { rows: rows.filter(({ key }) => this.#mayDiffer(key)), moment };
      if ((await firstMissedOf(routerOf(db), { space, index }, page, calls)) !== undefined) return false;
    }
    // Under a version no write leaves an entry behind, and a row can be newer than its entries.
    const isEnforced = isBuiltState(await db.get(index.stateKey, calls));
    // If an earlier version gives a row more entries, its lookups would miss the rows that this one writes.
    for await (const { rows, moment } of pagesOf(entries)) {
      const page = { rows: rows.filter((entry) => this.#mayDiffer(rowOf(entry))), moment };
      const stale = await staleAmong({ db, space, calls }, page, ({ key, value }) => entriesIfKnown(space, key, value));
      if (stale.some((entry) => entry.isOfOtherDefinition === true || (isEnforced && entry.hasRow === true)))
        return false;
    }
    return true;
  }

  #mayDiffer(row: EncodedKey): boolean {
    return this.#sums[xxh32(row) % buckets] !== 0;
  }
}
