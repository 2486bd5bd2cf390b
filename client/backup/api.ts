/** Backups from a program. Unlike the commands, these print nothing, handle no signals, and reject with DtpError. */
import { rm } from 'node:fs/promises';
import { encryptionByVariables, encryptionOption } from '../config/key-source.ts';
import type { Router } from '../connection/routing.ts';
import { loadEngine } from '../embedded/engine.ts';
import { KeyError } from '../formats/encryption/keyring.ts';
import { timeoutMsOf } from '../options.ts';
import { DtpError } from '../wire/errors.ts';
import { limits } from '../wire/limits.ts';
import { checkAll, checks, locationOf } from './api-options.ts';
import type {
  BackupInfo,
  BackupOptions,
  BackupSchedule,
  BackupScheduleOptions,
  BackupStoreOptions,
  RestoreOptions,
  RestoreResult,
} from './api-types.ts';
import { RawCluster } from './cluster.ts';
import { temporaryDirectory } from './disk-folder.ts';
import { BackupFault, TargetFault } from './fault.ts';
import { infoOf, inspectAll } from './inspect.ts';
import { restoreCluster } from './restore-cluster.ts';
import { backUp, checkKey, type Job } from './run.ts';
import { checkSchedule, isTransient, keepSeries, type ScheduleOptions } from './schedule.ts';
import { checkContinuous, Continuous, everyMsDefault } from './stream/continuous.ts';
import { pickMoment } from './stream/pick.ts';
import { Target, type TargetOptions } from './target.ts';
import { causeOf } from '../partial-work.ts';

interface Call<T> {
  readonly router: Router | null;
  readonly result: Promise<T>;
  /** Runs before the call is stopped, and never rejects. */
  flush?: () => Promise<void>;
  /** Never rejects. */
  stop(reason?: DtpError): Promise<void>;
}

/** How long the start of a schedule waits for the check of its settings, and for a stream's first backup. */
const checkMs = 5_000;
const running = new Set<Call<unknown>>();
const ignore = (): void => {};
const closed = (): DtpError => new DtpError('closed', 'The database was closed.');

export function close(router: Router): Promise<void> {
  const stopping = [...running].filter((call) => call.router === router).map((call) => call.stop(closed()));
  return stopping.length === 0 ? router.close() : Promise.all(stopping).then(() => close(router));
}

export function backup(
  router: Router,
  location: unknown,
  options: BackupOptions | BackupScheduleOptions,
): Promise<BackupInfo | BackupSchedule> {
  const { everyMs, continuous } = (options as Partial<BackupScheduleOptions> | null) ?? {};
  const isSchedule = everyMs !== undefined || Boolean(continuous);
  return isSchedule ? schedule(router, location, options as BackupScheduleOptions) : once(router, location, options);
}

function once(router: Router, location: unknown, options: BackupOptions): Promise<BackupInfo> {
  checkAll('backup', options, checks.backup);
  const { since, at, keep, fullEvery } = options;
  if ((since ?? at) !== undefined && (keep ?? fullEvery) !== undefined)
    throw new DtpError(
      'invalid-argument',
      'backup: since and at are for a single backup, keep and fullEvery for a series.',
    );
  return start(router, location, options, async (target) => {
    await checkKey(target);
    const base = since === undefined ? undefined : locationOf(since);
    return infoOf((await backUp(jobOf(router, target, options), { since: base, at, keep, fullEvery })).backup);
  }).result;
}

