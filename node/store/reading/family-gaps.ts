/** Ranges of a family's keys in which the table provably has no row, so that appends need not prove it for each key. */
import { LRUCache } from 'lru-cache';
import type { Key } from '../../../client/wire/messages/transaction.ts';
import { familyOf } from '../../../client/wire/placement/families.ts';

/** Only the digest also shows a row that has vanished without a trace. */
type Proof = 'digest' | 'neighbours';

const familiesMax = 4_096;
/** A family may grow in several places, as a queue does with its messages and their ids. */
const gapsPerFamilyMax = 4;

/** The range around an absent key. Both bounds are exclusive. */
export class Gap {
  readonly family: Key;
  readonly proof: Proof;
  after: Key;
  before: Key;
  readonly #key: Key;

  /** The gap begins as the whole family. Null for a key without one. */
  static of(key: Key, proof: Proof): Gap | null {
    const family = familyOf(key);
    return family === null ? null : new Gap(family, key, proof);
  }

  private constructor(family: Key, key: Key, proof: Proof) {
    this.family = family;
    this.proof = proof;
    this.after = family;
    this.before = `${family}\xff`;
    this.#key = key;
  }

  contains(key: Key): boolean {
    return this.after < key && key < this.before;
  }

  /** Narrows the gap, because the table has this key. */
  exclude(stored: Key): void {
    if (!this.contains(stored)) return;
    if (stored <= this.#key) this.after = stored;
    if (stored >= this.#key) this.before = stored;
  }
}

export class FamilyGaps {
  /** The most recent gap comes first. Null while there is none. */
  #byFamily: LRUCache<Key, readonly Gap[]> | null = null;

  around(key: Key): Gap | undefined {
    const family = familyOf(key);
    return family === null ? undefined : this.#byFamily?.get(family)?.find((gap) => gap.contains(key));
  }

  keep(gap: Gap | null): void {
    if (gap === null) return;
    this.#byFamily ??= new LRUCache({ maxSize: familiesMax, sizeCalculation: () => 1 });
    this.#byFamily.set(gap.family, [gap, ...(this.#byFamily.get(gap.family) ?? [])].slice(0, gapsPerFamilyMax));
  }

  clear(): void {
    this.#byFamily = null;
  }
}
