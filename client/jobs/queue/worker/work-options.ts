/** The options and the interface that all kinds of workers share. */
import { checkRange, invalid, refuseUnknown, type OperationOptions } from '../../../options.ts';
import type { Consumer, ErrorListener } from './consumer.ts';
import type { DeadLetterListener } from './dead-letters.ts';
import type { RetrySettings } from './failures.ts';
import { limitOf, yearMs } from '../queue.ts';

export interface WorkOptions {
  /** How many jobs, batches, saga steps or workflow runs are handled at once. By default 1. */
  concurrency?: number | undefined;
  /** The jobs go to other workers if this one shows no sign of life for this long. By default 30,000. */
  leaseMs?: number | undefined;
  /** An attempt fails if its handler or step takes longer. By default five minutes; `Infinity` for no limit. */
  timeoutMs?: number | undefined;
  /**
   * After this many failures, a job becomes a dead letter, a saga compensates, and a workflow's step throws. Compensations and undos
   * have no limit. By default 10, but a step whose undo or compensation needs its result is only reported as stuck
   * then. `Infinity` for no limit.
   */
  maxAttempts?: number | undefined;
  /**
   * How long a job or step waits while a joined system fails without rejecting its request, for example with status 500, and commits
   * no other job of this process. Further failures then count towards `maxAttempts`. By default a day; `Infinity` for no limit.
   */
  outageMs?: number | undefined;
  /**
   * After this many of its workers died or hung, the last while it ran alone, a job becomes a dead letter, a saga compensates, and a
   * workflow's run is stuck until its next try. By default 5, but a saga whose compensation needs the action's
   * result is only reported as stuck then.
   */
  maxLostLeases?: number | undefined;
  /** The delay after the first failure, which doubles with each further one. By default 1,000. */
  backoffMs?: number | undefined;
  /** The longest delay. By default an hour for a queue, and five minutes for a saga or workflow. */
  backoffMaxMs?: number | undefined;
  /** Receives the failures of jobs and of the worker's own calls. The worker continues after both. */
  onError?: ErrorListener | undefined;
}

export interface SchemaWorkOptions extends WorkOptions {
  /**
   * For a message or a saga's input that the worker's schema refuses. With `wait`, the default, it waits for a worker that accepts it,
   * and holds back its ordering key. With `fail`, each refusal counts towards `maxAttempts`.
   */
  invalidMessages?: 'wait' | 'fail' | undefined;
}

export interface QueueWorkOptions extends SchemaWorkOptions {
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
  outageMs: true,
  maxLostLeases: true,
  backoffMs: true,
  backoffMaxMs: true,
  onError: true,
};
export const queueWorkOptionNames = { ...workOptionNames, invalidMessages: true, onDeadLetter: true } as const;
/** After the grace period, `stop` waits this long for the cluster. What it cannot return is recovered when the lease has expired. */
export const cleanUpMs = 2_000;

export function graceMsOf(options: StopOptions): number {
  refuseUnknown(options, { graceMs: true }, 'the options of stop');
  return limitOf('graceMs', options.graceMs ?? 30_000, 0);
}

export function retrySettingsOf(options: WorkOptions): RetrySettings {
  return {
    maxAttempts: limitOf('maxAttempts', options.maxAttempts ?? 10),
    outageMs: limitOf('outageMs', options.outageMs ?? 86_400_000, 0),
    maxLostLeases: limitOf('maxLostLeases', options.maxLostLeases ?? 5),
    backoffMs: checkRange('backoffMs', options.backoffMs ?? 1_000, 0, yearMs),
    backoffMaxMs: checkRange('backoffMaxMs', options.backoffMaxMs ?? 3_600_000, 0, yearMs),
  };
}

/** The result tells whether a refusal by the schema counts as a failure. It warns once if the program has not chosen. */
export function invalidMessageRule(
  { router, keys }: Consumer,
  given: SchemaWorkOptions['invalidMessages'],
): () => boolean {
  if (![undefined, 'wait', 'fail'].includes(given)) throw invalid('invalidMessages', 'wait or fail', given);
  let mustWarn = given === undefined;
  return () => {
    if (mustWarn)
      router.environment.warn?.(
        `The schema of ${keys.feature} ${keys.name} refuses a message. It waits for a worker that accepts it, and holds back ` +
          "its ordering key. Pass invalidMessages: 'fail' to count each refusal towards maxAttempts, or 'wait' to hide this warning.",
        'DTP_INVALID_MESSAGE',
      );
    mustWarn = false;
    return given === 'fail';
  };
}
