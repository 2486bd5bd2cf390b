/**
 * Finds repeated values in bounded memory, by their hashes. If there are too many for one pass, each pass takes a range of the
 * hashes.
 */
import { xxh32 } from '../../wire/placement/xxh32.ts';

/** Eight bytes each. */
const hashesMax = 2 ** 24;
const hashEnd = 2 ** 53;

export const hashOf = (text: string): number => xxh32(text) * 2 ** 21 + (xxh32(`${text}\x01`) >>> 11);

export class RepeatedHashes {
  /** At most `repeatedMax`. */
  readonly repeated = new Set<number>();
  readonly #repeatedMax: number;
  readonly #capacity: number;
  #hashes: Float64Array;
  #length = 0;
  #from = 0;
  #to = hashEnd;

  constructor(repeatedMax: number, capacity = hashesMax) {
    this.#repeatedMax = repeatedMax;
    this.#capacity = capacity;
    this.#hashes = new Float64Array(Math.min(capacity, 1_024));
  }

  add(hash: number): void {
    if (this.#length === this.#hashes.length) this.#makeRoom();
    if (hash >= this.#from && hash < this.#to) this.#hashes[this.#length++] = hash;
  }

  endPass(): boolean {
    this.#sort();
    [this.#from, this.#to, this.#length] = [this.#to, hashEnd, 0];
    return this.#from < hashEnd && this.repeated.size < this.#repeatedMax;
  }

  #makeRoom(): void {
    if (this.#length < this.#capacity) {
      const grown = new Float64Array(Math.min(this.#capacity, 2 * this.#length));
      grown.set(this.#hashes);
      this.#hashes = grown;
      return;
    }
    this.#sort();
    const kept = Math.floor(0.75 * this.#capacity);
    if (this.#length > kept) [this.#to, this.#length] = [this.#hashes[kept] as number, kept];
  }

  /** Leaves each hash once. */
  #sort(): void {
    const sorted = this.#hashes.subarray(0, this.#length).sort();
    this.#length = 0;
    for (const hash of sorted) {
      if (hash !== this.#hashes[this.#length - 1]) this.#hashes[this.#length++] = hash;
      else if (this.repeated.size < this.#repeatedMax) this.repeated.add(hash);
    }
  }
}
