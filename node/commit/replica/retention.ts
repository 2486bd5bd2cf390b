/**
 * Outcomes kept after their transactions are forgotten, so that a client that lost its coordinator can still learn what
 * became of its transaction.
 *
 * Only commits are kept: a transaction that is finished and not among the commits of its home group was aborted, or
 * never began. Numbers of one incarnation of a coordinator are dense, so commits lie in chunks of timestamps indexed by number:
 * eight bytes each, whatever the rate. A chunk expires as a whole, some time after its last addition; below the
 * expired ones the absence of a commit says nothing any more. Commits may still be added there: sessions use their numbers
 * at their own pace.
 */
import { ABORT, UNDECIDED, type Decision, type TxnId } from '../../../client/wire/messages/transaction.ts';
import { invariant } from '../../invariant.ts';

const numbersPerChunk = 256;

interface Chunk {
  readonly timestamps: Float64Array;
  touchedAtMs: number;
  dirty: boolean;
}

interface RetainedHistory {
  readonly chunks: Map<number, Chunk>;
  /** Of numbers below this one a commit may have been forgotten. */
  expiredBelow: number;
  dirty: boolean;
}

export class RetainedOutcomes {
  readonly #histories = new Map<string, RetainedHistory>();
  readonly #retentionMs: number;
  readonly #removed: string[] = [];
  #latest: { readonly id: TxnId; readonly history: RetainedHistory } | null = null;

  constructor(retentionMs: number) {
    this.#retentionMs = retentionMs;
  }

  add(id: TxnId, timestamp: number, nowMs: number): void {
    this.#addTo(this.#historyFor(id), id, id.number, timestamp, nowMs);
  }

  /** Adds the other members of a batch. Each commits `step` after the one before it. */
  addMembers(batch: TxnId, numbers: readonly number[], timestamp: number, step: number, nowMs: number): void {
    const history = this.#historyFor(batch);
    numbers.forEach((number, i) => this.#addTo(history, batch, number, timestamp + i * step, nowMs));
  }

  #addTo(history: RetainedHistory, id: TxnId, number: number, timestamp: number, nowMs: number): void {
    const index = Math.floor(number / numbersPerChunk);
    let chunk = history.chunks.get(index);
    if (chunk === undefined) {
      history.chunks.set(index, (chunk = { timestamps: new Float64Array(numbersPerChunk), touchedAtMs: nowMs, dirty: true }));
    }
    const known = chunk.timestamps[number % numbersPerChunk] as number;
    invariant(known === 0 || known === timestamp, 'an outcome that is changed', id, known, timestamp);
    chunk.timestamps[number % numbersPerChunk] = timestamp;
    chunk.touchedAtMs = nowMs;
    chunk.dirty = true;
  }

  /** For a finished transaction: its commit timestamp, ABORT as far as this replica knows, or UNDECIDED where it has forgotten. */
  find(id: TxnId): Decision {
    const history = this.#histories.get(`${id.node}:${id.incarnation}`);
    if (history === undefined) return ABORT;
    const timestamp = history.chunks.get(Math.floor(id.number / numbersPerChunk))?.timestamps[id.number % numbersPerChunk] ?? 0;
    if (timestamp !== 0) return timestamp;
    return id.number < history.expiredBelow ? UNDECIDED : ABORT;
  }

  expire(nowMs: number): void {
    for (const [name, history] of this.#histories) {
      for (const [index, chunk] of history.chunks) {
        if (nowMs - chunk.touchedAtMs < this.#retentionMs) continue;
        history.chunks.delete(index);
        this.#removed.push(`chunk/${name}/${index}`);
        history.expiredBelow = Math.max(history.expiredBelow, (index + 1) * numbersPerChunk);
        history.dirty = true;
      }
    }
  }

  /** When the last outcome was added to what has been kept for longest; null if there is nothing. */
  get oldestAtMs(): number | null {
    let oldest: number | null = null;
    for (const { chunks } of this.#histories.values()) {
      for (const { touchedAtMs } of chunks.values()) oldest = Math.min(oldest ?? touchedAtMs, touchedAtMs);
    }
    return oldest;
  }

  /** What changed since the last call, as table puts. In this order: a chunk must not be gone while it counts as kept. */
  persist(): [suffix: string, value: Buffer | null][] {
    const expired: [string, Buffer][] = [];
    const chunks: [string, Buffer][] = [];
    for (const [name, history] of this.#histories) {
      if (history.dirty) expired.push([`expired/${name}`, Buffer.from(String(history.expiredBelow))]);
      history.dirty = false;
      for (const [index, chunk] of history.chunks) {
        if (chunk.dirty) chunks.push([`chunk/${name}/${index}`, Buffer.from(chunk.timestamps.slice().buffer)]);
        chunk.dirty = false;
      }
    }
    const removed = this.#removed.splice(0).map((suffix): [string, null] => [suffix, null]);
    return [...expired, ...removed, ...chunks];
  }

  /** Takes back one of the puts of `persist`. Returns false if it is none. */
  restore(suffix: string, value: Buffer, nowMs: number): boolean {
    const [kind, name, index] = suffix.split('/');
    if (kind === 'chunk' && name !== undefined && index !== undefined) {
      const timestamps = new Float64Array(numbersPerChunk);
      value.copy(Buffer.from(timestamps.buffer));
      this.#historyOf(name).chunks.set(Number(index), { timestamps, touchedAtMs: nowMs, dirty: false });
      return true;
    }
    if (kind === 'expired' && name !== undefined) {
      this.#historyOf(name).expiredBelow = Number(value.toString());
      return true;
    }
    return false;
  }

  /** Consecutive commits mostly have one coordinator, whose name then need not be built and hashed again. */
  #historyFor(id: TxnId): RetainedHistory {
    if (this.#latest?.id.node !== id.node || this.#latest.id.incarnation !== id.incarnation) {
      this.#latest = { id, history: this.#historyOf(`${id.node}:${id.incarnation}`) };
    }
    return this.#latest.history;
  }

  #historyOf(name: string): RetainedHistory {
    let history = this.#histories.get(name);
    if (history === undefined) this.#histories.set(name, (history = { chunks: new Map(), expiredBelow: 0, dirty: false }));
    return history;
  }
}
