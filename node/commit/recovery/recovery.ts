/**
 * Deciding a transaction whose coordinator does not: single-decree Paxos among the acceptors that its protocol names, fed
 * by what the protocol's witnesses remember.
 *
 *   1. `recover(b)` to all replicas and witnesses: each promises to vote no more and to accept nothing below ballot b, and
 *      tells its vote and what it accepted.
 *   2. With promises from a majority of the witnesses the protocol's rule names the only value that may be chosen.
 *   3. `accept(b, value)` to the acceptors; a majority of acks decides; `decide` goes to everybody.
 *
 * Where the witnesses or acceptors can't be reached the transaction is *blocked*: there is no further ballot until one of
 * those comes back that might know more, or an operator decides (operator-decision.ts). The others are asked under the old one,
 * which costs no promise: they may hear the outcome from a node that is away for us and not for them.
 *
 * The home group is always among both, also where the protocol needs nobody but the coordinator's node: so whoever
 * recovers a transaction when that node is back meets what an operator has decided meanwhile.
 *
 * Any number of recoverers may run at once; higher ballots win, and the losers pause to end their duels. Whoever is told an
 * outcome on the way adopts it. Whoever is told that the transaction is finished needs no decision any more, only the
 * answer, which a majority of the home group can give.
 *
 * All of that is right only for the protocol of the transaction, and the groups that it touches in its own view. A client that names a
 * transaction may be wrong about the groups, and others would pay for it; the protocol it can't even know. So its word is
 * where to begin; what counts is the record of some replica. If none shows one, a majority of every group there is must
 * have said so: then no group can ever vote for it, and under every protocol it is aborted. If only groups of earlier views
 * are missing, the client is answered and nothing is decided (`#answerWithoutFormerGroups`).
 */
import { doubledMs } from '../../../client/wire/backoff.ts';
import { EventKind } from '../../../client/wire/messages/events.ts';
import { addNames, fieldsOf, namesOf } from '../../../client/wire/messages/fields.ts';
import {
  Tag, Vote, type Accepted, type Batched, type Decide, type Finished, type Forgot, type Promised, type Recover, type Rejected,
} from '../../../client/wire/messages/messages.ts';
import { ABORT, formatTxnId, UNDECIDED, type Decision, type TxnId } from '../../../client/wire/messages/transaction.ts';
import type { MemberHealth } from '../../membership/health.ts';
import type { Outbox } from '../../membership/outbox.ts';
import { membersOf, type Group, type Views } from '../../membership/topology.ts';
import { invariant } from '../../invariant.ts';
import type { Log } from '../../runtime/runtime.ts';
import {
  chooseMembers, deniesCommit, newAttempt, type RecoveryAttempt, type BlockedTransaction, type RecoveryRequest, type OnOutcome,
  type ReservedBallot,
} from './recovery-attempt.ts';
import { BallotSlots } from './ballot-slots.ts';
import { blockedNames, blockedRequestIn } from './blocked-request.ts';
import type { Timeouts } from './timeouts.ts';
import { hasFlowMessages, type Level } from '../flow-level.ts';
import { parseBody } from '../body.ts';
import { onlyInOf } from '../partial-vote.ts';
import type { TraceRecorder } from '../trace-recorder.ts';
import { protocols } from '../protocols/registry.ts';
import type { Ledger } from '../replica/ledger.ts';
import { outcomeOfMember } from '../replica/record.ts';
import { highestAccepted, isQuorum, type CommitProtocol } from '../protocols/protocol.ts';

export interface RecoveryOptions {
  readonly topology: Views;
  readonly outbox: Outbox;
  readonly nowMs: () => number;
  readonly randomUint32: () => number;
  readonly log: Log;
  /** A ballot that gets no majority within this time, for the first or the second of its questions, is followed by a higher one. */
  readonly ballotTimeoutMs: number;
  readonly ledger: Pick<Ledger, 'holds'>;
  /** Where what happens is noted for whoever asks how a transaction went; nothing depends on it. */
  readonly trace?: TraceRecorder;
  readonly timeouts?: Timeouts;
  readonly health?: Pick<MemberHealth, 'observedFaultOf'>;
  readonly levels?: Level;
  readonly incarnation?: number;
  /** Called before an outcome is sent to the replicas. */
  readonly announcing?: (id: TxnId) => void;
}

