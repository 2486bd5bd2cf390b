/**
 * Finds the rows whose entries in one index may differ from those that a definition gives them.
 *
 * Reading the entries of each row would cost as much as writing them. So a scan of the rows and a scan of the entries are summed
 * up in buckets, and only the buckets that differ are compared exactly. They also differ where the application has written between
 * the scans. docs/how-features-work.md explains why such a write cannot hide a difference.
 */
import { hash } from 'node:crypto';
import type { BuiltState } from '../indexes/states.ts';
import { otherFormOf, rowKeyIn, type Index } from '../../keys/indexes.ts';
import { decodeParts } from '../../keys/key-parts.ts';
import type { EncodedKey } from '../../keys/keys.ts';
import { decodeOf } from '../../keys/stored.ts';
import type { Entries } from '../indexes/entries.ts';
import { entriesPlan, removeStale, repairRows, staleAmong, type Job, type RowPlan, type StaleEntry } from './repair.ts';
import { entriesOfIndexes, rowsOfSpace, type ScannedPage, type ScanOptions, type StoredRow } from '../spaces/scan.ts';
import type { Scanned } from '../../ranges/selector.ts';
import { routerOf } from '../../router-of.ts';
import { xxh32 } from '../../wire/placement/xxh32.ts';
import { dueMsOf } from '../../wire/values/expiry.ts';
import { entriesIfKnown } from './row-plans.ts';
import { asking } from '../../ranges/page-call.ts';
import { readMany } from '../../ranges/read-many.ts';

export type Pages = (selectors: Scanned[], options?: ScanOptions) => AsyncIterable<ScannedPage>;
type Reader = Pick<Job, 'db' | 'space' | 'calls'>;

const buckets = 2 ** 20;
/** A row and its entries expire in separate commits, so a row that is about to expire proves nothing. */
const expiryMarginMs = 10_000;

export class IndexComparison {
  readonly index: Index;
  /** Its space has only this index. */
  readonly #reader: Reader;
  /** 64 bits for each bucket, because a difference that cancels out would never be repaired. */
  readonly #sums = new Int32Array(2 * buckets);
  #differing = 0;

  constructor({ db, space, calls }: Reader, index: Index) {
    this.index = index;
    this.#reader = { db, space: { ...space, indexes: [index] }, calls };
  }

  /** Call it once for each row, before `addStored`. */
  addRow({ row, entries }: RowPlan): void {
    for (const [entry, { index }] of entries) if (index === this.index) this.#add(entry, row.key, row);
  }

