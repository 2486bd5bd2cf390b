/** A client's request to commit, from its arrival to its answer, and the place in the queue that goes with it. */
import type { HoldRows } from '../../../client/formats/holds.ts';
import { limits } from '../../../client/wire/limits.ts';
import type { Key, Operations } from '../../../client/wire/messages/transaction.ts';
import type { ParsedBody } from '../body.ts';
import type { Refusal } from './coordination.ts';
import type { Place } from './key-queue.ts';
import type { Client } from '../client.ts';
import type { CommitProtocol } from '../protocols/protocol.ts';
import type { ReadEntry } from '../reads/quorum-reads.ts';
import type { Ticket } from '../../admission/gate.ts';

/** Of the largest transaction, with what MessagePack adds to its keys and values. */
export const bodyBytesMax = limits.transactionBytesMax + 32 * limits.transactionKeysMax;
export const tooLarge = ['transaction-too-large', 'the transaction exceeds the limit on keys or bytes'] as const;
export const tooLargeToRecord = [
  'transaction-too-large',
  'the transaction exceeds the limit on bytes, towards which keys and values of the ledger count twice',
] as const;

export const absent: ReadEntry = { version: 0, value: null };

/**
 *   waiting     the replicas have not been asked
 *   running     the replicas are being asked
 *   applying    it is committed and out of the queue, and its client hears of it when a majority has applied it
 *   offering    it lost; fresh values are being read for its client to run again
 *   leased      its client runs again, and its place is reserved
 */
export type CommitState = 'waiting' | 'running' | 'applying' | 'offering' | 'leased';

/** See commit-waiting.ts. */
export type Wait = 'admission' | 'keys' | 'lock' | 'batch' | 'table' | 'hold' | 'range' | 'capacity' | 'aside';

/** The commit takes a hold, or releases it with a decision. See held-commits.ts. */
export interface HoldStep {
  readonly rows: HoldRows;
  readonly step: 'take' | 'commit' | 'rollback';
  readonly isByHand: boolean;
  /** The transaction's own client releases the hold, and not recovery. */
  readonly isOwn: boolean;
}

export interface PendingCommit {
  /** The client chose this node for being near, and will go to the common coordinator if told. */
  readonly isNearby?: boolean;
  readonly client: Client;
  readonly request: number;
  readonly number: number;
  /** Of its client's view, in whose groups the client would ask for the outcome: so it begins in these, or not at all. */
  readonly epoch: number;
  readonly deadlineAtMs: number;
  readonly protocolNumber: number;
  readonly protocol: CommitProtocol;
  /** If it loses, its client will run again, and wants its place reserved. */
  readonly wantTurn: boolean;
  /** Reservations that it had before, in a row. */
  readonly turns: number;
  /** How long the client took to run with the last one; 0 if there was none. */
  readonly runMs: number;
  /**
   * For a transaction that locks rows in other systems. `locking`: it holds such locks now, so it never waits for the reservation of
   * another joined transaction. `asking`: it holds none, changes nothing, and only waits for a reservation. See client/transaction/turn.ts.
   */
  readonly joined: 'locking' | 'asking' | null;
  readonly operations: Operations | null;
  /** The client has asked for the results of the operations. */
  readonly wantsResults: boolean;
  /** If it loses, its client keeps the reads and pages that have not changed. */
  readonly wantsChanges: boolean;
  /** It writes a key of the ledger. */
  isRecorded: boolean;
  /** The extensions of its message, which hold its claims on versioned spaces. */
  readonly names: Readonly<Record<string, unknown>>;
  /** See `BatchMember`. */
  checkedAt: number | undefined;
  hold?: HoldStep;
  /** The erasure marks that must be absent, because it stores values in their tenants. */
  erasureKeys?: readonly Key[];
  bytes: Uint8Array;
  body: ParsedBody;
  place: Place;
  state: CommitState;
  waitsFor: Wait | null;
  /** Its latest claim on the node's capacity. The node's own commits need none. */
  ticket: Ticket | null;
  /** May it be applied to what others leave that are not committed yet? It reads nothing by itself, and will travel with them. */
  mayFollow: boolean;
  /** Others may be under way on some of its keys: only the replicas can tell them apart. */
  isAlone: boolean;
  /** It is out of the queue before it is decided: others may follow it in its batch. */
  isFollowed: boolean;
  /** Another one of its batch has written one of its keys after it. */
  isOverwritten: boolean;
  answered: boolean;
  /** See `Expirer`. */
  deletesDue: boolean;
}

/** Where a commit goes from whoever has worked on it. */
export interface CommitSteps {
  enterQueue(commit: PendingCommit, onTurn?: () => void): void;
  /** Returns true, and has it looked at again later, if a batch is under way that changes one of its keys and that it may not follow. */
  waitForBatch(commit: PendingCommit, followsProtocol: number | null): boolean;
  /** It gives up its turn, and waits outside the queue until it enters again. */
  stepAside(commit: PendingCommit): void;
  /** Its writes are known: the replicas are asked. */
  start(commit: PendingCommit): void;
  /** Somebody else was first: its client may run again. */
  lost(commit: PendingCommit, refusal: Refusal): void;
}

export function isReadOnly({ body, operations }: PendingCommit): boolean {
  return operations === null && body.writeKeys.length === 0;
}

/**
 * A hold writes rows that its place in the key queue does not cover. The others must not risk an abort by another member: a joined
 * transaction holds locks elsewhere, a reserved one has lost before, and the node's own commits are not sent again.
 */
export function isAloneAcrossGroups({ hold, joined, turns, client }: PendingCommit): boolean {
  return hold !== undefined || joined !== null || turns > 0 || client.level === undefined;
}
