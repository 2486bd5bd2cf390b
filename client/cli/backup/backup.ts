/** `dtp backup`: takes a consistent backup of the whole cluster, once or periodically. */
import { Option, type Command } from 'commander';
import { intervalMsMax } from '../../backup/api-options.ts';
import { infoOf } from '../../backup/inspect.ts';
import { backupFormats, type BackupFormat } from '../../backup/manifest.ts';
import { backUp, checkKey, type Job, type Taken } from '../../backup/run.ts';
import { checkSchedule, dueInMs, isTransient, keepSeries } from '../../backup/schedule.ts';
import { Continuous, retireContinuous } from '../../backup/stream/continuous.ts';
import { takeOver } from '../../backup/stream/handover.ts';
import type { ConnectionOptions } from '../connection.ts';
import { routerOf } from '../../router-of.ts';
import { duration } from '../../text/duration.ts';
import { InputError } from '../exit-codes.ts';
import { onEndOfShell } from '../parent.ts';
import type { Terminal } from '../output/terminal.ts';
import { atOption, intervalMs, spanMs } from './arguments.ts';
import { withBulkOptions, withCluster } from './bulk.ts';
import { backupInWords, inspectBackups, showOwner } from './inspect.ts';
import { endpointOption, targetAt } from './location.ts';
import { wholeNumber } from '../whole-number.ts';

interface BackupOptions extends ConnectionOptions {
  readonly since?: string;
  readonly at?: number | Date;
  readonly format?: BackupFormat;
  readonly every?: number;
  readonly continuous?: boolean;
  readonly retire?: boolean;
  readonly keep?: number;
  readonly keepFor?: number;
  readonly interval?: number;
  readonly lagMax?: number;
  readonly closeTimeout?: number;
  readonly owner?: boolean;
  readonly takeOver?: boolean;
  readonly fullEvery?: number;
  readonly unencrypted?: boolean;
  readonly withoutAccess?: boolean;
  readonly verify?: boolean;
  readonly list?: boolean;
}

const help = `
Run the same command again to resume an interrupted backup. To restore, see docs/restoring.md.

Examples:
  dtp backup backups/monday
  dtp backup backups/tuesday --since backups/monday     incremental backup
  dtp backup backups/hourly --every 1h --keep 24        runs until stopped, for a service manager
  dtp backup backups/nightly --keep 7                   adds one backup to a series, for cron
  dtp backup s3://bucket/shop --continuous --keep 48    can restore any moment of two days
  dtp backup s3://bucket/shop --take-over               after a rollback to this database
  dtp backup --verify backups/hourly`;

export function registerBackup(program: Command, terminal: Terminal): void {
  const seriesOptions = ['every', 'continuous', 'keep', 'keepFor', 'fullEvery'];
  const modes = ['verify', 'list', 'retire'];
  const writeOptions = [...seriesOptions, 'since', 'at', 'format', 'unencrypted', 'withoutAccess'];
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
      .option('--keep <number>', 'keep this many backups of the series, and the backups they depend on', wholeNumber)
      .option(
        '--keep-for <duration>',
        'keep all that is needed to restore this far back: 36h, 7d',
        spanMs('--keep-for'),
      )
      .option(
        '--interval <duration>',
        'with --continuous: the time between uploads (default: 0.4s)',
        spanMs('--interval', intervalMsMax),
      )
      .option(
        '--lag-max <duration>',
        'with --continuous: alert at a larger lag (default: --interval plus 0.6s)',
        spanMs('--lag-max'),
      )
      .option(
        '--close-timeout <duration>',
        'with --continuous: how long to go on uploading after SIGTERM (default: 2m)',
        spanMs('--close-timeout'),
      )
      .option(
        '--full-every <number>',
        'make every nth backup of the series a full one (default: --keep, at most 24)',
        wholeNumber,
      )
      .option('--format <number>', '1 for a backup that dtp 0.2.0 can read (default: the newest possible)', formatIn)
      .option('--unencrypted', 'write plain text, although the cluster is encrypted or a key is given')
      .option('--without-access', 'leave out users and roles, which need the admin right')
      .addOption(
        new Option('--verify', 'read and verify a backup or a series; needs no cluster').conflicts(writeOptions),
      )
      .addOption(
        new Option('--list', 'list the backups and their timestamps; needs no cluster').conflicts(writeOptions),
      )
      .addOption(
        new Option(
          '--retire',
          'end the alert for a continuous backup that was stopped for good, and its directory’s protection',
        ).conflicts([...writeOptions, 'verify', 'list']),
      )
      .addOption(
        new Option('--owner', 'show which database owns the series; needs no cluster').conflicts([
          ...writeOptions,
          ...modes,
        ]),
      )
      .addOption(
        new Option('--take-over', 'make this database the owner of the series').conflicts([
          ...seriesOptions,
          ...modes,
          'since',
          'at',
          'owner',
        ]),
      )
      .addOption(endpointOption())
      .addHelpText('after', help),
  ).action((directory: string | undefined, options: BackupOptions, command: Command) =>
    runBackup(directory, options, command, terminal),
  );
}

