/** `dtp restore-access`: restores users and roles from a backup into the running cluster. */
import { Option, type Command } from 'commander';
import { changeAccess, readAccess, recordOf } from '../../admin/access-changes.ts';
import { checkOrigin } from '../../backup/backup.ts';
import { RawCluster } from '../../backup/cluster.ts';
import { BackupFault } from '../../backup/fault.ts';
import { mergeAccess, type AccessDifference, type AccessSelection } from '../../backup/restore/access.ts';
import { pickMoment } from '../../backup/stream/pick.ts';
import { routerOf } from '../../router-of.ts';
import type { AccessRecord } from '../../wire/auth/access-record.ts';
import { withConnectionOptions, withDatabase, type ConnectionOptions } from '../connection.ts';
import type { Terminal } from '../output/terminal.ts';
import { atOption, confirmedTimeOption } from './arguments.ts';
import { endpointOption, targetAt } from './location.ts';

interface Options extends ConnectionOptions, Pick<AccessSelection, 'overwrite' | 'deleteNew'> {
  readonly onlyUser?: string[];
  readonly onlyRole?: string[];
  readonly at?: number | Date;
  readonly requireConfirmedTime?: boolean;
  readonly dryRun?: boolean;
  readonly otherCluster?: boolean;
}

const help = `
By default, only missing users and roles are restored, with their passwords and tokens. This includes any that were removed
on purpose: check with --dry-run first, or select the ones you want. Keys are not changed.

Examples:
  dtp restore-access backups/hourly --dry-run
  dtp restore-access backups/hourly --only-user shop
  dtp restore-access backups/monday --overwrite --delete-new     match the backup exactly`;

const leftAlone: Partial<Record<AccessDifference['action'], string>> = {
  changed: 'changed since, left alone without --overwrite',
  new: 'new since, left alone',
};
const isChange = ({ action }: AccessDifference): boolean => leftAlone[action] === undefined;
const collect = (name: string, others: string[] = []): string[] => [...others, name];

export function registerRestoreAccess(program: Command, terminal: Terminal): void {
  withConnectionOptions(
    program
      .command('restore-access')
      .summary('restore users and roles from a backup')
      .description('Restore users and roles from a backup into the running cluster.')
      .argument('<directory>', 'a backup, or a series (its newest state is used)')
      .addOption(atOption('restore this moment of a continuous backup, or else the newest backup up to it'))
      .addOption(confirmedTimeOption())
      .option('--only-user <name>', 'restore this user and its missing roles; repeatable', collect)
      .option('--only-role <name>', 'restore this role; repeatable', collect)
      .option('--dry-run', 'show the changes without applying them')
      .option('--overwrite', 'also restore changed users and roles; this undoes revocations')
      .addOption(
        new Option('--delete-new', 'delete users and roles that are not in the backup').conflicts([
          'onlyUser',
          'onlyRole',
        ]),
      )
      .option('--other-cluster', 'accept a backup of another cluster, or from before a restore')
      .addOption(endpointOption())
      .addHelpText('after', help),
  ).action(async (directory: string, options: Options) => {
    const { dryRun = false, json = false } = options;
    const { time, differences } = await restoreAccess(directory, options, (note) =>
      terminal.note(json ? JSON.stringify({ note }) : note),
    );
    if (json) return terminal.out(JSON.stringify({ time, dryRun, differences }));
    for (const { kind, name, action } of differences) terminal.out(`${kind} ${name}: ${leftAlone[action] ?? action}`);
    const count = differences.filter(isChange).length;
    terminal.out(`As of ${time}: ${count} ${count === 1 ? 'change' : 'changes'}${dryRun ? ' would be made' : ''}.`);
  });
}

async function restoreAccess(
  directory: string,
  options: Options,
  onNote: (note: string) => void,
): Promise<{ time: string; differences: AccessDifference[] }> {
  const target = await targetAt(directory, options);
  const { at, requireConfirmedTime } = options;
  const backup = await pickMoment(target.folder(), at, {
    requireConfirmedTime,
    target,
    check: (each) => each.access(),
  });
  if (backup.warning !== undefined) onNote(backup.warning);
  const { folder, manifest } = backup;
  const bytes = await backup.access();
  if (bytes === null) {
    const why = manifest.access === 'not-allowed' ? 'it was taken without them' : 'the cluster had none';
    throw new BackupFault('refused', `${folder.path} has no users and roles: ${why}.`);
  }
  const { onlyUser: user, onlyRole: role, overwrite, deleteNew } = options;
  return withDatabase(options, async (db) => {
    const router = routerOf(db);
    if (options.otherCluster !== true)
      checkOrigin(folder, manifest, await new RawCluster(router).origin(), 'To use it anyway, add --other-cluster');
    let differences: AccessDifference[] = [];
    const merge = (live: AccessRecord): AccessRecord => {
      const merged = mergeAccess(live, recordOf(router, bytes), { user, role, overwrite, deleteNew });
      differences = merged.differences;
      return merged.record;
    };
    merge(recordOf(router, await readAccess(router, undefined)));
    if (options.dryRun !== true && differences.some(isChange)) await changeAccess(router, merge, undefined);
    return { time: manifest.time, differences };
  });
}
