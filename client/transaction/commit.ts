/**
 * A commit under way, from an order to its outcome.
 *
 * It goes to the coordinator of its home partition, the first live node in an order that all partitions with the same replicas
 * share (placement/placement.ts): there transactions on the same keys meet and queue. If it writes in two groups, it goes to
 * the coordinator of that pair (placement/pair-routes.ts). Or to the one to
 * which its keys are pinned since they contended with transactions that go elsewhere (placement/key-affinity.ts). Until it is sent, and whenever a node says
 * that nothing happened, it may simply be sent again. But when the session breaks under it, nobody here knows whether it
 * arrived: it may still be committed, so it must not be sent a second time. Then it is resolved: any other node is asked
 * what became of that very transaction, by its name; if it was never decided, asking decides it. The question is repeated, at
 * one node after another, until there is an answer or no time left.
 */
import { readOnlyError } from '../connection/read-only.ts';
import type { Obstacle } from '../connection/call.ts';
import type { CallTrace } from '../connection/call-trace.ts';
import { isOfFirstRelease, notSupported, refuseNewFeatures } from '../connection/first-release.ts';
import { bodyOf, keysOf, onlyKeyWritten, type Order } from './footprint.ts';
import type { Answer, Exchange, Peer, Request } from '../connection/peer.ts';
import { Reservation } from './reservation.ts';
import { backoffMs, errorOf, isForOverload, remedyFor } from '../connection/retry.ts';
import type { Router } from '../connection/routing.ts';
import { encodeSharedBody, estimatedBytes } from '../wire/messages/codec.ts';
import type { Timer } from '../wire/environment.ts';
import { DtpError } from '../wire/errors.ts';
import { addNames, fieldsOf, namesOf } from '../wire/messages/fields.ts';
import { AbortReason, Gathered, Tag, type Aborted, type Failed, type Message } from '../wire/messages/messages.ts';
import { levelOfSchemaVersions } from '../wire/messages/space-messages.ts';
import { batchMemberKeysMax, formatTxnId, type TxnId, type Version } from '../wire/messages/transaction.ts';
import type { PairRoute } from '../wire/placement/pair-routes.ts';
import type { Session } from '../wire/transport/session.ts';
import { resultsIn, type Results } from '../wire/messages/results.ts';

/** For whom it is committed. One of these is called, once, unless the commit is abandoned first. */
export interface Committer {
  readonly deadlineAtMs: number;
  readonly trace?: CallTrace | null;
  /** `isLast`: what it wrote is what was left at that version, and not what another transaction with the same version wrote after it. */
  committed(version: Version, isLast: boolean, results?: Results): void;
  /** `reservation` is the one that came with the abort, if one did. */
  aborted(answer: Aborted, reservation: Reservation | null, order: Order): void;
  /** Certainly not committed. */
  commitFails(error: DtpError): void;
  /** A node has turned the commit down for now. Returns what is to be called in place of `resend`. */
  postponed?(resend: () => void): () => void;
}

/** `routing` and `waiting`, for its turn to be sent: there is no effect. From `sent` on there may be one. */
type Stage = 'routing' | 'waiting' | 'sent' | 'resolving';

/** An answer that comes just before the caller stops waiting is worth more than one that comes just after. */
const answerMarginMs = 250;
/** Nodes look at deadlines this often, about, and their answer has to travel. */
const answerMarginMsMin = 75;
/** One node's chance to resolve: if it is cut off from the majority, another one may not be. */
const resolveAttemptMs = 1_000;
/** A coordinator that is no replica is one more way for the bytes, and all of them would go through its one network. */
const gatheredBytesMax = 4_096;

/** Coordinators of this level say whether the ledger records a commit. */
const levelOfRecordedMarks = 7;

export class Commit implements Exchange {
  /** After the commit: whether the ledger records any of its keys. Undefined if the node that answered cannot say. */
  isRecorded: boolean | undefined;
  readonly #router: Router;
  readonly #committer: Committer;
  /** Its arrays and values must not change, because each sending encodes them. */
  readonly #order: Order;
  /** An estimate. The body is encoded only to be sent, so a commit that waits holds no second copy of its values. */
  readonly #bodyBytes: number;
  readonly #protocol: number | null;
  readonly #wantsReservation: boolean;
  /** Until it is used: a node that turns the commit down has taken the reservation back. */
  #reservation: Reservation | null;

