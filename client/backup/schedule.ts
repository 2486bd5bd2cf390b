/**
 * Adds a backup to a series at an interval.
 *
 * The newest backup's name says when the next one is due. Restarts therefore do not rotate the older backups out, and
 * of several processes, only the first to get the lock takes a backup.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { KeyError } from '../formats/encryption/keyring.ts';
import { DtpError } from '../wire/errors.ts';
import { TargetBusy, TargetFault } from './fault.ts';
import { backUp, checkEncryption, type Job, type RunOptions, type Taken } from './run.ts';
import { checkSeries, namesInSeries, timeMsOf } from './series.ts';
import { isSuccessor } from './stream/upkeep.ts';
import type { Target } from './target.ts';

export interface ScheduleOptions extends RunOptions {
  readonly everyMs: number;
  readonly onBackup: (taken: Taken) => void;
  /** If it throws, the schedule ends with that error. */
  readonly onError: (error: unknown, retryMs: number) => void;
  readonly beforeBackup?: () => void;
  /** Another process has the lock. */
  readonly onStandby?: () => void;
  /**
   * Keeps the lock between backups, and runs until the signal of the job's target aborts. It is restarted if it fails.
   * The scheduled backups start when it calls `ready`.
   */
  readonly alongside?: (job: Job, backUpNow: () => Promise<Taken>, ready: () => void) => Promise<void>;
}

const retryMsMax = 30_000;
/** How often a process tries the lock while another has it. */
const standbyMs = 3_000;

const newestIn = async (target: Target): Promise<string | undefined> => (await namesInSeries(target.stored)).at(-1);
const dueAfter = (name: string | undefined, everyMs: number): number =>
  name === undefined ? 0 : Math.min(everyMs, timeMsOf(name) + everyMs - Date.now());

export const dueInMs = async (target: Target, everyMs: number): Promise<number> =>
  dueAfter(await newestIn(target), everyMs);

/** Finds mistakes in the settings at the start, while the operator is still watching. */
export async function checkSchedule(job: Job): Promise<void> {
  const nothing = (): Promise<void> => Promise.resolve();
  // The lock needs the right to write there, and the snapshot needs a backup's rights in the cluster.
  await job.target.hold(nothing, { waits: false }).catch((error: unknown) => {
    if (!(error instanceof TargetBusy)) throw error;
  });
  return job.connect(job.target.signal, async (cluster) => {
    await cluster.during({ isBackup: true }, nothing);
    await checkEncryption(cluster, job);
    await checkSeries(cluster, job.target.folder(), isSuccessor);
  });
}

/** Resolves when the signal of the job's target has aborted and the lock is released. */
export function keepSeries(job: Job, options: ScheduleOptions): Promise<void> {
  const { everyMs, alongside } = options;
  const locking = { waits: false, onNote: job.onNote };
  let [newest, dueAtMs]: [string | undefined, number] = [undefined, 0];
  let queue: Promise<unknown> = Promise.resolve();
  const inTurn = <T>(step: () => Promise<T>): Promise<T> => (queue = queue.then(step, step));
  const waitMs = async (target: Target): Promise<number> => {
    const found = await newestIn(target);
    if (found !== newest) [newest, dueAtMs] = [found, performance.now() + dueAfter(found, everyMs)];
    return Math.max(0, Math.floor(dueAtMs - performance.now()));
  };
  const take = async (target: Target): Promise<Taken> => {
    const beganMs = performance.now();
    options.beforeBackup?.();
    const taken = await backUp({ ...job, target }, options);
    [newest, dueAtMs] = [target.stored.pathTo(taken.backup.folder), beganMs + everyMs];
    options.onBackup(taken);
    return taken;
  };
  const repeat = async ({ signal }: Target, retryMs: number, step: () => Promise<unknown>): Promise<void> => {
    while (!signal.aborted)
      await step().catch(async (error: unknown) => {
        if (signal.aborted) return;
        const ms = Math.min(everyMs, error instanceof TargetBusy ? standbyMs : retryMs);
        if (error instanceof TargetBusy) options.onStandby?.();
        else options.onError(error, ms);
        await sleep(ms, undefined, { signal }).catch(() => {});
      });
  };
  const takeWhenDue = (target: Target): Promise<void> =>
    repeat(target, retryMsMax, async () => {
      const ms = await waitMs(target);
      if (ms > 0) return sleep(ms, undefined, { signal: target.signal });
      return target.hold((held) => inTurn(async () => (await waitMs(held)) > 0 || take(held)), locking);
    });
  if (alongside === undefined) return takeWhenDue(job.target);
  const runBoth = async (target: Target, abort: (reason: unknown) => void): Promise<void> => {
    let scheduled: Promise<void> | undefined;
    const ready = (): void => void (scheduled ??= takeWhenDue(target).catch(abort));
    const backUpNow = (): Promise<Taken> => inTurn(() => take(target));
    await repeat(target, standbyMs, () => alongside({ ...job, target }, backUpNow, ready)).catch(abort);
    await scheduled;
    await Promise.allSettled([queue]);
    target.signal.throwIfAborted();
  };
  return repeat(job.target, standbyMs, () => job.target.hold(runBoth, locking));
}

/** Whether the error can pass without an operator, as an unavailable cluster or a full disk can. */
export function isTransient(error: unknown): error is Error {
  if (error instanceof KeyError) return error.isTemporary;
  if (error instanceof DtpError) return error.retryable || error.code === 'history-gone';
  return error instanceof TargetFault && error.ending === 'output';
}
