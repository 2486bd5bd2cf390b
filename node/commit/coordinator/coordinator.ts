/**
 * The coordinator of this node's own transactions, from prepare until every replica has the outcome.
 *
 * It sends `prepare` once to every replica of every touched partition, counts votes by group, and does what the
 * transaction's protocol says. It proposes at most one value, at round 0. When its proposal is refused or goes
 * unanswered it lets go: from then on the transaction is a recoverer's, and the outcome is learned like anybody else's.
 *
 * In an endorsed commit it flushes its own OK vote first and tells one replica, its partner. The partner's OK then completes a
 * majority, so the partner accepts the commit along with its vote (docs/how-it-works.md, "Endorsed commits").
 */
import { EventKind } from '../../../client/wire/messages/events.ts';
import { addNames, fieldsOf, namesOf } from '../../../client/wire/messages/fields.ts';
import {
  Tag, Vote, type Accepted, type Decide, type Decided, type Marks, type Prepare, type Rejected, type VoteMessage,
} from '../../../client/wire/messages/messages.ts';
import { ABORT, UNDECIDED, type Decision, type TxnId } from '../../../client/wire/messages/transaction.ts';
import { invariant } from '../../invariant.ts';
import { membersOf } from '../../membership/topology.ts';
import { hasFlowMessages } from '../flow-level.ts';
import { onlyInOf } from '../partial-vote.ts';
import { isQuorum } from '../protocols/protocol.ts';
import {
  absent, assertCovered, countVote, described, hasAccepted, isEndorsed, isNo, mayEndorse, needsSpared, newCoordination, noteRefusal,
  mayNeedSpared, proposalOf, reopenVote, type Coordination, type CoordinationRequest, type MemberVote,
} from './coordination.ts';
import type { CoordinatorOptions } from './coordinator-options.ts';
import { noteDecision } from './decision-counters.ts';
import { VoteTimeout } from './flow/vote-timeout.ts';
import type { TunedValue } from '../../../client/wire/messages/tuning.ts';

export type { CoordinatorOptions };

export class Coordinator {
  readonly #options: CoordinatorOptions;
  /** Undecided ones, and decided ones whose outcome some replica has not acknowledged. */
  readonly #coordinations = new Map<number, Coordination>();
  readonly #patience: VoteTimeout;
  #undecided = 0;
  /** `tick` will be called by itself. */
  #waking = false;
  /** All numbers below it were told to be decided: nothing with a lower one may begin any more. */
  #watermark = 0;
  /** `slowCommits` counts all commits that needed a proposal, including `endorsedCommits`. */
  readonly counters = { fastCommits: 0, slowCommits: 0, endorsedCommits: 0, fastAborts: 0, slowAborts: 0, handedOver: 0 };

  constructor(options: CoordinatorOptions) {
    this.#options = options;
    this.#patience = new VoteTimeout(options.fastCommitWaitMs, options.records);
  }

  get tuning(): TunedValue {
    return this.#patience.tuning;
  }

  get undecidedCount(): number {
    return this.#undecided;
  }

