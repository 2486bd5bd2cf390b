/** The snapshot that one attempt of a transaction reads, if the transaction has the option `snapshot`. */
import type { Router } from '../connection/routing.ts';
import { isIndexKey } from '../formats/space-record.ts';
import { decodeParts } from '../keys/key-parts.ts';
import type { EncodedKey } from '../keys/keys.ts';
import { requireWithin, type SelectedTenant } from '../keys/tenant-selector.ts';
import { GetCall } from '../transaction/single.ts';
import { limits } from '../wire/limits.ts';
import type { Value, Version } from '../wire/messages/transaction.ts';
import { isFeatureKey } from '../wire/placement/feature-range.ts';
import { dueMsOf } from '../wire/values/expiry.ts';
import { presentLagMs } from './expired.ts';
import { HistoryHold, requestHold } from './history-hold.ts';
import { present, type Moment } from './instant.ts';
import type { Ask } from './page-call.ts';
import { readMany } from './read-many.ts';

/** An attempt that has read more keys cannot commit. */
const expiredKeysMax = limits.transactionKeysMax + limits.transactionRowsMax;

export class AttemptSnapshot {
  readonly moment: Moment;
  readonly #router: Router;
  readonly #hold: HistoryHold;
  /** Added to the client's monotonic time, it gives an upper bound on the nodes' time of day. */
  readonly #clockOffsetMs: number;
  /** The keys that may have expired before the function read them. */
  readonly #expired = new Set<EncodedKey>();

  static async open(router: Router, ask: Ask, tenant?: SelectedTenant): Promise<AttemptSnapshot> {
    const askedMs = router.nowMs();
    return new AttemptSnapshot(
      router,
      new HistoryHold(router, await requestHold(router, ask, present, tenant), tenant),
      askedMs,
    );
  }

  private constructor(router: Router, hold: HistoryHold, askedMs: number) {
    this.moment = hold.moment;
    this.#router = router;
    this.#hold = hold;
    this.#clockOffsetMs = router.wallMsAt(hold.moment.at) + presentLagMs - askedMs;
  }

  get hasExpiredKeys(): boolean {
    return this.#expired.size > 0;
  }

  /** Jobs and workflows read their own rows in order to change them, so the commit validates those reads. */
  requireReadable(from: EncodedKey, to = from): void {
    if (!isFeatureKey(from) || isIndexKey(from)) requireWithin(this.#hold.tenant, from, to);
  }

  /** Flat: version, value. An absent key gets the snapshot's timestamp, so that a commit detects any later write of it. */
  async read(ask: Ask, keys: readonly EncodedKey[]): Promise<(Version | Value)[]> {
    for (const key of keys) this.requireReadable(key);
    const found = await readMany(this.#router, ask, keys, this.moment);
    const absent = { version: this.moment.at, value: null };
    return keys.flatMap((key) => {
      const { version, value } = found.get(key) ?? absent;
      this.noteExpiry(key, dueMsOf(value, version) ?? 0);
      return [version, value];
    });
  }

  /** Call it for each key that the function sees. `dueMs` is 0 for a key without an expiry. */
  noteExpiry(key: EncodedKey, dueMs: number): void {
    if (dueMs === 0 || this.#expired.size >= expiredKeysMax) return;
    if (dueMs <= this.#router.nowMs() + this.#clockOffsetMs) this.#expired.add(key);
  }

  /**
   * A snapshot shows an expired key until it is deleted, but neither a writer's commit nor its error may depend on one. A read of
   * the present has the nodes delete such a key, so that the validation fails.
   */
  async deleteExpiredKeys(signal: AbortSignal): Promise<void> {
    const options = { signal, timeoutMs: limits.deadlineMsMax };
    const read = async (key: EncodedKey): Promise<void> =>
      new GetCall(this.#router, decodeParts(key), options, () => {}).begin();
    await Promise.all([...this.#expired].map(read));
  }

  close(): void {
    this.#hold.release();
  }
}
