/** `dtp watch`: streams the commits in a key range. */
import type { Command } from 'commander';
import type { ChangeBatch, ReadTimestamp, Share, Watch } from '../../index.ts';
import { wallMsOf } from '../../wire/instants.ts';
import { withConnectionOptions, withDatabase, type ConnectionOptions } from '../connection.ts';
import { formatDate } from '../../text/dates.ts';
import { InputError } from '../exit-codes.ts';
import {
  rangeIn,
  readingPurpose,
  definitionsOf,
  withDefinitionsOption,
  type DefinitionsOptions,
} from '../definitions.ts';
import { isOutputTaken } from '../output/output.ts';
import {
  describeRow,
  fieldsOfRow,
  parseLimit,
  prefixHelp,
  selectorOf,
  withRangeOptions,
  type RangeOptions,
} from './ranges.ts';
import { hintAtOthers } from './prefix-hints.ts';
import { machineReadable, type Terminal } from '../output/terminal.ts';
import { instantHelp, parseInstant } from './times.ts';
import { checkTenantOptions } from './tenants.ts';

interface WatchOptions extends ConnectionOptions, DefinitionsOptions, RangeOptions {
  readonly from?: string | ReadTimestamp;
  readonly limit?: number;
  readonly keysOnly?: boolean;
  readonly partitions?: Share;
}

const help = `
Examples:
  dtp watch order                     until Ctrl-C, which prints a cursor to resume from
  dtp watch order --from 2m           start two minutes in the past
  dtp watch '["job",17]' --limit 1    wait for the next change
  dtp watch --json                    a line for each version: {"version":...,"changes":[...],"cursor":"..."}

With --json, a line with only a cursor is printed after 30 seconds without changes. Once connected, a watch waits through
an outage of any length, unless --timeout is given.`;

export function registerWatch(program: Command, terminal: Terminal): void {
  const command = withRangeOptions(program.command('watch'))
    .summary('follow the changes in a range of keys')
    .description('Show every commit in a range, in order and exactly once.')
    .argument('[prefix]', `${prefixHelp}; by default all keys`)
    .option('--from <when>', `start after a cursor, ${instantHelp}`, parseFrom)
    .option('--limit <n>', 'stop after the commit that reaches this number of changes', parseLimit)
    .option('--keys-only', 'omit values')
    .option('--partitions <first-last>', 'only the keys in these partitions, such as 0-511', parseShare)
    .addHelpText('after', help);
  withConnectionOptions(withDefinitionsOption(command, readingPurpose)).action(
    async (word: string | undefined, options: WatchOptions) => {
      const definitions = await definitionsOf(options);
      const selector = rangeIn(definitions, selectorOf(options, word));
      const { from, keysOnly, partitions } = options;
      const timeoutMs = command.getOptionValueSource('timeout') === 'default' ? undefined : options.timeout;
      await withDatabase(options, async (db) => {
        await checkTenantOptions(db, options, definitions);
        const watch = db.watch(selector, { from, keysOnly, partitions, timeoutMs });
        await watch.ready;
        if (options.json !== true)
          await hintAtOthers(db, { ...options, prefix: options.prefix ?? word }, false, terminal);
        await follow(watch, options, terminal);
      });
    },
  );
}

function parseFrom(text: string): string | ReadTimestamp {
  return /^[a-z]\./.test(text) ? text : parseInstant('--from', text);
}

function parseShare(text: string): Share {
  const [, first, last = first] = /^(\d+)(?:-(\d+))?$/.exec(text) ?? [];
  if (first === undefined)
    throw new InputError(`--partitions takes the first and last partition, such as 0-511; not ${text}`, 'usage');
  return [Number(first), Number(last) + 1];
}

async function follow(
  watch: Watch,
  { json = false, keysOnly = false, limit = Infinity }: WatchOptions,
  terminal: Terminal,
): Promise<void> {
  for (const signal of ['SIGINT', 'SIGTERM']) process.on(signal, () => void watch.close());
  terminal.note(json ? machineReadable({ cursor: watch.cursor }) : 'Watching; press Ctrl-C to stop.');
  for (let changes = 0; changes < limit;) {
    const { value: batch } = await watch.next();
    if (batch === undefined) break;
    changes += batch.changes.length;
    const lines = json ? [batchAsJson(batch, !keysOnly)] : describeBatch(batch, !keysOnly, terminal);
    if (lines.length > 0) terminal.out(lines.join('\n'));
    if (!(await isOutputTaken())) return;
  }
  terminal.note(json ? machineReadable({ cursor: watch.cursor }) : `To resume: --from ${watch.cursor}`);
}

function batchAsJson({ version, changes, cursor }: ChangeBatch, hasValues: boolean): string {
  const rows = changes.map((each) => ({
    ...fieldsOfRow(each, hasValues && !each.deleted),
    deleted: each.deleted,
    expired: each.expired,
  }));
  return machineReadable({ version, changes: rows, cursor });
}

function describeBatch({ version, changes }: ChangeBatch, hasValues: boolean, terminal: Terminal): string[] {
  const time = terminal.paint('dim', formatDate(new Date(wallMsOf(version))));
  return changes.map((change) => {
    const what = change.deleted ? terminal.paint('red', change.expired ? 'expired' : 'deleted') : 'set    ';
    return `${time}  ${what}  ${describeRow(change, hasValues && !change.deleted, terminal)}`;
  });
}
