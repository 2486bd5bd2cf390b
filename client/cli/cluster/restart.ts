/** `dtp restart`: restarts one node, or all nodes one at a time without downtime. */
import path from 'node:path';
import { Option, type Command } from 'commander';
import { allNamed } from '../../admin/membership/maintenance.ts';
import { absentEvacuated, allNeededAnswer, withoutAbsentEvacuated } from '../../admin/status.ts';
import { ClusterFile } from '../../config/cluster-file.ts';
import { findClusterFile } from '../../config/find.ts';
import { hasData } from '../../config/view-note.ts';
import { DtpError } from '../../index.ts';
import type { Database, NodeStatus } from '../../index.ts';
import { routerOf } from '../../router-of.ts';
import { untilComplete, withConnectionOptions, withDatabase } from '../connection.ts';
import type { ConnectionOptions } from '../connection.ts';
import { parseDate, ZoneMissing } from '../../text/dates.ts';
import { exitCodes, InputError } from '../exit-codes.ts';
import { noteSkipped } from './serving.ts';
import { shellCode } from '../local/node-process.ts';
import { withProgress, type Show } from '../output/progress.ts';
import { promptUser } from '../output/question.ts';
import type { Terminal } from '../output/terminal.ts';

interface RestartCommandOptions extends ConnectionOptions {
  readonly rolling?: boolean;
  readonly machine?: string;
  readonly since?: Date;
  readonly wait: number;
  readonly yes?: boolean;
}

const help = `
A node first checks that it could start again, as dtp check does. If it could not, it keeps running, and the command
reports the cause and exits with code 5.
Otherwise the node notifies its clients, finishes its requests and exits with code 75. dtp up, dtp node or the service
manager then starts the installed version. With --rolling, the next node is restarted once the previous one is in sync.
If a node does not come back, the command stops and leaves the remaining nodes running.
You can interrupt or repeat the command at any time: a node that was asked to restart comes back by itself.
With one or two replicas of each key, calls wait while a node is down, so the command asks first; in a script, pass --yes.

Examples:
  dtp restart n2
  dtp restart --machine m2
  dtp restart --rolling
  dtp restart --rolling --since 2025-01-31T12:00:00Z      skips nodes started since then`;

const wait = new Option('--wait <seconds>', 'how long to wait for a node to be in sync again')
  .default(600)
  .argParser(seconds);

export function registerRestart(program: Command, terminal: Terminal, finish: (code: number) => void): void {
  const command = program
    .command('restart')
    .summary('restart one node, or all nodes one at a time')
    .description('Restart one node, or all nodes one at a time. The cluster stays available.')
    .argument('[node]', 'the node id')
    .option('--machine <name>', 'restart the nodes on this machine, one at a time')
    .option('--rolling', 'restart all nodes, each once the previous one is in sync')
    .addOption(
      new Option('--since <time>', 'with --rolling: only nodes that have not been started since then').argParser(
        timeIn,
      ),
    )
    .addOption(wait)
    .option('--yes', 'do not ask for confirmation if calls would have to wait')
    .addHelpText('after', help);
  withConnectionOptions(command).action(async (node: string | undefined, options: RestartCommandOptions) => {
    finish(await restart(node, options, terminal));
  });
}

function timeIn(text: string): Date {
  try {
    const date = parseDate(text);
    if (date !== undefined) return date;
  } catch (error) {
    if (!(error instanceof ZoneMissing)) throw error;
    throw new InputError(`--since: ${error.message}`, 'usage');
  }
  throw new InputError(`--since takes a time, as 2025-01-31T12:00:00Z, not ${text}`, 'usage');
}

function seconds(text: string): number {
  if (/^[1-9]\d{0,5}$/.test(text)) return Number(text);
  throw new InputError(`--wait takes whole seconds from 1 to 999999, not ${text}`, 'usage');
}

async function restart(node: string | undefined, options: RestartCommandOptions, terminal: Terminal): Promise<number> {
  const { machine, rolling = machine !== undefined, since, json } = options;
  if ((node === undefined) !== rolling) throw new InputError('specify a node, or --rolling for all nodes', 'usage');
  if (since !== undefined && !rolling) throw new InputError('--since requires --rolling', 'usage');
  const startedAt = new Date();
  if (since !== undefined && since > startedAt) throw new InputError('--since: that time is in the future', 'usage');
  return withDatabase(options, async (db) => {
    const nodes = await untilComplete(() => db.status(), allNeededAnswer);
    const { nodes: named, callsWait } = db.restartOrder();
    const { members } = routerOf(db).view;
    const chosen = machine === undefined ? members : allNamed('machine', [machine], members);
    const order = named.filter(
      (id) => chosen.some((each) => each.id === id) && withoutAbsentEvacuated(nodes).some((each) => each.id === id),
    );
    if (rolling) noteSkipped(absentEvacuated(nodes), options, terminal);
    if (node !== undefined && !nodes.some(({ id }) => id === node)) {
      throw new InputError(`there is no node ${node}; there are ${nodes.map(({ id }) => id).join(', ')}`);
    }
    const sinceMs = since === undefined ? 0 : startedAt.getTime() - since.getTime();
    const isDue = (id: string): boolean =>
      Number(nodes.find((each) => each.id === id)?.['uptimeMs'] ?? Infinity) >= sinceMs;
    const due = node === undefined ? order.filter(isDue) : [node];
    if (due.length === 0) {
      terminal.note(json === true ? JSON.stringify({ nothingToDo: nothingDue }) : nothingDue);
      return exitCodes.done;
    }
    await checkLocalConfiguration(
      nodes.filter(({ id }) => due.includes(id)),
      options,
    );
    if (callsWait && !(await isAccepted(options, terminal))) {
      terminal.note('Nothing was done.');
      return exitCodes.aborted;
    }
    return new Restarts(db, due, { ...options, rolling, since: since ?? startedAt }, terminal).run();
  });
}

