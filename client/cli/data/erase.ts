/** `dtp erase`: `db.erase` for one tenant. */
import type { Command } from 'commander';
import { DtpError, type TenantSelector } from '../../index.ts';
import { causeOf } from '../../partial-work.ts';
import { withConnectionOptions, withDatabase } from '../connection.ts';
import { InputError } from '../exit-codes.ts';
import { machineReadable, type Terminal } from '../output/terminal.ts';
import { confirm, yesOption, type ConfirmOptions } from '../queues/confirm.ts';
import { checkTenantOptions, formatTenant, tenantOption } from './tenants.ts';

interface Options extends ConfirmOptions {
  readonly tenant: TenantSelector;
  readonly dryRun?: boolean;
}

const help = `
After an interruption, run the same command again. History and backups keep the rows until they expire, and until then
dtp restore-keys --tenant undoes the erasure. To empty a tenant that stays in use, run dtp delete --tenant.

Examples:
  dtp erase --tenant org:acme --dry-run
  dtp erase --tenant org:acme --yes`;

const rowsText = (count: number): string => `${count.toLocaleString('en-US')} ${count === 1 ? 'row' : 'rows'}`;

export function registerErase(program: Command, terminal: Terminal): void {
  const command = program
    .command('erase')
    .summary('delete a tenant for good')
    .description('Delete all rows and index entries of a tenant, and refuse later writes to it.')
    .addOption(tenantOption('the tenant (required)').makeOptionMandatory())
    .option('--dry-run', 'only count its rows')
    .option(...yesOption)
    .addHelpText('after', help);
  withConnectionOptions(command).action(async (options: Options) => {
    const { tenant, dryRun = false, json = false } = options;
    const name = formatTenant(tenant[0]);
    const onProgress = (deleted: number): void => {
      if (!json) terminal.passing(`${rowsText(deleted)} deleted`);
    };
    const count = await withDatabase(options, async (db) => {
      await checkTenantOptions(db, options);
      if (dryRun) return db.count(tenant);
      if (options.yes !== true)
        await confirm(terminal, options, [
          `This deletes ${rowsText(await db.count(tenant))} of ${name}, and closes it to writes.`,
        ]);
      return db.erase(tenant, { onProgress }).catch((error: unknown) => {
        if (!(error instanceof DtpError) || error.details['partial'] !== true) throw error;
        throw new InputError(
          `${name} is only partly erased; run the command again. Cause: ${causeOf(error)}`,
          'unknown',
        );
      });
    });
    if (json) terminal.out(machineReadable({ tenant: tenant[0], count, erased: !dryRun }));
    else if (dryRun) terminal.out(`${name}: ${rowsText(count)} would be deleted`);
    else if (count > 0) terminal.out(`${name} is erased: ${rowsText(count)} deleted`);
    else terminal.out(`${name} has no rows, so nothing was deleted. It is closed to writes.`);
    // A script may repeat an erasure, so this is no failure.
    if (count > 0) return;
    const warning = `No rows of ${name} were found. Unless it is empty or already erased, check its id with dtp usage.`;
    terminal.note(json ? JSON.stringify({ warning }) : warning);
  });
}
