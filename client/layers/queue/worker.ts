/** Claims messages and runs the handler for them, up to a number at a time. */
import assert from 'node:assert';
import { invalid, refuseUnknown, type OperationOptions } from '../../options.ts';
import { DtpError } from '../../wire/errors.ts';
import type { Handle } from '../handle.ts';
import type { Transaction } from '../transaction.ts';
import { claim, isSuspect, release, type Claim, type ClaimRequest, type Rewrite } from './claims.ts';
import { Completions } from './completion.ts';
import { Consumer, Wakeup } from './consumer.ts';
import { Control } from './control.ts';
import { Failures, retryThenDeadLetter } from './failures.ts';
import { Holds } from './holds.ts';
import { untilIdle } from './idle.ts';
import { isolationOf, type Isolation, type Member } from './isolation.ts';
import { JobRun, type Handler, type JobContext } from './job.ts';
import { Lanes, type Lane } from './lanes.ts';
import { Lease, leaseMsOf } from './lease.ts';
import { checkRange, limitOf, yearMs, type Queue } from './queue.ts';
import type { Envelope, LaneName } from './rows.ts';
import { cleanUpMs, graceMsOf, workOptionNames } from './work-options.ts';
import type { QueueWorkOptions, StopOptions, Worker, WorkOptions } from './work-options.ts';

interface Batching {
  readonly size: number;
  readonly waitMs: number;
  /** Called when the handler has been called for each job of a batch. */
  readonly onStarted?: () => void;
}

interface Extras {
  /** The worker leaves other messages to other workers. */
  readonly accepts?: (envelope: Envelope) => boolean;
  readonly batches?: Batching;
  readonly onDeadLetter?: QueueWorkOptions['onDeadLetter'];
}

const claimSizeMax = 256;
/** No job starts while this many have been handled but not yet removed. They would run again after a crash. */
const uncommittedMax = 512;
/** A worker claims ahead as many jobs as it finished in this time. */
const prefetchWindowMs = 100;
/** Jobs claimed ahead are released if none of them starts for this long. */
const prefetchIdleMs = 500;
/** After a conflict over a lane, the worker picks lanes at random for this long. */
const spreadMs = 1_000;
/** While claims still find jobs, a batch that is not full waits this long beyond its `waitMs`. */
const fillMs = 250;
/** A claim that validates its messages needs a key for each. */
const batchClaimSizeMax = 900;

export function work<Message>(
  db: Handle<Transaction>,
  queue: Queue<Message, unknown>,
  handler: Handler<Message>,
  options: QueueWorkOptions = {},
): Worker {
  if (typeof handler !== 'function') throw invalid('handler', 'a function', handler);
  refuseUnknown(options, { ...workOptionNames, onDeadLetter: true }, 'the options of the worker');
  const { onDeadLetter, ...others } = options;
  const runJob: Handler<Message> = (job) => handler(job);
  return new QueueWorker(db, queue, runJob, others, retryThenDeadLetter, { onDeadLetter });
}

export class QueueWorker<Message> implements Worker {
  readonly #consumer: Consumer;
  readonly #context: JobContext<Message>;
  readonly #concurrency: number;
  readonly #batches: Batching;
  readonly #accepts: (envelope: Envelope) => boolean;
  readonly #wakeup: Wakeup;
  readonly #lease: Lease;
  readonly #control: Control;
  readonly #lanes: Lanes;
  readonly #holds: Holds;
  readonly #claiming: Promise<void>;
  readonly #isolation: Isolation;
  readonly #member: Member = { isBusy: () => this.#running.size > 0, onChange: () => this.#turnChanged() };
  /** The claim that has the turn to run alone. */
  #isolated: Claim | undefined;
  /** Where the job is for which this worker has taken the turn. */
  #turnLane: Lane | undefined;
  #isClaiming = false;
  /** All claims of the current lease that are not finished or released. */
  readonly #held = new Set<Claim>();
  /** The held claims that have not started. */
  #prefetched: Claim[] = [];
  /** The runs whose outcome is not yet recorded. Their claims are held, unless they were revoked. */
  readonly #running = new Set<JobRun<Message>>();
  /** Those of the running ones that count towards the concurrency. The jobs of a batch share a slot. */
  readonly #handling = new Map<JobRun<Message>, { jobs: number }>();
  #busySlots = 0;
  /** Whether the last step found nothing more to claim. */
  #isDry = false;
  /** The runs that stop counting in the next turn of the event loop. */
  readonly #handled: JobRun<Message>[] = [];
  #pace = { startMs: 0, finished: 0, before: 0 };
  #progressAtMs = 0;
  #conflictAtMs = -Infinity;
  #stopped: Promise<void> | undefined;
  #endGrace: (() => void) | undefined;
  #onIdle: (() => void) | undefined;

