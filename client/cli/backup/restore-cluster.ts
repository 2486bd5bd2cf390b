/** `dtp restore-cluster`: restores a whole backup into a new cluster. */
import type { Command } from 'commander';
import type { RawCluster } from '../../backup/cluster.ts';
import { contentOf } from '../../backup/folder.ts';
import { afterFailure, closeForRestore, restoreCluster } from '../../backup/restore/cluster.ts';
import { pauseNote } from '../../backup/restore/pause.ts';
import { pickMoment } from '../../backup/stream/pick.ts';
import type { ConnectionOptions } from '../connection.ts';
import { withProgress } from '../output/progress.ts';
import type { Terminal } from '../output/terminal.ts';
import { atOption, confirmedTimeOption, runOption } from './arguments.ts';
import { counted, partlyDone, withBulkOptions, withCluster } from './bulk.ts';
import { endpointOption, targetAt } from './location.ts';
import { InputError } from '../exit-codes.ts';

interface Options extends ConnectionOptions {
  readonly at?: number | Date;
  readonly requireCleanEnd?: boolean;
  readonly requireConfirmedTime?: boolean;
  readonly run?: number;
  readonly access?: boolean;
  readonly drill?: boolean;
  readonly pauseWork?: boolean;
}

/** How long the command tries to reach the cluster only in order to close it. */
const closingMs = 5_000;

const help = `
The cluster must be running and empty. Its name, nodes and partition count may differ from the original's.
Do not let applications use it until the restore has finished.
The backup is verified first, and the cluster is compared with it at the end. Run the same command again to resume.
A drill, or a restore of an earlier moment, pauses the restored work until dtp queue resume --all.

Examples:
  dtp restore-cluster backups/monday
  dtp restore-cluster backups/hourly --at 2025-01-31T03:30Z
  dtp restore-cluster backups/hourly --drill --data staging`;

export function registerRestoreCluster(program: Command, terminal: Terminal): void {
  withBulkOptions(
    program
      .command('restore-cluster')
      .summary('restore a backup into a new cluster')
      .description('Restore a backup into a new, empty cluster.')
      .argument('<directory>', 'a backup, or a series (its newest state is used)')
      .addOption(atOption('restore this moment of a continuous backup, or else the newest backup up to it'))
      .addOption(confirmedTimeOption())
      .option('--require-clean-end', 'refuse the last state of a writer that did not stop cleanly')
      .addOption(runOption())
      .option('--drill', 'mark the database as a rehearsal, which never becomes the owner of a series')
      .option('--pause-work', 'pause all queues, schedules, sagas and workflows, also of the newest state')
      .option('--no-pause-work', 'let them run, also in a drill or at an earlier moment')
      .option('--access', 'also restore users and roles, replacing the existing ones')
      .addOption(endpointOption())
      .addHelpText('after', help),
  ).action(async (directory: string, options: Options) => {
    const { at, run, requireConfirmedTime, requireCleanEnd, drill, pauseWork, access = false, json = false } = options;
    const onNote = (note: string): void => terminal.note(json ? JSON.stringify({ note }) : note);
    if (options.backup !== undefined)
      throw new InputError('--backup would restore the newest state first. Leave it out.', 'usage');
    const target = await targetAt(directory, options);
    const existing = { ...options, createsData: false, timeout: Math.min(options.timeout, closingMs) };
    const ifExists = (work: (cluster: RawCluster) => Promise<void>): Promise<void> =>
      withCluster(existing, terminal, work).catch(() => {});
    let hasLogins = false;
    const [backup, restored] = await target.keepingDownloads(async (source) => {
      // A directory is created only when the backup has proved to be intact. An existing one is closed meanwhile.
      const picked = await withProgress(terminal, options, async (onProgress) => {
        if ((await contentOf(source.folder())).length > 0)
          await ifExists((cluster) => closeForRestore(cluster, options));
        return pickMoment(source.folder(), at, {
          run,
          requireConfirmedTime,
          requireCleanEnd,
          target,
          onProgress,
          onNote,
        });
      }).catch(async (error: unknown) => {
        await ifExists((cluster) => afterFailure(cluster, error, options));
        throw error;
      });
      return withCluster(options, terminal, async (cluster, onProgress) => {
        await closeForRestore(cluster, options);
        hasLogins = (await cluster.mayHaveUsers()) && (await cluster.readAccess()) !== 'not-allowed';
        const settings = { access, drill, pauseWork, dataDirectory: options.data, onProgress, onNote };
        return [picked, await restoreCluster(cluster, picked, settings).catch(partlyDone)] as const;
      });
    });
    const { cluster, instant, time } = backup.manifest;
    if (json)
      return terminal.out(
        JSON.stringify({
          backup: backup.folder.path,
          cluster,
          instant,
          time,
          ...restored,
          access,
          warning: backup.warning,
        }),
      );
    const { keys, written, expired, malformed = 0 } = restored;
    terminal.out(
      `The cluster has the ${counted(keys, 'key')} of "${cluster}" as of ${time}; all keys and checksums were ` +
        'verified.',
    );
    if (written < keys) terminal.out(`${keys - written} of them were already present.`);
    if (expired > 0) terminal.out(`Skipped because they have expired: ${counted(expired, 'key')}.`);
    if (malformed > 0) terminal.out(`Skipped because they are not valid tuples: ${counted(malformed, 'key')}.`);
    if (restored.paused !== undefined) terminal.out(pauseNote(restored.paused));
    if (access) terminal.out('Users and roles were restored from the backup.');
    else if (backup.manifest.access === 'included')
      terminal.out(
        hasLogins
          ? 'To restore its users and roles, run the command again with --access.'
          : 'Its users and roles were not restored, because this database has no logins.',
      );
  });
}
