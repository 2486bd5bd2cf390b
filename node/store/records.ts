/**
 * What the journal keeps, as positional arrays. A replica's memory of its transactions is the fold of these records:
 * the same function applies one when it is made and when it is replayed after a restart (`commit/replica/ledger.ts`).
 */
import { Bundling } from '../../client/wire/messages/bundles.ts';
import type { Decision } from '../../client/wire/messages/transaction.ts';

type Id = [node: string, incarnation: number, number: number];

export const Kind = {
  prepared: 1, promised: 2, accepted: 3, outcome: 4, marks: 5, floor: 6, closed: 7, settled: 8, view: 9, ceiling: 13,
} as const;
export type Kind = (typeof Kind)[keyof typeof Kind];

/** The replica voted OK at `timestamp` and holds the transaction's locks. Only a partial vote has `onlyIn`, from level 5 on. */
export type Prepared = [
  kind: typeof Kind.prepared, ...Id, epoch: number, protocol: number, timestamp: number, body: Uint8Array, onlyIn?: readonly string[],
];
/** The replica takes part in no ballot below this one. */
export type PromisedRecord = [kind: typeof Kind.promised, ...Id, round: number, proposer: string];
export type AcceptedRecord = [kind: typeof Kind.accepted, ...Id, round: number, proposer: string, decision: Decision];
/**
 * The transaction is decided. `body` only where no `prepared` record says what to apply; `others` and `isOrdered` only where neither
 * says that it is a batch.
 */
export type Outcome = [
  kind: typeof Kind.outcome, ...Id, decision: Decision, body: Uint8Array | null, others?: number[], isOrdered?: 1,
];
/** What a coordinator said of its own transactions (see Marks in client/wire/messages/messages.ts). */
export type MarksRecord = [kind: typeof Kind.marks, node: string, incarnation: number, watermark: number, exceptions: number[]];
/** A node was met in this incarnation, or heard of; none of its earlier ones gets a vote. */
export type IdentityRecord = [
  kind: typeof Kind.floor, node: string, storeId: string, incarnation: number, rebornAt?: number, nonce?: number,
];
/** All transactions of the node's incarnations before this one are finished everywhere. */
export type Closed = [kind: typeof Kind.closed, node: string, incarnation: number];
/** An operator decided the transaction in place of its coordinator (see Settled in client/wire/messages/messages.ts). */
export type SettledRecord = [kind: typeof Kind.settled, ...Id, decision: Decision, atMs: number, by: string];

/** The node goes by this view from here on (stored-view.ts). */
export type ViewRecord = [kind: typeof Kind.view, version: number, view: Uint8Array];

/** The replica may have answered for instants up to this one (ranges/closed-timestamps.ts). */
export type CeilingRecord = [kind: typeof Kind.ceiling, instant: number];

export type JournalRecord =
  | Prepared | PromisedRecord | AcceptedRecord | Outcome | MarksRecord | IdentityRecord | Closed | SettledRecord | ViewRecord
  | CeilingRecord;

/** Records of one kind in a row, as the votes and the outcomes of a round are. Only blocks of the journal hold it, from level 2 on. */
export type CommonRecord = [kind: 10 | 11 | 12, node: string, incarnation: number, parts: unknown[]];

export const commonRecords = new Bundling<JournalRecord, CommonRecord>([
  { single: Kind.prepared, bundle: 10, fields: 5 },
  { single: Kind.accepted, bundle: 11, fields: 4 },
  { single: Kind.outcome, bundle: 12, fields: 3 },
]);