/** Rejects for a mistake in the settings. An outage of the store does not keep the application from starting. */
function schedule(router: Router, location: unknown, options: BackupScheduleOptions): Promise<BackupSchedule> {
  checkAll('a backup schedule', options, checks.schedule);
  return new Promise((resolve, reject) => {
    const continuous = options.continuous === true ? new Continuous() : undefined;
    const stop = (): Promise<void> => call.stop();
    const handle = { error: undefined as Error | undefined, stop, [Symbol.asyncDispose]: stop };
    const onError = (cause: unknown): void => {
      const before = handle.error?.message;
      handle.error = publicError(cause);
      if (!options.onError && handle.error.message !== before)
        router.environment.warn?.(`db.backup: ${handle.error.message}`);
      Promise.resolve(handle.error).then(options.onError).catch(ignore);
    };
    const onAlert = (message: string): void => onError(new TargetFault('output', message));
    let isStarted = false;
    const started = (): void => {
      isStarted = true;
      timer.cancel();
      resolve(handle);
    };
    const call = start(router, location, options, async (target) => {
      const job = jobOf(router, target, options);
      await checkKey(target)
        .then(() => (continuous ? checkContinuous : checkSchedule)(job))
        .catch((error: unknown) => {
          if (target.signal.aborted || !(isStarted || isTransient(error))) throw error;
          onError(error);
        });
      const settings: ScheduleOptions = {
        ...options,
        everyMs: options.everyMs ?? everyMsDefault,
        onError,
        onBackup: (taken) => {
          handle.error = undefined;
          Promise.resolve(infoOf(taken.backup)).then(options.onBackup).catch(onError);
        },
      };
      if (continuous === undefined) {
        started();
        return keepSeries(job, settings);
      }
      // A small database is protected by the time that the call resolves.
      const onHealthy = (): void => {
        handle.error = undefined;
        started();
      };
      return continuous.keep(job, { ...settings, onHealthy, onAlert, onStandby: started });
    });
    const timer = router.later(checkMs, () => {
      if (continuous?.isStreaming === false && handle.error === undefined)
        onAlert('The continuous backup has not started yet: the store or the database is slow to answer.');
      started();
    });
    if (continuous) call.flush = () => continuous.flush().catch(onError);
    void call.result.catch(reject).then(started);
  });
}

export function restore(router: Router, location: unknown, options: RestoreOptions): Promise<RestoreResult> {
  checkAll('restore', options, checks.restore);
  const { at, access, onNote = ignore } = options;
  let [hasBegun, hasWritten] = [false, false];
  const onProgress: RestoreOptions['onProgress'] = (work) => {
    hasWritten ||= work.what === 'restoring';
    options.onProgress?.(work);
  };
  const { result } = start(router, location, options, async (target) => {
    const picked = await pickMoment(target.folder(), at, onProgress);
    const { cluster, instant, time } = picked.manifest;
    hasBegun = true;
    const restored = await jobOf(router, target, options).connect(target.signal, (raw) =>
      restoreCluster(raw, picked, { access, onProgress, onNote }),
    );
    return { backup: picked.folder.path, cluster, instant, time, ...restored };
  });
  return result.catch((cause: unknown) => {
    if (!(cause instanceof DtpError)) throw cause;
    // The error claims that nothing was written, which is true only of the last step.
    const isInterruption = cause.retryable || cause.code === 'closed' || cause.code === 'history-gone';
    if (!hasWritten && !(hasBegun && isInterruption)) throw cause;
    const message = `The restore was interrupted, and some keys may have been written. Cause: ${causeOf(cause)}`;
    throw new DtpError('outcome-unknown', message, { advice: 'Restore the same backup again to resume.' }, { cause });
  });
}

export function inspect(
  method: 'listBackups' | 'verifyBackups',
  location: unknown,
  options: BackupStoreOptions,
): Promise<BackupInfo[]> {
  checkAll(method, options, checks.store);
  const backups: BackupInfo[] = [];
  const faults: { backup: string; fault: string }[] = [];
  return start(null, location, options, async (target) => {
    await inspectAll(target.folder(), {
      verify: method === 'verifyBackups' ? (each) => each.verify(options.onProgress) : undefined,
      onBackup: (each) => backups.push(infoOf(each)),
      onSpan: ({ kind, from, to }) =>
        backups.forEach((each, i) => {
          if (kind === 'restorable' && from.instant <= each.instant && each.instant <= to.instant)
            backups[i] = { ...each, restorableUntil: to.time };
        }),
      onFault: (path, { message }) => faults.push({ backup: path, fault: message }),
    }).catch((error: unknown) => {
      const isEmpty = method === 'listBackups' && error instanceof BackupFault && error.kind === 'absent';
      if (!isEmpty) throw publicError(error, { backups, faults });
    });
    return backups;
  }).result;
}

