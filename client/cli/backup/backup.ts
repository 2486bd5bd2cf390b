/** `dtp backup`: takes a consistent backup of the whole cluster, once or periodically. */
import { setTimeout as sleep } from 'node:timers/promises';
import { Option, type Command } from 'commander';
import { momentOf } from '../../ranges/instant.ts';
import { DirectoryLocked, lockDirectory } from '../../../node/runtime/directory-lock.ts';
import type { Backup } from '../../backup/backup.ts';
import type { RawCluster } from '../../backup/cluster.ts';
import type { Folder } from '../../backup/folder.ts';
import { backupFormats, draftName, type BackupFormat } from '../../backup/manifest.ts';
import {
  checkSeries,
  extendSeries,
  namesInSeries,
  openBase,
  intactManifest,
  timeMsOf,
  unfinishedName,
} from '../../backup/series.ts';
import { takeBackup } from '../../backup/take.ts';
import { fetchMasterKeys } from '../../config/key-source.ts';
import { KeyError } from '../../formats/encryption/keyring.ts';
import { DtpError } from '../../index.ts';
import type { ConnectionOptions } from '../connection.ts';
import { duration } from '../output/duration.ts';
import { InputError } from '../exit-codes.ts';
import { onEndOfShell } from '../parent.ts';
import type { Terminal } from '../output/terminal.ts';
import { encryptionFor } from '../security/encryption-settings.ts';
import { atOption, intervalMs, wholeNumber } from './arguments.ts';
import { backupFolder, checkNotEncrypted, unprotectedIn } from './backup-keys.ts';
import { withBulkOptions, withCluster } from './bulk.ts';
import { DiskFolder, fileFault } from './disk-folder.ts';
import { backupAsJson, backupInWords, inspectBackups } from './inspect.ts';

interface BackupOptions extends ConnectionOptions {
  readonly since?: string;
  readonly at?: number | Date;
  readonly format?: BackupFormat;
  readonly every?: number;
  readonly keep?: number;
  readonly fullEvery?: number;
  readonly unencrypted?: boolean;
  readonly verify?: boolean;
  readonly list?: boolean;
  readonly signal?: AbortSignal;
}

const retryMsMax = 30_000;

const help = `
Run the same command again to resume an interrupted backup. To restore, see docs/backups.md.

Examples:
  dtp backup backups/monday
  dtp backup backups/tuesday --since backups/monday     incremental backup
  dtp backup backups/hourly --every 1h --keep 24        runs until stopped, for a service manager
  dtp backup backups/nightly --keep 7                   adds one backup to a series, for cron
  dtp backup --verify backups/hourly`;

export function registerBackup(program: Command, terminal: Terminal): void {
  const seriesOptions = ['every', 'keep', 'fullEvery'];
  const writeOptions = [...seriesOptions, 'since', 'at', 'format', 'unencrypted'];
  withBulkOptions(
    program
      .command('backup')
      .summary('back up the whole cluster to a directory')
      .description('Copy a consistent snapshot of all keys to a local directory. The cluster stays available.')
      .argument('<directory>', 'a new directory, or the directory of a backup series')
      .addOption(new Option('--since <backup>', 'write only the changes since this backup').conflicts(seriesOptions))
      .addOption(atOption('back up a point in time within the history window').conflicts(seriesOptions))
      .option(
        '--every <interval>',
        'keep running and add a backup to the series at this interval: 15m, 1h, 1d',
        intervalMs,
      )
      .option(
        '--keep <number>',
        'keep this many backups of the series, and the backups they depend on',
        wholeNumber('--keep'),
      )
      .option(
        '--full-every <number>',
        'make every nth backup of the series a full one (default: --keep, at most 24)',
        wholeNumber('--full-every'),
      )
      .option('--format <number>', '1 for a backup that dtp 0.2.0 can read (default: the newest possible)', formatIn)
      .option('--unencrypted', 'write plain text, although the cluster is encrypted or a key is given')
      .addOption(
        new Option('--verify', 'read and verify a backup or a series; needs no cluster').conflicts(writeOptions),
      )
      .addOption(
        new Option('--list', 'list the backups and their timestamps; needs no cluster').conflicts(writeOptions),
      )
      .addHelpText('after', help),
  ).action(async (directory: string, options: BackupOptions) => {
    if (options.verify === true || options.list === true)
      return inspectBackups(backupFolder(directory, options), options, terminal);
    const settings = options.unencrypted === true ? undefined : encryptionFor(options);
    // An unusable key is reported before the directory is created.
    await (settings && fetchMasterKeys(settings))?.catch((error: unknown) => {
      if (options.every === undefined || !isTransient(error)) throw error;
      note(error.message, options, terminal);
    });
    const folder = new DiskFolder(directory);
    await folder.make();
    // The lock is released when the process exits.
    const { warning } = await lockDirectory(folder.path).catch((error: unknown) => {
      throw error instanceof DirectoryLocked
        ? new InputError(`another dtp is writing to ${folder.path}. Wait for it to finish.`, 'refused')
        : fileFault(error, folder.path, 'written');
    });
    if (warning !== undefined) note(warning, options, terminal);
    return options.every === undefined
      ? takeOne(directory, options, terminal)
      : keepTaking(directory, options.every, options, terminal);
  });
}

function formatIn(text: string): BackupFormat {
  const format = backupFormats.find((each) => String(each) === text);
  if (format === undefined) throw new InputError(`--format takes ${backupFormats.join(' or ')}, not ${text}`, 'usage');
  return format;
}

