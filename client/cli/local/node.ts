/** `dtp node`: one node in the foreground; with `--join`, a new one. */
import { Option, type Command } from 'commander';
import { cleanAddress } from '../../config/address.ts';
import { addressesIn } from '../../config/find.ts';
import { isTlsUrl, withScheme } from '../../wire/transport/scheme.ts';
import { configDefault, loginOption } from '../connection.ts';
import { InputError, processExitCodesHelp } from '../exit-codes.ts';
import { chosenNode, embeddedOption, type NodeChoice } from './node-choice.ts';
import { NotStarted, settingsWanted, tlsOf, type JoinOptions } from './node-join.ts';
import { processesOf } from './node-processes.ts';
import { processCountIn } from './process-names.ts';
import { Supervisor } from './supervisor.ts';
import type { Terminal } from '../output/terminal.ts';

const description = `Run one node in the foreground, with its log on standard output, until Ctrl-C. A second Ctrl-C ends it at once.

With --join, a new node becomes a member, or takes the place assigned by dtp replace. `
  + 'It needs a configuration only with TLS. The same command resumes an interrupted join, and later starts the member.';

const joinHelp = `
  3   --join: no member could be reached
  5   --join: the cluster refuses the change; --processes: too little memory or too many members

Examples:
  dtp node --data ./data --url ws://10.0.0.1:7101 --login none
  dtp node --join ws://10.0.0.1:7101 --id n4 --url ws://10.0.0.4:7101 --login none
  dtp node --id n1 --processes 4`;

const addressFor = (flag: string) => (text: string): string => {
  if (text.includes('@')) throw new InputError(`${flag}: an address takes no login; a node uses its certificate`, 'usage');
  const clean = cleanAddress(text);
  if ('url' in clean) return withScheme(clean.url, isTlsUrl(text));
  throw new InputError(`${flag}: "${text}": ${clean.message}`, 'usage');
};

const numberFor = (flag: string) => (text: string): number => {
  if (/^\d*\.?\d+$/.test(text)) return Number(text);
  throw new InputError(`${flag} takes a number, not ${text}`, 'usage');
};

export function registerNode(program: Command, terminal: Terminal, finish: (code: number) => void): void {
  program
    .command('node')
    .summary('run one node, or add one to the cluster')
    .description(description)
    .option('--id <id>', 'which node this is (required, except with --data)')
    .addOption(embeddedOption('serve this embedded database at --url; an application that has it open hands it over', 'id'))
    .option('--config <file>', `the cluster’s configuration (${configDefault})`)
    .option('--data-directory <directory>', 'the nodes’ data directory (overrides the configuration)')
    .option('--listen <address>', 'the listen address, such as 0.0.0.0:7101 or :7101 (default: that of the node’s URL)')
    .option('--url <address>', 'the address that other nodes and clients connect to (overrides the configuration)', addressFor('--url'))
    .addOption(loginOption('serve beyond loopback without logins, unless the configuration has "login"'))
    .option('--join <urls>', 'one or more members of the cluster to join', (text) => addressesIn(text).map(addressFor('--join')))
    .option('--weight <number>', 'with --join: its share of the partitions, relative to the others (default: 1)', numberFor('--weight'))
    .option('--zone <name>', 'with --join: its zone')
    .option('--region <name>', 'with --join: its region')
    .option('--machine <name>', 'with --join: its machine, if that has several nodes')
    .addOption(new Option('--processes <count>', 'run the nodes <id>, <id>-2 and so on, at consecutive ports; new ones join')
      .argParser(processCountIn).conflicts('data'))
    .option('--replicas <number>', 'with --join: the new number of replicas of each key', numberFor('--replicas'))
    .option('--no-url-check', 'with --join: do not test whether --url leads to this node')
    .option('--json', 'log as JSON also on a terminal')
    .addHelpText('after', processExitCodesHelp + joinHelp)
    .action(async (options: Omit<JoinOptions, 'id'> & NodeChoice & { processes?: number }, command: Command) => {
      const node = chosenNode(options, () => command.error("error: required option '--id <id>' not specified"));
      finish(await begin({ ...options, ...node }, options.processes, terminal));
    });
}

async function begin(given: JoinOptions, processes: number | undefined, terminal: Terminal): Promise<number> {
  if ([given.url ?? '', ...given.join ?? []].some(isTlsUrl) && tlsOf(given) === undefined) throw new InputError(settingsWanted, 'usage');
  const options = { ...given, ...(given.url !== undefined && { url: withScheme(given.url, false) }) };
  const { id, weight, zone, region, machine, replicas } = options;
  if (options.join === undefined && (weight ?? zone ?? region ?? machine ?? replicas) !== undefined) {
    throw new InputError('--weight, --zone, --region, --machine and --replicas require --join. For an existing member, use dtp change', 'usage');
  }
  if (options.join === undefined && processes === undefined) return new Supervisor(terminal).run({ members: [options], joining: [] });
  // As in a configuration, which may name them some day.
  const odd = [id, zone ?? id, region ?? id, machine ?? id].find((name) => !/^[a-z0-9][a-z0-9-]*$/i.test(name));
  if (odd !== undefined) throw new InputError('Ids, machines, regions and zones consist of letters, digits and hyphens and can’t start with a hyphen; '
    + `"${odd}" is invalid.`, 'usage');
  try {
    const nodes = processes === undefined ? { members: [], joining: [options] } : await processesOf(options, processes, terminal);
    return await new Supervisor(terminal).run(nodes);
  } catch (error) {
    if (error instanceof NotStarted) return error.exitCode;
    throw error;
  }
}
