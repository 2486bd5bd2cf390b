/** `dtp backup`: takes a consistent backup of the whole cluster, once or periodically. */
import { Option, type Command } from 'commander';
import { infoOf } from '../../backup/inspect.ts';
import { backupFormats, type BackupFormat } from '../../backup/manifest.ts';
import { backUp, checkKey, type Job, type Taken } from '../../backup/run.ts';
import { checkSchedule, dueInMs, isTransient, keepSeries } from '../../backup/schedule.ts';
import {
  Continuous,
  everyMsDefault,
  retireContinuous,
  type ContinuousOptions,
} from '../../backup/stream/continuous.ts';
import type { ConnectionOptions } from '../connection.ts';
import { duration } from '../output/duration.ts';
import { InputError } from '../exit-codes.ts';
import { onEndOfShell } from '../parent.ts';
import type { Terminal } from '../output/terminal.ts';
import { atOption, intervalMs, wholeNumber } from './arguments.ts';
import { withBulkOptions, withCluster } from './bulk.ts';
import { backupInWords, inspectBackups } from './inspect.ts';
import { endpointOption, targetAt } from './location.ts';

interface BackupOptions extends ConnectionOptions {
  readonly since?: string;
  readonly at?: number | Date;
  readonly format?: BackupFormat;
  readonly every?: number;
  readonly continuous?: boolean;
  readonly retire?: boolean;
  readonly keep?: number;
  readonly fullEvery?: number;
  readonly unencrypted?: boolean;
  readonly verify?: boolean;
  readonly list?: boolean;
}

const help = `
Run the same command again to resume an interrupted backup. To restore, see docs/backups.md.

Examples:
  dtp backup backups/monday
  dtp backup backups/tuesday --since backups/monday     incremental backup
  dtp backup backups/hourly --every 1h --keep 24        runs until stopped, for a service manager
  dtp backup backups/nightly --keep 7                   adds one backup to a series, for cron
  dtp backup s3://bucket/shop --continuous --keep 48    can restore any moment of two days
  dtp backup --verify backups/hourly`;

export function registerBackup(program: Command, terminal: Terminal): void {
  const seriesOptions = ['every', 'continuous', 'keep', 'fullEvery'];
  const writeOptions = [...seriesOptions, 'since', 'at', 'format', 'unencrypted'];
  withBulkOptions(
    program
      .command('backup')
      .summary('back up the whole cluster to a directory or S3')
      .description(
        'Copy a consistent snapshot of all keys to a directory or s3://bucket/prefix. The cluster stays available.',
      )
      .argument('[directory]', 'a new directory, or the directory of a backup series')
      .addOption(new Option('--since <backup>', 'write only the changes since this backup').conflicts(seriesOptions))
      .addOption(atOption('back up a point in time within the history window').conflicts(seriesOptions))
      .option(
        '--every <interval>',
        'keep running and add a backup to the series at this interval: 15m, 1h, 1d',
        intervalMs,
      )
      .option('--continuous', 'keep running and also store every change within a second (default --every: 1h)')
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
      .addOption(
        new Option('--retire', 'end the alert for a continuous backup that was stopped for good').conflicts([
          ...writeOptions,
          'verify',
          'list',
        ]),
      )
      .addOption(endpointOption())
      .addHelpText('after', help),
  ).action(async (directory: string | undefined, options: BackupOptions, command: Command) => {
    if (options.retire === true) {
      await withCluster(options, terminal, retireContinuous);
      return terminal.out(options.json === true ? '{"retired":true}' : 'The cluster expects no continuous backup.');
    }
    if (directory === undefined)
      command.error("error: missing required argument 'directory'", { code: 'commander.missingArgument' });
    const stop = new AbortController();
    const target = await targetAt(directory, options, stop.signal);
    if (options.verify === true || options.list === true) return inspectBackups(target.folder(), options, terminal);
    const job: Job = {
      target,
      connect: (signal, work) => withCluster({ ...options, signal }, terminal, work),
      onNote: (note) => terminal.note(options.json === true ? JSON.stringify({ note }) : note),
      keyAdvice:
        'Name a key file in DTP_ENCRYPTION_KEY_FILE, pass a configuration with "encryption", or use --unencrypted.',
    };
    const continuous = options.continuous === true ? new Continuous() : undefined;
    const { every = continuous && everyMsDefault } = options;
    if (every === undefined) {
      await checkKey(target);
      return report(await backUp(job, options), options, terminal);
    }
    await checkKey(target).catch((error: unknown) => job.onNote(transient(error).message));
    let flushed: Promise<void> | undefined;
    const end = (): void => {
      flushed ??= continuous?.flush();
      void Promise.allSettled([flushed]).then(() => stop.abort());
    };
    for (const name of ['SIGINT', 'SIGTERM'] as const) process.on(name, end);
    onEndOfShell(end);
    if (continuous) return continuous.keep(job, streamOptions(job, every, options, terminal)).then(() => flushed);
    const run = (held = target): Promise<void> => keepTaking({ ...job, target: held }, every, options, terminal);
    // A directory stays locked between backups. On S3, that would cost a request every few seconds.
    return target.remote === null ? target.hold(run, job) : run();
  });
}

function formatIn(text: string): BackupFormat {
  const format = backupFormats.find((each) => String(each) === text);
  if (format === undefined) throw new InputError(`--format takes ${backupFormats.join(' or ')}, not ${text}`, 'usage');
  return format;
}

function report({ backup, removed }: Taken, { json }: BackupOptions, terminal: Terminal): void {
  if (json === true) return terminal.out(JSON.stringify({ ...infoOf(backup), removed }));
  terminal.out(backupInWords(backup));
  if (backup.manifest.access === 'not-allowed')
    terminal.out('Users and roles are not included: that requires the admin right.');
  if (removed.length > 0) terminal.out(`removed: ${removed.join(', ')}`);
}

async function keepTaking(job: Job, everyMs: number, options: BackupOptions, terminal: Terminal): Promise<void> {
  const { target, onNote } = job;
  // The schedule reports it if the target can't be read.
  const waitMs = await dueInMs(target, everyMs).catch(() => 0);
  if (waitMs > 0) {
    await checkSchedule(job).catch((error: unknown) => target.signal.aborted || onNote(transient(error).message));
    onNote(`The next backup is due in ${duration(waitMs)}.`);
  }
  await keepSeries(job, {
    ...options,
    everyMs,
    onBackup: (taken) => report(taken, options, terminal),
    onError: (error, ms) => onNote(`No backup was taken; retrying in ${duration(ms)}. ${transient(error).message}`),
  });
}

function streamOptions(
  { onNote }: Job,
  everyMs: number,
  options: BackupOptions,
  terminal: Terminal,
): ContinuousOptions {
  let isHealthy = false;
  const onAlert = (message: string): void => {
    isHealthy = false;
    onNote(message);
  };
  return {
    ...options,
    everyMs,
    onAlert,
    onBackup: (taken) => report(taken, options, terminal),
    onError: (error, ms) => onAlert(`The backup has failed; retrying in ${duration(ms)}. ${transient(error).message}`),
    onHealthy: () => {
      if (!isHealthy) onNote('The continuous backup is up to date.');
      isHealthy = true;
    },
  };
}

/** An error that needs an operator ends the command, so that the service shows as failed. */
function transient(error: unknown): Error {
  if (isTransient(error)) return error;
  throw error;
}
