/** `dtp node`: one node in the foreground; with `--join`, a new one. */
import path from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { Option, type Command } from 'commander';
import { nodeExitCodes } from '../../../node/runtime/exit-codes.ts';
import { cleanAddress } from '../../config/address.ts';
import { ClusterFile, dataDirectoryDefault } from '../../config/cluster-file.ts';
import { isFaultSignal, noteCrash } from '../../config/crash-note.ts';
import { addressesIn } from '../../config/find.ts';
import { readViewNote } from '../../config/view-note.ts';
import type { FullView } from '../../index.ts';
import { isTlsUrl, withScheme } from '../../wire/transport/scheme.ts';
import { configDefault } from '../connection.ts';
import { InputError, processExitCodesHelp } from '../exit-codes.ts';
import { chosenNode, embeddedOption, type NodeChoice } from './node-choice.ts';
import { followJoin, join, NotStarted, settingsWanted, tlsOf, type JoinOptions } from './node-join.ts';
import { formatLogLine, parseLogLine } from './node-log.ts';
import { adviceAfter, shellCode, spawnNode, type NodeProcess, type OnLine } from './node-process.ts';
import { processCountIn, processesOf } from './node-processes.ts';
import { onEndOfShell } from '../parent.ts';
import { Restarts, restartInWords } from './restarts.ts';
import type { Terminal } from '../output/terminal.ts';

const description = `Run one node in the foreground, with its log on standard output, until Ctrl-C. A second Ctrl-C ends it at once.

With --join, a new node becomes a member, or takes the place assigned by dtp replace. `
  + 'It needs a configuration only with TLS. The same command resumes an interrupted join, and later starts the member.';

