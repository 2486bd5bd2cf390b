/** `dtp check`: reports what would keep the nodes of this machine from starting. */
import path from 'node:path';
import type { Command } from 'commander';
import { ClusterFile, dataDirectoryDefault } from '../../config/cluster-file.ts';
import { findClusterFile, noConfiguration } from '../../config/find.ts';
import { changedViewIn, stayingIn } from '../../config/known-members.ts';
import { hasData } from '../../config/view-note.ts';
import { configDefault, loginOption } from '../connection.ts';
import { exitCodes, InputError } from '../exit-codes.ts';
import type { Terminal } from '../output/terminal.ts';
import { describeEnding, shellCode, spawnNode } from './node-process.ts';

interface CheckOptions {
  readonly id?: string;
  readonly config?: string | undefined;
  readonly dataDirectory?: string;
  readonly listen?: string;
  readonly url?: string;
  readonly login?: 'none';
  readonly json?: boolean;
}

const description = `Check whether a node could start: its configuration, certificates, listen address, resource limits and data \
directory. Nothing is changed, and the node may be running. Use the node's user, environment and flags.

Without --id, all nodes with data on this machine are checked; if there are none, all nodes of the configuration.`;

const help = `
Exit codes (those of the first node that could not start):
  0   all nodes can start
  64  invalid command line
  65  invalid configuration, certificates or resource limits, or no "login" for an address beyond loopback
  69  the address is in use, or does not belong to this machine
  73  the data directory is inaccessible or belongs to another node, or the node was removed
  74  the disk is full, or the data is damaged`;

export function registerCheck(program: Command, terminal: Terminal, finish: (code: number) => void): void {
  program
    .command('check')
    .summary('check whether the nodes of this machine could start')
    .description(description)
    .option('--id <id>', 'check only this node')
    .option('--config <file>', `the cluster’s configuration (${configDefault})`)
    .option('--data-directory <directory>', 'the nodes’ data directory (overrides the configuration)')
    .option('--listen <address>', 'with --id: as for dtp node')
    .option('--url <address>', 'with --id: as for dtp node')
    .addOption(loginOption('as for dtp node'))
    .option('--json', 'print one JSON object per node; errors too')
    .addHelpText('after', help)
    .action(async (options: CheckOptions) => {
      finish(await check({ ...options, config: options.config ?? findClusterFile()?.file }, terminal));
    });
}

async function check(options: CheckOptions, terminal: Terminal): Promise<number> {
  if (options.id === undefined && (options.listen ?? options.url) !== undefined)
    throw new InputError('--listen and --url require --id', 'usage');
  let exitCode: number = exitCodes.done;
  for (const id of options.id === undefined ? await localNodes(options) : [options.id]) {
    const lines: string[] = [];
    const node = spawnNode({ ...options, config: options.config, id, dryRun: true }, (_stream, line) =>
      lines.push(line),
    );
    const ended = await node.ended;
    const code = shellCode(ended);
    const problem = code === 0 ? null : lines.join('\n') || `the check of node ${id} failed: ${describeEnding(ended)}`;
    const warnings = code === 0 ? lines : [];
    const text = problem ?? [`node ${id} can start`, ...warnings].join('\n');
    terminal.out(options.json === true ? JSON.stringify({ node: id, canStart: code === 0, problem, warnings }) : text);
    exitCode ||= code;
  }
  return exitCode;
}

/** @throws ClusterFileError */
async function localNodes({ config, dataDirectory: given }: CheckOptions): Promise<string[]> {
  const file = config === undefined ? undefined : new ClusterFile(config);
  const written = file && (await import('../../../node/config.ts')).configOf(file).view;
  const dataDirectory = given ?? file?.dataDirectory ?? dataDirectoryDefault;
  const changed = changedViewIn(dataDirectory, written?.cluster);
  const members = changed === null ? written?.members : stayingIn(changed);
  if (members === undefined) throw noConfiguration();
  const ids = members.map(({ id }) => id);
  const withData = ids.filter((id) => hasData(path.join(dataDirectory, id)));
  return withData.length > 0 ? withData : ids;
}
