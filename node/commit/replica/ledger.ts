/**
 * A replica's memory of transactions: the fold of its journal.
 *
 * Whatever a replica must not forget is said as a journal record, and `enter` is the one way to say it: it applies the
 * record to memory and queues it for the disk. A restart applies the same records through the same function, so what
 * was true before a crash is true after it: votes, promises, acceptances, outcomes, locks and read watermarks.
 *
 * Forgetting: a coordinator tells its watermark (all its numbers below are decided) and the exceptions (decided, but some
 * replica has not acknowledged it yet). Everything below the watermark that is no exception is *finished*: no replica
 * can be undecided about it, so its record may go, and no message about it may ever change anything again.
 *
 * Transactions that a coordinator commits as one batch share one record. While it is undecided it is found under the number of each of
 * them, then until that is finished; it lives by the number of the batch, which is the highest of them.
 */
import { isHoldKey } from '../../../client/wire/placement/hold-range.ts';
import { isReserved } from '../../../client/wire/placement/reserved-keys.ts';
import { Vote } from '../../../client/wire/messages/messages.ts';
import { ABORT, UNDECIDED, type Decision, type Key, type TxnId } from '../../../client/wire/messages/transaction.ts';
import type { Views } from '../../membership/topology.ts';
import { invariant } from '../../invariant.ts';
import type { HoldIndex } from '../../store/hold-index.ts';
import { Kind, type JournalRecord } from '../../store/records.ts';
import type { JournalOwner } from '../../store/store.ts';
import { dropParse, isOrdered, lastVersion, parseBody, versionOfWrite, type ParsedBody } from '../body.ts';
import type { HybridClock } from '../clock.ts';
import { groupsInSync, type OnlyIn } from '../partial-vote.ts';
import { CoordinatorHistories, type CoordinatorHistory } from './coordinator-histories.ts';
import { DecidedBodies } from './decided-bodies.ts';
import type { LedgerOptions, LedgerStore, Objection } from './ledger-types.ts';
import { LockTable } from './locks.ts';
import { RangeLocks } from './range-locks.ts';
import { assertMayEnter } from './entry-assertions.ts';
import {
  accept, isAboutTransaction, journalOf, newRecord, promise, readAccepted, readBallot, readOutcome, readPrepared, transitions, vote,
  type OwnVote, type TransactionRecord, type TxnRecord,
} from './record.ts';
import { isOverflowed, isOverflowedVote } from './overflowed-timestamps.ts';
import { ReadWatermarks } from './read-watermarks.ts';
import { RetainedOutcomes } from './retention.ts';
import { HeuristicOutcomes } from './heuristic-outcomes.ts';

export type { LedgerStore };

export class Ledger implements JournalOwner {
  readonly locks = new LockTable<TxnRecord>();
  /** Records with an OK vote of ours and no outcome: they hold locks, and somebody must decide them. */
  readonly undecided = new Set<TxnRecord>();
  readonly histories = new CoordinatorHistories();
  readonly heuristicOutcomes = new HeuristicOutcomes();
  readonly #topology: Views;
  readonly #store: LedgerStore;
  readonly #clock: HybridClock;
  readonly #nowMs: () => number;
  readonly #retained: RetainedOutcomes;
  readonly #decidedBodies: DecidedBodies | null;
  readonly readWatermarks: ReadWatermarks;
  readonly rangeLocks: RangeLocks;

  constructor({ topology, store, clock, nowMs, outcomeRetentionMs, keepsBodies = false, isStale = () => true }: LedgerOptions) {
    this.#topology = topology;
    this.#store = store;
    this.#clock = clock;
    this.#nowMs = nowMs;
    this.#decidedBodies = keepsBodies ? null : new DecidedBodies(this.histories, nowMs);
    this.rangeLocks = new RangeLocks(this, isStale);
    this.#retained = new RetainedOutcomes(outcomeRetentionMs);
    this.readWatermarks = new ReadWatermarks(topology.present.view.partitions);
  }

  get heldKeys(): HoldIndex {
    return this.#store.versions.holds;
  }

