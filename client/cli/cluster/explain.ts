/** `dtp explain`: how one recent transaction went, or which ones there were. */
import type { Command } from 'commander';
import type { Trace } from '../../index.ts';
import { untilComplete, withConnectionOptions, withDatabase } from '../connection.ts';
import type { ConnectionOptions } from '../connection.ts';
import { exitCodes, InputError } from '../exit-codes.ts';
import { describeStory, describeSummaries } from '../output/story-text.ts';
import { machineReadable } from '../output/terminal.ts';
import type { Terminal } from '../output/terminal.ts';

interface ExplainOptions extends ConnectionOptions {
  readonly last?: string | true;
}

const lastDefault = 20;

const help = `
Examples:
  dtp explain n1:3:42                 transaction 42 of n1's incarnation 3
  dtp explain --last                  the latest ${lastDefault}, to choose from
  dtp explain --last 5 --json

Transaction IDs appear in the result of db.set, in tx.name, in error details, in the --json output of dtp set and dtp delete, and in node logs. Nodes
keep their latest events in memory: a restart discards them.`;

export function registerExplain(program: Command, terminal: Terminal, finish: (code: number) => void): void {
  const command = program
    .command('explain')
    .summary('show the trace of a recent transaction')
    .description('Show the trace of a recent transaction, merged from all nodes: every vote with its reason, every forced write and every ballot, in order and with times. Exits with 1 if no node has a trace of it.')
    .argument('[transaction]', 'the transaction ID, such as n1:3:42 (coordinator, incarnation, number)')
    .option('--last [n]', `list the latest transactions instead (default: ${lastDefault})`)
    .addHelpText('after', help);
  withConnectionOptions(command).action(async (transaction: string | undefined, options: ExplainOptions) => {
    if ((transaction === undefined) === (options.last === undefined)) throw new InputError('specify one transaction, as in: dtp explain n1:3:42; or list the latest: dtp explain --last', 'usage');
    finish(transaction === undefined ? await list(options, terminal) : await explain(transaction, options, terminal));
  });
}

async function explain(transaction: string, options: ExplainOptions, terminal: Terminal): Promise<number> {
  if (!/^.{1,64}:\d{1,15}:\d{1,15}$/.test(transaction)) throw new InputError(`${transaction} is not a transaction ID (coordinator:incarnation:number), as in: dtp explain n1:3:42`, 'usage');
  const story = await withDatabase(options, (db) => untilComplete(() => db.explain(transaction, { timeoutMs: options.timeout }), ({ nodes }) => nodes.every(({ silent }) => silent === undefined)));
  const isKnown = story.events.length > 0;
  if (options.json === true) terminal.out(machineReadable({ found: isKnown, ...story }));
  else if (isKnown) for (const line of describeStory(story, terminal)) terminal.out(line);
  else terminal.note(nothingKnown(story));
  return isKnown ? exitCodes.done : exitCodes.absent;
}

function nothingKnown({ transaction, nodes }: Trace): string {
  const silent = nodes.filter((node) => node.silent !== undefined).map(({ node }) => node);
  return `Nothing is known of ${transaction}: it is older than the events that the nodes keep in memory, or it never existed.${silent.length === 0 ? '' : ` No answer from: ${silent.join(', ')}.`}`;
}

async function list(options: ExplainOptions, terminal: Terminal): Promise<number> {
  const text = options.last === true ? String(lastDefault) : String(options.last);
  const count = Number(text);
  if (!/^\d{1,3}$/.test(text) || count < 1 || count > 500) throw new InputError(`--last takes a number from 1 to 500, not ${text}, as in: dtp explain --last 20`, 'usage');
  const summaries = await withDatabase(options, (db) => db.recent(count, { timeoutMs: options.timeout }));
  if (options.json === true) for (const summary of summaries) terminal.out(machineReadable(summary));
  else if (summaries.length > 0) for (const line of describeSummaries(summaries, terminal)) terminal.out(line);
  else terminal.note('The nodes have recorded no transactions since they started.');
  return summaries.length > 0 ? exitCodes.done : exitCodes.absent;
}
