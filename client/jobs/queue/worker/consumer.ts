/** What workers and relays share: background loops that survive errors, timers, and error reports. */
import { AsyncResource } from 'node:async_hooks';
import type { Router } from '../../../connection/routing.ts';
import { invalid } from '../../../options.ts';
import { routerOf } from '../../../router-of.ts';
import { doubledMs } from '../../../wire/backoff.ts';
import type { Timer } from '../../../wire/environment.ts';
import { DtpError } from '../../../wire/errors.ts';
import type { Handle } from '../../../data/handle.ts';
import type { Transaction } from '../../../transaction-api.ts';
import { clockOf, type ClusterClock } from '../clock.ts';
import { errorText } from '../error-text.ts';
import { limited, type LimitedHandle } from '../limited.ts';
import { checkQueue, type QueueName } from '../queue.ts';
import { QueueKeys } from '../rows/rows.ts';

/** `jobId` is the id of the job, saga or relayed message at fault, if there is one. */
export type ErrorListener = (error: unknown, jobId?: string) => void;

const pauseMsMin = 50;
const pauseMsMax = 2_000;
/** Longer waits are split: timers overflow after 24 days, and the estimate of the cluster's time changes. */
const waitMsMax = 60_000;
const warningIntervalMs = 60_000;

/** Whether the cluster may be able to do the same thing later. */
export const isTransient = (error: unknown): boolean =>
  error instanceof DtpError && (error.retryable || !error.definite || error.details['reason'] === 'not-running');

export class Consumer {
  /** Its calls are cancelled when the consumer ends. */
  readonly db: LimitedHandle<Transaction>;
  readonly router: Router;
  readonly keys: QueueKeys;
  readonly clock: ClusterClock;
  /** The end of the last backoff that this consumer has started, in the cluster's time. */
  retryDueAt = 0;
  readonly #onError: ErrorListener | undefined;
  readonly #ending = new AbortController();
  readonly #context = new AsyncResource('DTP_CONSUMER');
  readonly #sleepers = new Set<() => void>();
  #warnedAtMs = -Infinity;

  constructor(db: Handle<Transaction>, queue: QueueName, onError?: ErrorListener) {
    checkQueue(queue);
    if (onError !== undefined && typeof onError !== 'function') throw invalid('onError', 'a function', onError);
    this.db = limited(db, { signal: this.signal });
    this.router = routerOf(db);
    if (this.router.closed) throw new DtpError('closed', 'The database handle is closed.');
    this.keys = new QueueKeys(queue);
    this.#onError = onError;
    this.clock = clockOf(this.router);
    this.router.settings.embedded?.onWorker?.();
  }

  get signal(): AbortSignal {
    return this.#ending.signal;
  }

  get hasEnded(): boolean {
    return this.signal.aborted;
  }

  end(): void {
    this.#ending.abort();
    for (const wake of this.#sleepers) wake();
  }

  /** Calls the application in a fresh copy of the async context in which the consumer was started, so that `enterWith` cannot leak. */
  inOwnContext<R>(fn: () => R): R {
    return this.#context.runInAsyncScope(() => new AsyncResource('DTP_JOB')).runInAsyncScope(fn);
  }

  noteRetry(dueAt: number): void {
    this.retryDueAt = Math.max(this.retryDueAt, dueAt);
  }

  random(): number {
    return this.router.environment.randomUint32() / 2 ** 32;
  }

  /**
   * Resolves after the time, at the end of the consumer, or when `wake` is called, whichever is first. After `failures`, the retry
   * budget may extend the time.
   */
  timer(ms: number, failures = 0): { elapsed: Promise<void>; wake: () => void } {
    let wake = (): void => {};
    const elapsed = new Promise<void>((resolve) => {
      if (this.router.closed) this.end();
      if (this.hasEnded) return resolve();
      let timer: Timer | undefined = undefined;
      wake = () => {
        timer?.cancel();
        this.#sleepers.delete(wake);
        resolve();
      };
      if (ms !== Infinity) timer = this.router.retries.later(failures, wake, Math.max(1, ms));
      this.#sleepers.add(wake);
    });
    return { elapsed, wake };
  }

  sleep(ms: number): Promise<void> {
    return this.timer(ms).elapsed;
  }

  /** Waits for the promise, but at most this long. It must not reject. */
  async waitFor(promise: Promise<unknown>, ms: number): Promise<void> {
    const { elapsed, wake } = this.timer(ms);
    await Promise.race([promise, elapsed]);
    wake();
  }

  backOff(failures: number): Promise<void> {
    return this.timer(doubledMs(pauseMsMin, failures, pauseMsMax) * (0.5 + this.random() / 2), failures + 1).elapsed;
  }

  /** Runs the action until it succeeds or is no longer wanted. Never rejects. */
  async persist(action: () => Promise<unknown>, isWanted: () => boolean = () => true): Promise<void> {
    for (let failures = 0; !this.hasEnded && isWanted(); failures++) {
      try {
        return void (await action());
      } catch (error) {
        if (this.router.closed) this.end();
        if (!this.hasEnded) this.report(error);
        await this.backOff(failures);
      }
    }
  }

  /** Repeats the step until the consumer ends. Never rejects. */
  async loop(step: () => Promise<unknown>, isWanted: () => boolean = () => true): Promise<void> {
    while (!this.hasEnded && isWanted()) await this.persist(step, isWanted);
  }

  /** Without a listener, errors become process warnings, at most one a minute. */
  report(error: unknown, jobId?: string): void {
    try {
      const onError = this.#onError;
      if (onError === undefined) return this.#warn(error, jobId);
      Promise.resolve(this.inOwnContext(() => onError(error, jobId))).catch((thrown: unknown) => this.#warn(thrown));
    } catch (thrown) {
      this.#warn(thrown);
    }
  }

  #warn(error: unknown, jobId?: string): void {
    if (this.router.nowMs() - this.#warnedAtMs < warningIntervalMs) return;
    this.#warnedAtMs = this.router.nowMs();
    const { feature, name } = this.keys;
    const failed = feature === 'queue' ? `Job ${jobId} of ${name}` : `An attempt of ${jobId} in ${feature} ${name}`;
    const subject = jobId === undefined ? `Queue ${name}` : `${failed} failed`;
    this.router.environment.warn?.(
      `${subject}: ${errorText(error)} (pass onError to receive all errors)`,
      'DTP_UNHANDLED_ERROR',
    );
  }
}

/** Wakes one loop. A notification that arrives while the loop is busy ends its next wait. */
export class Wakeup {
  readonly #consumer: Consumer;
  #isPending = false;
  #wake: (() => void) | undefined;

  constructor(consumer: Consumer) {
    this.#consumer = consumer;
  }

  notify(): void {
    this.#isPending = true;
    this.#wake?.();
  }

  async wait(ms = Infinity): Promise<void> {
    if (!this.#isPending) {
      const { elapsed, wake } = this.#consumer.timer(ms === Infinity ? ms : Math.min(ms, waitMsMax));
      this.#wake = wake;
      await elapsed;
      this.#wake = undefined;
    }
    this.#isPending = false;
  }
}
