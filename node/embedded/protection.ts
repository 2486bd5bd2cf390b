/**
 * Keeps a directory from taking writes that its continuous backup will miss.
 *
 * The option `backup` of `open` marks the directory as protected, until that backup is retired. Each running backup holds a shared lock,
 * which outlasts pauses, outages of the store and moves of the node. The node refuses writes while there is the mark and no such lock.
 */
import { existsSync, readFileSync, realpathSync, rmSync, statSync } from 'node:fs';
import { isAbsolute, join } from 'node:path';
import { replaceFile } from '../../client/files/replace-file.ts';
import type { Attachment } from '../../client/wire/embedded.ts';
import { tryOr } from '../../client/wire/try-or.ts';
import { lockFile, shareFile, type FileLock } from '../runtime/file-lock.ts';
import { identityFile } from './layout.ts';

const markFile = '.protected';
const backupsFile = '.with-backup.lock';
/** Held by each handle without the option `backup` that has started a worker. */
const workersFile = '.no-backup.lock';
const retryMs = 10;

/** How many shares of each lock this thread has. Its own node then needs no system call. */
const shares = new Map<string, number>();

/** A full disk or a file system without locks must not stop the database, so nothing here throws. */
const attempt = <T>(work: () => T): T | undefined => tryOr(work, undefined);

/** A move keeps this, and a copy has another. The path and the device would change with the mount. */
function stampOf(directory: string): string {
  const { ino, birthtimeNs } = statSync(join(directory, identityFile), { bigint: true });
  return `${ino} ${birthtimeNs}\n`;
}

/** The location of the series that protects the directory. The mark has it after the stamp. */
function seriesOf(directory: string): string | undefined {
  if (!existsSync(join(directory, backupsFile))) return undefined;
  return attempt(() => {
    const mark = readFileSync(join(directory, markFile), 'utf8');
    const stamp = stampOf(directory);
    return mark.startsWith(stamp) ? mark.slice(stamp.length) : undefined;
  });
}

const isMarked = (directory: string): boolean => seriesOf(directory) !== undefined;

/** Why a command must not run a backup to this series. It would restore or take over the series, or keep writes from the right one. */
export function seriesMismatch(directory: string, series: string): string | undefined {
  if (!existsSync(join(directory, backupsFile))) return 'has no continuous backup';
  const own = seriesOf(directory) ?? series;
  const real = (location: string): string | undefined => attempt(() => realpathSync(location));
  // A series on a disk may have moved with its project, or have another mount. Its rules of ownership then decide.
  const isMoved = isAbsolute(own) && real(series) !== undefined && (real(own) ?? real(series)) === real(series);
  return own === series || isMoved ? undefined : `is backed up to ${own}`;
}

/** The node's side, as `Runtime.watchBackup`. `open` connects after it has set the mark, so a new client is the time to look for that. */
export function backupWatchOf(directory: string): () => () => boolean {
  const backups = join(directory, backupsFile);
  let hasMark = false;
  /** The commits that are handled in one go share a look at the lock. */
  let isMissing: boolean | undefined;
  const forget = (): void => void (isMissing = undefined);
  const missesBackup = (): boolean => {
    if (!hasMark || shares.has(backups)) return false;
    if (isMissing !== undefined) return isMissing;
    queueMicrotask(forget);
    return (isMissing = lockStateOf(backups) === 'free' && (hasMark = isMarked(directory)));
  };
  return () => {
    hasMark = isMarked(directory);
    return missesBackup;
  };
}

/** The side of a handle. `hasBackup`: it has the option `backup`. */
export function withProtection(attachment: Attachment, directory: string, hasBackup: boolean): Attachment {
  const backups = join(directory, backupsFile);
  const workers = join(directory, workersFile);
  const releases = new Set<() => void>();
  const releaseAll = (): void => releases.forEach((release) => release());
  let hasWorkers = false;
  const detach = attachment.detach.bind(attachment);
  return Object.assign(attachment, {
    detach: () => detach().finally(releaseAll),
    async protect(series) {
      await share(backups, releases);
      if (seriesOf(directory) !== series)
        attempt(() => replaceFile(join(directory, markFile), stampOf(directory) + series));
    },
    admitWrites(series) {
      const isOwn = series === undefined ? existsSync(backups) : seriesMismatch(directory, series) === undefined;
      return isOwn ? share(backups, releases) : Promise.resolve(undefined);
    },
    retireBackup() {
      const lock = attempt(() => lockFile(backups));
      // A running backup is not retired.
      if (lock === null) return;
      attempt(() => rmSync(join(directory, markFile), { force: true }));
      attempt(() => lock?.release({ remove: true }));
    },
    onWorker() {
      if (!hasWorkers) void share(workers, releases);
      hasWorkers = true;
    },
    leave() {
      releaseAll();
      // The other handles with the option `backup` are standbys of that backup, but not of one that `db.backup` has started.
      return !(hasBackup ? [workers] : [workers, backups]).some((file) => lockStateOf(file) === 'held');
    },
  } satisfies Partial<Attachment>);
}

/** Resolves, once it has the lock, to the function that releases it. That is in `releases` from the start. */
function share(file: string, releases: Set<() => void>): Promise<() => void> {
  const { promise, resolve } = Promise.withResolvers<() => void>();
  let lock: FileLock | null | undefined;
  let retry: NodeJS.Timeout | undefined;
  const count = (change: number): void => {
    const sum = (shares.get(file) ?? 0) + change;
    if (sum > 0) shares.set(file, sum);
    else shares.delete(file);
  };
  const take = (): void => {
    lock = attempt(() => shareFile(file));
    // Another process is in `lockStateOf`.
    if (lock === null) retry = setTimeout(take, retryMs);
    else resolve(release);
  };
  const release = (): void => {
    if (!releases.delete(release)) return;
    count(-1);
    clearTimeout(retry);
    lock?.release();
    resolve(release);
  };
  releases.add(release);
  count(1);
  take();
  return promise;
}

/** The look itself holds the lock for a moment, so only the node may look often. */
function lockStateOf(file: string): 'held' | 'free' | 'unknown' {
  if (!existsSync(file)) return 'free';
  const probe = attempt(() => lockFile(file));
  if (probe === null) return 'held';
  probe?.release();
  return probe?.unsupported === null ? 'free' : 'unknown';
}
