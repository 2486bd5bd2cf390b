/**
 * Everything that a commit waits for before the replicas are asked. `PendingCommit.waitsFor` names it:
 *
 *   admission   capacity, on arrival. The commit is in nobody's way yet.
 *   keys        its turn in the key queue.
 *   lock        a key that another transaction has locked on this replica.
 *   batch       an undecided batch that writes one of its keys.
 *   table       its rows on this replica, which are being loaded from the disk.
 *   hold        a key that is held for another database's decision.
 *   range       a range that another transaction has locked or reserved.
 *   capacity    capacity again, which it gave back during one of the other waits.
 *   aside       the deletion of an expired operand, or the end of a space's turn. It waits outside the key queue.
 *
 * From `lock` to `capacity` the commit has its turn. After each of these waits, all conditions are checked again.
 *
 * Invariants:
 * - A commit waits for one thing at a time, and only that thing resumes it.
 * - A commit that waits occupies no capacity, so contention cannot stop unrelated work or be taken for overload.
 *   Only the wait for the table keeps it, because that is a load on the disk.
 * - A commit that has left is never resumed.
 */
import { estimatedBytes } from '../../../client/wire/messages/codec.ts';
import { EventKind } from '../../../client/wire/messages/events.ts';
import { formatTxnId, type Key } from '../../../client/wire/messages/transaction.ts';
import { costPerKey } from '../../../client/wire/transport/delay-window.ts';
import { invariant } from '../../invariant.ts';
import { groupDown } from '../../membership/reachable.ts';
import type { Batches } from './batches.ts';
import type { CommitAnswers } from './commit-answers.ts';
import type { CommitTrace } from './commit-trace.ts';
import type { CommitsOptions } from './commits-options.ts';
import { isReleasing, type HeldCommits } from './held-commits.ts';
import type { KeyQueue } from './key-queue.ts';
import { isReadOnly, type PendingCommit, type Wait } from './pending-commit.ts';
import type { RangeReservations } from './contention/range-reservations.ts';
import { waitsForRows } from '../replica/cold-rows.ts';

type Step = (commit: PendingCommit) => void;

export interface CommitWaitingOptions extends Pick<
  CommitsOptions,
  'admission' | 'outbox' | 'topology' | 'store' | 'ledger' | 'affinity' | 'blocked' | 'during' | 'nowMs'
> {
  readonly queue: KeyQueue;
  readonly batches: Batches;
  readonly holds: Pick<HeldCommits, 'wait'>;
  readonly ranges: RangeReservations;
  readonly answers: CommitAnswers;
  readonly trace: CommitTrace;
  readonly isPending: (commit: PendingCommit) => boolean;
  /** Returns true if it has sent the commit to another coordinator. */
  readonly redirect: (commit: PendingCommit, contended?: Key) => boolean;
  /** Aborts the commit if its waiting could cause a deadlock in another database. */
  readonly yieldToReservation: Step;
  /** Returns true if the commit needs no vote, because it is stale, only reads, or is refused. */
  readonly endsWithoutVote: (commit: PendingCommit) => boolean;
  readonly start: Step;
  readonly leave: Step;
}

export class CommitWaiting {
  readonly #options: CommitWaitingOptions;

  constructor(options: CommitWaitingOptions) {
    this.#options = options;
  }

