/**
 * A map and a set that live long while their entries come and go with each call.
 *
 * V8 gives such a `Map` a new table every few deletions, in the generation of the last one, which it leaves filled. Once a table is old,
 * all later ones are, and whatever was in any of them survives until the next full collection: nearly every request is copied twice and
 * promoted. So these move to a new `Map` now and then, whose tables die young.
 */

/** A move comes after so many writes, and `writesPerEntry` more for each entry that it has to copy. */
const writesMin = 256;
const writesPerEntry = 16;

export class TransientMap<K, V> {
  #map = new Map<K, V>();
  #writes = 0;
  /** Loops that are under way. They see changes as those over a `Map` do, so nothing moves meanwhile. */
  #loops = 0;

  get size(): number {
    return this.#map.size;
  }

  has(key: K): boolean {
    return this.#map.has(key);
  }

  get(key: K): V | undefined {
    return this.#map.get(key);
  }

  set(key: K, value: V): void {
    if (++this.#writes > writesMin + writesPerEntry * this.#map.size && this.#loops === 0) {
      this.#map = new Map(this.#map);
      this.#writes = 0;
    }
    this.#map.set(key, value);
  }

  delete(key: K): boolean {
    return this.#map.delete(key);
  }

  *values(): Generator<V, void> {
    for (const [, value] of this) yield value;
  }

  *[Symbol.iterator](): Generator<[K, V], void> {
    this.#loops++;
    try {
      yield* this.#map;
    } finally {
      this.#loops--;
    }
  }
}

export class TransientSet<T> {
  readonly #map = new TransientMap<T, T>();

  get size(): number {
    return this.#map.size;
  }

  has(item: T): boolean {
    return this.#map.has(item);
  }

  add(item: T): void {
    this.#map.set(item, item);
  }

  delete(item: T): boolean {
    return this.#map.delete(item);
  }

  [Symbol.iterator](): Iterator<T, void> {
    return this.#map.values();
  }
}