  /** Undecided, and out of the coordinator's own hands. */
  get inDoubt(): TxnId[] {
    return [...this.#coordinations.values()].filter(({ phase }) => phase === 'handedOver' || phase === 'proposing').map(({ id }) => id);
  }

  get runningCount(): number {
    return this.#coordinations.size;
  }

  /** The oldest epoch of an unfinished transaction, or the current one. Outcomes that only excused members lack do not count. */
  get oldestEpoch(): number {
    const { topology } = this.#options;
    for (const { phase, unacknowledged, epoch } of this.#coordinations.values()) {
      if (phase !== 'decided' || [...unacknowledged].some((member) => !topology.excused.includes(member))) return epoch;
    }
    return topology.epoch;
  }

  /** Something is undecided that this node can decide, or some node which is there has yet to acknowledge an outcome. */
  get isAwaited(): boolean {
    for (const coordination of this.#coordinations.values()) {
      if (coordination.phase !== 'handedOver' && !this.#isStranded(coordination)) return true;
    }
    return false;
  }

  /**
   * Each transaction that is not finished, as plain data: all that is done about it from now on follows from this, the messages
   * and the time.
   */
  describe() {
    return [...this.#coordinations.values()].map(described);
  }

  isRunning(number: number): boolean {
    const coordination = this.#coordinations.get(number);
    return coordination !== undefined && coordination.phase !== 'decided' && coordination.phase !== 'handedOver';
  }

  start(request: CoordinationRequest): void {
    const { topology, paths, flow, nowMs, incarnation } = this.#options;
    this.#assertMayStart(request);
    const coordination = newCoordination(request, topology, incarnation, nowMs(), this.#options.identities?.dataLossCount ?? 0);
    const { members } = coordination;
    this.#coordinations.set(request.number, coordination);
    this.#undecided++;
    this.#options.piggyback?.preparing();
    if (coordination.isSole) {
      coordination.askedAtMs = coordination.startedAtMs;
      return this.#ask(coordination, topology.self, request.timestamp);
    }
    if (flow !== undefined) coordination.spared = flow.spare(coordination);
    if (paths !== undefined && request.protocol.hasFastPath === true) coordination.path = paths.choose(coordination);
    if (coordination.path.partner === null) {
      coordination.askedAtMs = coordination.startedAtMs;
      for (const member of members) this.#ask(coordination, member, request.timestamp);
    } else {
      invariant(mayEndorse(coordination), 'an endorsement where two replicas are not a majority', coordination.id);
      this.#ask(coordination, topology.self, request.timestamp);
    }
    this.#advance(coordination);
  }

  #ask(coordination: Coordination, member: string, timestamp: number): void {
    const { id: { node, incarnation, number }, epoch, request, path } = coordination;
    const prepare: Prepare = [Tag.prepare, node, incarnation, number, epoch, timestamp, request.protocolNumber, request.bytes];
    if (request.stamps !== undefined) (prepare as unknown[]).push({ spaces: request.stamps });
    const sent = !coordination.spared.includes(member)
      && this.#options.outbox.send(member, member === path.partner ? addNames(prepare, { endorsed: true }) : prepare);
    if (!sent) return countVote(coordination, coordination.members.indexOf(member), absent, 0);
    coordination.unacknowledged.add(member);
  }

  /**
   * Sends the prepares that wait for this node's own vote. If that is NO or late, they carry no endorsement, and the others can
   * still commit. They leave together, because the vote gate assumes that all prepares reflect the same known data losses.
   */
  #askOthersIfDue(coordination: Coordination): void {
    const { id, members, votes, request, patience, maxTimestamp } = coordination;
    const own = votes[members.indexOf(id.node)];
    if (own === Vote.none && patience === 'fresh') return;
    if (own !== Vote.ok) coordination.path = { ...coordination.path, partner: null };
    coordination.askedAtMs = this.#options.nowMs();
    for (const [i, member] of members.entries()) {
      if (member !== id.node && votes[i] === Vote.none) this.#ask(coordination, member, Math.max(request.timestamp, maxTimestamp));
    }
  }

  /**
   * Sends spared replicas what the transaction waits for. A prepare may be late like any message, but must not follow the news of
   * a data loss or a view that the other prepares preceded.
   */
  #enlist(coordination: Coordination, replicas: readonly string[]): void {
    const { topology, identities, outbox } = this.#options;
    const { phase, epoch, dataLosses, request, acceptors } = coordination;
    const mayPrepare = epoch === topology.epoch && dataLosses === (identities?.dataLossCount ?? 0);
    coordination.spared = coordination.spared.filter((member) => !replicas.includes(member));
    for (const replica of replicas) {
      if (phase === 'decided') this.#tell(coordination, replica);
      else if (phase === 'proposing' && membersOf(acceptors).includes(replica)) outbox.send(replica, proposalOf(coordination));
      else if (phase === 'voting' && mayPrepare && coordination.askedAtMs !== null) {
        reopenVote(coordination, replica);
        this.#ask(coordination, replica, request.timestamp);
      }
    }
  }

  /** A recovery on this node sends the outcome. Replicas rely on it that no prepare follows an outcome from the coordinator's node. */
  askNoMore({ node, incarnation, number }: TxnId): void {
    const coordination = this.#find(node, incarnation, number);
    if (coordination !== undefined) coordination.spared = [];
  }

  /** Replicas forget what is below the watermark, so what begins there would be finished for them before they have voted. */
  #assertMayStart({ number, body: { others } }: CoordinationRequest): void {
    invariant(!this.#coordinations.has(number), 'a transaction that is started twice', number);
    invariant(number >= this.#watermark, 'a transaction below the watermark', number, this.#watermark);
    for (const other of others) {
      invariant(other < number, 'a batch that does not go by its highest number', number, other);
      invariant(other >= this.#watermark, 'a transaction below the watermark', other, this.#watermark);
    }
  }

  onVote(from: string, message: VoteMessage): void {
    const [, node, incarnation, number, vote, detail, key, holder] = message;
    const coordination = this.#find(node, incarnation, number);
    const nowMs = this.#options.nowMs();
    this.#patience.voted(coordination, from, vote, nowMs);
    if (coordination === undefined) return;
    // It has nothing of the transaction, however that ends, and its disk may be away for long.
    if (vote === Vote.unable) coordination.unacknowledged.delete(from);
    if (coordination.phase === 'decided') return void (coordination.unacknowledged.size === 0 && this.#finish(coordination));
    const member = coordination.members.indexOf(from);
    if (member < 0 || coordination.votes[member] !== Vote.none) return;
    countVote(coordination, member, vote, detail, onlyInOf(message));
    if (vote === Vote.ok) this.#votedOk(coordination, from, message, nowMs);
    else noteRefusal(coordination, vote, key, holder);
    this.#advance(coordination);
  }

  /**
   * The short path: the durable OK vote of a sole replica is the decision, because every recovery asks that replica. If this returns true,
   * the client is answered, and the caller must apply the commit. After a timeout, the proposed abort stands.
   */
  decideAlone({ node, incarnation, number }: TxnId, timestamp: number): boolean {
    const coordination = this.#find(node, incarnation, number);
    if (coordination?.isSole !== true || coordination.phase !== 'voting') return false;
    this.#setOutcome(coordination, timestamp);
    coordination.request.onOutcome(timestamp, coordination.refusal);
    return true;
  }

  /** The outcome of such a commit is durable. Until then a restart would recover it, so its view and number must not be given up. */
  finishAlone(number: number): void {
    this.#coordinations.delete(number);
  }

  #votedOk(coordination: Coordination, from: string, message: VoteMessage, nowMs: number): void {
    this.#patience.countedOk(coordination, nowMs);
    if (from !== coordination.path.partner) return;
    if (namesOf(message)['accepted'] === true) coordination.acceptedByPartner = fieldsOf(message).detail;
  }

  /** An acceptor made our round-0 proposal durable. */
  onAccepted(from: string, [, node, incarnation, number]: Accepted): void {
    const coordination = this.#find(node, incarnation, number);
    if (coordination === undefined || coordination.phase !== 'proposing') return;
    coordination.acceptedBy.push(from);
    this.#advance(coordination);
  }

  /** Somebody else has taken a higher ballot: our proposal can't win any more. */
  onRejected([, node, incarnation, number]: Rejected): void {
    const coordination = this.#find(node, incarnation, number);
    if (coordination?.phase === 'proposing') this.#handOver(coordination);
  }

  /** Somebody says what became of our transaction. */
  onDecide([, node, incarnation, number, decision]: Decide): void {
    const coordination = this.#find(node, incarnation, number);
    if (coordination !== undefined) this.#learn(coordination, decision);
  }

  onDecided(from: string, [, node, incarnation, numbers]: Decided): void {
    this.#options.flow?.acknowledged(from);
    for (const number of numbers) {
      const coordination = this.#find(node, incarnation, number);
      if (coordination === undefined) continue;
      coordination.unacknowledged.delete(from);
      if (!coordination.acknowledged.includes(from)) coordination.acknowledged.push(from);
      if (coordination.phase !== 'decided') continue;
      if (coordination.isAnswerDue && isQuorum(coordination.groups, (member) => coordination.acknowledged.includes(member))) {
        this.#answer(coordination);
      }
      if (coordination.unacknowledged.size === 0) this.#finish(coordination);
    }
  }

  /**
   * The replica has no vote for the commit, and no prepare is on its way any more. So it holds no lock, and the transaction can be
   * finished without it. Returns false if the commit is not this coordinator's to send.
   */
  onWritesWanted(from: string, { node, incarnation, number }: TxnId): boolean {
    const coordination = this.#find(node, incarnation, number);
    if (coordination?.phase !== 'decided') return false;
    if (coordination.isAnswerDue || this.#options.flow?.admits(from, coordination) !== false) this.#sendOutcome(coordination, from, true);
    else coordination.unacknowledged.delete(from);
    if (coordination.unacknowledged.size === 0) this.#finish(coordination);
    return true;
  }

  /**
   * What the peer may have missed while it was away: outcomes of what it was asked to vote on, and those that a client waits
   * for it to apply.
   */
  peerUp(peer: string): void {
    this.#options.flow?.sessionOpened(peer);
    for (const coordination of this.#coordinations.values()) {
      if (coordination.phase !== 'decided') continue;
      const { unacknowledged, acknowledged, members, isAnswerDue } = coordination;
      const isAwaited = isAnswerDue && members.includes(peer) && !acknowledged.includes(peer);
      if (isAwaited || unacknowledged.has(peer)) this.#tell(coordination, peer);
    }
  }

  /** The peer can't vote any more on what it has not voted on. */
  peerDown(peer: string): void {
    for (const coordination of [...this.#coordinations.values()]) {
      const member = coordination.members.indexOf(peer);
      if (needsSpared(coordination, this.#options.outbox)) this.#enlist(coordination, coordination.spared);
      if (coordination.phase !== 'voting' || member < 0 || coordination.votes[member] !== Vote.none) continue;
      this.#options.trace?.note(EventKind.lost, coordination.id.node, coordination.id.incarnation, coordination.id.number, 0, peer);
      countVote(coordination, member, absent, 0);
      this.#advance(coordination);
    }
  }

  /** A dead member needs no outcome. Nor does one that is out once the view is cleaned up, because it then drops its votes (node.ts). */
  viewChanged(): void {
    for (const coordination of [...this.#coordinations.values()]) {
      const { unacknowledged, phase, epoch } = coordination;
      if (phase === 'decided' && !this.#options.topology.knows(epoch)) unacknowledged.clear();
      for (const member of unacknowledged) if (!this.#options.topology.active.includes(member)) unacknowledged.delete(member);
      if (phase === 'decided' && unacknowledged.size === 0) this.#finish(coordination);
    }
  }

  tick(): void {
    this.#waking = false;
    const now = this.#options.nowMs();
    const { flow, prepareTimeoutMs, ballotTimeoutMs } = this.#options;
    flow?.measure(this.#coordinations);
    for (const coordination of [...this.#coordinations.values()]) {
      const ageMs = now - coordination.startedAtMs;
      if (flow !== undefined && mayNeedSpared(coordination)) this.#enlist(coordination, flow.substitutes(coordination, ageMs));
      if (coordination.phase === 'voting') {
        const expired = this.#isOverdue(coordination, ageMs, prepareTimeoutMs) || now >= coordination.request.deadlineAtMs;
        const patience = expired ? 'expired' : now >= this.#patience.endsAtMs(coordination) ? 'waited' : 'fresh';
        if (patience === 'fresh') this.#wakeFor(coordination);
        if (patience === coordination.patience) continue;
        coordination.patience = patience;
        this.#advance(coordination);
      } else if (coordination.phase === 'proposing' && this.#isOverdue(coordination, now - coordination.proposedAtMs, ballotTimeoutMs)) {
        this.#handOver(coordination);
      }
    }
  }

  #isOverdue({ groups }: Coordination, waitedMs: number, timeoutMs: number): boolean {
    return waitedMs >= timeoutMs && waitedMs >= (this.#options.timeouts?.forMajorities(groups) ?? 0);
  }

  /** What to tell of our transactions, given that none with a number below `lowestPending` will be started any more. */
  marks(lowestPending: number): Marks {
    let watermark = lowestPending;
    for (const coordination of this.#coordinations.values()) {
      if (coordination.phase !== 'decided') {
        watermark = Math.min(watermark, coordination.request.number, ...coordination.request.body.others);
      }
    }
    invariant(watermark >= this.#watermark, 'a watermark that goes back', watermark, this.#watermark);
    this.#watermark = watermark;
    const exceptions: number[] = [];
    for (const coordination of this.#coordinations.values()) {
      if (coordination.phase === 'decided' && coordination.request.number < watermark) exceptions.push(coordination.request.number);
    }
    return [Tag.marks, watermark, exceptions];
  }

  #isStranded({ phase, unacknowledged }: Coordination): boolean {
    return phase === 'decided' && ![...unacknowledged].some((member) => this.#options.outbox.isUp(member));
  }

  #find(node: string, incarnation: number, number: number): Coordination | undefined {
    if (node !== this.#options.topology.self || incarnation !== this.#options.incarnation) return undefined;
    return this.#coordinations.get(number);
  }

  /** Does what the protocol says, given all that has happened so far. */
  #advance(coordination: Coordination): void {
    if (coordination.phase === 'decided' || coordination.phase === 'handedOver') return;
    if (coordination.askedAtMs === null) this.#askOthersIfDue(coordination);
    if (needsSpared(coordination, this.#options.outbox)) this.#enlist(coordination, coordination.spared);
    const step = coordination.request.protocol.next({
      groups: coordination.tallies,
      sameTimestamp: coordination.sameTimestamp,
      maxTimestamp: coordination.maxTimestamp,
      patience: coordination.patience,
      proposed: coordination.proposed,
      proposalAccepted:
        coordination.phase === 'proposing' && isQuorum(coordination.acceptors, (member) => hasAccepted(coordination, member)),
    });
    if (step.kind === 'wait') return this.#wakeFor(coordination);
    assertCovered(coordination, step.decision);
    if (step.kind === 'propose') this.#propose(coordination, step.decision);
    if (step.kind === 'decide') this.#decide(coordination, step.decision);
  }

  /** Some have voted, others are slow: looks again as soon as they are not waited for any more. */
  #wakeFor(coordination: Coordination): void {
    const { after, nowMs } = this.#options;
    if (after === undefined || this.#waking || coordination.patience !== 'fresh') return;
    if (coordination.askedAtMs !== null && coordination.votes.every((vote) => vote === Vote.none)) return;
    this.#waking = true;
    after(Math.max(0, this.#patience.endsAtMs(coordination) - nowMs()), () => this.tick());
  }

  #propose(coordination: Coordination, decision: Decision): void {
    invariant(coordination.phase === 'voting', 'a second proposal', coordination.id, coordination.proposed, decision);
    coordination.phase = 'proposing';
    coordination.proposed = decision;
    coordination.proposedAtMs = this.#options.nowMs();
    const { id: { node }, spared } = coordination;
    const accept = proposalOf(coordination);
    // This node's own acceptance completes the majority.
    if (isEndorsed(coordination)) return void this.#options.outbox.send(node, accept);
    const asked = membersOf(coordination.acceptors).filter((member) => !spared.includes(member) && this.#options.outbox.send(member, accept));
    if (!isQuorum(coordination.acceptors, (member) => asked.includes(member))) this.#handOver(coordination);
  }

  #handOver(coordination: Coordination): void {
    invariant(coordination.phase === 'proposing', 'a transaction given up without a proposal', coordination.id);
    coordination.phase = 'handedOver';
    this.counters.handedOver++;
    const { id, epoch, request: { protocolNumber, body: { partitions }, onHandedOver } } = coordination;
    this.#options.trace?.note(EventKind.handedOver, id.node, id.incarnation, id.number);
    onHandedOver();
    const learn = (decision: Decision): void => this.#learn(coordination, decision);
    this.#options.recovery.start({ id, epoch, protocolNumber, partitions }, 'its coordinator can not decide it', learn);
  }

  /** The outcome came from elsewhere. A coordinator need not be a replica, so it may hear it from its own recovery alone. */
  #learn(coordination: Coordination, decision: Decision): void {
    const { phase, refusal, request } = coordination;
    // The client of one member may have started that recovery, which must not cost the others an attempt.
    if (phase === 'voting' && decision === ABORT && request.body.others.length > 0 && refusal.key === null) {
      noteRefusal(coordination, Vote.superseded, null, null);
    }
    if (coordination.phase !== 'decided' && decision !== UNDECIDED) this.#decide(coordination, decision);
  }

  #setOutcome(coordination: Coordination, decision: Decision): void {
    invariant(
      coordination.phase !== 'decided' && decision !== UNDECIDED, 'a decision that is changed', coordination.id, coordination.outcome,
      decision,
    );
    noteDecision(coordination, decision, this.counters, this.#options.trace);
    coordination.phase = 'decided';
    coordination.outcome = decision;
    this.#undecided--;
  }

  #decide(coordination: Coordination, decision: Decision): void {
    this.#setOutcome(coordination, decision);
    this.#options.piggyback?.deciding(decision === ABORT || coordination.request.protocol.answers !== 'when decided');
    for (let i = 0; i < coordination.members.length; i++) {
      const member = coordination.members[i] as string;
      // Who voted NO to what is aborted has nothing to undo and nothing to remember.
      if (decision === ABORT && isNo(coordination.votes[i] as MemberVote)) coordination.unacknowledged.delete(member);
      else if (!coordination.spared.includes(member)) this.#tell(coordination, member);
      else if (decision !== ABORT) this.#offer(coordination, member);
    }
    const { protocol } = coordination.request;
    // Who hears nothing of a presumed abort will hear that it is finished.
    if (decision === ABORT && protocol.presumesAbort) coordination.unacknowledged.clear();
    coordination.isAnswerDue = true;
    if (decision === ABORT || protocol.answers === 'when decided') this.#answer(coordination);
    else coordination.request.onApplying?.();
    if (coordination.unacknowledged.size === 0) this.#finish(coordination);
  }

  /** All who were asked have the outcome. */
  #finish(coordination: Coordination): void {
    this.#coordinations.delete(coordination.request.number);
    this.#answer(coordination);
  }

  #answer(coordination: Coordination): void {
    if (!coordination.isAnswerDue) return;
    coordination.isAnswerDue = false;
    coordination.request.onOutcome(coordination.outcome, coordination.refusal);
  }

  /** A spared replica gets the commits that fit its window. Its acknowledgements show when it can vote again. */
  #offer(coordination: Coordination, member: string): void {
    if (this.#options.flow?.admits(member, coordination) !== true) return;
    if (this.#sendOutcome(coordination, member, true)) coordination.unacknowledged.add(member);
  }

  #tell(coordination: Coordination, member: string): void {
    const { identities, levels } = this.#options;
    const isNews = identities !== undefined && identities.dataLossCount !== coordination.dataLosses;
    const hasForgotten = isNews && identities.dataLosses.has(member);
    const vote = coordination.votes[coordination.members.indexOf(member)] as MemberVote;
    const hasRecord = vote === Vote.ok && !hasForgotten;
    const wasSentWrites = coordination.unacknowledged.has(member) && !isNo(vote);
    this.#sendOutcome(coordination, member, !hasRecord && !(wasSentWrites && hasFlowMessages(levels)));
  }

  #sendOutcome({ id: { node, incarnation, number }, outcome, request }: Coordination, member: string, withWrites: boolean): boolean {
    const body = withWrites && outcome !== ABORT ? request.bytes : null;
    const isSent = this.#options.outbox.send(member, [Tag.decide, node, incarnation, number, outcome, body]);
    if (!isSent) this.#options.flow?.skipped(member, outcome);
    return isSent;
  }
}
