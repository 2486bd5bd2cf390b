/** `dtp status`: what every node says of itself, side by side. */
import type { Command } from 'commander';
import { untilComplete, withConnectionOptions, withDatabase } from '../connection.ts';
import type { ConnectionOptions } from '../connection.ts';
import { exitCodes } from '../exit-codes.ts';
import { columnsHelp, describeStatus } from '../output/status-text.ts';
import type { Terminal } from '../output/terminal.ts';
import { describeTuning } from '../output/tuning-text.ts';

type Options = ConnectionOptions & { readonly tuning?: boolean };

/** A node that takes longer to tell of itself counts as silent. */
const answerMs = 1_000;

export function registerStatus(program: Command, terminal: Terminal, finish: (code: number) => void): void {
  const command = program
    .command('status')
    .summary('show the state of all nodes')
    .description('Show each node: its share of the data, its transactions in progress, and its replication lag. Exits with 1 if a node does not answer.')
    .option('--tuning', 'show the values that the nodes adapt by themselves instead')
    .addHelpText('after', columnsHelp);
  withConnectionOptions(command).action(async (options: Options) => finish(await status(options, terminal)));
}

async function status(options: Options, terminal: Terminal): Promise<number> {
  const nodes = await withDatabase(options, (db) => untilComplete(() => db.status({ timeoutMs: answerMs }), (all) => all.every((node) => node.reachable)));
  const answering = nodes.filter((node) => node.reachable);
  if (options.json === true) terminal.out(JSON.stringify({ nodes }));
  else for (const line of (options.tuning === true ? describeTuning : describeStatus)(nodes, terminal)) terminal.out(line);
  return answering.length === nodes.length ? exitCodes.done : exitCodes.absent;
}