async function runBackup(
  directory: string | undefined,
  options: BackupOptions,
  command: Command,
  terminal: Terminal,
): Promise<void> {
  if (options.retire === true) {
    await withCluster(options, terminal, async (cluster, _show, db) => {
      await retireContinuous(cluster);
      routerOf(db).settings.embedded?.retireBackup?.();
    });
    return terminal.out(options.json === true ? '{"retired":true}' : 'The cluster expects no continuous backup.');
  }
  if (directory === undefined)
    command.error("error: missing required argument 'directory'", { code: 'commander.missingArgument' });
  if (options.continuous !== true && (options.interval ?? options.lagMax ?? options.closeTimeout) !== undefined)
    throw new InputError('--interval, --lag-max and --close-timeout need --continuous', 'usage');
  const stop = new AbortController();
  const target = await targetAt(directory, options, stop.signal);
  if (options.verify === true || options.list === true) return inspectBackups(target.folder(), options, terminal);
  if (options.owner === true) return showOwner(target, options, terminal);
  const job: Job = {
    target,
    connect: (signal, work) => withCluster({ ...options, signal }, terminal, work),
    onNote: (note) => terminal.note(options.json === true ? JSON.stringify({ note }) : note),
    keyAdvice:
      'Name a key file in DTP_ENCRYPTION_KEY_FILE, pass a configuration with "encryption", or use --unencrypted.',
  };
  const continuous = options.continuous === true ? continuousOf(job, options, terminal) : undefined;
  const { every } = options;
  if ((every ?? continuous) === undefined) {
    await checkKey(target);
    if (options.takeOver === true) return takeOver(job).then(() => showOwner(target, options, terminal));
    return report(await backUp(job, { ...options, keepForMs: options.keepFor }), options, terminal);
  }
  await checkKey(target).catch((error: unknown) => job.onNote(transient(error).message));
  let flushed: Promise<void> | undefined;
  const end = (): void => {
    flushed ??= continuous?.flush();
    void Promise.allSettled([flushed]).then(() => stop.abort());
  };
  for (const name of ['SIGINT', 'SIGTERM'] as const) process.on(name, end);
  onEndOfShell(end);
  if (continuous) return continuous.keep().then(() => flushed);
  const run = (held = target): Promise<void> =>
    keepTaking({ ...job, target: held }, every as number, options, terminal);
  // A directory stays locked between backups. On S3, that would cost a request every few seconds.
  return target.remote === null ? target.hold(run, job) : run();
}

function formatIn(text: string): BackupFormat {
  const format = backupFormats.find((each) => String(each) === text);
  if (format === undefined) throw new InputError(`--format takes ${backupFormats.join(' or ')}, not ${text}`, 'usage');
  return format;
}

function report({ backup, removed }: Taken, { json }: BackupOptions, terminal: Terminal): void {
  if (json === true) return terminal.out(JSON.stringify({ ...infoOf(backup), removed }));
  terminal.out(backupInWords(backup));
  if (removed.length > 0) terminal.out(`removed: ${removed.join(', ')}`);
}

async function keepTaking(job: Job, everyMs: number, options: BackupOptions, terminal: Terminal): Promise<void> {
  const { target, onNote } = job;
  // The schedule reports it if the target can't be read.
  const waitMs = await dueInMs(target, everyMs).catch(() => 0);
  let hasSucceeded = false;
  if (waitMs > 0) {
    await checkSchedule(job).then(
      () => (hasSucceeded = true),
      (error: unknown) => target.signal.aborted || onNote(transient(error).message),
    );
    onNote(`The next backup is due in ${duration(waitMs)}.`);
  }
  await keepSeries(job, {
    ...options,
    everyMs,
    keepForMs: options.keepFor,
    onBackup: (taken) => {
      hasSucceeded = true;
      report(taken, options, terminal);
    },
    onError: (error, ms) =>
      onNote(`No backup was taken; retrying in ${duration(ms)}. ${transient(error, hasSucceeded).message}`),
  });
}

function continuousOf(job: Job, options: BackupOptions, terminal: Terminal): Continuous {
  const { onNote } = job;
  let isHealthy = false;
  const onAlert = (message: string): void => {
    isHealthy = false;
    onNote(message);
  };
  const continuous: Continuous = new Continuous(job, {
    ...options,
    everyMs: options.every,
    keepForMs: options.keepFor,
    intervalMs: options.interval,
    lagMsMax: options.lagMax,
    closeTimeoutMs: options.closeTimeout,
    onAlert,
    onBackup: (taken) => report(taken, options, terminal),
    onError: (error, ms) =>
      onAlert(
        `The backup has failed; retrying in ${duration(ms)}. ${transient(error, continuous.hasSucceeded).message}`,
      ),
    onHealthy: () => {
      if (!isHealthy) onNote('The continuous backup is up to date.');
      isHealthy = true;
    },
  });
  return continuous;
}

/** An error that needs an operator ends the command, so that the service shows as failed. */
function transient(error: unknown, hasSucceeded = false): Error {
  if (isTransient(error, hasSucceeded)) return error;
  throw error;
}