/** Pauses between ballots grow up to this; the first is a small part of it. */
const pauseMsMax = 10_000;
const pauseMsMin = 10;
/** Each ballot gets more time than the one before, up to this: repeated too soon, they are all that a slow disk is busy with. */
const ballotMsMax = 30_000;
/** Who is blocked asks those who are there again, once a second at first and in the end this seldom; who comes back is asked at once. */
const blockedAskMsMin = 1_000;
const blockedAskMsMax = 15_000;
/** The wait for connected members of former groups, whose disks may hang. A client gives each node one second. */
const formerGroupsWaitMs = 250;

export class Recovery {
  readonly #options: RecoveryOptions;
  readonly #attempts = new Map<string, RecoveryAttempt>();
  readonly #slots = new BallotSlots();
  readonly counters = { started: 0, committed: 0, aborted: 0, blocked: 0 };

  constructor(options: RecoveryOptions) {
    this.#options = options;
  }

  get activeCount(): number {
    return this.#attempts.size;
  }

  get roomBesideCoordinators(): number {
    return this.#slots.roomBesideCoordinators;
  }

  /** Each recovery under way, as plain data: all that is done about it from now on follows from this, the messages, the time and chance. */
  describe() {
    return [...this.#attempts.values()].map(
      ({
        id, protocol, scope, partitions, listeners, phase, round, highestRoundSeen, witnesses, proposal, acceptedBy, forgotBy,
        finishedAt, body, essential, blockedNodes,
      }) => ({
        id, protocol: protocol?.name ?? null, scope, partitions, listeners: listeners.length, phase, round, highestRoundSeen,
        witnesses: [...witnesses.values()], proposal, acceptedBy: [...acceptedBy].sort(), forgotBy: [...forgotBy].sort(),
        finishedAt: [...finishedAt], hasBody: body !== null, essential: scope === 'everywhere' ? [...essential] : [],
        blockedNodes: [...blockedNodes].sort(),
      }),
    );
  }

  /** Is it being recovered, and by more than a client's word? */
  isActive(id: TxnId): boolean {
    return this.#attempts.get(formatTxnId(id))?.scope === 'known';
  }

