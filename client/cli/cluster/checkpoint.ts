/** `dtp checkpoint`: nodes keep copies of their data, made while they serve. */
import { Option, type Command } from 'commander';
import { absentEvacuated, allNeededAnswer } from '../../admin/status.ts';
import { DtpError } from '../../index.ts';
import type { Database, NodeRecoveryPoints, RecoveryPoint } from '../../index.ts';
import { untilComplete, withConnectionOptions, withDatabase } from '../connection.ts';
import type { ConnectionOptions } from '../connection.ts';
import { formatDate } from '../../text/dates.ts';
import { endingOf, exitCodes, InputError } from '../exit-codes.ts';
import { showWork } from './nodes-work.ts';
import { nameInSeries, nameOfNow, seriesDefault, surplusOf } from './point-series.ts';
import { noteSkipped } from './serving.ts';
import { size, table } from '../output/terminal.ts';
import type { Terminal } from '../output/terminal.ts';

interface CheckpointOptions extends ConnectionOptions {
  readonly node?: string;
  readonly all?: boolean;
  readonly list?: boolean;
  readonly remove?: boolean;
  readonly keep?: number;
}

const help = `
A recovery point is a consistent copy of one node's data, stored in recovery-points/<name> beside that data. The node stays
available while it is created. Copy the directory elsewhere to protect it from a disk failure. dtp restore replaces the
node's data with it. A point of one node is enough: a restored node fetches newer data from the other nodes.

Examples:
  dtp checkpoint --node n1                          named after the current time
  dtp checkpoint before-upgrade --all
  dtp checkpoint --list
  dtp checkpoint before-upgrade --all --remove
  dtp checkpoint --all --keep 7                     for a daily job
  dtp checkpoint hourly --all --keep 24             for a second, independent job

With --keep, the name includes the time, as in auto-2025-01-31T03-00-00Z or hourly-2025-01-31T03-00-00Z. Once the point is
on disk, the node's oldest points of that series are removed. Points created without --keep are never removed.`;

export function registerCheckpoint(program: Command, terminal: Terminal, finish: (code: number) => void): void {
  const command = program
    .command('checkpoint')
    .summary('create a recovery point of one node or all nodes')
    .description('Create a recovery point: a consistent copy of all data of a node, taken while the node is running.')
    .argument('[name]', 'letters, digits, dots, hyphens, underscores (default: the time)')
    .option('--node <id>', 'apply to this node')
    .option('--all', 'apply to all nodes')
    .option('--list', 'list the existing recovery points')
    .option('--remove', 'remove the named recovery point')
    .addOption(new Option('--keep <n>', 'then keep only the newest n points that were created with --keep').argParser(pointsToKeep))
    .addHelpText('after', help);
  withConnectionOptions(command).action(async (name: string | undefined, options: CheckpointOptions) => finish(await checkpoint(name, options, terminal)));
}

function pointsToKeep(text: string): number {
  if (/^[1-9]\d{0,3}$/.test(text)) return Number(text);
  throw new InputError(`--keep takes a number from 1 to 9999, not ${text}, as in: dtp checkpoint --all --keep 7`, 'usage');
}

/** Throws InputError for what can't be meant together. */
function check(name: string | undefined, { node, all = false, list = false, remove = false, keep }: CheckpointOptions): void {
  const refuse = (why: string): never => {
    throw new InputError(why, 'usage');
  };
  if (list && remove) refuse('specify either --list or --remove');
  if (keep !== undefined && (list || remove)) refuse('--keep can’t be combined with --list or --remove');
  if (list && name !== undefined) refuse('--list shows all recovery points and takes no name');
  if (remove && name === undefined) refuse('specify the name of the recovery point to remove');
  if (node !== undefined && all) refuse('specify either --node or --all');
  if (node === undefined && !all && !list) refuse('specify a node with --node <id>, or use --all');
}

