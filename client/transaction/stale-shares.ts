/** For each space, the share of cached rows that other clients had changed by the time a transaction needed them. */
import { knobs } from '../wire/knobs.ts';
import type { EncodedKey } from '../keys/keys.ts';
import { spacePrefixOf } from '../wire/placement/space-prefix.ts';

/** A space is forgotten below this share, about 500 current rows after a single stale one. */
const shareMin = 1e-5;
/** Further spaces share one average. That bounds the memory, and keys that begin with an ID learn from each other. */
const spacesMax = 128;
const otherSpaces = '\xff';

export class StaleShares {
  readonly #shares = new Map<string, number>();

  get size(): number {
    return this.#shares.size;
  }

  of(key: EncodedKey): number {
    return this.#shares.size === 0 ? 0 : (this.#shares.get(this.#spaceOf(key)) ?? 0);
  }

  sample(key: EncodedKey, wasStale: boolean): void {
    if (!wasStale && this.#shares.size === 0) return;
    const space = this.#spaceOf(key);
    const before = this.#shares.get(space) ?? 0;
    const share = before + (Number(wasStale) - before) / knobs.cache.samples;
    if (share < shareMin) this.#shares.delete(space);
    else this.#shares.set(space, share);
  }

  #spaceOf(key: EncodedKey): string {
    const space = spacePrefixOf(key);
    return this.#shares.size < spacesMax || this.#shares.has(space) ? space : otherSpaces;
  }
}