  /** Those that nobody here can decide before some node is back. */
  get blocked(): BlockedTransaction[] {
    return [...this.#attempts.values()].flatMap((attempt) =>
      attempt.blockedSinceMs === null ? [] : [this.#describeBlocked(attempt, attempt.blockedSinceMs)],
    );
  }

  blockedAt(id: TxnId): BlockedTransaction | null {
    const attempt = this.#attempts.get(formatTxnId(id));
    return attempt === undefined || attempt.blockedSinceMs === null ? null : this.#describeBlocked(attempt, attempt.blockedSinceMs);
  }

  /** Null if it is not being recovered here. */
  reserveRound(id: TxnId, above: number): ReservedBallot | null {
    const attempt = this.#attempts.get(formatTxnId(id));
    if (attempt === undefined) return null;
    attempt.highestRoundSeen = Math.max(attempt.highestRoundSeen, above) + 1;
    const { highestRoundSeen: round, epoch, protocol, scope, groups, members, forgotBy } = attempt;
    return { round, epoch, protocol: scope === 'known' ? protocol : null, groups, members, forgotBy };
  }

  /** Finds out, and if need be settles, what became of a transaction. A second call for the same one joins the first. */
  start({ id, epoch, protocolNumber, partitions }: RecoveryRequest, why: string, onOutcome?: OnOutcome): void {
    const name = formatTxnId(id);
    const protocol = protocolNumber === null ? null : (protocols[protocolNumber] as CommitProtocol);
    let attempt = this.#attempts.get(name);
    if (attempt === undefined) {
      attempt = newAttempt({ id, epoch, protocol, partitions }, this.#options.nowMs());
      this.#attempts.set(name, attempt);
      this.counters.started++;
      this.#options.trace?.note(EventKind.recovering, id.node, id.incarnation, id.number, 0, null, 0, 0, null, why);
      this.#options.log.info({ txn: name, protocol: protocol?.name, why }, 'transaction recovery');
      this.#begin(attempt, partitions);
    } else if (protocol !== null) {
      this.#learnScope(attempt, epoch, protocol, partitions);
    }
    if (protocol === null) this.addClaim({ id, epoch, partitions });
    if (onOutcome !== undefined) attempt.listeners.push(onOutcome);
  }

  /** Notes the groups that a waiting client named. One client's wrong description must not determine the answer to another. */
  addClaim({ id, epoch, partitions }: Omit<RecoveryRequest, 'protocolNumber'>): void {
    const attempt = this.#attempts.get(formatTxnId(id));
    for (const group of this.#options.topology.at(epoch).groupsOf(partitions)) attempt?.essential.add(group);
  }

  /** The sender is blocked, perhaps only by its own links. This node recovers the transaction if it reaches the majorities. */
  onRecover(from: string, message: Recover): void {
    const { topology, nowMs } = this.#options;
    const request = blockedRequestIn(message, topology);
    if (request === null) return;
    const trial = newAttempt({ protocol: protocols[request.protocolNumber] as CommitProtocol, ...request }, nowMs());
    chooseMembers(trial, topology, request.partitions);
    if (from === topology.self || this.#waitsFor(trial).length > 0) return;
    if (!this.isActive(request.id)) this.start(request, 'another node is blocked');
    this.#attempts.get(formatTxnId(request.id))?.blockedNodes.add(from);
  }

  onPromise(from: string, message: Promised): void {
    const { node, incarnation, number, round, proposer, vote, timestamp, epoch, protocol, body } = fieldsOf(message);
    const { acceptedRound, acceptedProposer, acceptedDecision } = fieldsOf(message);
    const attempt = this.#current(node, incarnation, number, round, proposer);
    if (attempt === undefined || attempt.phase !== 'promising') return;
    // Without its view nobody can tell whose votes count. As if this answer were lost: a node that has the view decides it.
    if (vote === Vote.ok && !this.#options.topology.knows(epoch)) return;
    attempt.body ??= body;
    if (vote === Vote.ok && body !== null) {
      const { partitions } = parseBody(body, this.#options.topology.partitionOf);
      if (this.#learnScope(attempt, epoch, protocols[protocol] as CommitProtocol, partitions)) return;
    }
    const accepted = acceptedRound < 0 ? null : { round: acceptedRound, proposer: acceptedProposer, decision: acceptedDecision };
    attempt.witnesses.set(from, { node: from, timestamp, onlyIn: onlyInOf(message), accepted });
    attempt.forgotBy.delete(from);
    this.#evaluate(attempt);
  }

  onAccepted(from: string, [, node, incarnation, number, round, proposer]: Accepted): void {
    const attempt = this.#current(node, incarnation, number, round, proposer);
    if (attempt === undefined || attempt.phase !== 'accepting') return;
    attempt.acceptedBy.add(from);
    if (isQuorum(attempt.accepting, (member) => attempt.acceptedBy.has(member))) this.#decide(attempt, attempt.proposal);
  }

  onRejected([, node, incarnation, number, round, proposer, promisedRound]: Rejected): void {
    const attempt = this.#current(node, incarnation, number, round, proposer);
    if (attempt === undefined) return;
    attempt.highestRoundSeen = Math.max(attempt.highestRoundSeen, promisedRound);
    if (attempt.phase !== 'pausing') this.#pause(attempt);
  }

  /** It is there, and as good as away: what it said is lost. */
  onForgot(from: string, [, node, incarnation, number]: Forgot): void {
    this.#attempts.get(`${node}:${incarnation}:${number}`)?.forgotBy.add(from);
  }

  /**
   * It ends as the batch does that it is part of. Those who have no vote of the batch may have promised never to have one, so
   * nobody decides on it alone.
   */
  onBatched(message: Batched): void {
    const [, node, incarnation, number, batch, epoch, protocolNumber, partitions] = message;
    const { offset } = namesOf(message);
    const attempt = this.#attempts.get(`${node}:${incarnation}:${number}`);
    if (attempt === undefined || !this.#options.topology.knows(epoch)) return;
    this.#attempts.delete(formatTxnId(attempt.id));
    this.#release(attempt);
    this.#options.trace?.note(EventKind.batched, node, incarnation, number, 0, null, batch);
    this.start({ id: { node, incarnation, number: batch }, epoch, protocolNumber, partitions }, 'a part of it is asked for', (decision) =>
      attempt.listeners.forEach((listener) => listener(outcomeOfMember(decision, typeof offset === 'number' ? offset : 0))),
    );
  }

  /** An outcome, from whoever knows it. */
  onDecide([, node, incarnation, number, decision, body]: Decide): void {
    if (this.#attempts.size === 0) return;
    const attempt = this.#attempts.get(`${node}:${incarnation}:${number}`);
    if (attempt === undefined) return;
    attempt.body ??= body;
    this.#decide(attempt, decision);
  }

  onFinished(from: string, [, node, incarnation, number, outcome]: Finished): void {
    const attempt = this.#attempts.get(`${node}:${incarnation}:${number}`);
    if (attempt === undefined) return;
    if (outcome > ABORT) return this.#end(attempt, outcome);
    // A commit is finished when all who were sent the prepare have acknowledged it. We were, and have not: it was an abort, of
    // which nobody waits for us to hear.
    if (this.#options.ledger.holds(attempt.id)) return this.#decide(attempt, ABORT);
    // Blocked nodes can draw that conclusion too. They get no outcome, because it would count as this node's.
    for (const blocked of attempt.blockedNodes) this.#options.outbox.send(blocked, [Tag.finished, node, incarnation, number, UNDECIDED]);
    attempt.blockedNodes.clear();
    attempt.finishedAt.set(from, outcome);
    this.#evaluate(attempt);
  }

  /** The peer is back, perhaps the one that a majority wanted: it is asked what the others have been, or everybody is, soon. */
  peerUp(peer: string): void {
    for (const attempt of this.#attempts.values()) {
      if (!attempt.members.includes(peer)) continue;
      if (attempt.phase === 'pausing') this.#ask(attempt);
      else if (attempt.phase === 'promising' && !attempt.witnesses.has(peer)) this.#askMember(attempt, peer);
      else if (attempt.phase === 'accepting' && !attempt.acceptedBy.has(peer)) this.#proposeTo(attempt, peer);
    }
  }

  /** Of a view that nobody needs, nobody holds anything undecided, and who asks for it is too late. */
  viewChanged(): void {
    for (const attempt of [...this.#attempts.values()]) if (!this.#options.topology.knows(attempt.epoch)) this.#end(attempt, UNDECIDED);
  }

  tick(): void {
    if (this.#attempts.size === 0) return;
    const now = this.#options.nowMs();
    for (const attempt of [...this.#attempts.values()]) {
      if (this.#answerWithoutFormerGroups(attempt)) continue;
      if (now < attempt.untilMs || this.#isInTime(attempt, now)) continue;
      if (attempt.phase !== 'pausing') this.#pause(attempt);
      else if (!this.#isBlocked(attempt)) this.#ask(attempt);
      else {
        // The longer it waits, the less likely that one of those who are there has heard since.
        const blockedMs = now - (attempt.blockedSinceMs ?? now);
        attempt.untilMs = now + Math.min(blockedAskMsMax, Math.max(blockedAskMsMin, blockedMs / 4));
        for (const member of attempt.members) this.#askMember(attempt, member);
      }
    }
  }

  /**
   * On slow disks or links, a new ballot would cancel one that is about to succeed. That may be a rival's ballot, which has caused
   * a rejection here, so this also prolongs a pause.
   */
  #isInTime({ askedAtMs, witnessing }: RecoveryAttempt, nowMs: number): boolean {
    return nowMs - askedAtMs < (this.#options.timeouts?.forMajorities(witnessing) ?? 0);
  }

  #release(attempt: RecoveryAttempt): void {
    this.#slots.release(attempt);
    const next = this.#slots.next();
    if (next !== undefined) this.#ask(next);
  }

  /** Another ballot would come to nothing, and each promise costs a write. */
  #isBlocked(attempt: RecoveryAttempt): boolean {
    const waitsFor = this.#waitsFor(attempt);
    if (waitsFor.length === 0) {
      attempt.blockedSinceMs = null;
    } else if (attempt.blockedSinceMs === null) {
      attempt.blockedSinceMs = this.#options.nowMs();
      this.counters.blocked++;
      const { node, incarnation, number } = attempt.id;
      for (const member of waitsFor) this.#options.trace?.note(EventKind.blocked, node, incarnation, number, 0, member);
      this.#options.log.warn({ txn: formatTxnId(attempt.id), protocol: attempt.protocol?.name, waitsFor }, 'transaction blocked');
    }
    return waitsFor.length > 0;
  }

  /** A member with a failed disk stays connected, but may promise nothing. Another node may reach enough sound members. */
  #needsHelp(attempt: RecoveryAttempt): boolean {
    return this.#waitsFor(attempt, (member) => this.#options.health?.observedFaultOf(member) === 'failed-disk').length > 0;
  }

  #waitsFor({ scope, essential, witnessing, accepting, forgotBy }: RecoveryAttempt, isSilent?: (member: string) => boolean): string[] {
    const isUp = (member: string): boolean => this.#options.outbox.isUp(member) && !forgotBy.has(member) && isSilent?.(member) !== true;
    const short = [...scope === 'everywhere' ? essential : witnessing, ...accepting].filter((group) => !isQuorum([group], isUp));
    return membersOf(short).filter((member) => !isUp(member));
  }

  #describeBlocked(attempt: RecoveryAttempt, sinceMs: number): BlockedTransaction {
    return { id: attempt.id, protocol: attempt.protocol?.name ?? 'unknown', waitsFor: this.#waitsFor(attempt), sinceMs };
  }

  /** What follows from the answers so far. */
  #evaluate(attempt: RecoveryAttempt): void {
    const { scope, groups, witnessing, witnesses, finishedAt, phase } = attempt;
    const isFinished = finishedAt.size > 0;
    if (!isFinished && phase !== 'promising') return;
    // Of what is finished, a replica that never voted OK knows no more than one that retains no commit: had it been committed,
    // a majority of the home group would know.
    const counts = (member: string) =>
      finishedAt.has(member) || (isFinished ? witnesses.get(member)?.timestamp === 0 : witnesses.has(member));
    const required = isFinished && scope === 'known' ? groups.slice(0, 1) : witnessing;
    if (!isQuorum(required, counts)) return void this.#answerWithoutFormerGroups(attempt);
    if (scope === 'claimed') this.#askEverywhere(attempt);
    else if (!isFinished) this.#propose(attempt);
    else this.#endFinished(attempt, required);
  }

  /**
   * A replica that has forgotten the outcome, because it expired or its disk was lost, proves nothing. The others may still
   * know it, so the recovery waits for them while they can form a majority.
   */
  #endFinished(attempt: RecoveryAttempt, required: readonly Group[]): void {
    if (isQuorum(required, (member) => deniesCommit(attempt, member))) this.#end(attempt, ABORT);
    else if (!this.#mayDeny(attempt, attempt.scope === 'everywhere' ? [...attempt.essential] : required)) this.#end(attempt, UNDECIDED);
    else this.#answerWithoutFormerGroups(attempt);
  }

  /** Whether a majority of each group has denied a commit or may still do so. */
  #mayDeny(attempt: RecoveryAttempt, groups: readonly Group[]): boolean {
    const { finishedAt, witnesses, forgotBy } = attempt;
    const mayAnswer = (member: string): boolean =>
      !finishedAt.has(member) && !witnesses.has(member) && !forgotBy.has(member) && this.#options.outbox.isUp(member);
    return isQuorum(groups, (member) => deniesCommit(attempt, member) || mayAnswer(member));
  }

  /**
   * After an evacuation, one more failure leaves former groups without a majority. The transaction that the client described cannot
   * commit without the groups that it named, so the client is told ABORT. No replica is, because the description may be wrong.
   */
  #answerWithoutFormerGroups(attempt: RecoveryAttempt): boolean {
    const { scope, proposal, essential, witnessing, askedAtMs } = attempt;
    if (scope !== 'everywhere' || proposal > ABORT || witnessing.every((group) => essential.has(group))) return false;
    if (!isQuorum([...essential], (member) => deniesCommit(attempt, member))) return false;
    if (this.#options.nowMs() - askedAtMs < formerGroupsWaitMs && this.#mayDeny(attempt, witnessing)) return false;
    this.#end(attempt, ABORT);
    return true;
  }

  /** No replica of the groups that a client named has a record of it: those of all others are asked too. */
  #askEverywhere(attempt: RecoveryAttempt): void {
    const { topology } = this.#options;
    attempt.scope = 'everywhere';
    for (const group of topology.present.currentGroups) attempt.essential.add(group);
    if (topology.allGroups.length === attempt.groups.length) return this.#evaluate(attempt);
    this.#begin(attempt, attempt.partitions);
  }

  /** View, protocol and partitions are known from now on. If they are something else than was thought, it begins again, and says so. */
  #learnScope(attempt: RecoveryAttempt, epoch: number, protocol: CommitProtocol, partitions: readonly number[]): boolean {
    const wasKnown = attempt.scope === 'known';
    const wasWidened = attempt.groups.length > this.#options.topology.at(attempt.epoch).groupsOf(attempt.partitions).length;
    invariant(!wasKnown || attempt.protocol === protocol, 'a transaction of two protocols', attempt.id);
    attempt.scope = 'known';
    attempt.epoch = epoch;
    attempt.protocol = protocol;
    const same =
      partitions[0] === attempt.partitions[0] &&
      partitions.length === attempt.partitions.length &&
      partitions.every((partition) => attempt.partitions.includes(partition));
    if (wasKnown && same) return false;
    const asked = same && !wasWidened && attempt.phase === 'promising' ? attempt.members : [];
    chooseMembers(attempt, this.#options.topology, partitions);
    if (attempt.members.every((member) => asked.includes(member))) return false;
    this.#ask(attempt);
    return true;
  }

  #begin(attempt: RecoveryAttempt, partitions: readonly number[]): void {
    chooseMembers(attempt, this.#options.topology, partitions);
    this.#ask(attempt);
  }

  #current(node: string, incarnation: number, number: number, round: number, proposer: string): RecoveryAttempt | undefined {
    const attempt = this.#attempts.get(`${node}:${incarnation}:${number}`);
    return attempt !== undefined && attempt.round === round && proposer === this.#options.topology.self ? attempt : undefined;
  }

  #ask(attempt: RecoveryAttempt): void {
    if (!this.#slots.take(attempt)) return void (attempt.untilMs = Number.POSITIVE_INFINITY);
    attempt.phase = 'promising';
    if (this.#waitsFor(attempt).length === 0) attempt.blockedSinceMs = null;
    attempt.round = attempt.highestRoundSeen + 1;
    attempt.highestRoundSeen = attempt.round;
    attempt.rounds++;
    this.#extendDeadline(attempt);
    attempt.witnesses = new Map();
    attempt.acceptedBy = new Set();
    for (const member of attempt.members) this.#askMember(attempt, member);
  }

  #extendDeadline(attempt: RecoveryAttempt): void {
    const { nowMs, ballotTimeoutMs } = this.#options;
    attempt.askedAtMs = nowMs();
    attempt.untilMs = nowMs() + Math.max(ballotTimeoutMs, Math.min(ballotMsMax, ballotTimeoutMs * attempt.rounds));
  }

  #askMember(attempt: RecoveryAttempt, member: string): void {
    const { id: { node, incarnation, number }, round, epoch } = attempt;
    const recover: Recover = [Tag.recover, node, incarnation, number, round, this.#options.topology.self, epoch];
    const asksForHelp = attempt.blockedSinceMs !== null || (attempt.rounds > 1 && this.#needsHelp(attempt));
    const request = asksForHelp ? blockedNames(attempt) : {};
    this.#options.outbox.send(member, this.#hasBody(attempt) ? addNames(recover, { hasBody: true, ...request }) : recover);
  }

  /** This node has the body as a replica or as the coordinator, and sends it to replicas that ask for it. */
  #hasBody({ id, scope }: RecoveryAttempt): boolean {
    const { levels, ledger, topology, incarnation } = this.#options;
    const isOwn = id.node === topology.self && id.incarnation === incarnation;
    return hasFlowMessages(levels) && scope === 'known' && (isOwn || ledger.holds(id));
  }

  #propose(attempt: RecoveryAttempt): void {
    const isFounded = isQuorum(attempt.witnessing, (member) => attempt.witnesses.has(member));
    invariant(isFounded, 'a proposal without a majority of the witnesses', attempt.id);
    const heard = [...attempt.witnesses.values()];
    attempt.phase = 'accepting';
    this.#extendDeadline(attempt);
    attempt.proposal = attempt.protocol?.recover(heard, attempt.groups) ?? highestAccepted(heard) ?? ABORT;
    for (const member of membersOf(attempt.accepting)) this.#proposeTo(attempt, member);
  }

  #proposeTo({ id: { node, incarnation, number }, accepting, round, proposal }: RecoveryAttempt, member: string): void {
    if (accepting.some(({ members }) => members.includes(member))) {
      this.#options.outbox.send(member, [Tag.accept, node, incarnation, number, round, this.#options.topology.self, proposal]);
    }
  }

  /** Lets the others go first for a random while; longer the more often it went wrong. */
  #pause(attempt: RecoveryAttempt): void {
    attempt.phase = 'pausing';
    this.#release(attempt);
    const most = doubledMs(pauseMsMin, attempt.rounds, pauseMsMax);
    attempt.untilMs = this.#options.nowMs() + (this.#options.randomUint32() / 2 ** 32) * most;
  }

  /** Spreads the outcome to all replicas; those whose OK vote we saw have the writes already. */
  #decide(attempt: RecoveryAttempt, decision: Decision): void {
    const { node, incarnation, number } = attempt.id;
    this.#options.announcing?.(attempt.id);
    for (const member of attempt.members) {
      const hasRecord = decision === ABORT || (attempt.witnesses.get(member)?.timestamp ?? 0) !== 0;
      this.#options.outbox.send(member, [Tag.decide, node, incarnation, number, decision, hasRecord ? null : attempt.body]);
    }
    this.#end(attempt, decision);
  }

  #end(attempt: RecoveryAttempt, decision: Decision): void {
    const name = formatTxnId(attempt.id);
    this.#attempts.delete(name);
    this.#release(attempt);
    this.#options.trace?.note(
      EventKind.recovered, attempt.id.node, attempt.id.incarnation, attempt.id.number, 0, null, attempt.rounds, decision,
    );
    if (decision > ABORT) this.counters.committed++;
    else this.counters.aborted++;
    const tookMs = Math.round(this.#options.nowMs() - attempt.startedAtMs);
    this.#options.log.info({ txn: name, outcome: outcomeName(decision), rounds: attempt.rounds, tookMs }, 'transaction recovered');
    for (const listener of attempt.listeners) listener(decision);
  }
}

function outcomeName(decision: Decision): string {
  return decision === UNDECIDED ? 'forgotten' : decision === ABORT ? 'aborted' : 'committed';
}
