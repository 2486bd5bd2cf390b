/**
 * One writer for a prefix (docs/formats.md).
 *
 * A writer creates an entry in `.writers/` and then lists the entries. Of two writers, at least one sees the other and
 * withdraws. This needs consistent listings but no conditional writes, which some stores ignore. Entries expire by the
 * store's clock.
 */
import { randomUUID } from 'node:crypto';
import { setTimeout as sleep } from 'node:timers/promises';
import type { Bucket, Listed } from './bucket.ts';
import { lockWriter, type LocalOptions, type Unlock } from './local-writers.ts';

const expiryMs = 15_000;
/** Shorter than the expiry, because the store's times are rounded to seconds and a request takes time to arrive. */
const validMs = 10_000;
const renewalMs = 4_000;
const pollMs = 1_000;
const releaseMs = 2_000;
/** Names the writer that took the lease last. */
const holderName = 'holder';

export class Lease {
  readonly #bucket: Bucket;
  readonly #prefix: string;
  readonly #signal: AbortSignal;
  readonly #onLost: () => void;
  readonly #local: LocalOptions;
  #unlock: Unlock | null = null;
  #id: string | undefined;
  /** The monotonic clock stands still while a machine is suspended, so the store's clock counts too. */
  #renewed = { localMs: -Infinity, storeMs: 0 };
  #renewing: Promise<void> | undefined;
  #timer: NodeJS.Timeout | undefined;

  /** `onLost` must abort the signal. */
  constructor(bucket: Bucket, prefix: string, signal: AbortSignal, onLost: () => void, local: LocalOptions) {
    this.#local = local;
    this.#bucket = bucket;
    this.#prefix = `${prefix}.writers/`;
    this.#signal = signal;
    this.#onLost = onLost;
  }

  /** Resolves to false if there is another writer. With `waits`, only if that one proves to be alive. */
  async take(waits: boolean): Promise<boolean> {
    const [seen, signal] = [new Map<string, number>(), this.#signal];
    for (const untilMs = performance.now() + 2 * expiryMs; performance.now() < untilMs;) {
      const live = (await this.#others()).filter(this.#isLive);
      if (live.length === 0 && (await this.#claim())) return true;
      if (live.some(({ name, modifiedMs }) => !waits || modifiedMs > (seen.get(name) ?? Infinity))) break;
      for (const { name, modifiedMs } of live) seen.set(name, modifiedMs);
      await sleep(Math.random() * pollMs, undefined, { signal });
    }
    return false;
  }

  /** Resolves when this writer may change the store. */
  readonly fence = async (): Promise<void> => {
    while (!this.#isValid) await this.#renew();
  };

  /** Call it after the signal is aborted. If it fails, the entry expires. */
  async release(): Promise<void> {
    clearInterval(this.#timer);
    const signal = AbortSignal.timeout(releaseMs);
    try {
      if (this.#isValid) await this.#delete(holderName, signal);
      if (this.#id !== undefined) await this.#delete(this.#id, signal);
    } catch {
      // The caller's result matters more.
    }
    await this.#unlock?.();
  }

  async #claim(): Promise<boolean> {
    // Without the right to delete, a writer would wait for its own entries.
    await this.#delete(randomUUID());
    // A new name each time, so that a late deletion of the last entry cannot remove this one.
    const id = (this.#id = randomUUID());
    await this.#unlock?.();
    this.#unlock = await lockWriter('new', id, this.#local);
    const began = this.#now();
    await this.#put(id);
    const others = await this.#others();
    if (others.some(this.#isLive)) return this.#delete(id).then(() => false);
    // The read only checks that right.
    await Promise.all([this.#put(holderName), this.#get(id), ...others.map(({ name }) => this.#delete(name))]);
    this.#renewed = began;
    // The next write repeats a failed renewal, and reports its error.
    this.#timer = setInterval(() => void this.#renew().catch(() => {}), renewalMs).unref();
    return true;
  }

  #renew(): Promise<void> {
    const renew = async (): Promise<void> => {
      const began = this.#now();
      await this.#put(this.#id as string).catch((error: Error) => {
        // MinIO limits the versions of an object. The next lease has a new name.
        if (error.message.includes('MaxVersionsExceeded')) this.#onLost();
        throw error;
      });
      if (!this.#isValid && (await this.#hasSuccessor())) this.#onLost();
      this.#signal.throwIfAborted();
      this.#renewed = began;
    };
    return (this.#renewing ??= renew().finally(() => (this.#renewing = undefined)));
  }

  /** A pause or an outage ends the lease only if another writer has come meanwhile. */
  async #hasSuccessor(): Promise<boolean> {
    if ((await this.#others()).some(this.#isLive)) return true;
    return (await this.#get(holderName)) !== this.#id;
  }

  #now(): { localMs: number; storeMs: number } {
    return { localMs: performance.now(), storeMs: this.#bucket.nowMs() };
  }

  get #isValid(): boolean {
    const [now, then] = [this.#now(), this.#renewed];
    return Math.max(now.localMs - then.localMs, now.storeMs - then.storeMs) < validMs;
  }

  readonly #isLive = ({ modifiedMs }: Listed): boolean => modifiedMs + expiryMs > this.#listedMs;
  #listedMs = 0;

  async #others(): Promise<Listed[]> {
    const beganMs = performance.now();
    const entries = await this.#bucket.list(this.#prefix, this.#signal);
    // An entry must not seem expired only because the listing was slow.
    this.#listedMs = this.#bucket.nowMs() - (performance.now() - beganMs);
    const others: Listed[] = [];
    for (const entry of entries.filter(({ name }) => name !== this.#id && name !== holderName)) {
      const unlock = await lockWriter('dead', entry.name, this.#local);
      if (unlock === null) others.push(entry);
      else await this.#delete(entry.name).finally(unlock);
    }
    return others;
  }

  async #get(name: string): Promise<string> {
    return (await this.#bucket.send('GET', this.#prefix + name, { signal: this.#signal })).body.toString();
  }

  #put(name: string): Promise<unknown> {
    return this.#bucket.send('PUT', this.#prefix + name, {
      body: Buffer.from(this.#id as string),
      signal: this.#signal,
    });
  }

  #delete(name: string, signal = this.#signal): Promise<unknown> {
    return this.#bucket.send('DELETE', this.#prefix + name, { signal });
  }
}
