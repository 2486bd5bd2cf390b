/**
 * What this client last learned of values, from what its reads and transactions were told and from what it wrote itself.
 *
 * A transaction looks here before it asks a node. All that it has read is checked when it commits, so what is out of date here
 * costs an attempt and is never believed, and what is not saves a round trip. (Optimistic concurrency control with caches at the
 * clients: Adya, Gruber, Liskov and Maheshwari, SIGMOD 1995. Nobody is told here that something has changed: the answer that turns a
 * commit down brings the present values along.)
 *
 * Of a key that others write, too, what is kept here is mostly out of date. So a key that has misled a transaction is doubted: it is
 * asked for until it was found unchanged several times. A large space would have to mislead with each of its keys, so the cache also
 * estimates for each space how likely a row is to be stale.
 */
import { knobs } from '../wire/knobs.ts';
import { LRUCache } from 'lru-cache';
import { Buffer } from 'node:buffer';
import type { EncodedKey } from '../keys/keys.ts';
import { hasExpiry } from '../wire/values/expiry.ts';
import type { Value, Version } from '../wire/messages/transaction.ts';
import { spacePrefixOf } from '../wire/placement/space-prefix.ts';

/** Older than this, a value is rather asked for: functions had better not run on what was true long ago, even if they will run again. */
const ageMsMax = 60_000;
/** What an entry takes beside its key and value, about. */
const entryOverheadBytes = 200;
/** A `Map` of V8 ends at 2^24 entries: it throws at the next one. */
const entriesBound = 16_000_000;

export interface Cached {
  readonly version: Version;
  readonly value: Uint8Array;
}

interface Entry {
  version: Version;
  value: Uint8Array | string;
  /** It may have another value by now, or it is not known which it has. */
  isOver: boolean;
  learnedAtMs: number;
  penalty: number;
}

const nothing = new Uint8Array(0);

export class Cache {
  readonly #entries: LRUCache<EncodedKey, Entry> | null;
  readonly #nowMs: () => number;
  readonly #staleShares = new StaleShares();

  /** `bytesMax`: of keys and values, about; 0: nothing is kept. Times are monotonic. */
  constructor(bytesMax: number, nowMs: () => number) {
    this.#entries = bytesMax === 0 ? null : new LRUCache({
      maxSize: Math.min(bytesMax, entriesBound * entryOverheadBytes),
      sizeCalculation: ({ value }, key) => entryOverheadBytes + key.length + value.length,
    });
    this.#nowMs = nowMs;
  }

  /** What is known of the key, if it can be counted on. */
  find(key: EncodedKey): Cached | undefined {
    const entry = this.#entries?.get(key);
    if (entry === undefined || !this.#isUsable(entry)) return undefined;
    const { version, value } = entry;
    return { version, value: typeof value === 'string' ? Buffer.from(value, 'latin1') : value };
  }

  #isUsable({ isOver, penalty, learnedAtMs }: Entry): boolean {
    return !isOver && penalty === 0 && this.#nowMs() - learnedAtMs <= ageMsMax;
  }

  /** The estimated probability that a result of `find` is stale. */
  riskOf(key: EncodedKey): number {
    return this.#staleShares.of(key);
  }

  /** A transaction uses the cached row despite a risk. The row counts as current unless `misled` follows. */
  risked(key: EncodedKey): void {
    this.#staleShares.sample(key, false);
  }

  /** A transaction has read this version from a node, which shows whether the cache would have been right. Call it before `learn`. */
  compare(key: EncodedKey, version: Version): void {
    const known = this.#staleShares.size === 0 ? undefined : this.#entries?.peek(key);
    if (known === undefined || !this.#isUsable(known)) return;
    if (known.version < version) return this.misled(key, known.version);
    this.#staleShares.sample(key, false);
  }

  /** It has this value since that version, or had a moment ago. Nothing is kept of an absent key, nor of one that may run out. */
  learn(key: EncodedKey, version: Version, value: Value): void {
    if (this.#entries === null) return;
    const known = this.#entries.peek(key);
    if (known !== undefined && known.version > version) return;
    if (value === null || hasExpiry(value)) return this.forget(key);
    const penalty = known === undefined ? 0 : Math.max(0, known.penalty - Number(known.version === version));
    const learnedAtMs = this.#nowMs();
    const copy = detached(value);
    if (known?.value.length !== value.length) {
      return void this.#entries.set(key, { version, value: copy, isOver: false, learnedAtMs, penalty });
    }
    // Where the size is the same, `set` would change the order of use alone, which `find` keeps.
    known.version = version;
    // An unchanged row keeps its old string, so that the new one dies young.
    if (known.value !== copy) known.value = copy;
    known.isOver = false;
    known.learnedAtMs = learnedAtMs;
    known.penalty = penalty;
  }

  /** As `learn`, but only for a key that is cached already. */
  refresh(key: EncodedKey, version: Version, value: Value): void {
    if (this.#entries?.has(key) === true) this.learn(key, version, value);
  }

  /** It may have another value by now. */
  forget(key: EncodedKey): void {
    const entry = this.#entries?.peek(key);
    if (entry !== undefined) entry.isOver = true;
  }

  /** The cached version `found` was stale. */
  misled(key: EncodedKey, found: Version): void {
    const version = this.#entries?.peek(key)?.version ?? 0;
    // If a newer version has arrived since, the transaction lost a race, and would have lost it without the cache too.
    if (version <= found) this.#staleShares.sample(key, true);
    this.#entries?.set(key, { version, value: nothing, isOver: true, learnedAtMs: 0, penalty: knobs.cache.penalty });
  }

  clear(): void {
    this.#entries?.clear();
  }
}

/**
 * A view would keep its whole frame alive, and a copy from Node's pool the 64 KiB around it. A buffer of its own is slow to allocate.
 * So a value is kept as a Latin-1 string, unless it has its memory to itself already.
 */
function detached(value: Uint8Array): Uint8Array | string {
  const { buffer, byteOffset, byteLength } = value;
  if (byteLength === buffer.byteLength) return value;
  return (value instanceof Buffer ? value : Buffer.from(buffer, byteOffset, byteLength)).toString('latin1');
}

/** A space is forgotten below this share, about 500 current rows after a single stale one. */
const shareMin = 1e-5;
/** Further spaces share one average. That bounds the memory, and keys that begin with an ID learn from each other. */
const spacesMax = 128;
const otherSpaces = '\xff';

/** For each space, the share of cached rows that other clients had changed by the time a transaction needed them. */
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
