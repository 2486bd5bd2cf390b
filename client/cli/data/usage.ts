/** `dtp usage`: what fills the database. */
import type { Command } from 'commander';
import type { Size, Usage } from '../../index.ts';
import { escapeControls } from '../../text/escape-controls.ts';
import { withConnectionOptions, withDatabase, type ConnectionOptions } from '../connection.ts';
import { withProgress } from '../output/progress.ts';
import { machineReadable, size, table, type Terminal } from '../output/terminal.ts';
import { wholeNumber } from '../whole-number.ts';
import { formatKey } from './keys.ts';
import { checkTenantOptions, formatTenant, tenantOption, type TenantOptions } from './tenants.ts';

interface Options extends ConnectionOptions, TenantOptions {
  readonly space?: string;
  readonly top?: number;
}

const help = `
The command reads every row that the user may read, and slows down while the nodes have other work.
Sizes are those of keys and values on one replica. The files also hold old versions and free space; see dtp status.

Examples:
  dtp usage
  dtp usage --space ticket --top 50`;

export function registerUsage(program: Command, terminal: Terminal): void {
  const command = program
    .command('usage')
    .summary('show keys and bytes by space, index, family and tenant')
    .description('Count keys and bytes by space, index, queue and workflow, and find the largest families and tenants.')
    .option('--space <name>', 'only this space and its indexes')
    .addOption(tenantOption('only this tenant'))
    .option('--top <n>', 'how many of the largest to show in each table (default: 20)', wholeNumber)
    .addHelpText('after', help);
  withConnectionOptions(command).action(async (options: Options) => {
    const { space, tenant, top = 20 } = options;
    const usage = await withDatabase(options, (db) =>
      withProgress(terminal, options, async (show) => {
        await checkTenantOptions(db, { tenant });
        const onProgress = ({ keys }: Size): void => show({ what: 'reading', done: keys, total: null, unit: 'keys' });
        return db.usage({ space, tenant, families: Math.min(top, 1_000), onProgress });
      }),
    );
    terminal.out(options.json === true ? machineReadable(usage) : describe(usage, top, terminal).join('\n'));
  });
}

function describe(usage: Usage, top: number, terminal: Terminal): string[] {
  const section = <T extends Size>(title: string, all: readonly T[], nameOf: (each: T) => string): string[] => {
    if (all.length === 0) return [];
    const rows = all.slice(0, top).map((each) => [escapeControls(nameOf(each)), each.keys, size(each.bytes)]);
    const more = all.length > top ? [`and ${all.length - top} more`] : [];
    return [...table([title, 'keys', 'size'], rows, { paint: terminal.paint }), ...more, ''];
  };
  const amount = ({ keys, bytes }: Size): string => `${keys} ${keys === 1 ? 'key' : 'keys'}, ${size(bytes)}`;
  return [
    ...section('space', usage.spaces, ({ space }) => space),
    ...section('index', usage.indexes, ({ space, index }) => `${space} by ${index}`),
    ...section('feature', usage.features, ({ feature, name }) => `${feature} ${name}`.trim()),
    ...section('largest tenants', usage.tenants, ({ tenant }) => formatTenant(tenant)),
    ...section('largest families', usage.families, ({ family }) => formatKey([family])),
    ...(usage.other.keys > 0 ? [`Other keys: ${amount(usage.other)}`] : []),
    `Total${usage.isComplete ? '' : ' of what this user may read'}: ${amount(usage)}`,
  ];
}
