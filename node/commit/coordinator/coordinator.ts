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
  AbortReason, Tag, Vote, type Accept, type Accepted, type Decide, type Decided, type Marks, type Prepare, type Rejected, type VoteMessage,
} from '../../../client/wire/messages/messages.ts';
import { ABORT, UNDECIDED, type Decision, type TxnId } from '../../../client/wire/messages/transaction.ts';
import { invariant } from '../../invariant.ts';
import type { Outbox } from '../../membership/outbox.ts';
import type { KnownIdentities } from '../../membership/known-identities.ts';
import { membersOf, type Topology } from '../../membership/topology.ts';
import type { Recovery } from '../recovery/recovery.ts';
import type { TraceRecorder } from '../trace-recorder.ts';
import { isQuorum } from '../protocols/protocol.ts';
import type { CommitPaths } from './commit-paths.ts';
import {
  absent, assertCovered, countVote, described, hasAccepted, isEndorsed, isNo, mayEndorse, newCoordination, refusalReasons,
  type Coordination, type CoordinationRequest, type MemberVote,
} from './coordination.ts';
import type { Piggyback } from './piggyback.ts';
import { AdaptiveVoteTimeout } from './vote-timeout.ts';
import type { TunedValue } from '../../../client/wire/messages/tuning.ts';

export interface CoordinatorOptions {
  readonly topology: Topology;
  readonly outbox: Outbox;
  readonly nowMs: () => number;
  readonly incarnation: number;
  /** How long to wait for the last votes once majorities are there; longer if votes have been taking longer. */
  readonly fastCommitWaitMs: number;
  /** After this long without a decision the coordinator proposes to abort. */
  readonly prepareTimeoutMs: number;
  /** How long a proposal may go unanswered before the transaction is recovered instead. */
  readonly ballotTimeoutMs: number;
  /** Runs an action later: patience is shorter than `tick` is regular. Without it, `tick` is all there is. */
  readonly after?: (delayMs: number, action: () => void) => unknown;
  /** Takes over what can't be decided here. */
  readonly recovery: Pick<Recovery, 'start'>;
  /** Which nodes have lost their data, and with it the record of what they voted on; none, unless told. */
  readonly identities?: Pick<KnownIdentities, 'dataLosses' | 'dataLossCount'>;
  /** Where what happens is noted for whoever asks how a transaction went; nothing depends on it. */
  readonly trace?: TraceRecorder;
  readonly piggyback?: Pick<Piggyback, 'preparing' | 'deciding'>;
  /** Without it, every transaction waits for all votes. */
  readonly paths?: Pick<CommitPaths, keyof CommitPaths>;
}

export class Coordinator {
  readonly #options: CoordinatorOptions;
  /** Undecided ones, and decided ones whose outcome some replica has not acknowledged. */
  readonly #coordinations = new Map<number, Coordination>();
  readonly #patience: AdaptiveVoteTimeout;
  #undecided = 0;
  /** `tick` will be called by itself. */
  #waking = false;
  /** All numbers below it were told to be decided: nothing with a lower one may begin any more. */
  #watermark = 0;
  /** Decided ones that nobody works on, for only replicas which are away have not acknowledged them. Counted whenever one comes or goes. */
  #stranded = 0;
  /** `slowCommits` counts all commits that needed a proposal, including `endorsedCommits`. */
  readonly counters = { fastCommits: 0, slowCommits: 0, endorsedCommits: 0, fastAborts: 0, slowAborts: 0, handedOver: 0 };

