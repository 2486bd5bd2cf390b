/** `dtp reindex`: repairs the indexes of a table after writes that bypassed them. */
import type { Command } from 'commander';
import { withConnectionOptions, withDatabase, type ConnectionOptions } from '../../cli/connection.ts';
import { definitionsOf, withDefinitionsOption, type DefinitionsOptions } from '../../cli/definitions.ts';
import { InputError } from '../../cli/exit-codes.ts';
import type { Terminal } from '../../cli/output/terminal.ts';
import type { Database } from '../../database.ts';
import { spaceFrom, type SpaceDefinition } from '../../keys/space.ts';
import type { AnySpace } from '../../data/passes/reindex.ts';
import { definitionKey, type TableDefinition } from '../../data/spaces/table-definition.ts';
import { checkMark } from '../../data/tables/index-mark.ts';
import { routerOf } from '../../router-of.ts';
import { Table } from '../tables/table.ts';
import { unknownIndexOf } from '../tables/unknown-indexes.ts';

interface Options extends ConnectionOptions, DefinitionsOptions {
  readonly dryRun?: boolean;
}

export function registerReindex(program: Command, terminal: Terminal): void {
  const command = program
    .command('reindex')
    .summary('repair the indexes of a table or a space')
    .description('Repair the indexes of a table or a space, after writes that have bypassed them. Writes can continue.')
    .argument('<name>', 'a table of the gateway, or a space that --definitions exports');
  withDefinitionsOption(command, 'a module that exports the application’s spaces', { hasFormerName: true })
    .option('--dry-run', 'only count the entries that would be added and removed')
    .addHelpText('after', '\nExamples:\n  dtp reindex order\n  dtp reindex user --definitions app.mjs --dry-run');
  withConnectionOptions(command).action(async (name: string, options: Options) => {
    const { dryRun = false, json = false } = options;
    const exported = (await definitionsOf(options))?.spaces.get(name);
    const counts = await withDatabase(options, async (db) =>
      db.reindex(spaceFrom(await spaceNamed(db, name, exported, dryRun)) as AnySpace, { dryRun }),
    );
    const [added, removed] = dryRun ? ['to add', 'to remove'] : ['added', 'removed'];
    const text = `Rows checked: ${counts.rows}. Entries ${added}: ${counts.added}. Entries ${removed}: ${counts.removed}.`;
    terminal.out(json ? JSON.stringify({ dryRun, ...counts }) : text);
  });
}

async function spaceNamed(
  db: Database,
  name: string,
  exported: SpaceDefinition | undefined,
  dryRun: boolean,
): Promise<SpaceDefinition> {
  const advice = 'Pass a module that exports the space with --definitions.';
  const definition = await db.get<TableDefinition | undefined>(definitionKey(name));
  if (definition === undefined || definition.status === 'DELETING') {
    if (exported === undefined) throw new InputError(`There is no table ${name}. ${advice}`);
    return exported;
  }
  const table = new Table(definition, exported);
  const unknown = await unknownIndexOf(db, table);
  if (unknown !== undefined) throw new InputError(`The application defines the index ${unknown} of ${name}. ${advice}`);
  // The repair lasts only if nodes refuse further writes that bypass the indexes.
  if (!dryRun) await checkMark(routerOf(db), definition);
  return table.space;
}
