/** `dtp verify`: are all replicas identical? And if not, mend them. */
import type { Command } from 'commander';
import { allNeededAnswer } from '../../admin/status.ts';
import type { Database, NodeVerification, PartitionDivergence, Verification } from '../../index.ts';
import { untilComplete, withConnectionOptions, withDatabase } from '../connection.ts';
import type { ConnectionOptions } from '../connection.ts';
import { exitCodes, InputError } from '../exit-codes.ts';
import { withProgress, type Show } from '../output/progress.ts';
import { readable, size, table } from '../output/terminal.ts';
import type { Terminal } from '../output/terminal.ts';

interface VerifyCommandOptions extends ConnectionOptions {
  readonly repair?: boolean;
  readonly dryRun?: boolean;
  readonly partitions?: boolean;
}

const help = `
Every node reads and checks all of its data. The replicas are then compared, key by key where they differ. The cluster
stays available. Writes in progress are not reported: a difference counts only if it is still there a second later.
In a program, call db.verify, and db.heal to start the repair of --repair.

Columns:
  missing, older   keys that are absent or outdated on this node; anti-entropy repairs them
  different        keys with another value at the same version; this must never happen and is not repaired
  damaged          corrupt rows, which were taken out of service
  out of sync      partitions that may be incomplete; the node does not serve them until it has resynced
  to pull          size of the keys and values that the node must fetch from other replicas

Exits with 0 only if all replicas of all partitions were compared and are identical, with 6 if they differ, and with 1
if a node did not answer.`;

export function registerVerify(program: Command, terminal: Terminal, finish: (code: number) => void): void {
  const command = program
    .command('verify')
    .summary('compare all replicas')
    .description('Compare all replicas of all partitions now.')
    .option('--repair', 'repair the differences now, and wait until the replicas are identical')
    .option('--dry-run', 'show what --repair would do, without doing it')
    .option('--partitions', 'list each partition that differs, with some of its keys')
    .addHelpText('after', help);
  withConnectionOptions(command).action(async (options: VerifyCommandOptions) => finish(await verify(options, terminal)));
}

async function verify(options: VerifyCommandOptions, terminal: Terminal): Promise<number> {
  if (options.repair === true && options.dryRun === true) throw new InputError('specify either --repair or --dry-run', 'usage');
  return withDatabase(options, async (db) => {
    await untilComplete(() => db.status(), allNeededAnswer);
    const startedMs = performance.now();
    const found = await withProgress(terminal, options, (show) => (
      db.verify({ onProgress: (done, total) => show({ what: 'reading', done, total, unit: 'replicas of partitions' }) })));
    if (options.json === true) terminal.out(JSON.stringify(found, null, 0));
    else for (const line of describe(found, Math.round(performance.now() - startedMs), options, terminal)) terminal.out(line);
    if (options.repair !== true || found.divergent.length === 0) return codeOf(found);
    const repaired = await withProgress(terminal, options, (show) => repair(db, found, show));
    if (options.json === true) terminal.out(JSON.stringify(repaired));
    else for (const line of describeRepair(repaired, options, terminal)) terminal.out(line);
    return codeOf({ ...repaired, identical: repaired.identical && found.nodes.every(({ reachable }) => reachable) });
  });
}

function codeOf({ identical, divergent }: Verification): number {
  return identical ? exitCodes.done : divergent.length > 0 ? exitCodes.diverged : exitCodes.absent;
}

/** A repair that comes no further for this long is given up. */
const standstillMsMax = 30_000;
const againMs = 500;

/** Has the nodes heal until they are identical, or come no further. Resolves to what is left. */
async function repair(db: Database, found: Verification, show: Show): Promise<Verification> {
  const all = workOf(found);
  let left = found;
  let least = all;
  for (let sinceMs = performance.now(); performance.now() - sinceMs < standstillMsMax; ) {
    const partitions = left.divergent.map(({ partition }) => partition);
    await db.heal();
    await new Promise((resume) => setTimeout(resume, againMs));
    left = await db.verify({ partitions });
    const work = workOf(left);
    show({ what: 'healing', done: Math.max(0, all - work), total: all, unit: 'keys and partitions' });
    if (left.divergent.every(isBeyondRepair)) break;
    if (work < least) sinceMs = performance.now();
    least = Math.min(least, work);
  }
  return left;
}

