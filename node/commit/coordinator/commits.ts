/**
 * Commit requests of clients: from their arrival, through the queue of their keys, to the answer.
 *
 * A transaction waits until it is first in line for all its keys and none of them is locked here by somebody else's;
 * only then is it worth asking the replicas. If what it read is stale by then, which on a hot key it nearly always is,
 * it would lose for ever. So instead of leaving the queue it keeps its place as a reservation, and the client is told to
 * run again on the fresh values that come with the answer. Its second attempt starts at the head of the queue.
 *
 * Server-side operations need none of that: they are applied to the values of the moment they are first in line.
 */
import { EventKind } from '../../../client/wire/messages/events.ts';
import { addNames, fieldsOf, namesOf } from '../../../client/wire/messages/fields.ts';
import { limits } from '../../../client/wire/limits.ts';
import { AbortReason, Tag, type Aborted, type Commit, type Failed } from '../../../client/wire/messages/messages.ts';
import { ABORT, type Key, type Version } from '../../../client/wire/messages/transaction.ts';
import { TransientSet } from '../../../client/wire/transient.ts';
import { groupDown } from '../../membership/reachable.ts';
import { changedKey, newAllowance } from '../../store/history/pages.ts';
import type { Client } from '../client.ts';
import { localEntries } from '../reads/local-entries.ts';
import { damageOfOnlyNode } from '../reads/lone-damage.ts';
import { freshValues } from '../reads/answer-values.ts';
import type { ReadEntry } from '../reads/quorum-reads.ts';
import { causedByOthers } from './flow/batch-aborts.ts';
import { Batches, levelOfOrderedBatches } from './batches.ts';
import { CommitValidation } from './commit-validation.ts';
import { CommitAnswers } from './commit-answers.ts';
import { CommitTrace } from './commit-trace.ts';
import type { CommitsOptions } from './commits-options.ts';
import { CommitWaiting } from './commit-waiting.ts';
import { inabilities, moved, type Refusal } from './coordination.ts';
import { fixExpiries } from './fixed-expiries.ts';
import { HeldCommits, isReleasing } from './held-commits.ts';
import type { CommitLoad } from './flow/single-coordinator.ts';
import { KeyQueue, meet, placeFor } from './key-queue.ts';
import { Numbers } from './numbers.ts';
import { bodyBytesMax, isAloneAcrossGroups, isReadOnly, tooLargeToRecord, type CommitSteps, type PendingCommit } from './pending-commit.ts';
import { RangeReservations } from './contention/range-reservations.ts';
import { ReadOnlyCommits } from './read-only-commits.ts';
import { RecentConflicts } from './contention/recent-conflicts.ts';
import { RecentWrites } from './contention/recent-writes.ts';
import { changedReads, unchangedRanges, type RerunValues } from './contention/rerun-values.ts';
import { Reservations } from './contention/reservations.ts';
import { ServerSideOperations } from './server-side-operations.ts';
import type { TunedValue } from '../../../client/wire/messages/tuning.ts';

const partitionMoved = ['wrong-view', 'a partition moved during the transaction'] as const;
/** A client may have this many commits on a node that is full of other clients' commits. */
const commitsPerClientMin = 16;
const full = { refusal: ['overloaded', 'too many transactions are in progress on this node'] } as const;