async function checkpoint(name: string | undefined, options: CheckpointOptions, terminal: Terminal): Promise<number> {
  check(name, options);
  const { node, list = false, remove = false, keep } = options;
  return withDatabase(options, async (db) => {
    // The status omits nodes that were removed as dead.
    const members = await untilComplete(() => db.status(), allNeededAnswer);
    const ids = members.map(({ id }) => id);
    if (node !== undefined && !ids.includes(node)) throw new InputError(`there is no node ${node}; there are ${ids.join(', ')}`);
    const skipped = node === undefined ? absentEvacuated(members) : [];
    noteSkipped(skipped, options, terminal);
    const chosen = (await db.recoveryPoints()).filter(({ id }) => ids.includes(id) && !skipped.includes(id) && id === (node ?? id));
    if (list) return show(chosen, options, terminal);
    const series = name ?? seriesDefault;
    const common = keep === undefined ? name ?? nameOfNow() : nameInSeries(series);
    const work = Promise.all(chosen.map(({ id, points }) => attempt(id, options, terminal, async () => {
      if (remove) return removePoint(db, id, common, options, terminal);
      const { takenAt } = await keepPoint(db, id, common, options, terminal);
      // The new one is on the disk: now there is one too many.
      for (const old of keep === undefined ? [] : surplusOf(points, series, keep - 1, takenAt)) await removePoint(db, id, old, options, terminal);
    })));
    return Math.max(...await showWork(work, { db, what: `recovery point ${common}`, terminal, options }));
  });
}

async function keepPoint(db: Database, node: string, name: string, { json }: CheckpointOptions, terminal: Terminal): Promise<RecoveryPoint> {
  const startedMs = performance.now();
  const point = await db.checkpoint(node, name);
  const tookMs = Math.round(performance.now() - startedMs);
  if (json === true) terminal.out(JSON.stringify({ node, ...point, tookMs }));
  else terminal.out(`${node}: recovery point ${name} is kept, ${size(point.bytes)} in ${(tookMs / 1_000).toFixed(1)} s`);
  return point;
}

async function removePoint(db: Database, node: string, name: string, { json }: CheckpointOptions, terminal: Terminal): Promise<void> {
  await db.removeRecoveryPoint(node, name);
  terminal.out(json === true ? JSON.stringify({ node, name, removed: true }) : `${node}: recovery point ${name} is removed`);
}

/** One node's part. Every node is tried, whatever becomes of the others; the worst ending is the command's. */
async function attempt(node: string, { json }: CheckpointOptions, terminal: Terminal, work: () => Promise<void>): Promise<number> {
  try {
    await work();
    return exitCodes.done;
  } catch (error) {
    if (!(error instanceof DtpError)) throw error;
    const { code, message, advice } = error;
    if (json === true) {
      terminal.note(JSON.stringify({ error: { node, code, message, advice } }));
    } else {
      terminal.note(`${node}: ${message}`);
      terminal.note(advice);
    }
    return exitCodes[endingOf(code)];
  }
}

function show(nodes: readonly NodeRecoveryPoints[], { json }: CheckpointOptions, terminal: Terminal): number {
  const rows = nodes.flatMap(({ id, points, underWay }) => [...points.map((point) => row(id, point)), ...(underWay === null ? [] : [[id, underWay, 'in progress', '']])]);
  if (json === true) terminal.out(JSON.stringify({ nodes }));
  else if (rows.length === 0) terminal.out('There are no recovery points.');
  else for (const line of table(['node', 'name', 'taken', 'size'], rows, { paint: terminal.paint })) terminal.out(line);
  const silent = nodes.filter(({ reachable }) => !reachable);
  if (json !== true) for (const { id, reason } of silent) terminal.note(terminal.paint('yellow', `${id} does not answer: ${reason ?? 'no reason is known'}`));
  return silent.length === 0 ? exitCodes.done : exitCodes.absent;
}

function row(node: string, { name, takenAt, bytes }: RecoveryPoint): string[] {
  return [node, name, formatDate(takenAt, { milliseconds: false }), size(bytes)];
}