function workOf({ nodes }: Verification): number {
  return nodes.reduce((sum, { missing, older, doubtful, misdigested }) => sum + missing + older + doubtful + misdigested, 0);
}

/** Nothing is left there that healing could mend. */
function isBeyondRepair({ replicas, doubtful, misdigested }: PartitionDivergence): boolean {
  return doubtful.length + misdigested.length === 0 && Object.values(replicas).every(({ missing, older }) => missing + older === 0);
}

export function describe(found: Verification, tookMs: number, options: Pick<VerifyCommandOptions, 'dryRun' | 'partitions'>, look: Pick<Terminal, 'paint' | 'colors'>): string[] {
  const { dryRun, partitions } = options;
  const { paint, colors } = look;
  const { nodes, divergent, identical } = found;
  const head = ['node', 'partitions', 'keys', 'missing', 'older', 'different', 'damaged', 'out of sync', 'to pull'];
  const rows = nodes.map(({ id, partitions: count, keys, missing, older, different, damaged, doubtful, bytes }) => [id, count, keys, missing, older, different, damaged, doubtful, size(bytes)]);
  const lines = [...table(head, rows, { paint }), ''];
  for (const { id, reason } of nodes.filter(({ reachable }) => !reachable)) lines.push(paint('yellow', `${id} could not be compared: ${reason ?? 'no reason is known'}`));
  for (const { id, misdigested } of nodes) if (misdigested > 0) lines.push(paint('yellow', `${id} has wrong digests of ${misdigested} partitions: the digests do not match the stored rows`));
  if (partitions === true) lines.push(...divergent.flatMap((each) => describePartition(each, colors)));
  const took = `${(tookMs / 1_000).toFixed(1)} s`;
  if (identical) lines.push(paint('green', `All replicas are identical (${took}).`));
  else if (divergent.length === 0) lines.push(paint('yellow', `The replicas that could be compared are identical (${took}).`));
  else lines.push(paint('red', `Replicas differ in ${divergent.length} partitions (${took}).`), ...whatNext(nodes, dryRun === true, partitions === true));
  return lines;
}

function whatNext(nodes: readonly NodeVerification[], isDryRun: boolean, isDetailed: boolean): string[] {
  if (!isDryRun) return ['The nodes repair this automatically; dtp verify --repair starts the repair now and waits for it.', ...(isDetailed ? [] : ['dtp verify --partitions lists the partitions, with some of their keys.'])];
  return nodes.filter(({ missing, older }) => missing + older > 0).map(({ id, missing, older, bytes }) => `--repair would make ${id} pull ${missing + older} keys, ${size(bytes)}.`);
}

function describePartition({ partition, replicas, doubtful, misdigested, examples }: PartitionDivergence, colors: boolean): string[] {
  const counts = Object.entries(replicas).map(([id, { missing, older, different }]) => {
    const faults = [[missing, 'missing'], [older, 'older'], [different, 'different']] as const;
    return `${id} ${faults.filter(([count]) => count > 0).map(([count, name]) => `${count} ${name}`).join(', ')}`;
  });
  const states = [...misdigested.map((id) => `${id} had wrong digests`), ...doubtful.map((id) => `${id} is out of sync`)];
  return [
    `partition ${partition}: ${[...counts, ...states].join(', ')}`,
    ...examples.map(({ key, versions }) => `  ${readable(key, { colors })}: ${Object.entries(versions).map(([id, version]) => `${id} ${version === 0 ? 'none' : version}`).join(', ')}`),
  ];
}

function describeRepair(left: Verification, options: VerifyCommandOptions, terminal: Terminal): string[] {
  if (left.divergent.length === 0) return [terminal.paint('green', 'Repaired: all of these partitions are identical now.')];
  return [
    terminal.paint('red', `${left.divergent.length} partitions still differ.`),
    ...left.divergent.slice(0, options.partitions === true ? undefined : 10).flatMap((each) => describePartition(each, terminal.colors)),
    ...(left.divergent.every(isBeyondRepair) ? ['These keys have different values at the same version. Write them again, or replace the node whose values are wrong.'] : ['The repair made no further progress: dtp status shows which nodes are down or failing.']),
  ];
}
