/** One attempt at a message, from the call of the handler to the record of its outcome. */
import { checkOperationOptions, invalid, transactionOptionNames, type TransactionOptions } from '../../../options.ts';
import type { Timer } from '../../../wire/environment.ts';
import { DtpError } from '../../../wire/errors.ts';
import type { Transaction } from '../../../transaction-api.ts';
import type { Claim } from './claims.ts';
import { noteOn, timeoutOf } from '../../../joins/trouble.ts';
import { noEffects, type Completions, type Effects } from './completion.ts';
import type { Consumer } from './consumer.ts';
import { awaitsMigration } from './error-kinds.ts';
import type { Failures, Fault } from './failures.ts';
import { isCancellation, jobCancelled, leaseLost } from './lease.ts';
import { withOrigin, type HandlerScope } from '../rows/handler-origin.ts';
import { causeOfJobs, identityOf, ownerOf, type Cause, type Start } from '../rows/origin.ts';
import { AttemptRounds } from '../rows/rounds.ts';
import { clusterAnswers, codeOf, isA, isClusterTimeout, isRefusal } from './outage.ts';
import { Progress } from './progress.ts';
import { decodeMessage, RetryLater, type Queue } from '../queue.ts';
import { attemptsOf, idOf, isRestoredJob, timeOf, type Envelope } from '../rows/rows.ts';
import { jobChannel, traceJob } from '../tracing.ts';

export interface Job<Message = unknown> {
  /** The id that `enqueue` returned, or the schedule's name and time. Other jobs can have it later, or in another queue or database. */
  readonly id: string;
  /** For other services. It is the same in all attempts and after a restore, and no other job has it. */
  readonly idempotencyKey: string;
  readonly message: Message;
  /** 1 for the first attempt. Failures, outages and lost leases all raise it. */
  readonly attempt: number;
  readonly enqueuedAt: Date;
  /** The occurrence, for the job of a schedule. */
  readonly scheduledFor: Date | undefined;
  /**
   * Aborted when the job is taken from this handler: by a cancellation, `timeoutMs`, a lost lease, or the end of the
   * grace period of `stop`.
   */
  readonly signal: AbortSignal;
  /**
   * Completes the job. The writes of `fn` commit exactly once, together with the removal of the message. Like any transaction function,
   * `fn` may run several times. Rejects with `lease-lost` if the job was taken from this handler.
   */
  done<R = void>(fn?: (tx: Transaction) => R | PromiseLike<R>, options?: TransactionOptions): Promise<R>;
  /**
   * Stores a value of up to 16 KiB, which `db.queues.job` shows during this attempt. The promise never rejects, and
   * need not be awaited.
   */
  progress(value: unknown): Promise<void>;
}

export type Handler<Message> = (job: Job<Message>) => unknown;

/** A `failed` outcome counts towards `maxAttempts`, and a `postponed` one does not. */
export interface Unsuccessful {
  readonly kind: 'failed' | 'postponed';
  readonly error: unknown;
}
export type Outcome = { readonly kind: 'succeeded'; readonly result: unknown } | Unsuccessful;

export interface JobContext<Message> {
  readonly consumer: Consumer;
  readonly queue: Queue<Message, unknown>;
  readonly handler: (job: Job<Message>, run: JobRun<Message>) => unknown;
  readonly timeoutMs: number;
  readonly completions: Completions;
  readonly failures: Failures;
  /** Called when the schema refuses a message. Returns whether that counts as a failure of the job. */
  readonly onInvalid: () => boolean;
  readonly leaveSlot: (claim: Claim) => void;
}

class DeliveredJob<Message> implements Job<Message> {
  readonly id: string;
  readonly idempotencyKey: string;
  readonly message: Message;
  readonly attempt: number;
  readonly done: Job['done'];
  readonly #run: JobRun<Message>;

  constructor(run: JobRun<Message>, message: Message) {
    this.id = idOf(run.claim.envelope);
    this.idempotencyKey = identityOf(run.consumer.keys.name, run.claim.envelope);
    this.message = message;
    this.attempt = attemptsOf(run.claim.envelope) + 1;
    this.done = (fn, options) => run.done(fn, options);
    this.#run = run;
  }

  get progress(): Job['progress'] {
    return (value) => this.#run.progress(value);
  }