/**
 * Nodes of 0.2 do not check themselves before a restart. If one has its data on this machine, its configuration is validated here.
 *
 * @throws ClusterFileError
 */
async function checkLocalConfiguration(nodes: readonly NodeStatus[], options: ConnectionOptions): Promise<void> {
  const unchecked = nodes.filter((node) => String(node['version']).startsWith('0.2.'));
  if (unchecked.length === 0 || options.nodes !== undefined) return;
  const found = options.config ?? findClusterFile()?.file;
  if (found === undefined) return;
  const file = new ClusterFile(found);
  if (unchecked.some(({ id }) => hasData(path.join(file.dataDirectory, id))))
    (await import('../../../node/config.ts')).configOf(file);
}

const nothingDue = 'All nodes have been started since then: nothing is left to do.';
const pause =
  'There are too few replicas to restart without downtime: while a node is down, calls have to wait for some ' +
  'seconds, and fail if they time out.';

async function isAccepted({ json, yes }: RestartCommandOptions, terminal: Terminal): Promise<boolean> {
  terminal.note(json === true ? JSON.stringify({ warning: pause }) : terminal.paint('yellow', pause));
  return yes === true || /^y(es)?$/i.test(await promptUser('Continue? (y/n) ', 'pass --yes if calls may wait'));
}

const signals = ['SIGINT', 'SIGTERM', 'SIGHUP'] as const;

/** Restarts nodes one at a time, until one fails to come back or the user interrupts. */
class Restarts {
  readonly #db: Database;
  readonly #nodes: readonly string[];
  readonly #options: RestartCommandOptions;
  readonly #terminal: Terminal;
  readonly #interruption = new AbortController();
  #signal: NodeJS.Signals | null = null;

  constructor(db: Database, nodes: readonly string[], options: RestartCommandOptions, terminal: Terminal) {
    this.#db = db;
    this.#nodes = nodes;
    this.#options = options;
    this.#terminal = terminal;
  }

  /** Resolves with the exit code. */
  async run(): Promise<number> {
    for (const signal of signals) process.on(signal, this.#onSignal);
    try {
      return await withProgress(this.#terminal, { ...this.#options, inLogs: true }, async (show) => {
        for (const [index, node] of this.#nodes.entries()) {
          const code = await this.#restart(node, index, show);
          if (code !== exitCodes.done) return code;
        }
        return exitCodes.done;
      });
    } finally {
      for (const signal of signals) process.removeListener(signal, this.#onSignal);
    }
  }

  readonly #onSignal = (signal: NodeJS.Signals): void => {
    this.#signal ??= signal;
    this.#interruption.abort();
  };

  async #restart(node: string, index: number, show: Show): Promise<number> {
    const { wait, json } = this.#options;
    const common = { what: 'restarting', total: this.#nodes.length, unit: 'nodes' };
    try {
      const { incarnation, tookMs } = await this.#db.restartAndWait(node, {
        timeoutMs: wait * 1_000,
        signal: this.#interruption.signal,
        onProgress: (done, now) => show({ ...common, done: Number((index + done).toFixed(2)), now }),
      });
      const text = `${node} has been restarted, and was in sync again after ${(tookMs / 1_000).toFixed(1)} s`;
      this.#terminal.out(json === true ? JSON.stringify({ node, restarted: true, incarnation, tookMs }) : text);
      return exitCodes.done;
    } catch (error) {
      if (!(error instanceof DtpError)) throw error;
      if (error.code === 'removed' || !routerOf(this.#db).members.some(({ id }) => id === node)) {
        this.#terminal.out(
          json === true ? JSON.stringify({ node, restarted: false }) : `${node} has left the cluster meanwhile`,
        );
        return exitCodes.done;
      }
      const rest = this.#restOf(error.definite ? index : index + 1);
      const message = [error.message, ...rest].join('\n');
      if (this.#signal === null) throw new DtpError(error.code, message, { ...error.details }, { cause: error });
      const state = error.definite
        ? `${node} was not asked to restart.`
        : `${node} was asked to restart, and comes back by itself.`;
      const text = [`Interrupted. ${state}`, ...rest].join('\n');
      this.#terminal.note(json === true ? JSON.stringify({ interrupted: text }) : text);
      return shellCode({ code: null, signal: this.#signal });
    }
  }

  /** Describes how to resume with the remaining nodes, starting at index `next`. */
  #restOf(next: number): string[] {
    const { rolling, machine, since, nodes, config } = this.#options;
    if (rolling !== true) return [];
    const which = machine === undefined ? '--rolling' : `--machine ${machine}`;
    const untouched = this.#nodes.slice(next);
    const where = nodes !== undefined ? ` --nodes ${nodes.join()}` : config !== undefined ? ` --config ${config}` : '';
    return [
      ...(untouched.length === 0 ? [] : [`Not restarted: ${untouched.join(', ')}.`]),
      `To resume: dtp restart ${which} --since ${since?.toISOString()}${where}`,
    ];
  }
}
