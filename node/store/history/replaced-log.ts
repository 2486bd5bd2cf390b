/**
 * Replaced versions until the next checkpoint, packed into buffers in order of arrival.
 *
 * Every write adds one and few are ever read. As objects they would outlive the garbage collector's young generation and
 * keep the network buffers of their values alive. Each note is preceded by the address of the previous one with the same
 * hash, so adding a note reads no earlier note. Notes are sorted when they are read.
 */
import type { Key, Version } from '../../../client/wire/messages/transaction.ts';
import { hashBits, hashOf, hasKey, noteAt, pack, packedBytes, packedIn, versionAt } from './note.ts';
import type { Note, Packed } from './note.ts';
import { firstWhere } from './sorted.ts';

/** An address is the chunk's number times this, plus the offset. */
const chunkBytes = 64 * 1_024;
/** A larger value is kept by reference, which costs less than a copy. */
const copiedBytesMax = 1_024;
const linkBytes = 8;
/** No note has this address, because its link comes first. */
const none = 0;
const bucketBits = 8;

interface Sorted {
  /** Oldest version first. */
  readonly addresses: number[];
  /** Notes at higher addresses are not sorted in yet. */
  upTo: number;
}

export class ReplacedLog {
  /** Includes duplicates. */
  length = 0;
  readonly #chunks: Packed[] = [];
  #usedOfLast = chunkBytes;
  /** The last address of each hash. Divided by the leading bits of the hash, to keep sorts short. */
  readonly #buckets: (Map<number, number> | undefined)[] = [];
  /** By address. */
  readonly #largeValues = new Map<number, Uint8Array>();
  /** By hash, for those that were looked up. */
  readonly #sorted = new Map<number, Sorted>();

  add(note: Note): void {
    const hash = hashOf(note.key);
    const large = note.value && note.value.length > copiedBytesMax ? note.value : undefined;
    const value = large === undefined ? note.value : undefined;
    const bytes = linkBytes + packedBytes(note.key, value);
    if (this.#usedOfLast + bytes > chunkBytes) {
      this.#chunks.push(packedIn(Buffer.allocUnsafe(chunkBytes)));
      this.#usedOfLast = 0;
    }
    const at = this.#usedOfLast + linkBytes;
    const address = (this.#chunks.length - 1) * chunkBytes + at;
    const chunk = this.#chunkOf(address);
    const bucket = (this.#buckets[hash >>> (hashBits - bucketBits)] ??= new Map<number, number>());
    chunk.fields.setFloat64(at - linkBytes, bucket.get(hash) ?? none, true);
    pack(chunk, at, hash, note, value);
    bucket.set(hash, address);
    if (large !== undefined) this.#largeValues.set(address, large);
    this.#usedOfLast += bytes;
    this.length++;
  }

  /** The key's versions at or below the timestamp, newest first. */
  *upTo(key: Key, hash: number, timestamp: Version): Generator<Note> {
    const last = this.#buckets[hash >>> (hashBits - bucketBits)]?.get(hash);
    if (last === undefined) return;
    let sorted = this.#sorted.get(hash);
    if (sorted === undefined) this.#sorted.set(hash, (sorted = { addresses: [], upTo: none }));
    const addresses = this.#sortIn(sorted, last);
    for (let place = this.#firstAfter(addresses, timestamp) - 1; place >= 0; place--) {
      const address = addresses[place] as number;
      if (this.#hasKey(address, key)) yield this.#noteAt(address, key);
    }
  }

  /** In hash order; within a hash, newest first. */
  *[Symbol.iterator](): Generator<Note> {
    for (const bucket of this.#buckets) {
      if (bucket === undefined) continue;
      for (const hash of Int32Array.from(bucket.keys()).sort()) {
        const addresses = this.#sortIn({ addresses: [], upTo: none }, bucket.get(hash) as number);
        let key: Key | null = null;
        for (let place = addresses.length - 1; place >= 0; place--) {
          const address = addresses[place] as number;
          const note = this.#noteAt(address, key !== null && this.#hasKey(address, key) ? key : null);
          key = note.key;
          yield note;
        }
      }
    }
  }

  /** Adds the notes up to the address `last`. Of duplicates, it keeps the first. */
  #sortIn(sorted: Sorted, last: number): readonly number[] {
    const { addresses } = sorted;
    const added: number[] = [];
    for (let address = last; address > sorted.upTo; address = this.#previous(address)) added.push(address);
    sorted.upTo = last;
    for (let address = added.pop(); address !== undefined; address = added.pop()) {
      const version = this.#versionAt(address);
      if (addresses.length === 0 || this.#versionAt(addresses[addresses.length - 1] as number) < version) {
        addresses.push(address);
        continue;
      }
      const place = this.#firstAfter(addresses, version);
      if (!this.#isDuplicate(address, addresses[place - 1])) addresses.splice(place, 0, address);
    }
    return addresses;
  }

  #isDuplicate(address: number, known: number | undefined): boolean {
    if (known === undefined || this.#versionAt(known) !== this.#versionAt(address)) return false;
    return this.#hasKey(known, this.#noteAt(address, null).key);
  }

  #firstAfter(addresses: readonly number[], version: Version): number {
    return firstWhere(addresses.length, (place) => this.#versionAt(addresses[place] as number) > version);
  }

  #chunkOf(address: number): Packed {
    return this.#chunks[Math.floor(address / chunkBytes)] as Packed;
  }

  #previous(address: number): number {
    return this.#chunkOf(address).fields.getFloat64((address % chunkBytes) - linkBytes, true);
  }

  #versionAt(address: number): Version {
    return versionAt(this.#chunkOf(address).fields, address % chunkBytes);
  }

  #hasKey(address: number, key: Key): boolean {
    return hasKey(this.#chunkOf(address), address % chunkBytes, key);
  }

  #noteAt(address: number, key: Key | null): Note {
    const note = noteAt(this.#chunkOf(address), address % chunkBytes, key);
    const large = note.value === undefined ? this.#largeValues.get(address) : undefined;
    if (large === undefined) return note;
    // A spread would give the note another hidden class, and deoptimize its readers.
    return { key: note.key, partition: note.partition, version: note.version, until: note.until, value: large };
  }
}
