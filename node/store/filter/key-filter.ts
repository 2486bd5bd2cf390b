/**
 * Proves that a key has no version without reading the table. It is a Bloom filter of all keys in the *known* leaves.
 *
 * A leaf is known if the table had no rows at the start, or if the leaf's rows have since been read and have matched their
 * sums. The proof therefore does not rest on the table's pages, and later damage cannot hide a row from it.
 *
 * A key cannot enter a leaf without changing its digest. The filter is told the key of an install, and forgets the leaf at
 * any other change of its digest. So blocks and repairs need not know of the filter.
 */
import type { Key } from '../../../client/wire/messages/transaction.ts';
import { familyOf } from '../../../client/wire/placement/families.ts';
import { xxh32 } from '../../../client/wire/placement/xxh32.ts';
import type { Table } from '../../runtime/runtime.ts';
import { fanout, type Digests } from '../digests.ts';
import { slotOf } from '../hash.ts';
import type { AbsenceCheck } from '../reading/absence.ts';
import { inOrder, type ColdReads, type PeriodicRead } from '../reading/cold-reads.ts';
import { dataBounds } from '../rows.ts';
import { workOf, type DivisionSource } from '../segments/division.ts';
import type { Segments } from '../segments/segments.ts';
import { GrowingBloom } from './growing-bloom.ts';

interface Source extends Pick<DivisionSource, 'rows'> {
  readonly table: Table;
  readonly cold: ColdReads;
  readonly digests: Digests;
  readonly segments: Segments;
  readonly absence: AbsenceCheck;
}

const state = { unknown: 0, loading: 1, known: 2 } as const;
/** Each lookup that a known leaf would have saved pays for so many rows, so a node that adds few keys loads little. */
const rowsPerLookup = 8;
const rowsPerSeek = 8;

export class KeyFilter {
  readonly #source: Source;
  readonly #bytesMax: number;
  readonly #read: PeriodicRead;
  /** Leaves are numbered over all partitions. */
  readonly #states: Uint8Array;
  /** The leaves to load, each with the fence up to which it is loaded. */
  readonly #loading = new Map<number, Key | null>();
  #bloom: GrowingBloom;
  #added = 0;
  #removed = 0;
  #rowsPaidFor = 0;

  /** The digests must be loaded, and nothing may be installed yet. */
  constructor(source: Source, partitions: number, bytesMax: number) {
    const { table, cold, digests } = source;
    this.#source = source;
    this.#bytesMax = bytesMax;
    this.#bloom = new GrowingBloom(bytesMax);
    this.#read = cold.periodic();
    this.#states = new Uint8Array(partitions * digests.leavesPerPartition);
    digests.onBulkChange = (leaf) => this.#forget(leaf);
    // Empty digests are not enough, because a damaged digest is rebuilt without the damaged rows.
    const [row] = table.range(...dataBounds);
    if (row === undefined && digests.isAllEmpty) this.#states.fill(state.known);
  }

  get bytes(): number {
    return this.#bloom.bytes;
  }

  /** Call when a key gets its first version (`rows` is 1), or loses its last (-1). */
  changed(partition: number, slot: number, key: Key, rows: number): void {
    if (this.#states[this.#numberOf(partition, slot)] === state.unknown) return;
    if (rows > 0) this.#add(key);
    else this.#removed++;
  }

  /** True only if the key has no version. */
  lacks(partition: number, slot: number, key: Key): boolean {
    return this.#isKnown(partition, slot) && !this.#bloom.mayHave(xxh32(key));
  }

  /** True only if the family has no key but its own prefix, as with the values of a unique index. */
  lacksLongerKeys(partition: number, family: Key): boolean {
    return this.#isKnown(partition, slotOf(family)) && !this.#bloom.mayHave(~xxh32(family));
  }

  /** The table was searched for something that is absent from the slot. */
  missed(partition: number, slot: number): void {
    const number = this.#numberOf(partition, slot);
    if (this.#states[number] === state.known || this.#bloom.isCrowded) return;
    this.#rowsPaidFor += rowsPerLookup;
    if (this.#states[number] === state.loading) return;
    this.#states[number] = state.loading;
    this.#loading.set(number, null);
  }

  /** Loads some leaves. Call periodically. */
  tick(): void {
    if (2 * this.#removed > this.#added && this.#bloom.hasGrown) this.#clear();
    if (this.#loading.size === 0) this.#rowsPaidFor = Math.min(0, this.#rowsPaidFor);
    else if (this.#rowsPaidFor > 0 && !this.#bloom.isCrowded) this.#read(() => this.#loadSome(), inOrder);
  }

  #add(key: Key): void {
    this.#added++;
    this.#bloom.add(xxh32(key));
    const family = familyOf(key);
    if (family !== null && family.length < key.length) this.#bloom.add(~xxh32(family));
  }

  #forget(number: number): void {
    this.#states[number] = state.unknown;
    this.#loading.delete(number);
  }

  /** A Bloom filter cannot drop single keys, so it starts again when most of them are gone. */
  #clear(): void {
    this.#states.fill(state.unknown);
    this.#loading.clear();
    this.#bloom = new GrowingBloom(this.#bytesMax);
    this.#added = 0;
    this.#removed = 0;
  }

  #loadSome(): void {
    const rest = Math.max(0, this.#rowsPaidFor - this.#source.segments.sizes.rowsPerStep / 2);
    for (const [number, fence] of this.#loading) {
      this.#load(number, fence);
      if (this.#rowsPaidFor <= rest) return;
    }
  }

  /** Reads whole segments, because only those are compared with their sums. A cold table may interrupt it. */
  #load(number: number, loadedUpTo: Key | null): void {
    const { digests, segments } = this.#source;
    const partition = Math.floor(number / digests.leavesPerPartition);
    const leaf = number % digests.leavesPerPartition;
    // Reading damaged rows would report them again, and restart their repair.
    if (this.#isDamaged(partition, leaf)) return this.#forget(number);
    const divided = segments.of(partition, leaf);
    const first = divided?.indexBehind(loadedUpTo) ?? 0;
    const unread = this.#addRows(partition, leaf, divided?.fence(first) ?? null);
    if (this.#isDamaged(partition, leaf)) {
      this.#forget(number);
    } else if (unread === null) {
      this.#loading.delete(number);
      this.#states[number] = state.known;
    } else if (divided !== undefined && divided.indexOf(unread) > first) {
      this.#loading.set(number, divided.fence(divided.indexOf(unread)));
    } else {
      // The segment is too long for one step. A later lookup asks again, perhaps after it has been divided.
      this.#forget(number);
    }
  }

  /** Returns the key at which it stopped, or null at the end of the leaf. */
  #addRows(partition: number, leaf: number, after: Key | null): Key | null {
    const rest = this.#rowsPaidFor - this.#source.segments.sizes.rowsPerStep;
    for (const [key, row] of this.#source.rows(partition, leaf, after)) {
      if (this.#rowsPaidFor <= rest) return key;
      this.#add(key);
      this.#rowsPaidFor -= workOf(row);
    }
    this.#rowsPaidFor -= rowsPerSeek;
    return null;
  }

  #isDamaged(partition: number, leaf: number): boolean {
    const { segments, absence } = this.#source;
    return segments.distrusted.has(partition) || absence.isReported(partition, Math.floor(leaf / fanout));
  }

  #isKnown(partition: number, slot: number): boolean {
    return this.#states[this.#numberOf(partition, slot)] === state.known;
  }

  #numberOf(partition: number, slot: number): number {
    const { digests } = this.#source;
    return partition * digests.leavesPerPartition + digests.leafOf(slot);
  }
}