  get enqueuedAt(): Date {
    return new Date(timeOf(this.#run.claim.envelope.serial));
  }

  get scheduledFor(): Date | undefined {
    const { scheduledFor } = this.#run.claim.envelope;
    return scheduledFor === undefined ? undefined : new Date(scheduledFor);
  }

  get signal(): AbortSignal {
    return this.#run.signal;
  }
}

export class JobRun<Message> {
  readonly claim: Claim;
  /** Whether a failure at this point is the job's own. Otherwise the job is postponed, however often that happens. */
  #isAtFault = true;
  #failedCommit: unknown;
  /** The one in which the application's code runs. */
  #scope: HandlerScope | undefined;
  /** The id that `onError` gets. */
  subject: string;
  /** Stored in the message if the attempt ends with `RetryLater`. */
  readonly forRetry: { batchMax?: number; wasDeferred?: true } = {};
  /** The `RetryLater` that ends the attempt is the worker's, so the next attempt repeats this one. */
  staysInRound = false;
  #knownRounds: AttemptRounds | undefined;
  onAbort: ((reason: DtpError) => void) | undefined;
  #progress: Progress | undefined;
  readonly #context: JobContext<Message>;
  #controller: AbortController | undefined;
  #timer: Timer | undefined;
  #abortedBy: DtpError | undefined;
  /** Whether the claim has passed to a release or a recovery, so that this run records nothing more. */
  #isRevoked = false;
  #completion: Promise<unknown> | undefined;
  #hasEffects = false;
  #effectsRunning = 0;
  #isOver = false;
  #state: 'open' | 'completing' | 'completed' | 'failed' = 'open';

  constructor(context: JobContext<Message>, claim: Claim) {
    this.#context = context;
    this.claim = claim;
    this.subject = idOf(claim.envelope);
  }

  get consumer(): Consumer {
    return this.#context.consumer;
  }

  /** Created on demand: an AbortController costs as much as the rest of a short job. */
  get signal(): AbortSignal {
    this.#controller ??= new AbortController();
    if (this.#abortedBy !== undefined) this.#controller.abort(this.#abortedBy);
    return this.#controller.signal;
  }

  /** Whether `done` has committed, or is under way. */
  get isDone(): boolean {
    return this.#state === 'completing' || this.#state === 'completed';
  }

  progress(value: unknown): Promise<void> {
    if (this.#isOver) return Promise.resolve();
    this.#progress ??= new Progress(this.consumer, this.claim);
    return this.#progress.set(value);
  }

  /** The job stops counting towards the concurrency, although its outcome is not yet recorded. */
  leaveSlot(): void {
    this.#context.leaveSlot(this.claim);
  }

  /**
   * From here on, an error or a timeout postpones the job. For handlers that belong to this library. With the error of a commit, the
   * job is at fault after all if that error counts.
   */
  postponeOnError(failedCommit?: unknown): void {
    this.#isAtFault = false;
    this.#failedCommit = failedCommit;
  }

  /** Runs the application's code within such a handler. A timeout meanwhile counts as a failure of the job. */
  async outcomeOf(fn: () => unknown): Promise<Outcome> {
    this.#isAtFault = true;
    try {
      return { kind: 'succeeded', result: await fn() };
    } catch (error) {
      return { kind: this.#isAtFault ? 'failed' : 'postponed', error };
    } finally {
      this.#isAtFault = false;
    }
  }

  endWith({ kind, error }: Unsuccessful): never {
    this.#isAtFault = kind === 'failed';
    throw error;
  }

  get #rounds(): AttemptRounds {
    const { envelope } = this.claim;
    return (this.#knownRounds ??= new AttemptRounds(
      this.consumer,
      { serial: envelope.serial, id: idOf(envelope) },
      envelope,
      () => !this.#isOver && this.#state !== 'completed',
    ));
  }

  withOrigin<R>(cause: string, wasRestored: boolean | undefined, fn: () => R): Promise<Awaited<R>> {
    const causeIn = (round: number): Cause => `${cause} ${round}`;
    this.#scope = { router: this.consumer.router, causeIn, wasRestored, roundsOf: () => this.#rounds };
    return withOrigin(this.#scope, fn);
  }

  /** `withOrigin` for the handler of a job or batch. */
  static withOrigins<M, R>(runs: readonly JobRun<M>[], fn: () => R): Promise<Awaited<R>> {
    // The oldest job keeps the rounds of what belongs to no single job.
    const oldest = runs.reduce((a, b) => (a.claim.envelope.serial < b.claim.envelope.serial ? a : b));
    const { consumer } = oldest;
    const envelopes = runs.map(({ claim }) => claim.envelope);
    const causes: Cause[] = [];
    const causeIn = (round: number): Cause =>
      (causes[round] ??= causeOfJobs(
        consumer,
        envelopes,
        (each) => `${identityOf(consumer.keys.name, each)} ${round}`,
      ));
    const roundsOf = (start: Start | undefined): AttemptRounds => {
      const owner = start && ownerOf(start, envelopes);
      return ((owner && runs[envelopes.indexOf(owner)]) ?? oldest).#rounds;
    };
    const scope = { router: consumer.router, causeIn, roundsOf, wasRestored: envelopes.some(isRestoredJob) };
    for (const run of runs) run.#scope = scope;
    return withOrigin(scope, fn);
  }

  cancel(): void {
    if (this.#isRevoked) return;
    this.#isRevoked = true;
    this.#abort(jobCancelled());
  }

  revoke(why: string): void {
    this.#isRevoked = true;
    this.#abort(leaseLost(why));
    // The timer of a hung handler would keep the process alive.
    if (this.#context.consumer.hasEnded) this.#timer?.cancel();
  }

  /** Resolves when the outcome is recorded. Never rejects. */
  async run(): Promise<void> {
    const { consumer, failures } = this.#context;
    const failure = await new Promise<{ error: unknown; isAtFault: boolean } | undefined>((resolve) => {
      const fail = (error: unknown): void => resolve({ error, isAtFault: this.#isAtFault });
      this.#startTimer(fail);
      consumer.inOwnContext(() => this.#handle()).then(() => resolve(undefined), fail);
    });
    this.#isOver = true;
    this.#timer?.cancel();
    void this.#progress?.clear();
    if (failure === undefined) return this.#finishRounds();
    const isIntended = isA(failure.error, RetryLater) || [failure.error, this.#abortedBy].some(isCancellation);
    if (!isIntended) consumer.report(failure.error, this.subject);
    if (this.#state === 'completed') return this.#finishRounds();
    this.#state = 'failed';
    const fault = failure.isAtFault ? await this.#faultOf(failure.error) : this.#faultOfCommit();
    const forRetry = async (tx: Transaction): Promise<Partial<Envelope>> => ({
      ...this.forRetry,
      ...(!this.staysInRound && (await this.#rounds.end(tx))),
    });
    const record = (): Promise<void> =>
      failures.record(this.claim, failure.error, fault, forRetry).catch((error: unknown) => {
        // The record may be waiting for a held key, and other jobs need not wait with it.
        this.leaveSlot();
        throw error;
      });
    await consumer.persist(record, () => !this.#isRevoked);
  }

  async #finishRounds(): Promise<void> {
    if (this.#knownRounds === undefined && this.claim.envelope.idRounds === undefined) return;
    this.leaveSlot();
    await this.#rounds.finish();
  }

  async #faultOf(error: unknown): Promise<Fault> {
    const { kind, lastFailure } = this.#context.failures.verdictOn(error, this.claim.envelope);
    if (kind !== undefined) return { kind, lastFailure };
    if (awaitsMigration(error)) return { kind: 'other', lastFailure };
    const isClusterDown = !this.#isRevoked && (await isClusterTimeout(this.consumer, error));
    return { kind: isClusterDown ? 'outage' : 'job', lastFailure };
  }

  #faultOfCommit(): Fault {
    const error = this.#failedCommit;
    const { kind = 'other', lastFailure } = this.#context.failures.verdictOn(error, this.claim.envelope);
    return { kind: isRefusal(error) ? 'job' : noteOn(error) === undefined ? 'other' : kind, lastFailure };
  }

  /** Decodes a message or a saga's input. Another version of the program may have a schema that accepts it. */
  decode<Value>(queue: Queue<Value, unknown>, id: string, body: Uint8Array): Value {
    try {
      return decodeMessage(queue, id, body);
    } catch (error) {
      if (codeOf(error) === 'value-invalid') this.#isAtFault = this.#context.onInvalid();
      throw error;
    }
  }

  /** The time limit is for the application's code. While the job only waits for the cluster to commit, the timer starts again. */
  #startTimer(fail: (error: DtpError) => void): void {
    const { consumer, timeoutMs } = this.#context;
    if (timeoutMs === Infinity || consumer.hasEnded) return;
    const expire = async (): Promise<void> => {
      const waitsForCluster = this.#state === 'completing' && !(await this.#hangsInEffects());
      if (this.#isOver) return;
      if (waitsForCluster) return this.#startTimer(fail);
      const error = timeoutOf(this.#scope, `The handler did not finish within timeoutMs (${timeoutMs}).`);
      fail(error);
      this.#abort(error);
    };
    this.#timer = consumer.router.later(timeoutMs, () => void expire());
  }

  /** The function of `done` may itself be waiting for a read. */
  async #hangsInEffects(): Promise<boolean> {
    return this.#effectsRunning > 0 && (await clusterAnswers(this.consumer)) && this.#effectsRunning > 0;
  }

  done<R>(fn?: Effects<R>, options?: TransactionOptions): Promise<R> {
    return JobRun.doneTogether([this], fn, options);
  }

  /** Completes jobs of one worker in one transaction. */
  static doneTogether<M, R>(runs: readonly JobRun<M>[], fn?: Effects<R>, options?: TransactionOptions): Promise<R> {
    const completion = JobRun.#complete(runs, fn, options);
    // The run awaits the completion, even if the handler does not.
    completion.catch(() => {});
    return completion;
  }

  async #handle(): Promise<void> {
    const { queue, handler } = this.#context;
    if (this.claim.envelope.isGap === true) return this.done();
    try {
      const { envelope } = this.claim;
      const job = new DeliveredJob(this, this.decode(queue, idOf(envelope), envelope.body));
      const call = (): unknown => JobRun.withOrigins([this], () => handler(job, this));
      if (!jobChannel.hasSubscribers) await call();
      else await traceJob({ queue: queue.name, id: job.id, attempt: job.attempt, traceContext: envelope.trace }, call);
    } catch (error) {
      await this.#completion?.catch(() => {});
      throw error;
    }
    // If `done` failed, the job fails. Completing it now would lose the handler's writes.
    const completion = this.#completion ?? this.done();
    if (!this.#hasEffects) this.leaveSlot();
    await completion;
  }

  static #complete<M, R>(runs: readonly JobRun<M>[], fn?: Effects<R>, options?: TransactionOptions): Promise<R> {
    // Without a message to remove, nothing would keep the writes from committing twice.
    if (runs.length === 0)
      return Promise.reject(new DtpError('invalid-argument', 'All jobs of the batch have already failed or ended.'));
    if (runs.some((run) => run.isDone))
      return Promise.reject(
        new DtpError('invalid-argument', 'job.done was already called, or the handler has returned.'),
      );
    const completion = JobRun.#commit(runs, fn, options);
    for (const run of runs) {
      run.#completion = completion;
      run.#hasEffects = fn !== undefined;
    }
    return completion;
  }

  static async #commit<M, R>(runs: readonly JobRun<M>[], fn?: Effects<R>, options?: TransactionOptions): Promise<R> {
    const first = runs[0] as JobRun<M>;
    const { completions } = first.#context;
    if (fn !== undefined && typeof fn !== 'function') throw invalid('fn', 'a function', fn);
    checkOperationOptions(options, transactionOptionNames);
    for (const run of runs) {
      // A handler that returns because of its signal has not done the work.
      if (run.#abortedBy !== undefined)
        throw run.#abortedBy.code === 'lease-lost' ? run.#abortedBy : leaseLost('its timeoutMs has passed');
      if (run.#state === 'failed') throw leaseLost('its handler has failed');
    }
    for (const run of runs) run.#state = 'completing';
    try {
      const effects = fn === undefined ? noEffects : JobRun.#counted(runs, fn);
      const result = await (fn === undefined && options === undefined && runs.length === 1
        ? completions.withoutEffects(first.claim)
        : completions.withEffects<unknown>(
            runs.map((run) => run.claim),
            effects,
            options,
          ));
      for (const run of runs) run.#state = 'completed';
      return result as R;
    } catch (error) {
      for (const run of runs) run.#state = 'open';
      throw error;
    }
  }

  static #counted<M, R>(runs: readonly JobRun<M>[], fn: Effects<R>): Effects<R> {
    return async (tx) => {
      for (const run of runs) run.#effectsRunning++;
      try {
        return await fn(tx);
      } finally {
        for (const run of runs) run.#effectsRunning--;
      }
    };
  }

  #abort(reason: DtpError): void {
    const isFirst = this.#abortedBy === undefined;
    this.#abortedBy ??= reason;
    this.#context.completions.abandon(this.claim);
    this.#controller?.abort(this.#abortedBy);
    if (isFirst) this.onAbort?.(reason);
  }
}