export class Commits {
  readonly conflicts = new RecentConflicts(() => this.#options.nowMs(), (key) => this.#options.spaceRules.isInTenant(key));
  readonly #options: CommitsOptions;
  readonly #queue = new KeyQueue();
  readonly #numbers = new Numbers<Client>();
  readonly #pending = new TransientSet<PendingCommit>();
  readonly #validation: CommitValidation;
  readonly #batches: Batches;
  readonly #trace: CommitTrace;
  readonly #waiting: CommitWaiting;
  readonly #reservations: Reservations;
  readonly #rangeTurns: RangeReservations;
  readonly #answers: CommitAnswers;
  readonly #operations: ServerSideOperations;
  readonly #readOnly: ReadOnlyCommits;
  readonly #holds: HeldCommits;
  /** Where there are rounds, a node coordinates much that it does not keep. */
  #recent: RecentWrites | null = null;
  #requests = 0;

  constructor(options: CommitsOptions) {
    const trace = new CommitTrace(options);
    const batches = new Batches(options, {
      isAllowed: () => options.store.format.level >= levelOfOrderedBatches,
      takeNumber: () => this.#numbers.takeNext(),
    });
    const answers = new CommitAnswers({ trace, conflicts: this.conflicts, blocked: options.blocked, leave: (commit) => this.#leave(commit) });
    const steps: CommitSteps = {
      enterQueue: (commit, onTurn) => this.#waiting.enterQueue(commit, onTurn),
      waitForBatch: (commit, follows) => this.#waiting.waitForBatch(commit, follows),
      stepAside: (commit) => this.#waiting.stepAside(commit),
      start: (commit) => this.#start(commit),
      lost: (commit, refusal) => this.#lost(commit, refusal),
    };
    this.#options = options;
    this.#trace = trace;
    this.#batches = batches;
    this.#answers = answers;
    this.viewChanged();
    this.#validation = new CommitValidation(options);
    this.#reservations = new Reservations(options);
    this.#rangeTurns = new RangeReservations(options);
    this.#operations = new ServerSideOperations({ ...options, batches, answers, steps });
    const isBlocked = (commit: PendingCommit): boolean =>
      this.#holds.isInTheWayOf(commit) || options.blocked.inTheWayOf(commit.place.keys) !== null;
    const isStaleHere = (commit: PendingCommit): boolean =>
      typeof options.store.cold.read(() => this.#staleKeyOf(commit) ?? this.#changedKeyIn(commit), null) === 'string';
    this.#readOnly = new ReadOnlyCommits({ ...options, trace, answers, steps, isBlocked, isStaleHere });
    const isPending = (commit: PendingCommit): boolean => this.#pending.has(commit);
    this.#holds = new HeldCommits({ ...options, answers, steps, isPending, run: (commit) => this.#waiting.resume(commit, 'hold') });
    this.#waiting = new CommitWaiting({
      ...options, batches, answers, trace, isPending, queue: this.#queue, holds: this.#holds, ranges: this.#rangeTurns,
      redirect: (commit, contended) => this.#redirect(commit, contended),
      yieldToReservation: (commit) => this.#yieldToReservation(commit),
      endsWithoutVote: (commit) => this.#endsWithoutVote(commit),
      start: (commit) => this.#run(commit),
      leave: (commit) => this.#leave(commit),
    });
  }

  get batches(): Readonly<Batches['counters']> {
    return this.#batches.counters;
  }

  get counters(): Readonly<Record<string, number>> {
    return { requests: this.#requests, ...this.#reservations.counters };
  }

  get tuning(): TunedValue[] {
    return [this.#batches.tuning, this.#options.admission.tuning];
  }

  /** In order of arrival. */
  get pending(): Iterable<PendingCommit> {
    return this.#pending;
  }

  get pendingCount(): number {
    return this.#pending.size;
  }

  /** Those that write. */
  get load(): CommitLoad {
    const load = { within: 0, across: 0 };
    for (const commit of this.#pending) {
      if (!isReadOnly(commit)) load[this.#options.topology.groupsOf(commit.body.partitions).length > 1 ? 'across' : 'within']++;
    }
    return load;
  }

  get takesWrites(): boolean {
    return this.#validation.writeObstacle === null;
  }

  /** Clients wait for an answer. */
  get hasUnanswered(): boolean {
    for (const { answered } of this.#pending) if (!answered) return true;
    return false;
  }

  /** A client waits for what lacks a majority without the nodes that are about to stop. */
  get needsLeavers(): boolean {
    const { topology, isStaying } = this.#options;
    return [...this.#pending].some(({ answered, place }) => !answered && groupDown(topology, isStaying, place.keys) !== null);
  }

  /** All numbers below are void, or were handed to the coordinator, or never will be. */
  get lowestPending(): number {
    let lowest = this.#numbers.lowestUnused;
    for (const { state, number } of this.#pending) if (state === 'waiting' || state === 'running') lowest = Math.min(lowest, number);
    return lowest;
  }

  /** No transaction of this incarnation with this number, or one above it, has begun. */
  get nextNumber(): number {
    return this.#numbers.next;
  }

  /** Clients go on from `nextNumber`; what they have sent by then still counts. */
  renewNumbers(): void {
    for (const client of this.#numbers.olderThan(0, this.#options.nowMs())) this.clientOpened(client);
  }

  #replenishNumbers(client: Client): void {
    const share = this.#options.admission.intakeShareOf(client.account);
    if (this.#numbers.wants(client, share)) this.clientOpened(client, share);
  }

  clientOpened(client: Client, share = 1): void {
    const { first, count } = this.#numbers.grant(client, this.#options.nowMs(), share);
    client.send([Tag.grant, first, count]);
  }

  /** What has not been asked of the replicas yet is dropped: its client will learn that nothing happened. */
  clientClosed(client: Client): void {
    this.#numbers.revoke(client);
    for (const commit of [...this.#pending]) if (commit.client === client && commit.state !== 'running') this.#leave(commit);
  }

  /**
   * Those who wait in vain here may find a majority at another node. All are answered before any leaves, or each would let the
   * next one go ahead.
   */
  failUnavailable(): void {
    const { topology, isStaying } = this.#options;
    const stranded = [...this.#pending].filter((commit) => {
      const down = commit.state === 'waiting' ? groupDown(topology, isStaying, commit.place.keys) : null;
      if (down !== null) this.#answers.tell(commit, [Tag.failed, commit.request, 'unavailable', down]);
      return down !== null;
    });
    for (const commit of stranded) this.#leave(commit);
  }

  viewChanged(): void {
    this.#recent = this.#options.rounds === undefined ? null : new RecentWrites(this.#options.topology);
  }

  onCommit(client: Client, message: Commit): void {
    const { request, deadlineMs, number, epoch, lease, wantTurn, body: bytes, operations } = fieldsOf(message);
    const { affinity, nowMs } = this.#options;
    this.#requests++;
    const returned = this.#reservations.end(client, lease);
    const held = returned?.held ?? null;
    const isGranted = this.#numbers.take(client, number);
    this.#replenishNumbers(client);
    const admitted = this.#isFullFor(client) ? full : this.#validation.validate(message, isGranted);
    if ('refusal' in admitted) {
      if (held !== null) this.#leave(held);
      return client.send([Tag.failed, request, ...admitted.refusal]);
    }
    const { protocolNumber, protocol, body } = admitted;
    const { joinedRunMs, rerunMs = joinedRunMs } = namesOf(message);
    const isJoined = typeof joinedRunMs === 'number' && joinedRunMs >= 0;
    const isAsking = isJoined && operations === null && body.writeKeys.length === 0 && body.readKeys.length === 1;
    const place = isAsking ? placeFor([], body.readKeys) : admitted.place;
    const commit: PendingCommit = {
      client, request, number, epoch, deadlineAtMs: nowMs() + Math.min(deadlineMs, limits.deadlineMsMax), protocolNumber, protocol,
      turns: returned?.turns ?? 0, runMs: Math.max(returned?.runMs ?? 0, typeof rerunMs === 'number' && rerunMs > 0 ? rerunMs : 0),
      wantTurn, joined: isAsking ? 'asking' : isJoined ? 'locking' : null,
      operations: operations !== null && operations.length > 0 ? operations : null,
      isNearby: namesOf(message)['nearby'] === true, wantsChanges: namesOf(message)['changes'] === true,
      wantsResults: operations !== null && namesOf(message)['results'] === true,
      bytes, body, place, mayFollow: body.readKeys.length + body.ranges.length === 0 && this.#batches.takes(place.keys),
      isAlone: false, state: 'waiting', waitsFor: null, ticket: null,
      isFollowed: false, isOverwritten: false, answered: false, deletesDue: true, names: namesOf(message), checkedAt: undefined,
      isRecorded: place.keys.some((key, i) => place.exclusive[i] === true && this.#options.recorder?.covers(key) === true),
    };
    // Each change of a recorded key needs a version of its own.
    commit.mayFollow &&= !commit.isRecorded;
    this.#holds.admit(commit, message);
    this.#pending.add(commit);
    if (client.account !== undefined) client.account.commits++;
    this.#trace.note(EventKind.requested, commit, 0, protocolNumber);
    const preferred = affinity.arrived(client, place.keys);
    if (preferred !== null) this.#trace.note(EventKind.led, commit, 0, 0, 0, null, null, preferred);
    this.#begin(commit, held);
  }

  /** Bounds the memory of commits that wait for keys. Admission bounds its own queue. */
  #isFullFor({ account }: Client): boolean {
    const admitted = this.#pending.size - this.#options.admission.waitingWrites;
    return admitted >= limits.coordinatorTransactionsMax && (account?.commits ?? 0) >= commitsPerClientMin;
  }

  onGiveUp(client: Client, lease: number): void {
    const held = this.#reservations.end(client, lease)?.held ?? null;
    if (held !== null) this.#leave(held);
  }

  /** Nobody's place is kept any more while he runs again: he will do so elsewhere. */
  endReservations(): void {
    for (const commit of this.#reservations.close()) this.#leave(commit);
  }

  /** Whatever the replicas have not been asked yet never will be. */
  turnAway(why: string): void {
    this.#sendElsewhere(why, ({ state }) => state === 'waiting' || state === 'offering');
  }

  /**
   * Commits that queue for keys would get one turn per pause of this node, and conflict with those of the next coordinator.
   * Blind writes stay, because they commit together and in order.
   */
  turnAwayContended(why: string): void {
    this.#sendElsewhere(why, ({ client, waitsFor, mayFollow, answered }) =>
      client.account !== undefined && !mayFollow && !answered && (waitsFor === 'keys' || waitsFor === 'lock' || waitsFor === 'range'),
    { stalling: true });
  }

  #sendElsewhere(why: string, isChosen: (commit: PendingCommit) => boolean, names?: { stalling: true }): void {
    const waiting = [...this.#pending].filter(isChosen);
    for (const commit of waiting) {
      const refusal: Failed = [Tag.failed, commit.request, 'not-ready', why];
      this.#answers.tell(commit, names === undefined ? refusal : addNames(refusal, names));
    }
    for (const commit of waiting) this.#leave(commit);
  }

  /**
   * These can never start, and if this node failed, their clients would ask for the outcomes in a view that nobody keeps. So the
   * clients send them again now, and not when their turn has come.
   */
  #turnAwayMoved(): void {
    const outdated = [...this.#pending].filter((commit) => commit.state === 'waiting' && !commit.answered && !isReadOnly(commit) &&
      this.#options.topology.hasMoved(commit.body.partitions, commit.epoch));
    for (const commit of outdated) this.#answers.tell(commit, [Tag.failed, commit.request, ...partitionMoved]);
    for (const commit of outdated) this.#leave(commit);
  }

  tick(): void {
    const now = this.#options.nowMs();
    if (this.#pending.size > 0) this.#turnAwayMoved();
    this.#holds.tick();
    if (this.#pending.size > 0) this.#expire(now);
    for (const commit of this.#reservations.tick()) this.#leave(commit);
    const outOfNumbers = [...this.#numbers.revokeLagging(), ...this.#numbers.aged(now, this.#options.outcomeRetentionMs)];
    for (const client of outOfNumbers) this.clientOpened(client, this.#options.admission.intakeShareOf(client.account));
    for (const client of this.#numbers.holders) this.#replenishNumbers(client);
  }

  #expire(now: number): void {
    for (const commit of [...this.#pending]) {
      // Admission refuses the commits in its queue.
      if (now < commit.deadlineAtMs || commit.answered || commit.waitsFor === 'admission') continue;
      const { state, request } = commit;
      const obstacles = [this.#validation.writeObstacle ?? []].flat();
      const unknown = state === 'running' ? 'no decision' : state === 'applying' ? 'no majority has applied it' : null;
      if (unknown === null) this.#answers.timedOut(commit);
      else this.#answers.tell(commit, [Tag.failed, request, 'outcome-unknown', [`${unknown} before the deadline`, ...obstacles].join(': ')]);
    }
  }

  #begin(commit: PendingCommit, held: PendingCommit | null): void {
    if (held !== null && (this.#rangeTurns.pass(held, commit) || meet(held.place, commit.place))) {
      // The new attempt steps into the place of the old one. It may have other keys, as the one under the next number of a counter.
      this.#reservations.counters.turnsTaken++;
      this.#forget(held);
      commit.isAlone = !this.#queue.change(held.place, commit.place);
      commit.mayFollow &&= !commit.isAlone;
      return this.#waiting.proceed(commit);
    }
    if (held !== null) this.#leave(held);
    this.#waiting.admit(commit, this.#admitted);
  }

  readonly #admitted = (commit: PendingCommit): void => {
    // Reads alone are in nobody's way, so they don't stand in line either.
    if (isReadOnly(commit) && commit.joined !== 'asking') this.#readOnly.confirm(commit, false);
    // Whoever has the turn may be the one who waits for an expiry.
    else if (commit.body.dueMs > 0) this.#waiting.proceed(commit);
    else this.#waiting.enterQueue(commit);
  };

  #yieldToReservation(commit: PendingCommit): void {
    const key = this.#reservations.keyToYield(commit, this.#rangeTurns);
    if (key === undefined) return;
    this.#answers.tell(commit, addNames([Tag.aborted, commit.request, AbortReason.conflict, key, null, 0, null], { yielded: true }));
    this.#leave(commit);
  }

  #endsWithoutVote(commit: PendingCommit): boolean {
    const { writeObstacle } = this.#validation;
    const staleKey = commit.joined === 'asking' ? (commit.place.keys[0] as Key) : this.#staleKeyOf(commit) ?? this.#changedKeyIn(commit);
    // This replica knows better, and nobody has a lock here: what it has itself is as good a guess as what a majority has.
    if (staleKey !== null) this.#lost(commit, { reason: AbortReason.stale, key: staleKey }, this.#knownValues(commit));
    else if (isReadOnly(commit)) this.#readOnly.confirm(commit, true);
    else if (writeObstacle !== null) this.#answers.failed(commit, 'unavailable', writeObstacle);
    else return false;
    return true;
  }

  #run(commit: PendingCommit): void {
    commit.state = 'running';
    if (commit.hold !== undefined && isReleasing(commit)) this.#holds.release(commit, commit.hold);
    else this.#operations.run(commit);
  }

  #changedKeyIn({ body: { ranges } }: PendingCommit): Key | null {
    if (ranges.length === 0) return null;
    const allowance = newAllowance();
    for (const range of ranges) {
      const key = this.#options.store.cold.read(() => changedKey(this.#options.store, range, range.at, allowance), null);
      if (typeof key === 'string') return key;
    }
    return null;
  }

  /** A commit that waited here for a key that another coordinator keeps busy would starve. Returns whether it was sent away. */
  #redirect(commit: PendingCommit, contended?: Key): boolean {
    const { isNearby, answered, client, request, place } = commit;
    if (isNearby !== true || answered || this.#options.affinity.arrived(client, place.keys, contended) === null) return false;
    this.#answers.tell(commit, addNames([Tag.failed, request, 'not-ready', 'another node coordinates these keys'], { redirected: true }));
    this.#leave(commit);
    return true;
  }

  /** Null unless this node has something to say of each key. */
  #knownValues({ wantsChanges, body, place: { keys } }: PendingCommit): RerunValues | null {
    const changed = wantsChanges ? changedReads(body, this.#options) : null;
    if (changed !== null) return changed;
    const recent = keys.map((key) => this.#recent?.entryOf(key));
    const own = localEntries(keys.filter((_key, i) => recent[i] === undefined), this.#options);
    return own && { fresh: freshValues(keys, recent.map((entry) => entry ?? (own.shift() as ReadEntry))), onlyChanged: false };
  }

  /** A key of which this node knows a newer version than the transaction has read. */
  #staleKeyOf({ body: { readKeys, readVersions, readPartitions } }: PendingCommit): Key | null {
    const { topology, store } = this.#options;
    const isStale = (key: Key, i: number): boolean => {
      const partition = readPartitions[i] as number;
      if (!topology.present.isMine(partition)) return this.#recent?.isNewerThan(key, readVersions[i] as Version) === true;
      return store.versions.newerThan(partition, key, readVersions[i] as Version) > 0;
    };
    return readKeys.find(isStale) ?? null;
  }

  #start(commit: PendingCommit): void {
    const { clock, topology } = this.#options;
    if (commit.hold?.step === 'take' && !this.#holds.take(commit, commit.hold)) return;
    fixExpiries(commit, clock, topology.partitionOf);
    const { number, protocolNumber, protocol, bytes, body, isAlone, isRecorded, deadlineAtMs } = commit;
    if (topology.hasMoved(body.partitions, commit.epoch)) return this.#lost(commit, moved);
    if (isRecorded && bytes.length + (this.#options.recorder?.extraBytes(body) ?? 0) > bodyBytesMax)
      return this.#answers.failed(commit, ...tooLargeToRecord);
    for (const version of body.readVersions) clock.observeClaim(version);
    const isFollowed = this.#batches.add({
      number, epoch: commit.epoch, protocolNumber, protocol, bytes, body, isAlone, isRecorded, deadlineAtMs,
      isRelease: isReleasing(commit), isAloneAcrossGroups: isAloneAcrossGroups(commit), checkedAt: commit.checkedAt,
      onOutcome: (decision, refusal) => {
        commit.ticket?.gate.finish(commit.ticket, decision === ABORT);
        if (refusal === causedByOthers && commit.client.level !== undefined) {
          return this.#answers.sendAgain(commit);
        }
        if (decision === ABORT) {
          this.#recent?.forget(commit.place.keys);
          return this.#lost(commit, refusal);
        }
        this.#recent?.committed(body, decision, !commit.isOverwritten);
        this.#answers.committed(commit, decision);
        // No other response will share the frame, and the client can go on while this node applies and sends the outcome.
        if (this.#pending.size === 0) commit.client.flush?.();
      },
      onOverwritten: () => void (commit.isOverwritten = true),
      onApplying: () => {
        commit.state = 'applying';
        this.#queue.leave(commit.place);
      },
      // A node that is cut off may never learn it; the client, if it asks elsewhere, soon will.
      onHandedOver: () => {
        commit.ticket?.gate.finish(commit.ticket, true);
        this.#answers.tell(commit, [Tag.failed, commit.request, 'outcome-unknown', 'the coordinator cannot decide it']);
      },
    }, commit.mayFollow);
    if (!isFollowed) return;
    commit.isFollowed = true;
    this.#queue.leave(commit.place);
  }

  /**
   * It lost to others. A client that wants to run again keeps the place as a reservation and gets fresh values: those that are
   * `known`, else a majority's, by which a stale replica of ours catches up.
   */
  #lost(commit: PendingCommit, { reason, key, holder = null }: Refusal, known: RerunValues | null = null): void {
    const { reads, affinity, nowMs, turnLeaseMs } = this.#options;
    if (reason === 'moved') return this.#answers.failed(commit, ...partitionMoved);
    if (typeof reason === 'string') {
      const damage = reason === 'unsure' ? damageOfOnlyNode(this.#options) : null;
      return this.#answers.failed(commit, 'unavailable', damage ?? inabilities[reason]);
    }
    this.#waiting.releaseCapacity(commit);
    if (reason === AbortReason.stale && key !== null && this.#operations.endsAtErasure(commit, key)) return;
    const { keys } = commit.place;
    if (key !== null && holder !== null) affinity.met(key, keys, holder);
    const isContended = known === null && (reason === AbortReason.stale || reason === AbortReason.conflict);
    if (isContended && key !== null && this.#redirect(commit, key)) return;
    const abort = (): void => this.#answers.aborted(commit, reason, key, null);
    const isWorthIt = reason === AbortReason.stale || (reason === AbortReason.conflict && (key !== null || commit.wantTurn));
    const mayReserve = !commit.isFollowed;
    // Without a reservation too, a stale replica of ours has to catch up, or it would mislead whatever comes next in the same way.
    if (!isWorthIt || !(mayReserve || reason === AbortReason.stale) || !commit.client.open || commit.answered) return abort();
    commit.state = 'offering';
    if (this.#pending.has(commit)) this.#rangeTurns.take(commit);
    const offer = ({ fresh, onlyChanged }: RerunValues): void => {
      if (!this.#pending.has(commit) || commit.answered) return;
      if (!mayReserve || !this.#reservations.mayHave(commit)) return abort();
      commit.state = 'leased';
      const lease = this.#reservations.give(commit);
      const answer: Aborted = [Tag.aborted, commit.request, reason, key, null, lease, fresh];
      const changes = commit.wantsChanges && key !== null && { onlyChanged, unchangedRanges: unchangedRanges(commit.body, key, this.#options) };
      this.#answers.tell(commit, changes ? addNames(answer, changes) : answer);
      if (commit.joined !== null) for (const other of [...this.#pending]) this.#yieldToReservation(other);
    };
    if (known !== null) return offer(known);
    const offerAll = (entries: ReadEntry[]): void => offer({ fresh: freshValues(keys, entries), onlyChanged: false });
    reads.get(keys, Math.min(commit.deadlineAtMs, nowMs() + 4 * turnLeaseMs), offerAll, abort);
  }

  #leave(commit: PendingCommit): void {
    this.#rangeTurns.leave(commit);
    this.#waiting.releaseCapacity(commit);
    if (this.#forget(commit)) this.#queue.leave(commit.place);
  }

  #forget(commit: PendingCommit): boolean {
    const wasPending = this.#pending.delete(commit);
    if (wasPending && commit.client.account !== undefined) commit.client.account.commits--;
    return wasPending;
  }
}
