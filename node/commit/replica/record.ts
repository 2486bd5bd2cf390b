/**
 * What a replica remembers of one transaction, and how that memory may change.
 *
 *   witnessed   no vote of ours: it was met through a recoverer's ballot
 *   prepared    we voted OK, durably, and hold its locks
 *   decided     its outcome is known and applied
 *
 * The table below is used when something happens and when the journal is replayed. A replay may meet a record twice
 * (records that outlive their segment are written again at the journal's head), so meeting again what is already
 * known is legal and changes nothing.
 */
import { ABORT, UNDECIDED, type Decision, type TxnId } from '../../../client/wire/messages/transaction.ts';
import { Kind, type AcceptedRecord, type JournalRecord, type Outcome, type Prepared, type PromisedRecord } from '../../store/records.ts';
import { compareBallots, noBallot, type Ballot } from '../ballot.ts';
import type { OnlyIn } from '../partial-vote.ts';

export type TxnState = 'witnessed' | 'prepared' | 'decided';

export interface TxnRecord {
  readonly id: TxnId;
  state: TxnState;
  /** The view it was coordinated in, and its commit protocol's number; known with a vote. */
  epoch: number;
  protocol: number;
  /** The timestamp of our OK vote; 0 for none. */
  timestamp: number;
  onlyIn: OnlyIn;
  /** The coordinator's proposal if our vote is above it, or else 0. It is not journalled. */
  proposed: number;
  /** Reads and writes, as the client encoded them; null where we never had them. */
  body: Uint8Array | null;
  /** We take part in no ballot below this one. */
  promised: Ballot;
  accepted: { readonly ballot: Ballot; readonly decision: Decision } | null;
  outcome: Decision;
  /** Of a batch, the numbers of the other transactions that it is: they have no record but this one. */
  others: readonly number[];
  /** The members commit at consecutive versions, in the order of `others`. */
  isOrdered: boolean;
  /** The journal segment that holds the oldest of what this record was made of. */
  segment: number;
  /** Monotonic milliseconds at which we first met it. */
  sinceMs: number;
}

export type TransactionRecord = Prepared | PromisedRecord | AcceptedRecord | Outcome;
type TxnEvent = TransactionRecord[0];

/* Journal records, by the names of their fields. */

/** An OK vote of this replica, as it is journalled. */
export interface OwnVote {
  readonly epoch: number;
  readonly protocol: number;
  readonly timestamp: number;
  readonly body: Uint8Array;
  readonly onlyIn: OnlyIn;
}

export function readPrepared({ 4: epoch, 5: protocol, 6: timestamp, 7: body, 8: onlyIn }: Prepared): OwnVote {
  return { epoch, protocol, timestamp, body, onlyIn };
}

/** Adds the groups of a partial vote. Any other vote keeps the fields that all levels read. */
export function limitedTo(onlyIn: OnlyIn, record: Prepared): Prepared {
  if (onlyIn !== undefined) record.push(onlyIn);
  return record;
}

export function readBallot([, , , , round, proposer]: PromisedRecord | AcceptedRecord): Ballot {
  return { round, proposer };
}

export function readAccepted([, , , , round, proposer, decision]: AcceptedRecord) {
  return { ballot: { round, proposer }, decision };
}

export function readOutcome({ 4: decision, 5: body, 6: others = [], 7: isOrdered }: Outcome) {
  return { decision, body, others, isOrdered: isOrdered === 1 };
}

export function isAboutTransaction(record: JournalRecord): record is TransactionRecord {
  return record[0] <= Kind.outcome;
}

/** From state and event to the next state; `null` where the event adds nothing. */
export const transitions: Readonly<Record<TxnState, Readonly<Record<TxnEvent, TxnState | null>>>> = {
  witnessed: { [Kind.prepared]: 'prepared', [Kind.promised]: 'witnessed', [Kind.accepted]: 'witnessed', [Kind.outcome]: 'decided' },
  prepared: { [Kind.prepared]: null, [Kind.promised]: 'prepared', [Kind.accepted]: 'prepared', [Kind.outcome]: 'decided' },
  decided: { [Kind.prepared]: null, [Kind.promised]: null, [Kind.accepted]: null, [Kind.outcome]: null },
};

export function newRecord(id: TxnId, segment: number, sinceMs: number): TxnRecord {
  return {
    id, state: 'witnessed', epoch: 0, protocol: 0, timestamp: 0, onlyIn: undefined, proposed: 0, body: null,
    promised: noBallot, accepted: null, outcome: UNDECIDED, others: [], isOrdered: false, segment, sinceMs,
  };
}

/** How far the version of the transaction with this number is above the decision of its record. */
export function offsetOf({ others, isOrdered }: TxnRecord, number: number): number {
  return isOrdered ? Math.max(0, others.indexOf(number)) : 0;
}

/** The outcome of the transaction with this number, which may be a member of the record's batch. */
export function outcomeOf(txn: TxnRecord, number: number): Decision {
  return outcomeOfMember(txn.outcome, offsetOf(txn, number));
}

export function outcomeOfMember(ofBatch: Decision, offset: number): Decision {
  return ofBatch > ABORT ? ofBatch + offset : ofBatch;
}

/** From now on this replica takes part in no ballot below this one. */
export function promise(txn: TxnRecord, ballot: Ballot): void {
  if (compareBallots(ballot, txn.promised) > 0) txn.promised = ballot;
}

export function accept(txn: TxnRecord, accepted: { readonly ballot: Ballot; readonly decision: Decision }): void {
  promise(txn, accepted.ballot);
  if (txn.accepted === null || compareBallots(accepted.ballot, txn.accepted.ballot) >= 0) txn.accepted = accepted;
}

export function vote(txn: TxnRecord, { epoch, protocol, timestamp, body, onlyIn }: OwnVote): void {
  txn.epoch = epoch;
  txn.protocol = protocol;
  txn.timestamp = timestamp;
  txn.body = body;
  txn.onlyIn = onlyIn;
}

/** What the journal must say to bring this record back. A decided one's data is in the table by the time its segment goes. */
export function journalOf(txn: TxnRecord): JournalRecord[] {
  const { id, timestamp, epoch, protocol, body, promised, accepted, outcome, others, isOrdered } = txn;
  const name = [id.node, id.incarnation, id.number] as const;
  if (outcome !== UNDECIDED) {
    if (isOrdered) return [[Kind.outcome, ...name, outcome, null, [...others], 1]];
    return [others.length === 0 ? [Kind.outcome, ...name, outcome, null] : [Kind.outcome, ...name, outcome, null, [...others]]];
  }
  const records: JournalRecord[] = [];
  if (timestamp !== 0 && body !== null) records.push(limitedTo(txn.onlyIn, [Kind.prepared, ...name, epoch, protocol, timestamp, body]));
  if (promised.round > 0) records.push([Kind.promised, ...name, promised.round, promised.proposer]);
  if (accepted !== null) records.push([Kind.accepted, ...name, accepted.ballot.round, accepted.ballot.proposer, accepted.decision]);
  return records;
}
