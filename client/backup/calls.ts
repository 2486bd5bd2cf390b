/** The public backup functions. Only this part is loaded with the client. */
import type { Router } from '../connection/routing.ts';
import type { Timer } from '../wire/environment.ts';
import type { BackupInfo, BackupStoreOptions, OpenBackupOptions } from './api-types.ts';
import { flushedVersions } from './flushed.ts';
import { loadApi } from './load-api.ts';

type Api = Awaited<ReturnType<typeof loadApi>>;
let loaded: Api | undefined;

export const backupApi = async (): Promise<Api> => (loaded ??= await loadApi());

/** The router that the option `backup` of `open` streams through, by the application's router. */
const streaming = new WeakMap<Router, Router>();

/**
 * Opens two routers: one for the stream and, once the database is ready, one for the application. The application's
 * closes first, so no write is acknowledged after the last changes have been read.
 */
export async function openWithBackup(
  options: OpenBackupOptions,
  openRouter: (isFirst: boolean) => Promise<Router>,
): Promise<Router> {
  const [api, first] = [await backupApi(), await openRouter(true)];
  try {
    await api.startUp(first, options);
    const router = await openRouter(false);
    streaming.set(router, first);
    return router;
  } catch (error) {
    await api.close(first).catch(() => {});
    throw error;
  }
}

interface Watch {
  /** What `close` must wait for, if anything. */
  checkLast(): Promise<unknown> | undefined;
  /** They stay until the router has closed, because a write can be acknowledged until then. */
  readonly exitHooks: (Timer | undefined)[];
}

const watches = new WeakMap<Router, Watch>();

/** Less than it takes another machine to take over the lease of a backup that was killed. */
const watchMs = 5_000;

const findings = {
  unstored: 'are not in its continuous backup, which no process is running. A restore lacks them',
  unknown: 'could not be confirmed to be in its continuous backup. A restore may lack them',
};

/**
 * Warns if a directory has writes that its backup lacks, once each time that the backup is missing. That can begin at
 * any moment, so it checks at the first write, regularly from then on, and at `close` or the exit of the process.
 */
export function watchWrites(router: Router): Router {
  const { missesBackup, hasHadBackup } = router.settings.embedded ?? {};
  if (missesBackup === undefined) return router;
  let [written, settled, lastChecked, hasWarned] = [0, 0, 0, false];
  let checking: Promise<void> | undefined;
  const isUnsettled = (): boolean => !hasWarned && written > Math.max(settled, flushedVersions.get(router) ?? 0);
  const warn = (finding: string): void => {
    hasWarned = true;
    router.environment.warn?.(
      `The writes to ${router.settings.dataDirectory} ${finding} until you open the directory with the option backup again. ` +
        'If that backup has ended for good, run dtp backup --retire --data with this directory.',
    );
  };
  const checkAfter = async (earlier: typeof checking, isLast: boolean): Promise<void> => {
    await earlier;
    if (!isUnsettled()) return;
    const version = written;
    try {
      const coverage = await (await backupApi()).coverageOfWrites(router, version);
      if (coverage === 'unstored') warn(findings.unstored);
      else if (coverage !== 'pending') settled = version;
    } catch {
      // Otherwise a later check makes up for this one.
      if (isLast && !router.closed) warn(findings.unknown);
    }
  };
  const check = (isLast: boolean): typeof checking => {
    if (missesBackup()) return (checking = checkAfter(checking, isLast));
    hasWarned = false;
    return undefined;
  };
  const checkLast = (): typeof checking => {
    const version = written;
    return version === 0 ? undefined : check(true)?.then(() => void (lastChecked = version));
  };
  const isUnchecked = (): boolean => lastChecked !== written && isUnsettled();
  const exitHooks: Watch['exitHooks'] = [];
  watches.set(router, { checkLast, exitHooks });
  const watch = async (): Promise<void> => {
    // A program without backups gets no listener on its process.
    if (exitHooks.length === 0 && hasHadBackup?.() === true)
      exitHooks.push(
        router.environment.beforeExit?.(() => isUnchecked() && void checkLast()),
        // A process that exits cannot ask the node any more.
        router.environment.atExit?.(() => isUnchecked() && missesBackup() && warn(findings.unknown)),
      );
    await check(false);
    if (!router.closed) router.later(watchMs, () => void watch(), router.environment.background);
  };
  router.onWritten = (version) => {
    const isFirst = written === 0;
    written = Math.max(written, version);
    if (isFirst) void watch();
  };
  return router;
}

/** Ends the router's backups and schedules, and closes it when they have released their locks. */
export function closeWithBackups(router: Router): Promise<void> {
  const close = (): Promise<void> => (loaded === undefined ? router.close() : loaded.close(router));
  const watch = watches.get(router);
  const closing = watch?.checkLast()?.then(close) ?? close();
  if (watch !== undefined) return closing.finally(() => watch.exitHooks.forEach((hook) => hook?.cancel()));
  const first = streaming.get(router);
  return first === undefined ? closing : closing.finally(() => closeWithBackups(first));
}

/** The backups of a series, or a backup and its bases, oldest first. It needs no database. */
export async function listBackups(source: string | URL, options: BackupStoreOptions = {}): Promise<BackupInfo[]> {
  return (await backupApi()).inspect('listBackups', source, options);
}

/** Reads and checks every file that a restore needs, of a backup or a whole series. Rejects with `backup-damaged`. */
export async function verifyBackups(source: string | URL, options: BackupStoreOptions = {}): Promise<BackupInfo[]> {
  return (await backupApi()).inspect('verifyBackups', source, options);
}