  constructor(options: CoordinatorOptions) {
    this.#options = options;
    this.#patience = new AdaptiveVoteTimeout(options.fastCommitWaitMs);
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

  /** Those that some node which is there has work with. */
  get busyCount(): number {
    return this.#coordinations.size - this.#stranded;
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
    const { topology, paths, nowMs, incarnation } = this.#options;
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
    const sent = this.#options.outbox.send(member, member === path.partner ? addNames(prepare, { endorsed: true }) : prepare);
    if (!sent) return countVote(coordination, coordination.members.indexOf(member), absent, 0);
    coordination.unacknowledged.add(member);
    if (!coordination.isSole) this.#options.paths?.asked(member, coordination.askedAtMs ?? coordination.startedAtMs);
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
    this.#options.paths?.voted(coordination, from, vote, nowMs);
    if (coordination === undefined) return;
    // It has nothing of the transaction, however that ends, and its disk may be away for long.
    if (vote === Vote.unable) coordination.unacknowledged.delete(from);
    if (coordination.phase === 'decided') {
      if (vote === Vote.ok) this.#patience.voted(coordination, from, nowMs);
      return void (coordination.unacknowledged.size === 0 && this.#finish(coordination));
    }
    const member = coordination.members.indexOf(from);
    if (member < 0 || coordination.votes[member] !== Vote.none) return;
    countVote(coordination, member, vote, detail);
    if (vote === Vote.ok) this.#votedOk(coordination, from, message, nowMs);
    const reason = refusalReasons[vote] ?? AbortReason.superseded;
    // What a client can do something about comes before what a replica is unable to.
    const isInability = typeof reason === 'string' || (vote === Vote.superseded && coordination.request.body.dueMs > 0);
    if (vote !== Vote.ok && (!isInability || coordination.refusal.reason === AbortReason.timeout)) {
      coordination.refusal = { reason, key, holder };
    }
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
    this.#patience.voted(coordination, from, nowMs);
    if (from !== coordination.path.partner) return;
    if (namesOf(message)['accepted'] === true) coordination.acceptedByPartner = fieldsOf(message).detail;
    else this.#options.paths?.ignoredEndorsement(from);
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
   * What the peer may have missed while it was away: outcomes of what it was asked to vote on, and those that a client waits
   * for it to apply.
   */
  peerUp(peer: string): void {
    for (const coordination of this.#coordinations.values()) {
      if (coordination.phase !== 'decided') continue;
      const { unacknowledged, acknowledged, members, isAnswerDue } = coordination;
      const isAwaited = isAnswerDue && members.includes(peer) && !acknowledged.includes(peer);
      if (isAwaited || unacknowledged.has(peer)) this.#tell(coordination, peer);
    }
    this.#countStranded();
  }

  /** The peer can't vote any more on what it has not voted on. */
  peerDown(peer: string): void {
    this.#options.paths?.peerDown(peer);
    for (const coordination of [...this.#coordinations.values()]) {
      const member = coordination.members.indexOf(peer);
      if (coordination.phase !== 'voting' || member < 0 || coordination.votes[member] !== Vote.none) continue;
      this.#options.trace?.note(EventKind.lost, coordination.id.node, coordination.id.incarnation, coordination.id.number, 0, peer);
      countVote(coordination, member, absent, 0);
      this.#advance(coordination);
    }
    this.#countStranded();
  }

  /** A dead member needs no outcome. Nor does one that is out once the view is cleaned up, because it then drops its votes (node.ts). */
  viewChanged(): void {
    for (const coordination of [...this.#coordinations.values()]) {
      const { unacknowledged, phase, epoch } = coordination;
      if (phase === 'decided' && !this.#options.topology.knows(epoch)) unacknowledged.clear();
      for (const member of unacknowledged) if (!this.#options.topology.active.includes(member)) unacknowledged.delete(member);
      if (phase === 'decided' && unacknowledged.size === 0) this.#finish(coordination);
    }
    this.#countStranded();
  }

  tick(): void {
    this.#waking = false;
    const now = this.#options.nowMs();
    for (const coordination of [...this.#coordinations.values()]) {
      if (coordination.phase === 'voting') {
        const ageMs = now - coordination.startedAtMs;
        const expired = ageMs >= this.#options.prepareTimeoutMs || now >= coordination.request.deadlineAtMs;
        const patience = expired ? 'expired' : this.#patience.isOver(coordination, now) ? 'waited' : 'fresh';
        if (patience === 'fresh') this.#wakeFor(coordination);
        if (patience === coordination.patience) continue;
        coordination.patience = patience;
        this.#advance(coordination);
      } else if (coordination.phase === 'proposing' && now - coordination.proposedAtMs >= this.#options.ballotTimeoutMs) {
        this.#handOver(coordination);
      }
    }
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

  #countStranded(): void {
    this.#stranded = 0;
    for (const coordination of this.#coordinations.values()) if (this.#isStranded(coordination)) this.#stranded++;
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
    if (coordination.patience !== 'fresh') this.#patience.gaveUp(coordination);
    coordination.phase = 'proposing';
    coordination.proposed = decision;
    coordination.proposedAtMs = this.#options.nowMs();
    const { node, incarnation, number } = coordination.id;
    const accept: Accept = [Tag.accept, node, incarnation, number, 0, node, decision];
    // This node's own acceptance completes the majority.
    if (isEndorsed(coordination)) return void this.#options.outbox.send(node, accept);
    const asked = membersOf(coordination.acceptors).filter((member) => this.#options.outbox.send(member, accept));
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
    if (coordination.phase !== 'decided' && decision !== UNDECIDED) this.#decide(coordination, decision);
  }

  #setOutcome(coordination: Coordination, decision: Decision): void {
    invariant(
      coordination.phase !== 'decided' && decision !== UNDECIDED, 'a decision that is changed', coordination.id, coordination.outcome,
      decision,
    );
    this.#note(coordination, decision);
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
      else this.#tell(coordination, member);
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

  #tell(coordination: Coordination, member: string): void {
    const { node, incarnation, number } = coordination.id;
    const { identities } = this.#options;
    const isNews = identities !== undefined && identities.dataLossCount !== coordination.dataLosses;
    const hasForgotten = isNews && identities.dataLosses.has(member);
    const hasRecord = coordination.votes[coordination.members.indexOf(member)] === Vote.ok && !hasForgotten;
    this.#options.outbox.send(member, [
      Tag.decide, node, incarnation, number, coordination.outcome,
      hasRecord || coordination.outcome === ABORT ? null : coordination.request.bytes,
    ]);
  }

  #note(coordination: Coordination, decision: Decision): void {
    const { counters } = this;
    const fast = coordination.phase === 'voting';
    this.#options.trace?.note(
      EventKind.decided, coordination.id.node, coordination.id.incarnation, coordination.id.number, 0, null, fast ? 1 : 0, decision,
    );
    if (decision === ABORT) counters[fast ? 'fastAborts' : 'slowAborts']++;
    else counters[fast ? 'fastCommits' : 'slowCommits']++;
    if (coordination.phase === 'proposing' && decision === coordination.proposed && isEndorsed(coordination)) counters.endorsedCommits++;
  }
}
