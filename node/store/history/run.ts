/**
 * The history of one checkpoint in the table: sorted notes, packed into rows `h run (u32) row (u32)`, which are never changed.
 *
 * A note: hash (u32), version, until (float64), partition, length of the key (u16), length of the value or what stands for it (i32), key,
 * value; little-endian. The row behind the last one is the *summary*: hash and version of each row's first note, then a Bloom filter of the
 * hashes. Rows are found by their numbers alone, so one that is missing shows, as one does that is damaged.
 */
import { EXPIRED } from '../../../client/wire/range-messages.ts';
import type { Key, Version } from '../../../client/wire/transaction.ts';
import type { Put, Table } from '../../runtime/runtime.ts';
import { bookkeepingPut, historyKey, soundValue } from '../rows.ts';
import type { Note, Notes } from './recent.ts';
import { firstWhere } from './sorted.ts';

export type RunFacts = readonly [number: number, rows: number, bytes: number, latest: Version];

/** With its checksum it fits one page of LMDB, which has to search its free list for longer stretches. */
const rowBytesTarget = 4_040;
const headerBytes = 28;
const fenceBytes = 12;
const inPlaceOfValues = [null, EXPIRED, undefined] as const;
/** One look in two hundred is in vain. */
const filterBytesPerNote = 2;
const probes = 3;

function bitOf(hash: number, probe: number, filter: Uint8Array): number {
  return (hash + probe * (Math.imul(hash, 0x9e37_79b1) >>> 8)) % (8 * filter.length);
}

export class RunWriter {
  /** Complete rows, for the taking. */
  readonly puts: Put[] = [];
  bytes = 0;
  readonly #number: number;
  readonly #filter: Uint8Array;
  readonly #fences: Buffer[] = [];
  #row = Buffer.allocUnsafe(rowBytesTarget);
  #length = 0;

  constructor(number: number, replacedCount: number) {
    this.#number = number;
    this.#filter = new Uint8Array(1 + filterBytesPerNote * replacedCount);
  }

  /** In the order of `Notes`; `hash` is 0 for a change. */
  add(hash: number, { key, partition, version, until }: Note, value: Note['value']): void {
    const bytes = headerBytes + key.length + (value ? value.length : 0);
    if (this.#length + bytes > rowBytesTarget) this.#endRow();
    if (bytes > this.#row.length) this.#row = Buffer.allocUnsafe(bytes);
    const row = this.#row;
    let at = row.writeUInt32LE(hash, this.#length);
    at = row.writeDoubleLE(until, row.writeDoubleLE(version, at));
    at = row.writeUInt16LE(key.length, row.writeUInt16LE(partition, at));
    at = row.writeInt32LE(value ? value.length : -1 - inPlaceOfValues.indexOf(value), at);
    for (let i = 0; i < key.length; i++) row[at++] = key.charCodeAt(i);
    if (value) row.set(value, at);
    this.#length += bytes;
    for (let probe = 0; hash !== 0 && probe < probes; probe++) {
      const bit = bitOf(hash, probe, this.#filter);
      this.#filter[bit >>> 3] = (this.#filter[bit >>> 3] as number) | (1 << (bit & 7));
    }
  }

  end(latest: Version): RunFacts {
    this.#endRow();
    this.#put(Buffer.concat([...this.#fences, this.#filter]));
    return [this.#number, this.#fences.length, this.bytes, latest];
  }

  #endRow(): void {
    if (this.#length === 0) return;
    this.#put(this.#row.subarray(0, this.#length));
    this.#fences.push(Buffer.from(this.#row.subarray(0, fenceBytes)));
    this.#length = 0;
  }

  #put(row: Buffer): void {
    this.puts.push(bookkeepingPut(historyKey(this.#number, this.#fences.length), row));
    this.bytes += row.length;
  }
}

export class Run implements Notes {
  readonly facts: RunFacts;
  readonly number: number;
  readonly bytes: number;
  readonly latest: Version;
  readonly #rows: number;
  readonly #table: Pick<Table, 'get'>;
  readonly #damaged: (run: Run) => void;
  /** Read when somebody first asks for the past. */
  #summary: { readonly fences: Buffer; readonly filter: Buffer } | null = null;
  #last: { readonly at: number; readonly row: Buffer } | null = null;

  /** A row that is not as it was written is told to `damaged`, and ends what is being read. */
  constructor(facts: RunFacts, table: Pick<Table, 'get'>, damaged: (run: Run) => void) {
    this.facts = facts;
    [this.number, this.#rows, this.bytes, this.latest] = facts;
    this.#table = table;
    this.#damaged = damaged;
  }

  changesAfter(since: Version): Iterable<Note> {
    return this.#notes(0, (version) => version > since);
  }

  * replacedUpTo(key: Key, hash: number, instant: Version): Generator<Note> {
    const filter = this.#readSummary()?.filter;
    if (filter === undefined) return;
    for (let probe = 0; probe < probes; probe++) {
      const bit = bitOf(hash, probe, filter);
      if (((filter[bit >>> 3] as number) & (1 << (bit & 7))) === 0) return;
    }
    for (const note of this.#notes(hash, (version) => version <= instant)) if (note.key === key) yield note;
  }

  /** Those of this hash, from the first one on whose version is wanted. */
  * #notes(hash: number, isWanted: (version: Version) => boolean): Generator<Note> {
    const fences = this.#readSummary()?.fences;
    if (fences === undefined) return;
    const isReached = (bytes: Buffer, at: number): boolean => (
      bytes.readUInt32LE(at) === hash ? isWanted(bytes.readDoubleLE(at + 4)) : bytes.readUInt32LE(at) > hash
    );
    const first = Math.max(0, firstWhere(this.#rows, (each) => isReached(fences, each * fenceBytes)) - 1);
    for (let number = first; number < this.#rows && fences.readUInt32LE(number * fenceBytes) <= hash; number++) {
      const row = this.#read(number);
      if (row === null) return;
      for (let at = 0; at < row.length; at += headerBytes + row.readUInt16LE(at + 22) + Math.max(0, row.readInt32LE(at + 24))) {
        if (row.readUInt32LE(at) > hash) return;
        if (isReached(row, at)) yield noteAt(row, at);
      }
    }
  }

  #readSummary(): { readonly fences: Buffer; readonly filter: Buffer } | null {
    const fences = this.#summary === null ? this.#read(this.#rows) : null;
    if (fences !== null) this.#summary = { fences, filter: fences.subarray(this.#rows * fenceBytes) };
    return this.#summary;
  }

  #read(at: number): Buffer | null {
    if (this.#last?.at === at) return this.#last.row;
    const key = historyKey(this.number, at);
    const stored = this.#table.get(key);
    const row = stored === undefined ? null : soundValue(key, stored);
    if (row === null) this.#damaged(this);
    else if (row.length <= rowBytesTarget) this.#last = { at, row };
    return row;
  }
}

function noteAt(row: Buffer, at: number): Note {
  const valueAt = at + headerBytes + row.readUInt16LE(at + 22);
  const length = row.readInt32LE(at + 24);
  return {
    key: row.toString('latin1', at + headerBytes, valueAt), partition: row.readUInt16LE(at + 20), version: row.readDoubleLE(at + 4),
    until: row.readDoubleLE(at + 12), value: length < 0 ? inPlaceOfValues[-1 - length] : row.subarray(valueAt, valueAt + length),
  };
}
