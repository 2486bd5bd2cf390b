/**
 * A bounded memory of what the table holds: the heads of keys lately asked for or written, absent ones included.
 * Validation asks for the version of every key that a transaction touches, and a miss in the table costs 5 µs.
 * It mirrors the table alone: versions in the overlay cover it.
 *
 * The oldest entry goes first. That costs a busy key one read now and then, which is less than ordering the keys by use.
 */
import type { Key, Value, Version } from '../../client/wire/messages/transaction.ts';
import type { Row } from './rows.ts';
import type { Head } from './types.ts';

/** Stands for a key that the table does not have. */
export const absent: CachedHead = headOf({ version: 0, tombstone: true, checksum: 0 });

export function isTombstone({ version, tombstone }: Head): boolean {
  return tombstone && version > 0;
}

/** The key filter may grow to so many bytes for each of `headCacheEntries`, or for each key of the largest transaction. */
export const filterBytesPerHead = 128;
/** What an entry takes, about, with its share of the filter. */
export const headBytes = 200 + filterBytesPerHead;

/** A `Map` of V8 ends at 2^24 entries: it throws at the next one. */
const entriesBound = 16_000_000;
const evictionsPerTurnover = 64;

/** History keeps a replaced value until the next checkpoint, and only the overlay's entry for the key holds writes back. */
const keptValueBytesMax = 512;
/** The write usually comes much sooner. A value keeps a whole pool of buffers alive, so it must not stay long. */
const valueTicks = 4;
const headsPerValue = 16;

/** It changes with the table, so a reader must not keep it beyond its turn. */
export interface CachedHead {
  version: Version;
  tombstone: boolean;
  checksum: number;
  value: Value | undefined;
}

function headOf({ version, tombstone, checksum }: Head): CachedHead {
  return { version, tombstone, checksum, value: undefined };
}

export class HeadCache {
  readonly #heads = new Map<Key, CachedHead>();
  readonly #entriesMax: number;
  #withValues: CachedHead[] = [];
  #withOlderValues: CachedHead[] = [];
  #ticks = 0;

  constructor(entriesMax: number) {
    this.#entriesMax = Math.min(Math.max(1, entriesMax), entriesBound);
  }

  /** Undefined if nothing is known of the key; `absent` if the table is known not to have it. */
  get(key: Key): CachedHead | undefined {
    return this.#heads.get(key);
  }

  forget(key: Key): void {
    this.#heads.delete(key);
  }

  clear(): void {
    this.#heads.clear();
  }

  /** The head keeps a small value for a moment. If a write follows, the history need not read the row again. */
  set(key: Key, row: Row | undefined): Head {
    const head = row === undefined ? absent : headOf(row);
    this.#heads.set(key, head);
    if (this.#heads.size > this.#entriesMax) this.#evict();
    if (row?.value && row.value.length <= keptValueBytesMax && headsPerValue * this.#withValues.length < this.#entriesMax) {
      head.value = row.value;
      this.#withValues.push(head);
    }
    return head;
  }

  /** In bulk, because a Map is slow to find its first entry after many deletions. */
  #evict(): void {
    let left = Math.ceil(this.#entriesMax / evictionsPerTurnover);
    for (const key of this.#heads.keys()) {
      this.#heads.delete(key);
      if (--left === 0) return;
    }
  }

  /** Makes a cached head the last to go. */
  renew(key: Key, head: CachedHead): void {
    this.#heads.delete(key);
    this.#heads.set(key, head);
  }

  /** What is remembered of the key, if anything is, is this from now on. */
  update(key: Key, head: Head): void {
    const cached = this.#heads.get(key);
    if (cached === undefined) return;
    if (cached === absent || head.version === 0) return void this.#heads.set(key, head.version === 0 ? absent : headOf(head));
    // A new object would leave garbage in the old generation for each row that is written.
    cached.version = head.version;
    cached.tombstone = head.tombstone;
    cached.checksum = head.checksum;
    cached.value = undefined;
  }

  tick(): void {
    if (++this.#ticks % valueTicks !== 0) return;
    for (const head of this.#withOlderValues) head.value = undefined;
    this.#withOlderValues = this.#withValues;
    this.#withValues = [];
  }
}