  /** Each stored entry cancels out that of its row. */
  async addStored(pagesOf: Pages): Promise<void> {
    for await (const { rows } of pagesOf(this.#entries, { keysOnly: !this.index.isUnique }))
      for (const entry of rows) this.#add(entry.key, this.#rowOf(entry), entry);
  }

  get differs(): boolean {
    return this.#differing > 0;
  }

  mayDiffer(row: EncodedKey): boolean {
    return this.#differsAt(positionOf(row));
  }

  /** The entries that their rows do not produce, a page at a time. */
  async *staleEntries(pagesOf: Pages): AsyncGenerator<StaleEntry[], void> {
    const entriesOf = ({ key, value }: StoredRow): Entries | undefined =>
      entriesIfKnown(this.#reader.space, key, value);
    for await (const { rows, moment } of pagesOf(this.#entries)) {
      const suspects = rows.filter((entry) => this.mayDiffer(this.#rowOf(entry)));
      yield await staleAmong(this.#reader, { rows: suspects, moment }, entriesOf);
    }
  }

  /** Entries that a write without the definition has left behind are no difference, because lookups skip them. */
  async isEqual(state: BuiltState, pagesOf: Pages): Promise<boolean> {
    if (!this.differs) return true;
    for await (const page of pagesOf(rowsOfSpace(this.#reader.space)))
      if (await this.#lacksEntry(state, page)) return false;
    // A row can be newer than its entries only in an index that has been exact.
    const isEnforced = state.isClean;
    // If an earlier version gives a row more entries, its lookups would miss the rows that this one writes.
    for await (const stale of this.staleEntries(pagesOf))
      if (stale.some((entry) => entry.isOfOtherDefinition === true || (isEnforced && entry.hasRow === true)))
        return false;
    return true;
  }

  /** Whether a lookup would miss one of these rows. The entries with absent parts are added later, if the index lacks them. */
  async #lacksEntry({ hasAbsentParts }: BuiltState, { rows, moment }: ScannedPage): Promise<boolean> {
    const { db, space, calls } = this.#reader;
    const router = routerOf(db);
    const soonMs = router.wallMsAt(moment.at) + expiryMarginMs;
    const expected = rows
      .filter(({ key, value, version }) => this.mayDiffer(key) && (dueMsOf(value, version) ?? Infinity) > soonMs)
      .flatMap(({ key, value }) =>
        [...(entriesIfKnown(space, key, value) ?? [])]
          .filter(([, { absentAt }]) => hasAbsentParts || absentAt === undefined)
          .map(([entry]) => ({ entry, row: key })),
      );
    const absentAmong = async (some: typeof expected): Promise<typeof expected> => {
      const keys = some.map(({ entry }) => entry);
      const found = await readMany(router, asking(router, calls), keys, moment);
      const holderOf = (entry: EncodedKey): EncodedKey | null =>
        rowKeyIn(this.index, entry, decodeOf(this.index.stateKey, found.get(entry)?.value ?? null));
      return some.filter(({ entry, row }) => holderOf(entry) !== row);
    };
    // Lookups also accept an entry that was written with the opposite `unique`.
    const others = (await absentAmong(expected)).map(({ entry, row }) => ({
      entry: otherFormOf(entry, row) ?? entry,
      row,
    }));
    return (await absentAmong(others)).length > 0;
  }

  get #entries(): Scanned[] {
    return entriesOfIndexes(this.#reader.space, [this.index.name]);
  }

  /** Unless the index is unique, the key of an entry ends with that of its row. */
  #rowOf({ key, value }: StoredRow): EncodedKey {
    const { index } = this;
    return rowKeyIn(index, key, index.isUnique ? decodeOf(index.stateKey, value) : decodeParts(key).at(-1)) ?? '';
  }

  /** `stored` is the row or the entry, which must have the same expiry. */
  #add(entry: EncodedKey, row: EncodedKey, stored: StoredRow): void {
    const digest = hash('sha1', `${entry}${row} ${dueMsOf(stored.value, stored.version)}`, 'binary');
    const at = positionOf(row);
    this.#differing -= Number(this.#differsAt(at));
    (this.#sums[at] as number) ^= wordAt(digest, 0);
    (this.#sums[at + 1] as number) ^= wordAt(digest, 4);
    this.#differing += Number(this.#differsAt(at));
  }

  #differsAt(at: number): boolean {
    return this.#sums[at] !== 0 || this.#sums[at + 1] !== 0;
  }
}

/** Makes the indexes exact. Precondition: the comparisons have all rows, as they were while the definition's version was in force. */
export async function repairIndexes(job: Job, comparisons: readonly IndexComparison[], pagesOf: Pages): Promise<void> {
  for (const comparison of comparisons) await comparison.addStored(pagesOf);
  job.afterStep();
  const differing = comparisons.filter(({ differs }) => differs);
  if (differing.length === 0) return;
  const space = { ...job.space, indexes: differing.map(({ index }) => index) };
  // The rows are counted already.
  const repairing: Job = { ...job, space, plan: (row) => entriesPlan(space, row), counts: { ...job.counts } };
  for await (const { rows, moment } of pagesOf(rowsOfSpace(space))) {
    const suspects = rows.filter(({ key }) => differing.some((comparison) => comparison.mayDiffer(key)));
    await repairRows(repairing, { rows: suspects, moment });
  }
  for (const comparison of differing)
    for await (const stale of comparison.staleEntries(pagesOf)) await removeStale(repairing, stale);
}

const positionOf = (row: EncodedKey): number => 2 * (xxh32(row) % buckets);

const wordAt = (text: string, at: number): number =>
  (text.charCodeAt(at) << 24) |
  (text.charCodeAt(at + 1) << 16) |
  (text.charCodeAt(at + 2) << 8) |
  text.charCodeAt(at + 3);
