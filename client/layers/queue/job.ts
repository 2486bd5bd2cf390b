/** One attempt at a message, from the call of the handler to the record of its outcome. */
import { invalid, type TransactionOptions } from '../../options.ts';
import type { Timer } from '../../wire/environment.ts';
import { DtpError } from '../../wire/errors.ts';
import type { Transaction } from '../transaction.ts';
import type { Claim } from './claims.ts';
import type { Completions, Effects } from './completion.ts';
import type { Consumer } from './consumer.ts';
import type { Failures } from './failures.ts';
import { leaseLost } from './lease.ts';
import { decodeMessage, type Queue } from './queue.ts';
import { attemptsOf, idOf, timeOf } from './rows.ts';
import { jobChannel, traceJob } from './tracing.ts';

export interface Job<Message = unknown> {
  /** The same in every attempt. Pass it to other systems as an idempotency key. */
  readonly id: string;
  readonly message: Message;
  /** 1 for the first attempt. Failures and lost leases both count. */
  readonly attempt: number;
  readonly enqueuedAt: Date;
  /** The occurrence, for the job of a schedule. */
  readonly scheduledFor: Date | undefined;
  /** Aborted when the job is taken from this handler: by `timeoutMs`, a lost lease, or the end of the grace period of `stop`. */
  readonly signal: AbortSignal;
  /**
   * Completes the job. The writes of `fn` commit exactly once, together with the removal of the message. Like any transaction function,
   * `fn` may run several times. Rejects with `lease-lost` if the job was taken from this handler.
   */
  done<R = void>(fn?: (tx: Transaction) => R | PromiseLike<R>, options?: TransactionOptions): Promise<R>;
}

export type Handler<Message> = (job: Job<Message>) => unknown;

export interface JobContext<Message> {
  readonly consumer: Consumer;
  readonly queue: Queue<Message, unknown>;
  readonly handler: Handler<Message>;
  readonly timeoutMs: number;
  readonly completions: Completions;
  readonly failures: Failures;
  /** The handler has returned, and only the removal of its message is left. */
  readonly onHandled: (run: JobRun<Message>) => void;
}

class DeliveredJob<Message> implements Job<Message> {
  readonly id: string;
  readonly message: Message;
  readonly attempt: number;
  readonly done: Job['done'];
  readonly #run: JobRun<Message>;

  constructor(run: JobRun<Message>, message: Message) {
    this.id = idOf(run.claim.envelope);
    this.message = message;
    this.attempt = attemptsOf(run.claim.envelope) + 1;
    this.done = (fn, options) => run.done(fn, options);
    this.#run = run;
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
  readonly #context: JobContext<Message>;
  #controller: AbortController | undefined;
  #timer: Timer | undefined;
  #abortedBy: DtpError | undefined;
  /** Whether the claim has passed to a release or a recovery, so that this run records nothing more. */
  #isRevoked = false;
  #completion: Promise<unknown> | undefined;
  #hasEffects = false;
  #state: 'open' | 'completing' | 'completed' | 'failed' = 'open';

  constructor(context: JobContext<Message>, claim: Claim) {
    this.#context = context;
    this.claim = claim;
  }

  /** Created on demand: an AbortController costs as much as the rest of a short job. */
  get signal(): AbortSignal {
    this.#controller ??= new AbortController();
    if (this.#abortedBy !== undefined) this.#controller.abort(this.#abortedBy);
    return this.#controller.signal;
  }

  revoke(why: string): void {
    this.#isRevoked = true;
    this.#abort(leaseLost(why));
    // The timer of a hung handler would keep the process alive.
    if (this.#context.consumer.hasEnded) this.#timer?.cancel();
  }

  /** Resolves when the outcome is recorded. Never rejects. */
  async run(): Promise<void> {
    const { consumer, timeoutMs, failures } = this.#context;
    const failure = await new Promise<{ error: unknown } | undefined>((resolve) => {
      const expire = (): void => {
        const error = new DtpError('deadline-exceeded', `The handler did not finish within timeoutMs (${timeoutMs}).`);
        this.#abort(error);
        resolve({ error });
      };
      this.#timer = timeoutMs === Infinity ? undefined : consumer.router.later(timeoutMs, expire);
      const finish = (outcome?: { error: unknown }): void => {
        this.#timer?.cancel();
        resolve(outcome);
      };
      this.#handle().then(
        () => finish(),
        (error: unknown) => finish({ error }),
      );
    });
    if (failure === undefined) return;
    consumer.report(failure.error, idOf(this.claim.envelope));
    if (this.#state === 'completed') return;
    this.#state = 'failed';
    await consumer.persist(
      () => failures.record(this.claim, failure.error),
      () => !this.#isRevoked,
    );
  }

  done<R>(fn?: Effects<R>, options?: TransactionOptions): Promise<R> {
    const completion = this.#complete(fn, options);
    // The run awaits the completion, even if the handler does not.
    completion.catch(() => {});
    return completion;
  }

  async #handle(): Promise<void> {
    const { queue, handler, onHandled } = this.#context;
    try {
      const { body, trace: traceContext } = this.claim.envelope;
      const job = new DeliveredJob(this, decodeMessage(queue, body));
      if (!jobChannel.hasSubscribers) await handler(job);
      else await traceJob({ queue: queue.name, id: job.id, attempt: job.attempt, traceContext }, () => handler(job));
    } catch (error) {
      await this.#completion?.catch(() => {});
      throw error;
    }
    // If `done` failed, the job fails. Completing it now would lose the handler's writes.
    const completion = this.#completion ?? this.done();
    if (!this.#hasEffects) onHandled(this);
    await completion;
  }

  #complete<R>(fn: Effects<R> | undefined, options: TransactionOptions | undefined): Promise<R> {
    if (this.#state === 'completing' || this.#state === 'completed')
      return Promise.reject(
        new DtpError('invalid-argument', 'job.done was already called, or the handler has returned.'),
      );
    const completion = this.#commit(fn, options);
    this.#completion = completion;
    this.#hasEffects = fn !== undefined;
    return completion;
  }

  async #commit<R>(fn: Effects<R> | undefined, options: TransactionOptions | undefined): Promise<R> {
    const { completions } = this.#context;
    if (fn !== undefined && typeof fn !== 'function') throw invalid('fn', 'a function', fn);
    // A handler that returns because of its signal has not done the work.
    if (this.#abortedBy !== undefined)
      throw this.#abortedBy.code === 'lease-lost' ? this.#abortedBy : leaseLost('its timeoutMs has passed');
    if (this.#state === 'failed') throw leaseLost('its handler has failed');
    this.#state = 'completing';
    try {
      const result = await (fn === undefined
        ? completions.withoutEffects(this.claim)
        : completions.withEffects(this.claim, fn, options));
      this.#state = 'completed';
      return result as R;
    } catch (error) {
      this.#state = 'open';
      throw error;
    }
  }

  #abort(reason: DtpError): void {
    this.#abortedBy ??= reason;
    this.#context.completions.abandon(this.claim);
    this.#controller?.abort(this.#abortedBy);
  }
}