const joinHelp = `
  3   --join: no member could be reached
  5   --join: the cluster refuses the change

Examples:
  dtp node --data ./data --url ws://10.0.0.1:7101
  dtp node --join ws://10.0.0.1:7101 --id n4 --url ws://10.0.0.4:7101
  dtp node --join ws://10.0.0.1:7101 --id m4 --url ws://10.0.0.4:7101 --processes 4`;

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
    .option('--join <urls>', 'one or more members of the cluster to join', (text) => addressesIn(text).map(addressFor('--join')))
    .option('--weight <number>', 'with --join: its share of the partitions, relative to the others (default: 1)', numberFor('--weight'))
    .option('--zone <name>', 'with --join: its zone')
    .option('--region <name>', 'with --join: its region')
    .option('--machine <name>', 'with --join: its machine, if that has several nodes')
    .addOption(new Option('--processes <count>', 'run the nodes <id>-1, <id>-2 and so on, at consecutive ports')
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

function directoryOf({ id, config, dataDirectory }: JoinOptions): string {
  return path.join(dataDirectory ?? (config === undefined ? dataDirectoryDefault : new ClusterFile(config).dataDirectory), id);
}

async function begin(given: JoinOptions, processes: number | undefined, terminal: Terminal): Promise<number> {
  if ([given.url ?? '', ...given.join ?? []].some(isTlsUrl) && tlsOf(given) === undefined) throw new InputError(settingsWanted, 'usage');
  const options = { ...given, ...(given.url !== undefined && { url: withScheme(given.url, false) }) };
  const { id, weight, zone, region, machine, replicas } = options;
  const nodes = processes === undefined ? [options] : processesOf(options, processes);
  // Each node listens for signals while it joins, and while it runs.
  process.setMaxListeners(process.getMaxListeners() + 2 * nodes.length);
  if (options.join === undefined) {
    if ((weight ?? zone ?? region ?? machine ?? replicas) === undefined) return codeOfAll(nodes.map((each) => runNode(each, terminal, null)));
    throw new InputError('--weight, --zone, --region, --machine and --replicas require --join. For an existing member, use dtp change', 'usage');
  }
  // As in a configuration, which may name them some day.
  const odd = [id, zone ?? id, region ?? id, machine ?? id].find((name) => !/^[a-z0-9][a-z0-9-]*$/i.test(name));
  if (odd !== undefined) throw new InputError('Ids, machines, regions and zones consist of letters, digits and hyphens and can’t start with a hyphen; '
    + `"${odd}" is invalid.`, 'usage');
  const running: Promise<number>[] = [];
  // A node's certificate can add only that node. Otherwise all join in one change, which copies less.
  for (const batch of tlsOf(options) === undefined ? [nodes] : nodes.map((each) => [each])) {
    try {
      await untilAskedToStop(() => join(batch.map((each) => ({ options: each, directory: directoryOf(each) })), terminal));
    } catch (error) {
      if (error instanceof NotStarted) return error.exitCode;
      throw error;
    }
    running.push(...batch.map((each) => runNode(each, terminal, each === nodes.at(-1) ? viewToJoinBy(each) : null)));
  }
  return codeOfAll(running);
}

/** Null if the node has joined already. */
function viewToJoinBy(options: JoinOptions): FullView | null {
  const view = readViewNote(directoryOf(options))?.view;
  return view?.change?.from.members.every(({ id }) => id !== options.id) === true ? view : null;
}

/** A node that ends leaves the others running. */
async function codeOfAll(running: readonly Promise<number>[]): Promise<number> {
  return (await Promise.all(running)).find((code) => code !== nodeExitCodes.stopped) ?? nodeExitCodes.stopped;
}

/** For work that may be cut off anywhere. */
async function untilAskedToStop(work: () => Promise<void>): Promise<void> {
  let isAtWork = true;
  onWishToStop(() => isAtWork && process.exit(nodeExitCodes.stopped));
  await work();
  isAtWork = false;
}

/** Without a signal when the shell has ended. */
function onWishToStop(stop: (signal?: NodeJS.Signals) => void): void {
  for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP'] as const) process.on(signal, () => stop(signal));
  onEndOfShell(stop);
}

/** A node that wrote to the terminal by itself would write into the bar. */
function linesBesideBar(terminal: Terminal, { json }: JoinOptions): OnLine | undefined {
  if (json === true || !process.stdout.isTTY) return undefined;
  return (stream, line) => {
    const parsed = parseLogLine(line);
    terminal[stream === 'stdout' ? 'out' : 'note'](parsed === undefined ? line : formatLogLine(parsed));
  };
}

/** Resolves with the exit code when the node has ended, and is not to be started again. `joining`: a view by which it has yet to join. */
async function runNode(options: JoinOptions, terminal: Terminal, joining: FullView | null): Promise<number> {
  const { id } = options;
  const restarts = new Restarts();
  const stopping = new AbortController();
  let node: NodeProcess | undefined;
  onWishToStop((signal) => {
    stopping.abort();
    if (signal === undefined) void node?.stop();
    else node?.child.kill(signal);
  });
  for (let isFirst = true; ; isFirst = false) {
    const startedAtMs = performance.now();
    node = spawnNode(options, joining === null ? undefined : linesBesideBar(terminal, options));
    if (isFirst && joining !== null) void node.ready.then(() => followJoin(options, joining, terminal, stopping.signal));
    const ended = await node.ended;
    if (isFaultSignal(ended.signal)) noteCrash(directoryOf(options));
    const pauseMs = restarts.pauseMs(ended, performance.now() - startedAtMs);
    if (pauseMs === null) {
      stopping.abort();
      const advice = ended.signal === null ? null : adviceAfter(ended, directoryOf(options));
      if (advice !== null) terminal.note(advice);
      return shellCode(ended);
    }
    if (!stopping.signal.aborted) terminal.note(restartInWords(id, pauseMs, ended));
    await sleep(pauseMs, undefined, stopping).catch(() => {});
    if (stopping.signal.aborted) return nodeExitCodes.stopped;
  }
}