  /** Applies a record to memory and queues it for the journal. Whoever tells others of it does so in `store.whenDurable`. */
  enter(record: JournalRecord): void {
    if (isAboutTransaction(record)) assertMayEnter(this, this.#topology, record);
    this.#store.append(record);
    this.#apply(record);
  }

  /** The same, but memory changes only when the disk has, which may take a while: for what lets records be dropped. */
  enterDurably(record: JournalRecord): void {
    this.#store.append(record);
    this.#store.alongWithNext(() => this.#apply(record));
  }

  replay(record: JournalRecord): void {
    if (isOverflowedVote(record)) return;
    if (record[0] === Kind.ceiling) this.readWatermarks.raiseToCeiling(record[1]);
    this.#apply(record);
  }

  /** The transaction's record, or that of the batch that it is part of. */
  find(id: TxnId): TxnRecord | undefined {
    return this.histories.find(id.node, id.incarnation)?.records.get(id.number);
  }

  /** Has this replica voted OK on it, under this name, and not heard what became of it? */
  holds(id: TxnId): boolean {
    const record = this.find(id);
    return record?.state === 'prepared' && record.id.number === id.number;
  }

  /**
   * Can nothing about this transaction change any more, here or anywhere? What is part of a batch is finished when that is: its
   * own number may lie below the watermark long before.
   */
  isFinished(id: TxnId): boolean {
    return this.histories.isFinished(this.find(id)?.id ?? id);
  }

  /** A finished transaction's commit timestamp, ABORT as far as this replica knows, or UNDECIDED where that has been forgotten. */
  outcomeOfFinished(id: TxnId): Decision {
    const outcome = this.#retained.find(id);
    return outcome === ABORT && this.#isForeign(id) ? UNDECIDED : outcome;
  }

  /**
   * Did this node lose its data since the transaction began, so that it does not know what it said about it? Then it gives no
   * vote, no promise and no acceptance, for these might contradict the forgotten ones. Where it has a record, the transaction
   * began later.
   */
  hasForgotten(id: TxnId): boolean {
    return this.#isForeign(id) && this.find(id) === undefined;
  }

  /** It may be a transaction from before this node lost its data. */
  #isForeign(id: TxnId): boolean {
    const { self } = this.#topology;
    const { rebornAt } = this.#store.ownIdentity.current;
    if (rebornAt === 0) return false;
    return id.node === self ? id.incarnation < rebornAt : this.histories.identities.isBeforeMemoryHorizon(id);
  }