function note(text: string, { json }: BackupOptions, terminal: Terminal): void {
  terminal.note(json === true ? JSON.stringify({ note: text }) : text);
}

/** On a second run, "4m" means a later time, which may be after the mistake that the backup is meant to undo. */
async function checkInstant(folder: Folder, at: number | Date): Promise<void> {
  const draft = await intactManifest(folder, draftName);
  if (draft === null || draft.instant === momentOf('--at', at).at) return;
  throw new InputError(
    `${folder.path} is an unfinished backup of another point in time, ${draft.time}. Resume it with --at ` +
      `${draft.instant}, or specify a new directory.`,
    'refused',
  );
}

const encrypts = (options: BackupOptions): boolean =>
  options.unencrypted !== true && encryptionFor(options) !== undefined;

async function checkEncryption(cluster: RawCluster, options: BackupOptions): Promise<void> {
  if (options.unencrypted !== true && !encrypts(options)) await checkNotEncrypted(cluster);
}

/** The key is fetched for each backup, so a series that keeps running follows a change of keys. */
async function takeOne(directory: string, options: BackupOptions, terminal: Terminal): Promise<void> {
  const { at, format, every, keep, json } = options;
  const folder = backupFolder(directory, options, encrypts(options));
  if (at !== undefined) await checkInstant(folder, at);
  const onNote = (text: string): void => note(text, options, terminal);
  const mayBuildOn = (base: Backup): boolean => {
    const path = encrypts(options) ? unprotectedIn(base)?.folder.path : undefined;
    if (path !== undefined)
      onNote(`This will be a full backup, because ${path} is not encrypted with the current key.`);
    return path === undefined;
  };
  const base = options.since === undefined ? undefined : await openBase(backupFolder(options.since, options));
  const since = base !== undefined && mayBuildOn(base) ? base : undefined;
  const isSingle = (every ?? keep ?? options.fullEvery) === undefined;
  const last = (await namesInSeries(folder)).at(-1);
  // A new chain lets the backups in plain text age out of a series.
  const fullEvery = last === undefined || (await folder.folder(last).matchesNewBackups()) ? options.fullEvery : 1;
  const { backup, removed } = await withCluster(options, terminal, async (cluster, onProgress) => {
    await checkEncryption(cluster, options);
    await (isSingle ? folder : folder.folder(unfinishedName)).discardMismatchedDraft();
    const taken = isSingle
      ? { backup: await takeBackup(cluster, folder, { since, at, format, onProgress, onNote }), removed: [] }
      : await extendSeries(cluster, folder, { keep, fullEvery, mayBuildOn, format, onProgress, onNote });
    await cluster.recordBackup(Date.parse(taken.backup.manifest.time)).catch((error: unknown) => {
      if (!(error instanceof DtpError)) throw error;
      onNote(`The backup is complete, but the cluster could not record its time: ${error.message}`);
    });
    return taken;
  });
  if (json === true) return terminal.out(JSON.stringify({ ...backupAsJson(backup), removed }));
  terminal.out(backupInWords(backup));
  if (backup.manifest.access === 'not-allowed')
    terminal.out('Users and roles are not included: that requires the admin right.');
  if (removed.length > 0) terminal.out(`removed: ${removed.join(', ')}`);
}

/**
 * Retries transient errors, such as an unavailable cluster or a full disk. Errors that need an operator end the
 * command, so that the service shows as failed.
 */
async function keepTaking(
  directory: string,
  everyMs: number,
  options: BackupOptions,
  terminal: Terminal,
): Promise<void> {
  const folder = backupFolder(directory, options);
  const stop = new AbortController();
  const { signal } = stop;
  for (const name of ['SIGINT', 'SIGTERM'] as const) process.on(name, () => stop.abort());
  onEndOfShell(() => stop.abort());
  // Keep the schedule across restarts. Otherwise frequent restarts would rotate the older backups out.
  const last = (await namesInSeries(folder)).at(-1);
  let waitMs = last === undefined ? 0 : Math.min(everyMs, timeMsOf(last) + everyMs - Date.now());
  if (waitMs > 0) {
    // Report configuration errors now, while the operator is still watching.
    const check = (cluster: RawCluster): Promise<void> =>
      checkEncryption(cluster, options).then(() => checkSeries(cluster, folder));
    await withCluster({ ...options, signal }, terminal, check).catch((error: unknown) => {
      if (!isTransient(error)) throw error;
      note(error.message, options, terminal);
    });
    note(`The next backup is due in ${duration(waitMs)}.`, options, terminal);
  }
  while (!signal.aborted) {
    try {
      await sleep(Math.max(0, waitMs), undefined, { signal });
      const nextAtMs = performance.now() + everyMs;
      await takeOne(directory, { ...options, signal }, terminal);
      waitMs = nextAtMs - performance.now();
    } catch (error) {
      if (signal.aborted) return;
      if (!isTransient(error)) throw error;
      waitMs = Math.min(everyMs, retryMsMax);
      note(`No backup was taken; retrying in ${duration(waitMs)}. ${error.message}`, options, terminal);
    }
  }
}

function isTransient(error: unknown): error is Error {
  if (error instanceof KeyError) return error.isTemporary;
  if (error instanceof DtpError) return error.retryable || error.code === 'history-gone';
  return error instanceof InputError && error.ending === 'output';
}