  constructor(
    db: Handle<Transaction>,
    queue: Queue<Message, unknown>,
    handler: JobContext<Message>['handler'],
    options: WorkOptions = {},
    policy = retryThenDeadLetter,
    { batches = { size: 1, waitMs: 0 }, onDeadLetter, accepts = () => true }: Extras = {},
  ) {
    refuseUnknown(options, workOptionNames, 'the options of the worker');
    const consumer = new Consumer(db, queue, options.onError);
    const retries = {
      maxAttempts: limitOf('maxAttempts', options.maxAttempts ?? 10),
      maxLostLeases: limitOf('maxLostLeases', options.maxLostLeases ?? 5),
      backoffMs: checkRange('backoffMs', options.backoffMs ?? 1_000, 0, yearMs),
      backoffMaxMs: checkRange('backoffMaxMs', options.backoffMaxMs ?? 3_600_000, 0, yearMs),
    };
    const failures = new Failures(consumer, retries, policy, onDeadLetter);
    const completions = new Completions(consumer, (each) => this.#held.has(each));
    const timeoutMs = limitOf('timeoutMs', options.timeoutMs ?? 300_000);
    this.#concurrency = checkRange('concurrency', options.concurrency ?? 1, 1, Math.floor(10_000 / batches.size));
    this.#batches = batches;
    this.#accepts = accepts;
    this.#consumer = consumer;
    const onHandled = (run: JobRun<Message>): void => this.#freeSlot(run);
    this.#context = { consumer, queue, handler, timeoutMs, completions, failures, onHandled };
    this.#wakeup = new Wakeup(consumer);
    const holdsJobs = (): boolean => this.#held.size > 0 || this.#isClaiming;
    this.#lease = new Lease(consumer, leaseMsOf(options.leaseMs), () => this.#leaseChanged(), holdsJobs);
    this.#isolation = isolationOf(consumer);
    this.#isolation.add(this.#member);
    consumer.signal.addEventListener('abort', () => {
      this.#leaseChanged();
      this.#isolation.remove(this.#member);
    });
    this.#lanes = new Lanes(consumer, () => this.#wakeup.notify());
    this.#holds = new Holds(consumer, () => {
      this.#lanes.revisitSkipped();
      this.#wakeup.notify();
    });
    const leaseEnded = new Wakeup(consumer);
    this.#control = new Control(consumer, (hasEnded) => {
      if (hasEnded) leaseEnded.notify();
      this.#dropCancelled();
      this.#wakeup.notify();
    });
    void consumer.loop(async () => {
      await leaseEnded.wait();
      await consumer.persist(() => failures.recover());
      this.#control.limiter.claimEnded();
      this.#wakeup.notify();
    });
    this.#claiming = consumer.loop(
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
    return untilIdle(this.#consumer, () => this.#held.size > 0, options);
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.stop();
  }

  async #stop(grace: Promise<void>): Promise<void> {
    this.#wakeup.notify();
    if (this.#isolated === undefined) this.#endTurn();
    const drain = async (): Promise<void> => {
      await this.#claiming;
      await this.#release(this.#prefetched.splice(0));
      const { limiter } = this.#control;
      // If this fails, another worker does it when the lease has ended.
      if (limiter.isUnsettled) await limiter.settle(this.#lease.id ?? '', 0).catch(() => {});
      if (this.#running.size > 0) await new Promise<void>((resolve) => (this.#onIdle = resolve));
    };
    await Promise.race([drain(), grace]);
    for (const run of this.#running) run.revoke('the worker was stopped');
    const cleanUp = this.#releaseOnce([...this.#held])
      .catch(() => {})
      .then(() => this.#lease.surrender());
    await this.#consumer.waitFor(cleanUp, cleanUpMs);
    this.#consumer.end();
  }

  #turnChanged(): void {
    this.#lanes.revisitSkipped();
    this.#startJobs();
    this.#wakeup.notify();
  }

  #endTurn(): void {
    this.#isolated = undefined;
    this.#lanes.revisitSkipped();
    this.#isolation.end(this.#member);
  }

  #leaseChanged(): void {
    for (const run of this.#running) run.revoke(this.#consumer.hasEnded ? 'the worker has ended' : 'its lease expired');
    this.#held.clear();
    this.#prefetched = [];
    this.#endTurn();
    this.#wakeup.notify();
  }

  async #step(): Promise<void> {
    const { router } = this.#consumer;
    assert(this.#prefetched.length <= this.#held.size, 'a job waits to start without a claim');
    this.#startJobs();
    const { limiter, limit, isPaused } = this.#control;
    const hasClaims = this.#prefetched.length > 0;
    const patienceMs = prefetchIdleMs + (this.#freeSlots > 0 ? this.#batches.waitMs : 0);
    const releaseInMs = hasClaims ? this.#progressAtMs + patienceMs - router.nowMs() : Infinity;
    if (hasClaims && (isPaused || releaseInMs <= 0 || this.#exceedsLimit))
      return this.#release(this.#prefetched.splice(0));
    const lease = this.#lease.id;
    if (lease === undefined) return this.#wakeup.wait();
    if (limiter.isUnsettled) return limiter.settle(lease, this.#prefetched.length);
    if (this.#control.cancelled.size > 0 && (await this.#control.deleteNotices(lease, this.#held))) return;
    if (this.#isolated === undefined && this.#freeSlots > 0 && this.#isolation.isGranted(this.#member))
      return this.#useTurn(lease);
    // Under a limit, a job that is claimed ahead would use up another worker's share.
    const ahead = limit === undefined ? this.#recentlyFinished() : 0;
    const count = Math.min(this.#claimSizeMax, this.#room + ahead, limit?.jobs ?? Infinity, limit?.running ?? Infinity);
    const hasEnough = count <= 0 || (this.#room <= 0 && this.#prefetched.length > ahead / 2);
    if (isPaused || this.#isolation.isTaken || hasEnough) return this.#wakeup.wait(releaseInMs);
    const limitedMs = limiter.waitMs;
    const lane = limitedMs > 0 ? undefined : await this.#lanes.choose(router.nowMs() - this.#conflictAtMs < spreadMs);
    this.#isDry = lane === undefined;
    if (lane === undefined) {
      const startInMs = hasClaims && this.#freeSlots > 0 ? this.#fillInMs : Infinity;
      return this.#wakeup.wait(Math.min(releaseInMs, startInMs, limitedMs > 0 ? limitedMs : this.#lanes.msUntilDue));
    }
    return this.#claimMore(lane, lease, count);
  }

  async #claimMore(lane: Lane, lease: string, count: number): Promise<void> {
    const holdsSuspect = [...this.#held].some(({ envelope }) => isSuspect(envelope));
    let needsTurn = false;
    const admission = (): ((envelope: Envelope) => boolean) => {
      let takesSuspect = !holdsSuspect;
      return (envelope) => {
        if (!this.#accepts(envelope)) return false;
        if (this.#context.failures.isOnLastChance(envelope)) {
          needsTurn = true;
          return false;
        }
        if (!isSuspect(envelope)) return true;
        const isAdmitted = takesSuspect;
        takesSuspect = false;
        return isAdmitted;
      };
    };
    const claims = await this.#claim(lane, { lease, count, admission });
    if (lease === this.#lease.id) this.#accept(claims);
    const isTurnFree = !this.#isolation.isTaken && this.#isolated === undefined;
    if (!needsTurn || !isTurnFree || this.#stopped !== undefined || lease !== this.#lease.id) return;
    this.#turnLane = lane;
    this.#isolation.take(this.#member, this.#consumer);
  }

  /** The job is claimed only now, so that a crash of the jobs before it cannot be blamed on it. */
  async #useTurn(lease: string): Promise<void> {
    try {
      const [next] = await this.#claim(this.#turnLane as Lane, { lease, count: 1, admission: () => this.#accepts });
      if (next === undefined || lease !== this.#lease.id) return;
      // Another worker may have taken the job meanwhile.
      if (this.#stopped !== undefined || !this.#context.failures.isOnLastChance(next.envelope))
        return this.#accept([next]);
      this.#held.add(next);
      this.#isolated = next;
      this.#start([next]);
      this.#dropCancelled();
    } finally {
      if (this.#isolated === undefined) this.#endTurn();
    }
  }

  async #claim(lane: Lane, wish: Pick<ClaimRequest, 'lease' | 'count' | 'admission'>): Promise<readonly Claim[]> {
    let attempted: readonly Claim[] = [];
    const onAttempt = (claims: readonly Claim[]): void => void (attempted = claims);
    const onConflict = (): void => void (this.#conflictAtMs = this.#consumer.router.nowMs());
    const allowance: ClaimRequest['allowance'] = async (tx, limit) => {
      const allowed = await this.#control.limiter.allowance(tx, limit, wish.lease, () => this.#held.size);
      return { ...allowed, jobs: Math.max(0, Math.min(allowed.jobs, this.#room)) };
    };
    const request = {
      ...wish,
      allowance,
      holds: this.#holds,
      held: positionsIn(lane, [...this.#held]),
      onAttempt,
      onConflict,
    };
    this.#isClaiming = true;
    try {
      const claims = await claim(this.#consumer, lane, request);
      if (claims === undefined) this.#lease.lose(wish.lease);
      return claims ?? [];
    } catch (error) {
      if (error instanceof DtpError && !error.definite) await this.#release(attempted);
      throw error;
    } finally {
      this.#isClaiming = false;
    }
  }

  #accept(claims: readonly Claim[]): void {
    if (this.#prefetched.length === 0) this.#progressAtMs = this.#consumer.router.nowMs();
    for (const each of claims) this.#held.add(each);
    this.#prefetched.push(...claims);
    // The sort is stable, so it keeps the order within a priority.
    this.#prefetched.sort((a, b) => b.priority - a.priority);
    this.#dropCancelled();
    this.#startJobs();
  }

  get #freeSlots(): number {
    const uncommitted = Math.ceil((this.#running.size - uncommittedMax) / this.#batches.size);
    return this.#concurrency - Math.max(this.#busySlots, uncommitted);
  }

  /** How many more jobs could start now. */
  get #room(): number {
    return this.#freeSlots * this.#batches.size - this.#prefetched.length;
  }

  get #claimSizeMax(): number {
    return Math.min(batchClaimSizeMax, Math.max(claimSizeMax, 2 * this.#batches.size));
  }

  /** How much longer the claimed jobs wait for their batch to fill. */
  get #fillInMs(): number {
    const { size, waitMs } = this.#batches;
    const { jobs = size, running = size } = this.#control.limit ?? {};
    if (this.#prefetched.length >= Math.min(size, jobs, running)) return 0;
    return this.#progressAtMs + waitMs + (this.#isDry ? 0 : fillMs) - this.#consumer.router.nowMs();
  }

  #dropCancelled(): void {
    const { cancelled } = this.#control;
    if (cancelled.size === 0) return;
    for (const each of this.#prefetched) if (cancelled.has(each.position)) this.#forget(each);
    this.#prefetched = this.#prefetched.filter((each) => this.#held.has(each));
    for (const run of this.#running) if (cancelled.has(run.claim.position)) run.cancel();
  }

  #leaveSlot(run: JobRun<Message>): void {
    const slot = this.#handling.get(run);
    this.#handling.delete(run);
    if (slot !== undefined && --slot.jobs === 0) this.#busySlots--;
  }

  /** In the next turn of the event loop, or a series of synchronous handlers would keep the lease from being renewed. */
  #freeSlot(run: JobRun<Message>): void {
    if (this.#handled.push(run) > 1) return;
    this.#consumer.router.environment.defer(() => {
      for (const each of this.#handled.splice(0)) this.#leaveSlot(each);
      this.#startJobs();
      this.#wakeup.notify();
    });
  }

  #startJobs(): void {
    while (this.#freeSlots > 0 && this.#stopped === undefined && !this.#control.isPaused && !this.#isolation.isTaken) {
      if (this.#prefetched.length === 0 || this.#fillInMs > 0 || this.#exceedsLimit) return;
      this.#start(this.#prefetched.splice(0, this.#batches.size));
    }
  }

  /** Whether the jobs that wait to start were claimed before the limit, or under a lease that may no longer count. */
  get #exceedsLimit(): boolean {
    if (this.#control.limit === undefined) return false;
    return this.#lease.isOverdue || this.#prefetched.some(({ isCounted }) => isCounted !== true);
  }

  #start(claims: readonly Claim[]): void {
    assert(this.#busySlots < this.#concurrency, 'a job starts beyond the concurrency');
    const slot = { jobs: claims.length };
    this.#busySlots++;
    this.#progressAtMs = this.#consumer.router.nowMs();
    for (const next of claims) {
      assert(
        this.#held.has(next) && next.lease === this.#lease.id,
        'a job starts without a claim of the current lease',
      );
      const run = new JobRun(this.#context, next);
      this.#running.add(run);
      this.#handling.set(run, slot);
      void run.run().then(() => this.#finished(run));
    }
    if (this.#control.limit?.jobs !== undefined) this.#control.limiter.isUnsettled = true;
    if (this.#batches.onStarted !== undefined) this.#consumer.inOwnContext(this.#batches.onStarted);
  }

  #finished(run: JobRun<Message>): void {
    this.#running.delete(run);
    this.#leaveSlot(run);
    assert(this.#handling.size <= this.#running.size, 'a finished job still counts towards the concurrency');
    this.#forget(run.claim);
    this.#recentlyFinished();
    this.#pace.finished++;
    if (run.claim === this.#isolated) this.#endTurn();
    this.#isolation.jobEnded();
    this.#startJobs();
    this.#wakeup.notify();
    if (this.#running.size === 0) this.#onIdle?.();
  }

  #forget(finished: Claim): void {
    this.#held.delete(finished);
    this.#control.limiter.claimEnded();
    if (isSuspect(finished.envelope)) this.#lanes.revisitSkipped();
  }

  #recentlyFinished(): number {
    const nowMs = this.#consumer.router.nowMs();
    const ageMs = nowMs - this.#pace.startMs;
    if (ageMs > prefetchWindowMs)
      this.#pace = { startMs: nowMs, finished: 0, before: ageMs > 2 * prefetchWindowMs ? 0 : this.#pace.finished };
    // The last job does not count, or a worker with slow jobs would claim ahead after each.
    return Math.min(2 * this.#claimSizeMax, Math.max(this.#pace.finished - 1, this.#pace.before - 1, 0));
  }

  #release(claims: readonly Claim[]): Promise<void> {
    return this.#consumer.persist(
      () => this.#releaseOnce(claims),
      () => claims[0]?.lease === this.#lease.id,
    );
  }

  async #releaseOnce(claims: readonly Claim[]): Promise<void> {
    const lanes = new Map(claims.map((each) => [`${each.priority} ${each.lane}`, each]));
    const started = new Set([...this.#running].map((run) => run.claim.position));
    const rewrite: Rewrite = (tx, place, envelope) => {
      const key = this.#consumer.keys.message(place, place.position);
      tx.set(key, started.has(place.position) ? { ...envelope, wasInterrupted: true } : envelope);
    };
    await Promise.all(
      [...lanes.values()].map((each) => release(this.#consumer, each, each.lease, positionsIn(each, claims), rewrite)),
    );
    for (const each of claims) this.#forget(each);
  }
}

function positionsIn({ priority, lane }: LaneName, claims: readonly Claim[]): string[] {
  return claims.filter((each) => each.priority === priority && each.lane === lane).map(({ position }) => position);
}