  parse(body: Uint8Array): ParsedBody {
    return parseBody(body, this.#topology.partitionOf);
  }

  readWatermark(partition: number): number {
    return this.readWatermarks.of(partition);
  }

  /** Why this replica can't vote OK, or null if it can: the newer version held, or who is in the way. */
  objection(body: ParsedBody): Objection | null {
    for (let i = 0; i < body.readKeys.length; i++) {
      if (!this.#topology.present.isMine(body.readPartitions[i] as number)) continue;
      const key = body.readKeys[i] as Key;
      const holder = this.locks.holderOf(key, false);
      if (holder !== null) return { vote: Vote.conflict, key, holder };
      const version = this.#store.versions.newerThan(body.readPartitions[i] as number, key, body.readVersions[i] as number);
      if (version > 0 && this.validates(body.readPartitions[i] as number)) return { vote: Vote.stale, key, version };
    }
    for (let i = 0; i < body.writeKeys.length; i++) {
      if (!this.#topology.present.isMine(body.writePartitions[i] as number)) continue;
      const key = body.writeKeys[i] as Key;
      const holder = this.locks.holderOf(key, true) ?? this.rangeLocks.holderOf(key, body.writePartitions[i] as number);
      if (holder !== null) return { vote: Vote.conflict, key, holder };
    }
    return this.rangeLocks.objection(body.ranges);
  }

  /** The rows of an out-of-sync partition may be outdated, so they are no reason to refuse a transaction. */
  validates(partition: number): boolean {
    return this.#topology.present.isMine(partition) && this.#store.syncState.isInSync(partition);
  }

  /** The groups in which this replica may vote OK on the transaction. */
  votingGroups({ partitions, readKeys, writeKeys, ranges }: ParsedBody): OnlyIn {
    if (this.#store.syncState.isLoading && (ranges.length > 0 || !readKeys.concat(writeKeys).every(isReserved))) return [];
    return groupsInSync(partitions, this.#topology.present, this.#store.syncState);
  }

  /**
   * The least timestamp from `proposed` on that is above every version, collected ones too, and read watermark the transaction
   * must follow here.
   */
  timestampFor(body: ParsedBody, proposed: number): number {
    const { present } = this.#topology;
    let timestamp = proposed;
    for (const i of body.onlyRead) {
      const partition = body.readPartitions[i] as number;
      if (present.isMine(partition)) timestamp = Math.max(timestamp, this.latestVersion(partition, body.readKeys[i] as Key) + 1);
    }
    for (let i = 0; i < body.writeKeys.length; i++) {
      const partition = body.writePartitions[i] as number;
      if (!present.isMine(partition)) continue;
      timestamp = Math.max(timestamp, this.latestVersion(partition, body.writeKeys[i] as Key) + 1, this.readWatermark(partition) + 1);
      timestamp = Math.max(timestamp, this.heldKeys.releasedAt(partition) + 1);
    }
    // Those who answered the list have its instant on their clocks, and one of them votes: a client's word need not be taken.
    for (const { at } of body.ranges) timestamp = Math.max(timestamp, Math.min(at, this.#clock.last) + 1);
    return timestamp;
  }

  /** Of a key that is absent, the newest that it may have had. */
  latestVersion(partition: number, key: Key): number {
    return this.#store.head(key)?.version ?? this.#store.versions.tombstones.collected(partition);
  }

  /** From now on this replica votes for no write to the partition at or below the timestamp. */
  raiseReadWatermark(partition: number, timestamp: number): void {
    this.readWatermarks.raise(partition, timestamp);
  }

  /** Partitions in which writes that this replica voted for, at or below the timestamp, may still be committed. */
  undecidedUpTo(timestamp: number): Set<number> {
    const partitions = new Set<number>();
    for (const record of this.undecided) {
      if (record.timestamp <= timestamp) {
        for (const partition of this.parse(record.body as Uint8Array).writePartitions) partitions.add(partition);
      }
    }
    return partitions;
  }

  /** Records that must outlive the journal's segments before this one. */
  carry(beforeSegment: number): JournalRecord[] {
    const carried: JournalRecord[] = [];
    for (const history of this.histories) {
      for (const record of history.records.values()) {
        if (record.segment >= beforeSegment) continue;
        carried.push(...journalOf(record));
        record.segment = this.#store.segment;
      }
    }
    return carried;
  }

  persist(): [suffix: string, value: Buffer | null][] {
    this.#retained.expire(this.#nowMs());
    return [
      ...this.#retained.persist(), ...this.histories.persist(), ...this.heuristicOutcomes.persist(),
      ['clock', Buffer.from(String(this.#clock.last))], ...this.readWatermarks.persist(),
    ];
  }

  /** Takes back what `persist` gave, before the replay. */
  restore(suffix: string, value: Buffer): void {
    if (suffix === 'clock') return isOverflowed(Number(String(value))) ? undefined : this.#clock.observe(Number(String(value)));
    const isKnown = [this.readWatermarks, this.histories, this.heuristicOutcomes].some((part) => part.restore(suffix, value));
    invariant(isKnown || this.#retained.restore(suffix, value, this.#nowMs()), 'unknown state in the store', suffix);
  }

  /** For how long the oldest outcomes of finished transactions have been kept; 0 if there are none. */
  get outcomesKeptMs(): number {
    const now = this.#nowMs();
    return now - (this.#retained.oldestAtMs ?? now);
  }

  get recordCount(): number {
    let count = 0;
    for (const history of this.histories) count += history.records.size;
    return count;
  }

  #apply(record: JournalRecord): void {
    switch (record[0]) {
      case Kind.marks: {
        const [, node, incarnation, watermark, exceptions] = record;
        return this.#applyMarks(node, incarnation, watermark, exceptions);
      }
      case Kind.floor: {
        const [, node, storeId, incarnation, rebornAt = 0, nonce = 0] = record;
        return this.histories.learnIdentity(node, { storeId, incarnation, rebornAt, nonce });
      }
      case Kind.closed: {
        const [, node, incarnation] = record;
        return this.#close(node, incarnation);
      }
      case Kind.settled: {
        const [, node, incarnation, number, decision, atMs, by] = record;
        return this.heuristicOutcomes.add({ id: { node, incarnation, number }, decision, atMs, node: by });
      }
      case Kind.ceiling:
        return void (this.readWatermarks.ceiling = Math.max(this.readWatermarks.ceiling, record[1]));
      default:
        if (isAboutTransaction(record)) this.#applyToTransaction(record);
    }
  }

  #applyToTransaction(record: TransactionRecord): void {
    const [kind, node, incarnation, number] = record;
    const id = { node, incarnation, number };
    const txn = this.#recordOf(id);
    if (txn === null) return; // a finished transaction: all it did here is in the table
    if (record[0] === Kind.outcome) txn.isOrdered ||= readOutcome(record).isOrdered;
    const next = transitions[txn.state][kind];
    if (next === null) {
      if (record[0] !== Kind.outcome) return;
      const { decision, others } = readOutcome(record);
      invariant(txn.outcome === decision, 'decided twice', id, txn.outcome, decision);
      // The first outcome named no members, for the vote did. The vote's segment has gone since, and this one was journalled instead.
      return this.#indexMembers(txn, others);
    }
    txn.state = next;
    switch (record[0]) {
      case Kind.prepared:
        return this.#prepare(txn, readPrepared(record));
      case Kind.promised:
        return promise(txn, readBallot(record));
      case Kind.accepted:
        return accept(txn, readAccepted(record));
      case Kind.outcome: {
        const { decision, body, others } = readOutcome(record);
        if (txn.body !== null) this.#decidedBodies?.makeRoomFor(txn.body);
        this.#decide(txn, decision, txn.body ?? body);
        return this.#indexMembers(txn, others);
      }
      default:
    }
  }

  #prepare(txn: TxnRecord, ownVote: OwnVote): void {
    vote(txn, ownVote);
    const body = this.parse(ownVote.body);
    this.#clock.observe(lastVersion(body, ownVote.timestamp));
    txn.isOrdered = isOrdered(body);
    this.#indexMembers(txn, body.others);
    this.#lock(txn, body);
  }

  #close(node: string, incarnation: number): void {
    for (const history of this.histories.close(node, incarnation)) {
      for (const { id, state } of history.records.values()) invariant(state !== 'prepared', 'a vote undecided in a closed incarnation', id);
      this.#forget(history, () => true);
    }
  }

  /** From now on the members are found by the record of their batch; those that are finished only as long as it is undecided. */
  #indexMembers(batch: TxnRecord, others: readonly number[]): void {
    if (batch.others.length === 0) batch.others = others;
    if (batch.others.length === 0) return;
    const history = this.histories.of(batch.id.node, batch.id.incarnation);
    for (const number of batch.others) {
      const known = history.records.get(number);
      if (batch.outcome === UNDECIDED || !history.isFinished(number)) {
        if (known === undefined) history.records.set(number, batch);
      } else if (known === batch) history.records.delete(number);
    }
  }

  /** Null for a transaction that is finished: its record is gone and must not come back. */
  #recordOf(id: TxnId): TxnRecord | null {
    const history = this.histories.of(id.node, id.incarnation);
    const known = history.records.get(id.number);
    if (known !== undefined) return known;
    if (this.histories.isFinished(id)) return null;
    const record = newRecord(id, this.#store.segment, this.#nowMs());
    history.records.set(id.number, record);
    return record;
  }

  #lock(txn: TxnRecord, body: ParsedBody): void {
    this.undecided.add(txn);
    if (!this.#topology.knows(txn.epoch)) return; // It is replayed, and its outcome follows: else its view would be needed still.
    this.rangeLocks.lock(txn, body.ranges);
    const began = this.#topology.at(txn.epoch);
    for (const i of body.onlyRead) {
      if (began.isMine(body.readPartitions[i] as number)) this.locks.lockShared(body.readKeys[i] as Key, txn);
    }
    for (let i = 0; i < body.writeKeys.length; i++) {
      if (began.isMine(body.writePartitions[i] as number)) this.locks.lockExclusive(body.writeKeys[i] as Key, txn);
      const row = isHoldKey(body.writeKeys[i] as Key) && began.isMine(body.writePartitions[i] as number) ? body.writeValues[i] : null;
      if (row) this.heldKeys.voted(txn, body.writePartitions[i] as number, body.writeKeys[i] as Key, row);
    }
  }

  #unlock(txn: TxnRecord, body: ParsedBody): void {
    invariant(this.undecided.delete(txn), 'locks released that are not held', txn.id);
    const ready: (() => void)[] = [];
    for (const key of body.writeKeys) if (isHoldKey(key)) this.heldKeys.decided(txn, key);
    this.rangeLocks.release(txn, ready);
    for (const i of body.onlyRead) this.locks.release(body.readKeys[i] as Key, txn, ready);
    for (const key of body.writeKeys) this.locks.release(key, txn, ready);
    for (const action of ready) action();
  }

  #decide(txn: TxnRecord, decision: Decision, body: Uint8Array | null): void {
    txn.outcome = decision;
    if (body === null) return;
    const parsed = this.parse(body);
    txn.isOrdered = isOrdered(parsed);
    this.#indexMembers(txn, parsed.others);
    if (decision !== ABORT) this.#install(txn.id, parsed, decision);
    if (txn.timestamp !== 0) this.#unlock(txn, parsed);
    dropParse(body);
    this.heldKeys.wake();
  }

  #install(id: TxnId, body: ParsedBody, timestamp: number): void {
    const origin = body.dueMs === 0 ? 'commit' : 'expiry';
    const last = lastVersion(body, timestamp);
    this.#clock.observe(last);
    for (let i = 0; i < body.writeKeys.length; i++) {
      const partition = body.writePartitions[i] as number;
      if (this.#topology.keeps(partition)) {
        const version = versionOfWrite(body, i, timestamp);
        this.#store.install(partition, body.writeKeys[i] as Key, version, body.writeValues[i] as Uint8Array | null, origin);
      }
    }
    for (const partition of body.readPartitions) if (this.#topology.keeps(partition)) this.raiseReadWatermark(partition, last);
    for (const { first, end } of body.ranges) this.readWatermarks.raiseBetween(first, end, timestamp);
    const [home] = body.partitions;
    if (home === undefined || !this.#topology.keeps(home)) return;
    this.#retained.add(id, timestamp, this.#nowMs());
    if (body.others.length > 0) this.#retained.addMembers(id, body.others, timestamp, Number(isOrdered(body)), this.#nowMs());
  }

  #applyMarks(node: string, incarnation: number, watermark: number, exceptions: readonly number[]): void {
    const history = this.histories.of(node, incarnation);
    if (history.mark(watermark, exceptions)) this.#forget(history, (number) => history.isFinished(number));
  }

  #forget(history: CoordinatorHistory, isFinished: (number: number) => boolean): void {
    for (const [number, record] of history.records) {
      // A batch that is undecided here is found under all its names: whoever asks for one of them is turned to it.
      if (!isFinished(record.outcome === UNDECIDED ? record.id.number : number)) continue;
      history.records.delete(number);
      if (record.id.number !== number) continue;
      // Nobody who was sent the prepare can be undecided any more, so this is a lock that nothing will ever ask for again.
      if (record.outcome === UNDECIDED && record.timestamp !== 0 && record.body !== null) this.#unlock(record, this.parse(record.body));
    }
  }
}
