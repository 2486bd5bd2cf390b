/** Claims messages and runs the handler for them, up to a number at a time. */
import assert from 'node:assert';
import { checkRange, invalid, refuseUnknown, type OperationOptions } from '../../../options.ts';
import type { Handle } from '../../../data/handle.ts';
import type { Transaction } from '../../../transaction-api.ts';
import { Batching } from './batching.ts';
import { ClaimTable } from './claim-table.ts';
import { Claimer, type ClaimOrder } from './claimer.ts';
import { isSuspect, type Claim } from './claims.ts';
import { Completions } from './completion.ts';
import { Consumer, Wakeup } from './consumer.ts';
import { Control } from './control.ts';
import { Failures, retryThenDeadLetter } from './failures.ts';
import { untilIdle } from './idle.ts';
import { isolationOf, type Isolation, type Member } from './isolation.ts';
import { JobRun, type Handler, type JobContext } from './job.ts';
import type { Lane } from './lanes.ts';
import { Lease, leaseMsOf } from './lease.ts';
import { nextStep, type Step, type WorkerFacts } from './next-step.ts';
import { Pace } from './pace.ts';
import { limitOf, type Queue } from '../queue.ts';
import type { Envelope } from '../rows/rows.ts';
import { cleanUpMs, graceMsOf, invalidMessageRule, retrySettingsOf } from './work-options.ts';
import { queueWorkOptionNames, workOptionNames } from './work-options.ts';
import { releaseAbandonedKeys } from '../rows/held-keys.ts';
import { deleteAbandonedReceipts } from '../rows/receipts.ts';
import { deleteEndedRounds, type OwnerCheck } from '../rows/round-owners.ts';
import type { QueueWorkOptions, StopOptions, Worker, WorkOptions } from './work-options.ts';

interface Extras extends Pick<QueueWorkOptions, 'onDeadLetter' | 'invalidMessages'> {
  /** The worker leaves other messages to other workers. */
  readonly accepts?: (envelope: Envelope, liveLeases: ReadonlySet<string>) => boolean;
  /** Appended to the id of each lease, for other workers to see. It starts with a hyphen. */
  readonly leaseTag?: string;
  readonly ownerExists?: OwnerCheck;
  readonly batching?: Batching;
  /** Called when the handler has been called for each job of a batch. */
  readonly onStarted?: () => void;
}

/** No job starts while this many have been handled but not yet removed. They would run again after a crash. */
const uncommittedMax = 512;
/** While claims still find jobs, a batch that is not full waits this long beyond its `waitMs` and one claim. */
const fillMs = 250;
/** The answer of `accepts` can change, so a worker asks again after this time. */
const revisitMs = 10_000;
const sweepMs = 600_000;
const receiptSweepMs = 86_400_000;
/** The pause between checks of the held ordering keys grows with their number. */
const holdSweep = { minMs: 10_000, perKeyMs: 100 };

export function work<Message>(
  db: Handle<Transaction>,
  queue: Queue<Message, unknown>,
  handler: Handler<Message>,
  options: QueueWorkOptions = {},
): Worker {
  if (typeof handler !== 'function') throw invalid('handler', 'a function', handler);
  refuseUnknown(options, queueWorkOptionNames, 'the options of the worker');
  const { onDeadLetter, invalidMessages, ...others } = options;
  const runJob: Handler<Message> = (job) => handler(job);
  return new QueueWorker(db, queue, runJob, others, retryThenDeadLetter, { onDeadLetter, invalidMessages });
}

export class QueueWorker<Message> implements Worker {
  readonly #consumer: Consumer;
  readonly #context: JobContext<Message>;
  readonly #settings: Extras & { readonly concurrency: number; readonly batching: Batching };
  readonly #table: ClaimTable<JobRun<Message>>;
  readonly #pace = new Pace();
  readonly #wakeup: Wakeup;
  readonly #lease: Lease;
  readonly #control: Control;
  readonly #claimer: Claimer;
  readonly #stepping: Promise<void>;
  readonly #isolation: Isolation;
  readonly #member: Member = { isBusy: () => this.#table.runCount > 0, onChange: () => this.#reconsider() };
  /** Set while this worker has the turn to run a job alone: where the job is, and its claim once it runs. */
  #turn: { readonly lane: Lane; readonly claim?: Claim } | undefined;
  /** The lane in which a pending claim has admitted a suspect. */
  #suspectLane: Lane | undefined;
  /** Whether the last step found nothing more to claim. */
  #isDry = false;
  /** The jobs that leave their slots in the next turn of the event loop. */
  readonly #handled: Claim[] = [];
  #progressAtMs = 0;
  #stopped: Promise<void> | undefined;
  #endGrace: (() => void) | undefined;

