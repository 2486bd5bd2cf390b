/** The options and the interface that all kinds of workers share. */
import { refuseUnknown, type OperationOptions } from '../../options.ts';
import type { ErrorListener } from './consumer.ts';
import type { DeadLetterListener } from './dead-letters.ts';
import { limitOf } from './queue.ts';

export interface WorkOptions {
  /** Handlers that run at once. By default 1. */
  concurrency?: number | undefined;
  /** The jobs go to other workers if this one shows no sign of life for this long. By default 30,000. */
  leaseMs?: number | undefined;
  /** An attempt fails if its handler takes longer. By default five minutes; `Infinity` for no limit. */
  timeoutMs?: number | undefined;
  /** A job becomes a dead letter after this many failures. By default 10; `Infinity` for no limit. */
  maxAttempts?: number | undefined;
  /** A job becomes a dead letter after this many of its workers died or hung, the last while it ran alone. By default 5. */
  maxLostLeases?: number | undefined;
  /** The delay after the first failure, which doubles with each further one. By default 1,000. */
  backoffMs?: number | undefined;
  /** The longest delay. By default an hour. */
  backoffMaxMs?: number | undefined;
  /** Receives the failures of jobs and of the worker's own calls. The worker continues after both. */
  onError?: ErrorListener | undefined;
}

export interface QueueWorkOptions extends WorkOptions {
  /** A transaction function whose writes commit together with a new dead letter. */
  onDeadLetter?: DeadLetterListener | undefined;
}

export interface StopOptions {
  /** How long to wait for running work before its signal is aborted. By default 30,000; `Infinity` for no limit. */
  graceMs?: number | undefined;
}

export interface Worker extends AsyncDisposable {
  /**
   * Starts no more jobs, waits for the running ones, and returns the rest to the queue. Call it before `db.close()`.
   * A further call can shorten the wait.
   */
  stop(options?: StopOptions): Promise<void>;
  /** Resolves when no job of the queue is due or running, and the retries that this worker has scheduled are over. */
  idle(options?: OperationOptions): Promise<void>;
}

export const workOptionNames: Record<keyof WorkOptions, true> = {
  concurrency: true,
  leaseMs: true,
  timeoutMs: true,
  maxAttempts: true,
  maxLostLeases: true,
  backoffMs: true,
  backoffMaxMs: true,
  onError: true,
};
/** After the grace period, `stop` waits this long for the cluster. What it cannot return is recovered when the lease has expired. */
export const cleanUpMs = 2_000;

export function graceMsOf(options: StopOptions): number {
  refuseUnknown(options, { graceMs: true }, 'the options of stop');
  return limitOf('graceMs', options.graceMs ?? 30_000, 0);
}
