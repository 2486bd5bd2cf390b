/** The command line of `dtp import`. */
import { Option, type Command } from 'commander';
import { schemaVersionMax } from '../../wire/values/schema-version.ts';
import { withBulkOptions } from '../backup/bulk.ts';
import { definitionsOf, withDefinitionsOption } from '../definitions.ts';
import { InputError } from '../exit-codes.ts';
import { parseKey } from '../data/keys.ts';
import { tenantOption } from '../data/tenants.ts';
import type { Terminal } from '../output/terminal.ts';
import { dateOrders } from './cell-dates.ts';
import { cellTypes, type CellType } from './cells.ts';
import { quotings, withFormatOptions } from './format.ts';
import type { ImportOptions } from './import-run.ts';
import { wholeNumber } from '../whole-number.ts';

const help = `
The whole file is validated before the first key is written. A cell is converted only if nothing is lost. If the file is
ambiguous, the error names the option that resolves it. After an interruption, run the same command again.

Examples:
  dtp import orders.jsonl                                         a file from dtp export
  dtp import orders.jsonl --definitions app.mjs                   obey the application’s schemas and indexes
  dtp import all.jsonl --tenant org:acme --definitions app.mjs    the rows of one tenant
  dtp import people.csv --key email --prefix person --dry-run     each row becomes an object under ["person", email]
  dtp import users.json --key _id --prefix user                   a file from mongoexport, or any JSON array
  dtp import survey.csv --key id --empty NA                       NA stands for a missing value
  dtp import sales.csv --key shop,no --type no=text --decimal comma --date-order dmy --zone Europe/Berlin`;

const namesIn = (text: string): string[] => text.split(',').map((name) => name.trim());

const collect = (text: string, earlier: readonly string[] = []): string[] => [...earlier, text];

function addType(text: string, types: ReadonlyMap<string, CellType> | undefined): Map<string, CellType> {
  const type = cellTypes.find((each) => text.endsWith(`=${each}`));
  if (type === undefined)
    throw new InputError(`--type takes COLUMN=TYPE with one of ${cellTypes.join(', ')}, not ${text}`, 'usage');
  return new Map(types).set(text.slice(0, text.lastIndexOf('=')), type);
}

function yearIn(text: string): number {
  if (!/^[1-9]\d{3}$/.test(text))
    throw new InputError(`--first-year takes four digits, such as 1950, not ${text}`, 'usage');
  return Number(text);
}

function versionIn(text: string): number {
  if (/^[1-9]\d*$/.test(text) && Number(text) <= schemaVersionMax) return Number(text);
  throw new InputError(`--schema-version takes a number from 1 to ${schemaVersionMax}, not ${text}`, 'usage');
}

export function registerImport(program: Command, terminal: Terminal): void {
  const command = program
    .command('import')
    .summary('read keys and values from JSON or CSV')
    .description('Write the records of a JSON Lines, JSON array or CSV file to the cluster.')
    .argument('<file>', 'the input file, or - for standard input')
    .option('--key <names>', 'the columns or fields that form the key; the whole record becomes the value', namesIn)
    .option('--prefix <key>', 'key parts to prepend to each key', parseKey)
    .addOption(tenantOption('import only the rows of one tenant').conflicts('bulk'))
    .option('--dry-run', 'validate the file, show its first entries and count the changes')
    .option('--overwrite', 'replace existing values that differ from the file')
    .addOption(new Option('--keep-existing', 'keep existing values that differ from the file').conflicts('overwrite'))
    .addOption(
      new Option(
        '--bulk',
        'load an empty cluster in blocks, and close it to other clients meanwhile; needs admin',
      ).conflicts('definitions'),
    )
    .option('--drop-field <name>', 'a column or field to leave out, such as fax or lines.*.note; repeatable', collect)
    .option('--encoding <name>', 'for a file without a byte order mark, such as windows-1252 (default: utf-8)');
  withDefinitionsOption(
    command,
    'choose types, validate the records and update the indexes, with the spaces that this module exports',
  ).option('--schema-version <number>', 'with --definitions: the schema version of records that state none', versionIn);
  withBulkOptions(
    withFormatOptions(command, ['jsonl', 'json', 'csv'])
      .option('--type <column=type>', `CSV: ${cellTypes.join(', ')}; repeatable; * means all other columns`, addType)
      .addOption(
        new Option('--date-order <order>', 'CSV: the order of day, month and year in 01/02/2025').choices(dateOrders),
      )
      .option('--zone <zone>', 'the time zone of times without one: UTC, +01:00, Europe/Berlin')
      .option('--first-year <year>', 'CSV: the earliest year that two digits can mean', yearIn)
      .option('--columns <names>', 'CSV: column names for a file without a header', namesIn)
      .option('--from-line <number>', 'CSV: skip the lines before this one', wholeNumber)
      .option('--to-line <number>', 'CSV: skip the lines after this one, such as totals', wholeNumber)
      .option('--short-rows', 'CSV: allow rows to omit trailing empty cells')
      .option(
        '--empty <text>',
        'CSV: text that means an empty cell, such as NA, or price=NA for one column; repeatable',
        collect,
      )
      .addOption(new Option('--quotes <style>', 'CSV: how the file quotes cells').choices(quotings))
      .addOption(new Option('--spaces <action>', 'CSV: what to do with spaces around cells').choices(['trim', 'keep']))
      .option('--row-names', 'CSV: the header has no cell for the first column, as from R’s write.table')
      .option('--plain-json', 'JSON: keep objects such as {"$date":…} unchanged')
      .addOption(
        new Option('--long-decimals <action>', 'JSON: what to do with decimals that a number cannot hold').choices([
          'text',
          'round',
        ]),
      )
      .addHelpText('after', help),
  )
    // Loaded lazily, so that other commands do not pay for its libraries.
    .action(async (file: string, options: ImportOptions) => {
      if (options.schemaVersion !== undefined && options.definitions === undefined)
        throw new InputError('--schema-version needs --definitions', 'usage');
      const { runImport } = await import('./import-run.ts');
      await runImport(file, await definitionsOf(options), options, terminal);
    });
}