  #stage: Stage = 'routing';
  #peer: Peer | null = null;
  #request: Request | null = null;
  #timer: Timer | null = null;
  #isAbandoned = false;
  #failures = 0;
  /** The time before the deadline in which a refused commit is not sent again. */
  #resendMarginMs: number | undefined;
  /** Its coordinator was chosen for being near, and may send it on to where contended keys meet. */
  #isNearby = false;
  #wasRedirected = false;
  /** What was sent, and in which view: by this it is resolved. */
  #txn: TxnId | null = null;
  #epoch = 0;
  #ticket: Uint8Array | null = null;
  /** How many nodes were asked what became of it. */
  #resolvesSent = 0;
  /** Why it could not be sent, or was turned down, the last time. */
  #obstacle: Obstacle | null = null;

  constructor(
    router: Router, committer: Committer, order: Order, protocol: number | null, wantsReservation: boolean,
    reservation: Reservation | null,
  ) {
    this.#router = router;
    this.#committer = committer;
    this.#order = order;
    this.#bodyBytes = estimatedBytes(bodyOf(order));
    this.#protocol = protocol;
    this.#wantsReservation = wantsReservation;
    this.#reservation = reservation;
  }

  start(followsQueuedWrites = false): void {
    if (this.#router.holdsCommits) return;
    // The queued writes may themselves be waiting for this reservation or hold.
    const holdsKeys = this.#reservation !== null || this.#order.hold?.release !== undefined;
    if (followsQueuedWrites && !holdsKeys && !this.#router.writeQueues.isEmpty) this.#routeInOrder();
    else this.#route(null);
  }

  #routeInOrder(): void {
    const keys = new Set(this.#changedKeys);
    let missing = keys.size;
    if (missing === 0) return this.#route(null);
    const due = (): void => {
      if (--missing === 0 && !this.#isAbandoned) this.#route(null);
    };
    for (const key of keys) this.#router.writeQueues.afterWritesOf(key, due);
  }

  #tellQueues(version: Version, isLast: boolean): void {
    const { writes, hold } = this.#order;
    for (const key of this.#changedKeys) {
      const value = isLast && hold === undefined && writes[0] === key ? writes[1] : null;
      this.#router.writeQueues.noteCommit(key, this.isRecorded ?? true, value instanceof Uint8Array ? { version, value } : undefined);
    }
  }

  get #changedKeys(): Iterable<string> {
    return keysOf({ ...this.#order, reads: [] });
  }

  get obstacle(): Obstacle | null {
    return this.#obstacle ?? this.#request?.obstacle ?? null;
  }

  /** The name of the transaction that was sent last, if one was that may have an effect, or had none. */
  get name(): string | undefined {
    return this.#txn === null ? undefined : formatTxnId(this.#txn);
  }

  /** A message has left that may have an effect. */
  get inFlight(): boolean {
    return this.#stage === 'sent' || this.#stage === 'resolving';
  }

  abandon(): void {
    this.#timer?.cancel();
    this.#request?.drop();
    this.#timer = this.#peer = this.#request = null;
    this.#isAbandoned = true;
  }

  #route(avoid: Peer | null): void {
    this.#timer = null;
    const pair = this.#pairRoute;
    const home = pair?.partition ?? this.#order.partitions[0] as number;
    const orderKey = onlyKeyWritten(this.#order);
    const ofEarlierWrite = this.#failures === 0 && !this.#wasRedirected ? this.#router.peerWithWriteOf(orderKey) : null;
    const usual = ofEarlierWrite ?? this.#advisedCoordinator ?? this.#router.coordinatorFor(home, avoid, pair?.coordinators);
    // The other transactions have left an unhealthy node, so a reservation there would lose against them again and again.
    if (this.#reservation?.peer.session?.isUnhealthy === true && usual?.session?.isUnhealthy === false) {
      this.#reservation.giveUp();
      this.#reservation = null;
    }
    const reservation = this.#reservation?.serves(this.#order) === true ? this.#reservation : null;
    const peer = reservation?.peer ?? usual;
    if (peer === null) {
      this.#obstacle = 'unreachable';
      return this.#later(() => this.#route(null));
    }
    if (this.#obstacle === 'unreachable') this.#obstacle = null;
    this.#isNearby = this.#failures === 0 && !this.#wasRedirected && this.#router.isShortcut(home, peer)
      && peer !== this.#advisedCoordinator;
    this.#stage = 'waiting';
    this.#peer = peer;
    this.#committer.trace?.sent(this, 'commit', peer.id);
    const size = this.#bodyBytes + (this.#order.operations === null ? 0 : estimatedBytes(this.#order.operations));
    try {
      if (this.#router.settings.readOnly === true && !this.#onlyReads) throw readOnlyError();
      if (isOfFirstRelease(peer)) refuseNewFeatures(peer, this.#order);
      if ((peer.session?.peer.level ?? 0) < (this.#order.level ?? 0)) throw notSupported(peer, 'this operation');
      if (this.#order.claims !== undefined && (peer.session?.peer.level ?? 0) < levelOfSchemaVersions)
        throw notSupported(peer, 'schema versions');
      const compose = (request: number, number: number): Message => this.#compose(peer, request, number);
      const { members, replicationFactor } = this.#router.view;
      // Callers that one node has answered together go on to all others, a few to each.
      const isScattered = members.length > replicationFactor && peer.gathers !== Gathered.everything;
      const isUrgent = reservation !== null;
      const [call, writes] = [this.#committer, this.#order.writes.length / 2];
      this.#request = peer.ask(this, { kind: 'commit', call, size, writes, orderKey, isUrgent, mayWait: isScattered && !isUrgent, compose });
    } catch (error) {
      if (!(error instanceof DtpError)) throw error;
      this.#committer.commitFails(error);
    }
  }

  /**
   * Null for what cannot share a batch across groups. Also for what writes in one group only: such transactions meet at their
   * home, and a key that all of them read must not draw them to its replicas.
   */
  get #pairRoute(): PairRoute | null {
    const { partitions, reads, writes, operations, ranges, hold, joinedRunMs } = this.#order;
    if (ranges.length > 0 || hold !== undefined || joinedRunMs !== undefined) return null;
    if (Math.max(reads.length, writes.length) > 2 * batchMemberKeysMax) return null;
    const route = this.#router.pairRouteOf(partitions);
    if (route === null || this.#onlyReads) return null;
    const changed = Array.from(keysOf({ reads: [], writes, operations, ranges, partitions }), this.#router.partitionOf);
    return this.#router.pairRouteOf(changed);
  }

  /** Where others on the same keys meet, if it is known, or else all others. Not if that has failed once: nothing may fail for it. */
  get #advisedCoordinator(): Peer | null {
    if (this.#failures > 0) return null;
    const partition = this.#router.affinity.least(keysOf(this.#order), this.#router.nowMs());
    return partition === null ? this.#hub : this.#router.leaderFor(partition);
  }

  /** Not for what lists or only reads, which is in no round, nor for operations that a replica can apply without asking anybody. */
  get #hub(): Peer | null {
    const { partitions, writes, operations } = this.#order;
    if (this.#order.ranges.length > 0) return null;
    const hub = this.#bodyBytes > gatheredBytesMax ? null : this.#router.hubFor(partitions);
    return hub !== null && (operations === null ? writes.length > 0 : this.#router.isAcrossGroups(partitions)) ? hub : null;
  }

  #compose(peer: Peer, request: number, number: number): Message {
    this.#stage = 'sent';
    this.#txn = { node: peer.id, incarnation: (peer.session as Session).peer.incarnation, number };
    this.#epoch = this.#router.epoch;
    this.#ticket = peer.ticket;
    const lease = this.#reservation?.serves(this.#order) === true ? this.#reservation.lease : 0;
    this.#reservation = null;
    const remainingMs = this.#committer.deadlineAtMs - this.#router.nowMs();
    const marginMs = Math.min(answerMarginMs, Math.max(remainingMs / 8, Math.min(answerMarginMsMin, remainingMs / 2)));
    // The node's time starts when the request arrives, and a busy node is late to answer.
    const travelMs = Math.min(remainingMs / 2, answerMarginMsMin + 3 * (peer.session as Session).roundTripMs);
    const deadlineMs = Math.max(1, Math.floor(remainingMs - Math.max(marginMs, travelMs)));
    const { operations, claims, fields } = this.#order;
    const body = encodeSharedBody(bodyOf(this.#order));
    let message: Message =
      [Tag.commit, request, deadlineMs, number, this.#epoch, this.#protocol, lease, this.#wantsReservation, body, operations];
    // Every write to a versioned space has claims, and `addNames` would copy the message.
    if (claims !== undefined) (message as unknown[]).push(fields === undefined ? { claims } : { claims, fields });
    if (this.#order.isBlind === true) message = addNames(message, { blind: true });
    if (this.#isNearby) message = addNames(message, { nearby: true });
    const waitsAfterMs = this.#committer.trace?.slowMs;
    if (waitsAfterMs !== undefined) message = addNames(message, { waitsAfterMs });
    if (this.#order.joinedRunMs !== undefined) message = addNames(message, { joinedRunMs: this.#order.joinedRunMs });
    if (this.#order.rerunMs !== undefined) message = addNames(message, { rerunMs: this.#order.rerunMs });
    if (this.#order.wantsChanges === true) message = addNames(message, { changes: true });
    if (this.#order.isRestore === true) message = addNames(message, { restore: true });
    if (this.#order.hold !== undefined) message = addNames(message, this.#order.hold);
    return this.#order.wantsResults === true ? addNames(message, { results: true }) : message;
  }

  lost(): void {
    this.#committer.trace?.answered(this, null);
    this.#timer?.cancel();
    this.#peer = null;
    if (this.inFlight) this.#resolve();
    else this.#route(null);
  }

  answered(answer: Answer): void {
    const peer = this.#peer as Peer;
    this.#committer.trace?.answered(this, answer);
    this.#timer?.cancel();
    this.#peer = null;
    if (this.#stage === 'resolving' && (answer[0] === Tag.committed || answer[0] === Tag.aborted)) this.#router.stats.resolved++;
    if (answer[0] !== Tag.failed) this.#router.retries.succeeded();
    switch (answer[0]) {
      case Tag.committed: {
        if (this.#router.holdsCommits) return;
        const { version, isLast } = fieldsOf(answer);
        if (this.#stage === 'sent' && (peer.session?.peer.level ?? 0) >= levelOfRecordedMarks)
          this.isRecorded = namesOf(answer)['recorded'] === true;
        if (!this.#router.writeQueues.isEmpty) this.#tellQueues(version, isLast);
        return this.#committer.committed(version, isLast, resultsIn(answer));
      }
      case Tag.aborted: {
        const { lease } = fieldsOf(answer);
        const hasPlace = lease !== 0 || namesOf(answer)['yielded'] === true;
        return this.#committer.aborted(answer, hasPlace ? new Reservation(lease, peer, this.#order) : null, this.#order);
      }
      case Tag.failed:
        if (this.#stage === 'resolving' && !this.#isAsGoodAsUnsent(answer)) return this.#later(() => this.#resolve());
        return this.#failed(answer, peer);
      default: // An answer to some other question leaves this one open.
        return this.#resolve();
    }
  }

  /** Its view may be forgotten everywhere, and its outcome with it. What only reads has no effect, and can be sent again. */
  #isAsGoodAsUnsent(answer: Failed): boolean {
    return fieldsOf(answer).code === 'wrong-view' && this.#onlyReads;
  }

  get #onlyReads(): boolean {
    return this.#order.writes.length === 0 && this.#order.operations === null;
  }

  #failed(answer: Failed, peer: Peer): void {
    const remedy = remedyFor(answer);
    if (remedy === 'unknown') {
      this.#obstacle = answer;
      return this.#resolve();
    }
    // A new number is at hand, so a void one never explains a missed deadline.
    this.#obstacle = fieldsOf(answer).code === 'number-void' ? null : answer;
    this.#stage = 'routing';
    this.#txn = null;
    const { resend: lease } = namesOf(answer);
    if (typeof lease === 'number') {
      // Another member has aborted its batch. Nothing is wrong with this transaction or its coordinator.
      if (lease === 0) return this.#resend();
      this.#reservation = new Reservation(lease, peer, this.#order);
      return this.#route(null);
    }
    if (this.#isNearby && namesOf(answer)['redirected'] === true) {
      this.#wasRedirected = true;
      this.#obstacle = null;
      return this.#resend();
    }
    if (remedy === 'final') return this.#committer.commitFails(errorOf(answer));
    if (remedy === 'refresh' && this.#router.epoch > this.#epoch) return this.#resend(); // The view has come before the answer.
    if (remedy === 'refresh') this.#router.refreshView(peer);
    if (isForOverload(answer)) return; // The node has used up the call's time.
    if (fieldsOf(answer).code === 'deadline-exceeded' && isTooLate(this.#router, this.#committer)) return; // The caller's deadline is next.
    const leftMs = (): number => this.#committer.deadlineAtMs - this.#router.nowMs();
    // If the deadline passes before the next refusal arrives, the outcome is unknown although nothing was written.
    const marginMs = (this.#resendMarginMs ??= Math.min(answerMarginMsMin, leftMs() / 10));
    const resend = (): void => {
      if (leftMs() > marginMs) this.#route(remedy === 'elsewhere' ? peer : null);
    };
    this.#later(this.#committer.postponed?.(resend) ?? resend);
  }

  #resend(): void {
    const resend = (): void => this.#route(null);
    (this.#committer.postponed?.(resend) ?? resend)();
  }

  /** Asks the next node what became of the transaction. */
  #resolve(): void {
    this.#timer = null;
    // A read-only node stores nothing, so the next node gives the same names to other transactions. Reads can be checked again.
    if (this.#router.settings.readOnly === true) {
      this.#stage = 'routing';
      return this.#later(() => this.#route(null));
    }
    if (this.#stage !== 'resolving') this.#router.stats.lost++;
    this.#stage = 'resolving';
    const txn = this.#txn as TxnId;
    const nodes = this.#router.liveNodes(this.#order.partitions[0] as number, txn.node);
    const peer = nodes[this.#resolvesSent++ % nodes.length];
    if (peer === undefined) return this.#later(() => this.#resolve());
    this.#peer = peer;
    this.#committer.trace?.sent(this, 'resolve', peer.id);
    const deadlineMs = Math.max(1, Math.ceil(Math.min(resolveAttemptMs, this.#committer.deadlineAtMs - this.#router.nowMs())));
    const { partitions } = this.#order;
    const compose = (request: number): Message => {
      const question: Message = [Tag.resolve, request, deadlineMs, txn.node, txn.incarnation, txn.number, this.#epoch, partitions];
      return this.#ticket === null ? question : addNames(question, { ticket: this.#ticket });
    };
    this.#request = peer.ask(this, { kind: 'other', size: 1, compose });
    // A node may take too long, for want of a majority on its side perhaps.
    this.#timer = this.#router.later(deadlineMs + answerMarginMs, () => {
      this.#request?.drop();
      this.#resolve();
    });
  }

  #later(action: () => void): void {
    this.#timer = this.#router.retries.later(++this.#failures, action);
  }
}

/**
 * A node that was waited for in vain has used up all its time. In what is left it could hardly say no once more before the caller stops listening, and
 * the outcome would be unknown though nothing had happened.
 */
function isTooLate(router: Router, { deadlineAtMs }: Pick<Committer, 'deadlineAtMs'>): boolean {
  return deadlineAtMs - router.nowMs() <= answerMarginMs;
}

/** Before another attempt of what was turned down. Where that would come too late, longer than the call will last. */
export function pauseMs(
  call: Pick<Committer, 'deadlineAtMs'> & { readonly router: Router }, reason: AbortReason, failures: number,
): number {
  return reason === AbortReason.timeout && isTooLate(call.router, call) ? 2 * answerMarginMs : backoffMs(call.router.environment, failures);
}
