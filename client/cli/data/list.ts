/** `dtp list` and `dtp count`: read a key range or an index, now or from a past snapshot. */
import type { Command } from 'commander';
import type { Database, Listing } from '../../index.ts';
import { withConnectionOptions, withDatabase, type ConnectionOptions } from '../connection.ts';
import {
  rangeIn,
  readingPurpose,
  definitionsOf,
  withDefinitionsOption,
  type DefinitionsOptions,
} from '../definitions.ts';
import { isOutputTaken } from '../output/output.ts';
import { describeRow, fieldsOfRow, parseLimit, prefixHelp, selectorOf, withRangeOptions } from './ranges.ts';
import { hintAtOthers } from './prefix-hints.ts';
import { lookupFailure, lookupOf, withLookupOptions, type LookupOptions, type Selected } from './lookups.ts';
import { machineReadable, type Terminal } from '../output/terminal.ts';
import { instantHelp, parseInstant, staleOption } from './times.ts';
import { checkTenantOptions } from './tenants.ts';

interface CountOptions extends ConnectionOptions, DefinitionsOptions, LookupOptions {}

interface ListOptions extends CountOptions {
  readonly limit?: number;
  readonly reverse?: boolean;
  readonly keysOnly?: boolean;
  readonly cursor?: string;
}

const linesPerWrite = 100;

const help = `
Examples:
  dtp list account                    ["account","alice"], ["account","bob"], ...
  dtp list '[["order","bob"]]' --reverse --limit 20
                                      the last twenty keys of a family
  dtp list --space order              plain keys and families
  dtp list --tenant org:acme          the rows of one tenant
  dtp list --space user --by city --equals Oslo
                                      the rows with this value in an index
  dtp list --starts-with '[["order"]]'
                                      all families that start with these parts
  dtp list --starts-with user:        user:1, user:2, ...
  dtp list account --at 2m            as it was two minutes ago
  dtp list --json                     everything, as {"key":...,"value":...,"version":...}

If --limit ends the list, a cursor for the next page is written to standard error.`;

export function registerList(program: Command, terminal: Terminal): void {
  const rangeCommand = (name: string): Command =>
    withLookupOptions(withRangeOptions(program.command(name)))
      .argument('[prefix]', `${prefixHelp}; by default all keys`)
      .option('--at <when>', `read a past snapshot: ${instantHelp}`, (text) => parseInstant('--at', text))
      .addOption(staleOption());

  const list = rangeCommand('list')
    .summary('read a range of keys')
    .description('Read keys in order from one snapshot, one per line.')
    .option('--limit <n>', 'the maximum number of keys', parseLimit)
    .option('--reverse', 'list in descending order')
    .option('--keys-only', 'omit values')
    .option('--cursor <cursor>', 'continue an earlier list of the same range')
    .addHelpText('after', help);
  withConnectionOptions(withDefinitionsOption(list, readingPurpose)).action(
    async (word: string | undefined, options: ListOptions) => {
      const { stale: staleMs, limit, reverse, keysOnly, cursor, json } = options;
      const mayHint = json !== true && limit !== 0 && cursor === undefined && !staleMs;
      await read(word, options, mayHint && terminal, (db, { selector, at }) =>
        print(db.list(selector, { at, staleMs, limit, reverse, keysOnly, cursor }), options, terminal),
      );
    },
  );

  const count = rangeCommand('count')
    .summary('count a range of keys')
    .description('Count the keys that dtp list would show.');
  withDefinitionsOption(count, 'a module that exports the space, to count it in all tenants or by an index function');
  withConnectionOptions(count).action(async (word: string | undefined, options: CountOptions) => {
    await read(word, options, options.json !== true && !options.stale && terminal, async (db, { selector, at }) => {
      const keys = await db.count(selector, { at, staleMs: options.stale });
      terminal.out(options.json === true ? machineReadable({ count: keys }) : String(keys));
      return keys;
    });
  });
}

/** `use` resolves to the number of rows. `hints` gets the notes on similar keys that the range leaves out. */
async function read(
  word: string | undefined,
  options: CountOptions,
  hints: Terminal | false,
  use: (db: Database, selected: Selected) => Promise<number>,
): Promise<void> {
  const definitions = await definitionsOf(options);
  if ((options.by ?? options.equals) !== undefined)
    return withDatabase(options, async (db) => {
      await use(db, await lookupOf(db, options, word, definitions));
    }).catch((error: unknown) => lookupFailure(error, definitions));
  const selector = rangeIn(definitions, selectorOf(options, word));
  await withDatabase(options, async (db) => {
    await checkTenantOptions(db, options, definitions);
    const rows = await use(db, { selector, at: options.at });
    if (hints) await hintAtOthers(db, { ...options, prefix: options.prefix ?? word }, rows === 0, hints);
  });
}

/** Respects backpressure, and stops when the reader closes the pipe. Resolves to the number of rows. */
async function print(
  listing: Listing,
  { json = false, keysOnly = false }: ListOptions,
  terminal: Terminal,
): Promise<number> {
  const lines: string[] = [];
  let rows = 0;
  try {
    for await (const row of listing) {
      lines.push(json ? machineReadable(fieldsOfRow(row, !keysOnly)) : describeRow(row, !keysOnly, terminal));
      if (++rows % linesPerWrite !== 0) continue;
      terminal.out(lines.splice(0).join('\n'));
      if (!(await isOutputTaken())) return rows;
    }
  } finally {
    if (lines.length > 0) terminal.out(lines.join('\n'));
  }
  const { cursor } = listing;
  if (cursor !== undefined) terminal.note(json ? machineReadable({ cursor }) : `There may be more: --cursor ${cursor}`);
  return rows;
}
