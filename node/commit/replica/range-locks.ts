/**
 * Validates and locks the ranges that transactions have listed, like the keys that they have read.
 *
 * A list was complete up to its read timestamp. A later write into the range that committed first shares a replica with
 * the majority that votes now, and that replica has its lock or its change. A write that comes afterwards conflicts
 * with the range lock or the read watermark.
 */
import { contains, type KeyRange } from '../../../client/wire/placement/key-range.ts';
import { Vote } from '../../../client/wire/messages/messages.ts';
import type { Key } from '../../../client/wire/messages/transaction.ts';
import type { Topology } from '../../membership/topology.ts';
import { hasChanged, newAllowance, type Allowance, type Source } from '../../store/history/pages.ts';
import type { SyncState } from '../../store/sync-state.ts';
import type { ListedRange, ParsedBody } from '../body.ts';
import type { Objection } from './ledger-types.ts';
import type { TxnRecord } from './record.ts';

export interface Writer {
  readonly key: Key;
  readonly holder: TxnRecord;
}

export type StaleCheck = (range: ListedRange, allowance: Allowance) => boolean;

interface Votes {
  readonly undecided: ReadonlySet<TxnRecord>;
  readonly locks: { holderOf(key: Key, exclusive: boolean): TxnRecord | null };
  parse(body: Uint8Array): ParsedBody;
}

/** A lock may be held for hours while a majority of another group is down. */
const waitingMax = 10_000;

export class RangeLocks {
  readonly #ranges = new Map<TxnRecord, { readonly ranges: readonly KeyRange[]; readonly waiting: (() => void)[] }>();
  readonly #votes: Votes;
  readonly #isStale: StaleCheck;

  constructor(votes: Votes, isStale: StaleCheck) {
    this.#votes = votes;
    this.#isStale = isStale;
  }

  get size(): number {
    return this.#ranges.size;
  }

  objection(ranges: readonly ListedRange[]): Objection | null {
    if (ranges.length === 0) return null;
    const allowance = newAllowance();
    for (const range of ranges) {
      const [writer] = writersIn(this.#votes, range, Number.POSITIVE_INFINITY);
      if (writer !== undefined) return { vote: Vote.conflict, ...writer };
      if (this.#isStale(range, allowance)) return { vote: Vote.stale, key: null, version: 0 };
    }
    return null;
  }

  lock(holder: TxnRecord, ranges: readonly KeyRange[]): void {
    if (ranges.length > 0) this.#ranges.set(holder, { ranges, waiting: [] });
  }

  get isEmpty(): boolean {
    return this.#ranges.size === 0;
  }

  /** False if too many actions are waiting already. */
  whenReleased(holder: TxnRecord, action: () => void): boolean {
    const waiting = this.#ranges.get(holder)?.waiting;
    return waiting !== undefined && waiting.length < waitingMax && waiting.push(action) > 0;
  }

  /** Appends the actions that waited for the lock to `ready`. */
  release(holder: TxnRecord, ready: (() => void)[]): void {
    if (this.isEmpty) return;
    ready.push(...(this.#ranges.get(holder)?.waiting ?? []));
    this.#ranges.delete(holder);
  }

  /** The transaction whose range lock prevents writes to this key, if any. */
  holderOf(key: Key, partition: number): TxnRecord | null {
    if (this.#ranges.size === 0) return null;
    for (const [holder, { ranges }] of this.#ranges)
      if (ranges.some((range) => contains(range, key, partition))) return holder;
    return null;
  }
}

/**
 * The transactions that hold a write lock in the range with a vote at or below the timestamp, each with one such key.
 */
export function writersIn(votes: Votes, range: KeyRange, timestamp: number): Writer[] {
  const writers: Writer[] = [];
  for (const holder of votes.undecided) {
    if (holder.timestamp > timestamp) continue;
    const { writeKeys, writePartitions } = votes.parse(holder.body as Uint8Array);
    const key = writeKeys.find(
      (each, i) => contains(range, each, writePartitions[i] as number) && votes.locks.holderOf(each, false) === holder,
    );
    if (key !== undefined) writers.push({ key, holder });
  }
  return writers;
}

/** Whether the range may have changed since it was listed, in the partitions for which this replica's vote counts. */
export function mayHaveChanged(
  store: Source,
  topology: Pick<Topology, 'isMine'>,
  syncState: Pick<SyncState, 'isInSync'>,
  range: ListedRange,
  allowance?: Allowance,
): boolean {
  const counts = (partition: number): boolean => topology.isMine(partition) && syncState.isInSync(partition);
  if (!somePartition(range, counts)) return false;
  const { past } = store;
  if (hasChanged(store, range, range.at, allowance) || !past.isIndexed) return true;
  if (past.unindexed.size === 0 && past.history.allReadableFrom <= range.at) return false;
  return somePartition(
    range,
    (each) => counts(each) && (past.unindexed.has(each) || past.history.readableFrom(each) > range.at),
  );
}

function somePartition({ first, end }: KeyRange, holds: (partition: number) => boolean): boolean {
  for (let partition = first; partition < end; partition++) if (holds(partition)) return true;
  return false;
}