function jobOf(router: Router, target: Target, { onProgress = ignore, onNote = ignore }: BackupStoreOptions): Job {
  return {
    target,
    connect: (signal, work) =>
      work(new RawCluster(router, { signal, timeoutMs: target.options.timeoutMs }), onProgress),
    onNote: (note) => onNote(withOptions(note)),
    keyAdvice: 'Pass the option encryption, or unencrypted: true.',
  };
}

/** Runs `work` until it ends, the caller's signal aborts or the database closes. */
function start<T>(
  router: Router | null,
  location: unknown,
  options: BackupOptions,
  work: (target: Target) => Promise<T>,
): Call<T> {
  if (router?.closed === true) throw closed();
  const encryption = encryptionOption(options.encryption) ?? router?.settings.encryption ?? encryptionByVariables();
  const ended = new AbortController();
  const scratches: string[] = [];
  const settings: TargetOptions = {
    s3: options.s3 ?? {},
    timeoutMs: timeoutMsOf(options.timeoutMs, limits.deadlineMsMax),
    signal: ended.signal,
    encryption: () => encryption,
    unencrypted: options.unencrypted,
    lockDirectory: (directory) => loadEngine<Pick<TargetOptions, 'lockDirectory'>>('lock').lockDirectory(directory),
    dataDirectory: router?.settings.dataDirectory,
    makeScratch: () => {
      scratches.push(temporaryDirectory('dtp-sort-'));
      return scratches.at(-1) as string;
    },
  };
  const cancel = (): void =>
    ended.abort(new DtpError('cancelled', 'The call was cancelled.', {}, { cause: options.signal?.reason }));
  options.signal?.addEventListener('abort', cancel);
  if (options.signal?.aborted === true) cancel();
  const run = async (): Promise<T> => work(await Target.open(locationOf(location), settings));
  const result = run()
    .catch((error: unknown) => Promise.reject(publicError(ended.signal.aborted ? ended.signal.reason : error)))
    .finally(async () => {
      options.signal?.removeEventListener('abort', cancel);
      // This ends the downloads of files that were read ahead.
      ended.abort();
      await Promise.allSettled(scratches.map((each) => rm(each, { recursive: true, force: true })));
      running.delete(call);
    });
  const stop = async (reason?: DtpError): Promise<void> => {
    if (call.flush && !ended.signal.aborted) await call.flush();
    ended.abort(reason);
    return result.then(ignore, ignore);
  };
  const call: Call<T> = { router, result, stop };
  running.add(call);
  return call;
}

const targetCodes = {
  usage: 'invalid-argument',
  input: 'invalid-argument',
  key: 'invalid-argument',
  denied: 'backup-refused',
  refused: 'backup-refused',
  output: 'backup-unavailable',
} as const;

/** The shared code names the flags of the commands. */
const withOptions = (message: string): string =>
  message.replaceAll(/(?<=^|[ (])--(at|since|keep|access)(?: (\d+))?(?=[ .,)])/g, (_, name: string, value?: string) =>
    value === undefined ? `the option ${name}` : `${name}: ${value}`,
  );

function publicError(error: unknown, details: Record<string, unknown> = {}): Error {
  if (error instanceof BackupFault) return new DtpError(`backup-${error.kind}`, withOptions(error.message), details);
  if (error instanceof TargetFault) return new DtpError(targetCodes[error.ending], withOptions(error.message));
  if (error instanceof KeyError) return new DtpError('invalid-argument', error.message, { reason: error.code });
  return error as Error;
}