  /** Calls `next` when the node has capacity for a commit that has just arrived. */
  admit(commit: PendingCommit, next: Step): void {
    if (this.#takeCapacity(commit, 'admission', next)) next(commit);
  }

  /** Calls `next` when it is the commit's turn. */
  enterQueue(commit: PendingCommit, next: Step = this.proceed): void {
    const { queue, trace, isPending, yieldToReservation } = this.#options;
    if (!isPending(commit)) return;
    invariant(
      commit.waitsFor === null || commit.waitsFor === 'aside',
      'a waiting commit enters the queue',
      commit.waitsFor,
    );
    commit.state = 'waiting';
    commit.waitsFor = 'keys';
    commit.place.onTurn = () => this.resume(commit, 'keys', next);
    const behind = queue.enter(commit.place);
    if (behind === null) return;
    this.releaseCapacity(commit);
    trace.note(EventKind.queued, commit, 0, 0, 0, behind);
    yieldToReservation(commit);
  }

  /** The commit has its turn. It starts, ends, or waits for the first thing that is in its way. */
  readonly proceed = (commit: PendingCommit): void => {
    const { holds, ranges, answers, redirect, yieldToReservation, endsWithoutVote, start, leave } = this.#options;
    invariant(
      commit.state === 'waiting' && commit.waitsFor === null,
      'a commit proceeds twice',
      commit.state,
      commit.waitsFor,
    );
    if (commit.answered || !commit.client.open) return leave(commit);
    if (this.#isTooLate(commit)) return answers.timedOut(commit);
    if (redirect(commit) || this.#waitForLock(commit) || this.waitForBatch(commit, this.#followsUnder(commit))) return;
    if (this.#waitForTable(commit)) return;
    if (holds.wait(commit)) return this.#park(commit, 'hold');
    if (ranges.wait(commit, this.#rangeIsFree)) {
      this.#park(commit, 'range');
      return yieldToReservation(commit);
    }
    ranges.take(commit);
    if (endsWithoutVote(commit)) return;
    const isSlow = this.#holdsUpSoundGroups(commit);
    if (isSlow) this.releaseCapacity(commit);
    if (this.#takeCapacity(commit, 'capacity', this.proceed, isSlow)) start(commit);
  };

  resume(commit: PendingCommit, ended: Wait, next: Step = this.proceed): void {
    if (!this.#options.isPending(commit)) return;
    invariant(commit.waitsFor === ended, 'a commit is resumed by what it does not wait for', ended, commit.waitsFor);
    commit.waitsFor = null;
    next(commit);
  }

  /** Returns false if no batch is in the way. The commit may follow the open batch of the protocol `follows`. */
  waitForBatch(commit: PendingCommit, follows: number | null): boolean {
    const { batches, during } = this.#options;
    const isInTheWay = batches.wait(commit.place.keys, follows, () => during(() => this.resume(commit, 'batch')));
    if (isInTheWay) this.#park(commit, 'batch');
    return isInTheWay;
  }

  /** The commit gives up its turn until `enterQueue` is called again. */
  stepAside(commit: PendingCommit): void {
    this.#park(commit, 'aside');
    this.#options.ranges.leave(commit);
    this.#options.queue.leave(commit.place);
  }

  releaseCapacity(commit: PendingCommit): void {
    commit.ticket?.gate.release(commit.ticket);
  }

  readonly #rangeIsFree = (commit: PendingCommit): void => this.resume(commit, 'range');

  #park(commit: PendingCommit, wait: Wait): void {
    invariant(commit.waitsFor === null, 'a commit waits for two things', commit.waitsFor, wait);
    commit.state = 'waiting';
    commit.waitsFor = wait;
    if (commit.ticket?.state === 'running') this.releaseCapacity(commit);
  }

  /** Such a commit changes gates only once it has its place in the key queue, so the writes of a key keep their order. */
  #holdsUpSoundGroups({ ticket, place }: PendingCommit): boolean {
    const { topology, outbox, admission } = this.#options;
    const { members, replicationFactor } = topology.view;
    if (members.length <= replicationFactor || !admission.writes.window.isHalfFull) return false;
    if (ticket?.state === 'running' && ticket.gate === admission.slowWrites) return false;
    const isPrompt = (node: string): boolean => outbox.isUp(node) && outbox.distances?.isAvoided(node) !== true;
    return groupDown(topology, isPrompt, place.keys) !== null;
  }

  /** After a wait for other transactions, too little time is left. Starting would only make the outcome unknown. */
  #isTooLate({ ticket, deadlineAtMs }: PendingCommit): boolean {
    return ticket?.state === 'ended' && deadlineAtMs - this.#options.nowMs() < ticket.gate.neededMs;
  }

  /** Returns true if the commit may go on now. Otherwise it is refused, or `next` is called later. */
  #takeCapacity(commit: PendingCommit, wait: 'admission' | 'capacity', next: Step, isSlow = false): boolean {
    const { admission, answers, leave } = this.#options;
    const { client, body, place, operations, deadlineAtMs } = commit;
    if (client.account === undefined || commit.ticket?.state === 'running') return true;
    const bytes = commit.bytes.length + (operations === null ? 0 : estimatedBytes(operations));
    const refuse = (): void => {
      answers.tell(commit, admission.refusal(commit.request, deadlineAtMs));
      leave(commit);
    };
    const writes = isSlow ? admission.slowWrites : admission.writes;
    const ticket = (isReadOnly(commit) ? admission.reads : writes).enter({
      account: client.account,
      cost: bytes + costPerKey * (place.keys.length + body.ranges.length),
      bytes,
      deadlineAtMs,
      isStarted: wait === 'capacity' || commit.joined === 'locking' || isReleasing(commit),
      orderKey: place.keys.length === 1 && body.readKeys.length === 0 ? place.keys[0] : undefined,
      start: () => this.resume(commit, wait, next),
      refuse,
    });
    commit.ticket = ticket;
    if (ticket.state === 'ended') refuse();
    if (ticket.isWaiting) this.#park(commit, wait);
    return ticket.state === 'running';
  }

  /** A cold commit waits here, so that it does not delay the other members of its batch. */
  #waitForTable(commit: PendingCommit): boolean {
    const operands = commit.operations === null ? undefined : commit.place.keys;
    if (!waitsForRows(this.#options, commit.body, 'vote', () => this.resume(commit, 'table'), operands)) return false;
    commit.waitsFor = 'table';
    return true;
  }

  /** Returns false if none of its keys is locked here. */
  #waitForLock(commit: PendingCommit): boolean {
    const { ledger, topology, affinity, blocked, answers, trace, during, redirect, isPending } = this.#options;
    const { keys, exclusive } = commit.place;
    const at = keys.findIndex((key, i) => ledger.locks.holderOf(key, exclusive[i] as boolean) !== null);
    const key = keys[at];
    const holder = key === undefined ? null : ledger.locks.holderOf(key, exclusive[at] as boolean);
    if (key === undefined || holder === null) return false;
    trace.note(EventKind.queued, commit, 0, 0, 0, key, formatTxnId(holder.id));
    affinity.met(key, keys, formatTxnId(holder.id));
    if (holder.id.node !== topology.self && redirect(commit, key)) return true;
    // A blocked transaction may last for hours, in which nobody else would get this commit's other keys.
    if (blocked.inTheWayOf([key]) !== null) answers.timedOut(commit);
    else {
      this.#park(commit, 'lock');
      const resume = (): void => during(() => this.resume(commit, 'lock'));
      ledger.locks.whenFree(key, exclusive[at] as boolean, resume, () => !isPending(commit));
    }
    return true;
  }

  /** The protocol of the open batch whose writes the commit may follow, or null. */
  #followsUnder({ mayFollow, operations, place, protocolNumber }: PendingCommit): number | null {
    if (!mayFollow) return null;
    // An operation treats an expired value as absent, and only a committed value can be checked for that.
    const { batches } = this.#options;
    const mustWait = operations !== null && place.keys.some((key) => batches.isSetToExpire(key, protocolNumber));
    return mustWait ? null : protocolNumber;
  }
}