  constructor(
    db: Handle<Transaction>,
    queue: Queue<Message, unknown>,
    handler: JobContext<Message>['handler'],
    options: WorkOptions = {},
    policy = retryThenDeadLetter,
    extras: Extras = {},
  ) {
    refuseUnknown(options, workOptionNames, 'the options of the worker');
    const { batching = new Batching(1, 0) } = extras;
    const consumer = new Consumer(db, queue, options.onError);
    const pace = this.#pace;
    const table = new ClaimTable<JobRun<Message>>(({ jobs, startMs }) => pace.handled(jobs, startMs, this.#nowMs));
    const leaveSlot = (claim: Claim): void => this.#freeSlot(claim);
    const onInvalid = invalidMessageRule(consumer, extras.invalidMessages);
    const failures = new Failures(consumer, retrySettingsOf(options), policy, extras.onDeadLetter);
    const completions = new Completions(consumer, (each) => table.isHeld(each), leaveSlot);
    const timeoutMs = limitOf('timeoutMs', options.timeoutMs ?? 300_000);
    const concurrency = checkRange('concurrency', options.concurrency ?? 1, 1, Math.floor(10_000 / batching.sizeMax));
    this.#settings = { ...extras, concurrency, batching };
    this.#consumer = consumer;
    this.#table = table;
    this.#context = { consumer, queue, handler, timeoutMs, completions, failures, onInvalid, leaveSlot };
    this.#wakeup = new Wakeup(consumer);
    const holdsJobs = (): boolean => table.heldCount > 0 || this.#claimer.lanes.busy.length > 0;
    this.#lease = new Lease(
      consumer,
      leaseMsOf(options.leaseMs),
      () => this.#leaseChanged(),
      holdsJobs,
      extras.leaseTag,
    );
    this.#isolation = isolationOf(consumer);
    this.#isolation.add(this.#member);
    consumer.signal.addEventListener('abort', () => {
      this.#leaseChanged();
      this.#isolation.remove(this.#member);
    });
    const onChange = (): void => this.#wakeup.notify();
    const onReleased = (claim: Claim): void => this.#revoke(claim);
    this.#claimer = new Claimer({ consumer, table, lease: this.#lease, pace, onReleased, onChange });
    const leaseEnded = new Wakeup(consumer);
    let sweeping: Promise<void> | undefined;
    const sweep = (): Promise<void> =>
      deleteEndedRounds(consumer, extras.ownerExists).then(() => consumer.sleep(sweepMs));
    const sweepReceipts = (): Promise<void> =>
      deleteAbandonedReceipts(consumer, extras.ownerExists).then(() => consumer.sleep(receiptSweepMs));
    void consumer.sleep(sweepMs).then(() => consumer.loop(sweepReceipts));
    let sweepingHolds: Promise<void> | undefined;
    const sweepHolds = async (): Promise<void> => {
      const checked = await releaseAbandonedKeys(consumer.db, consumer.keys);
      await consumer.sleep(Math.min(receiptSweepMs, holdSweep.minMs + checked * holdSweep.perKeyMs));
    };
    const onControl = (hasEnded: boolean): void => {
      if (this.#control.hasRounds) sweeping ??= consumer.loop(sweep);
      if (this.#control.hasHolds) sweepingHolds ??= consumer.loop(sweepHolds);
      if (hasEnded) leaseEnded.notify();
      this.#dropCancelled();
      onChange();
    };
    this.#control = new Control(consumer, onControl, () => !holdsJobs() && this.#control.limiter.waitMs <= 0);
    void consumer.loop(async () => {
      await leaseEnded.wait();
      await consumer.persist(() => failures.recover(() => this.#claimEnded()));
      this.#claimEnded();
    });
    if (extras.accepts !== undefined)
      void consumer.loop(() => consumer.sleep(revisitMs).then(() => this.#reconsider()));
    this.#stepping = consumer.loop(
      () => this.#step(),
      () => this.#stopped === undefined,
    );
  }

  async stop(options: StopOptions = {}): Promise<void> {
    const graceMs = graceMsOf(options);
    this.#stopped ??= this.#stop(new Promise((resolve) => (this.#endGrace = resolve)));
    void this.#consumer.sleep(graceMs).then(this.#endGrace);
    return this.#stopped;
  }

  idle(options?: OperationOptions): Promise<void> {
    return untilIdle(this.#consumer, () => this.#table.heldCount > 0, options);
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.stop();
  }

  async #stop(grace: Promise<void>): Promise<void> {
    this.#wakeup.notify();
    if (this.#turn?.claim === undefined) this.#endTurn();
    await Promise.race([this.#drain(), grace]);
    for (const run of this.#table.runs()) run.revoke('the worker was stopped');
    const cleanUp = this.#claimer.releaseAll().then(() => this.#lease.surrender());
    await this.#consumer.waitFor(cleanUp, cleanUpMs);
    this.#consumer.end();
  }

  async #drain(): Promise<void> {
    const until = async (isMet: () => boolean): Promise<void> => {
      while (!isMet() && !this.#consumer.hasEnded) await this.#wakeup.wait();
    };
    const { limiter } = this.#control;
    await this.#stepping;
    await until(() => {
      this.#claimer.release(this.#table.beginRelease());
      return this.#claimer.lanes.busy.every(({ isBlocked }) => isBlocked === true);
    });
    // If this fails, another worker does it when the lease has ended.
    if (limiter.isUnsettled) await limiter.settle(this.#lease.id ?? '', 0).catch(() => {});
    await until(() => this.#table.runCount === 0);
  }

  #reconsider(): void {
    this.#claimer.lanes.revisitSkipped();
    this.#startJobs();
    this.#wakeup.notify();
  }

  #endTurn(): void {
    this.#turn = undefined;
    this.#claimer.lanes.revisitSkipped();
    this.#isolation.end(this.#member);
  }

  #leaseChanged(): void {
    const why = this.#consumer.hasEnded ? 'the worker has ended' : 'its lease expired';
    for (const run of this.#table.runs()) run.revoke(why);
    for (const claim of this.#table.held()) this.#table.revoke(claim);
    assert(this.#table.heldCount === 0, 'a claim outlasts its lease');
    this.#endTurn();
    this.#wakeup.notify();
  }

  async #step(): Promise<void> {
    this.#startJobs();
    const notices = this.#control.spentNotices(this.#lease.id, () => this.#table.held());
    const step = nextStep(this.#facts(notices.length > 0));
    switch (step.kind) {
      case 'release':
        this.#pace.forgetJobs();
        return this.#claimer.release(this.#table.beginRelease());
      case 'record-starts':
        return this.#control.limiter.settle(this.#leaseId, this.#table.waiting.length);
      case 'delete-notices':
        return this.#control.deleteNotices(notices);
      case 'use-turn':
        return this.#useTurn();
      case 'claim':
        return this.#claimIfDue(step);
      case 'wait':
        return this.#wait(step.waitMs);
    }
  }

  #facts(hasSpentNotices: boolean): WorkerFacts {
    const { concurrency, batching } = this.#settings;
    const nowMs = this.#nowMs;
    const isGranted = this.#turn?.claim === undefined && this.#isolation.isGranted(this.#member);
    return {
      nowMs,
      hasLease: this.#lease.id !== undefined,
      isPaused: this.#control.isPaused,
      concurrency,
      freeSlots: this.#freeSlots,
      batch: { size: batching.sizeAt(nowMs), waitMs: batching.waitMs },
      waiting: this.#table.waiting.length,
      leastUrgent: this.#leastUrgent,
      progressAtMs: this.#progressAtMs,
      pending: this.#claimer.pending,
      pace: this.#pace.estimate(nowMs),
      limit: this.#control.limit,
      exceedsLimit: this.#exceedsLimit,
      hasUnrecordedStarts: this.#control.limiter.isUnsettled,
      hasSpentNotices,
      turn: isGranted ? 'granted' : this.#isolation.isTaken ? 'taken' : 'free',
    };
  }

  #wait(ms: number): Promise<void> {
    return this.#wakeup.wait(Math.min(ms, this.#startInMs));
  }

  #claimIfDue({ count, priorityMin, waitMs }: Step & { kind: 'claim' }): Promise<void> | void {
    const { lanes } = this.#claimer;
    const limitedMs = this.#control.limiter.waitMs;
    if (limitedMs <= 0 && lanes.isStale) return lanes.refresh();
    const lane = limitedMs > 0 ? undefined : this.#claimer.choose(priorityMin);
    this.#isDry = lane === undefined && priorityMin === -Infinity && this.#claimer.pending.length === 0;
    if (lane !== undefined) return this.#claimMore(lane, count);
    return this.#wait(Math.min(waitMs, limitedMs > 0 ? limitedMs : lanes.msUntilDue(priorityMin)));
  }

  #claimMore(lane: Lane, count: number): void {
    const lease = this.#leaseId;
    let needsTurn = false;
    let hasLeftSuspect = false;
    const admits = (envelope: Envelope): boolean => {
      if (!this.#accepts(envelope)) return false;
      if (this.#context.failures.isOnLastChance(envelope)) {
        needsTurn = true;
        return false;
      }
      if (!isSuspect(envelope)) return true;
      const isAdmitted = !this.#hasSuspect;
      if (isAdmitted) this.#suspectLane = lane;
      else hasLeftSuspect = true;
      return isAdmitted;
    };
    const admission = (): typeof admits => {
      if (this.#suspectLane === lane) this.#suspectLane = undefined;
      return admits;
    };
    const onEnd = (claims: readonly Claim[]): void => {
      const hasMetSuspect = hasLeftSuspect || this.#suspectLane === lane;
      if (this.#suspectLane === lane) this.#suspectLane = undefined;
      this.#add(claims);
      // The suspect for which others were left may have finished meanwhile, or its claim may have failed.
      if (hasMetSuspect && !this.#hasSuspect) this.#claimer.lanes.revisitSkipped();
      const isTurnFree = !this.#isolation.isTaken && this.#turn?.claim === undefined;
      if (!needsTurn || !isTurnFree || this.#stopped !== undefined || lease !== this.#lease.id) return;
      this.#turn = { lane };
      this.#isolation.take(this.#member, this.#consumer);
    };
    this.#claim(lane, { count, admission, onEnd });
  }

  /** The job is claimed only now, so that a crash of the jobs before it cannot be blamed on it. */
  #useTurn(): Promise<void> | void {
    assert(this.#turn !== undefined, 'the turn was granted to a worker that has not taken it');
    const { lane } = this.#turn;
    if (lane.isBlocked === true) return this.#endTurn();
    if (lane.task !== undefined) return this.#wakeup.wait();
    const onEnd = (claims: readonly Claim[]): void => {
      const [claim] = claims;
      // Another worker may have taken the job meanwhile.
      if (
        claim === undefined ||
        this.#stopped !== undefined ||
        !this.#context.failures.isOnLastChance(claim.envelope)
      ) {
        this.#add(claims);
        return this.#endTurn();
      }
      this.#table.add(claims);
      this.#turn = { lane, claim };
      this.#start(claims);
      this.#dropCancelled();
    };
    this.#claim(lane, { count: 1, admission: () => (envelope) => this.#accepts(envelope), onEnd });
  }

  #claim(lane: Lane, order: Pick<ClaimOrder, 'count' | 'admission' | 'onEnd'>): void {
    const lease = this.#leaseId;
    const allowance: ClaimOrder['allowance'] = async (tx, limit) => {
      // Claims overlap only if the limit is new. The table lacks what the other one has taken.
      if (this.#claimer.pending.length > 1) return { jobs: 0, take: () => {} };
      const allowed = await this.#control.limiter.allowance(tx, limit, lease, () => this.#table.heldCount);
      const room = this.#freeSlots * this.#settings.batching.sizeAt(this.#nowMs) - this.#table.waiting.length;
      return { ...allowed, jobs: Math.max(0, Math.min(allowed.jobs, room)) };
    };
    this.#control.endPause();
    this.#claimer.claim(lane, { ...order, lease, allowance });
  }

  #accepts(envelope: Envelope): boolean {
    return this.#settings.accepts?.(envelope, this.#control.liveLeases) ?? true;
  }

  #add(claims: readonly Claim[]): void {
    if (this.#table.waiting.length === 0) this.#progressAtMs = this.#nowMs;
    this.#table.add(claims);
    this.#dropCancelled();
    this.#startJobs();
    if (this.#table.waiting.length > 0)
      this.#settings.batching.findFollowed(this.#consumer, claims, () => this.#wakeup.notify());
  }

  get #leastUrgent(): WorkerFacts['leastUrgent'] {
    const { waiting } = this.#table;
    const priority = waiting.at(-1)?.priority ?? Infinity;
    if (priority >= this.#control.priorityMax) return undefined;
    return { priority, waitingAbove: waiting.findIndex((claim) => claim.priority === priority) };
  }

  get #nowMs(): number {
    return this.#consumer.router.nowMs();
  }

  get #leaseId(): string {
    assert(this.#lease.id !== undefined, 'the worker acts without a lease');
    return this.#lease.id;
  }

  get #hasSuspect(): boolean {
    return this.#suspectLane !== undefined || this.#table.held().some(({ envelope }) => isSuspect(envelope));
  }

  get #freeSlots(): number {
    const { concurrency, batching } = this.#settings;
    const uncommitted = Math.ceil((this.#table.runCount - uncommittedMax) / batching.sizeMax);
    return concurrency - Math.max(this.#table.busySlots, uncommitted);
  }

  /** Whether the jobs that wait to start were claimed before the limit, or under a lease that may no longer count. */
  get #exceedsLimit(): boolean {
    if (this.#control.limit === undefined) return false;
    return this.#lease.isOverdue || this.#table.waiting.some(({ isCounted }) => isCounted !== true);
  }

  /** The time until the next job or batch starts, if nothing else changes. */
  get #startInMs(): number {
    const { waiting } = this.#table;
    const { batching } = this.#settings;
    const isHalted = this.#stopped !== undefined || this.#control.isPaused || this.#isolation.isTaken;
    if (isHalted || waiting.length === 0 || this.#freeSlots <= 0 || this.#exceedsLimit) return Infinity;
    const { jobs = Infinity, running = Infinity } = this.#control.limit ?? {};
    if (waiting.length >= Math.min(batching.sizeAt(this.#nowMs), jobs, running)) return 0;
    const claimingMs = this.#isDry ? 0 : fillMs + this.#pace.claimMs;
    return this.#progressAtMs + batching.waitMsFor(waiting) + claimingMs - this.#nowMs;
  }

  #dropCancelled(): void {
    const { cancelled } = this.#control;
    if (cancelled.size === 0) return;
    for (const claim of this.#table.waiting.filter(({ position }) => cancelled.has(position))) this.#revoke(claim);
    for (const run of this.#table.runs()) if (cancelled.has(run.claim.position)) run.cancel();
  }

  /** In the next turn of the event loop, or a series of synchronous handlers would keep the lease from being renewed. */
  #freeSlot(claim: Claim): void {
    if (this.#handled.push(claim) > 1) return;
    this.#consumer.router.environment.defer(() => {
      for (const each of this.#handled.splice(0)) this.#table.leaveSlot(each);
      this.#startJobs();
      this.#wakeup.notify();
    });
  }

  #startJobs(): void {
    while (this.#startInMs <= 0) this.#start(this.#settings.batching.next(this.#table.waiting, this.#nowMs));
  }

  #start(claims: readonly Claim[]): void {
    const { concurrency, onStarted } = this.#settings;
    assert(this.#table.busySlots < concurrency, 'a job starts beyond the concurrency');
    assert(
      claims.every(({ lease }) => lease === this.#lease.id),
      'a job starts without a claim of the current lease',
    );
    const runs = claims.map((claim) => new JobRun(this.#context, claim));
    this.#progressAtMs = this.#nowMs;
    this.#table.start(runs, this.#progressAtMs);
    for (const run of runs) void run.run().then(() => this.#finished(run.claim));
    if (this.#control.limit?.jobs !== undefined) this.#control.limiter.isUnsettled = true;
    if (onStarted !== undefined) this.#consumer.inOwnContext(onStarted);
  }

  #finished(claim: Claim): void {
    this.#table.remove(claim);
    this.#claimEnded(claim);
    if (claim === this.#turn?.claim) this.#endTurn();
    this.#isolation.jobEnded();
    this.#startJobs();
  }

  #revoke(claim: Claim): void {
    this.#table.revoke(claim);
    this.#claimEnded(claim);
  }

  /** Without an argument, the claim was another worker's. */
  #claimEnded(claim?: Claim): void {
    this.#control.limiter.claimEnded();
    if (claim !== undefined && isSuspect(claim.envelope)) this.#claimer.lanes.revisitSkipped();
    this.#wakeup.notify();
  }
}
