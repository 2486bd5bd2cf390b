/**
 * Invariants of each new record that a replica enters: it must be consistent with all the replica's earlier votes and
 * promises.
 *
 * Replayed records are not checked. Records that outlive their segment are journalled again, so a replay may find an
 * older record after a newer one.
 */
import { ABORT, UNDECIDED, type Key, type TxnId } from '../../../client/wire/messages/transaction.ts';
import { invariant } from '../../invariant.ts';
import type { Groups, Views } from '../../membership/topology.ts';
import { Kind } from '../../store/records.ts';
import { compareBallots } from '../ballot.ts';
import type { ParsedBody } from '../body.ts';
import type { OnlyIn } from '../partial-vote.ts';
import { readBallot, readOutcome, readPrepared, type TransactionRecord, type TxnRecord } from './record.ts';

/** The replica's state, as its transaction table provides it. */
export interface ReplicaMemory {
  find(id: TxnId): TxnRecord | undefined;
  isFinished(id: TxnId): boolean;
  hasForgotten(id: TxnId): boolean;
  parse(body: Uint8Array): ParsedBody;
  votingGroups(body: ParsedBody): OnlyIn;
  latestVersion(partition: number, key: Key): number;
  readWatermark(partition: number): number;
}

export function assertMayEnter(memory: ReplicaMemory, topology: Views, record: TransactionRecord): void {
  const { 0: kind, 1: node, 2: incarnation, 3: number } = record;
  const id = { node, incarnation, number };
  const known = memory.find(id);
  if (known === undefined) {
    invariant(!memory.isFinished(id), 'a new entry for a finished transaction', id);
    invariant(
      kind === Kind.outcome || !memory.hasForgotten(id),
      'a vote or promise on what this node may have forgotten',
      id,
    );
  }
  if (kind === Kind.outcome) {
    const { decision, body } = readOutcome(record);
    const isUndecided = known === undefined || known.outcome === UNDECIDED;
    invariant(isUndecided || known.outcome === decision, 'decided twice', id, known?.outcome, decision);
    invariant(
      decision === ABORT || body !== null || (known !== undefined && known.body !== null),
      'a commit without its writes',
      id,
    );
    return;
  }
  invariant(
    known === undefined || known.outcome === UNDECIDED,
    'a vote or promise on a decided transaction',
    id,
    known?.outcome,
  );
  if (kind === Kind.prepared) {
    const { epoch, timestamp, body, onlyIn } = readPrepared(record);
    assertMayVote(known, id);
    const allowed = memory.votingGroups(memory.parse(body));
    invariant(onlyIn?.join() === allowed?.join(), 'a vote on a partition that is out of sync', id);
    assertFollowsAll(memory, topology.at(epoch), memory.parse(body), timestamp, id);
  } else if (known !== undefined && known.promised.round > 0) {
    const ballot = readBallot(record);
    invariant(
      compareBallots(ballot, known.promised) >= 0,
      'a ballot below the one promised',
      id,
      ballot.round,
      known.promised.round,
    );
  }
}

function assertMayVote(known: TxnRecord | undefined, id: TxnId): void {
  if (known === undefined) return;
  invariant(known.state === 'witnessed', 'a second vote', id);
  invariant(known.promised.round === 0, 'a vote after a promise not to vote', id, known.promised.round);
}

/** A vote's timestamp must exceed all earlier reads and writes, or the commit would change history. */
function assertFollowsAll(
  memory: ReplicaMemory,
  topology: Groups,
  body: ParsedBody,
  timestamp: number,
  id: TxnId,
): void {
  const { readKeys, readPartitions, onlyRead, writeKeys, writePartitions } = body;
  for (const i of onlyRead) {
    const partition = readPartitions[i] as number;
    if (!topology.isMine(partition)) continue;
    invariant(
      timestamp > memory.latestVersion(partition, readKeys[i] as Key),
      'a vote not above a version that was read',
      id,
      timestamp,
    );
  }
  for (let i = 0; i < writeKeys.length; i++) {
    const partition = writePartitions[i] as number;
    if (!topology.isMine(partition)) continue;
    invariant(
      timestamp > memory.latestVersion(partition, writeKeys[i] as Key),
      'a vote not above the version it replaces',
      id,
      timestamp,
    );
    invariant(
      timestamp > memory.readWatermark(partition),
      'a vote for a write below the read watermark',
      id,
      timestamp,
    );
  }
}
