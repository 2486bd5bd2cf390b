/**
 * Measures the cost of a call by cluster size: the processor time of all processes, and the counters that explain it.
 *
 * A process is slow until V8 has compiled its hot code, and processes on one machine share the processors. The warm-up
 * therefore lasts until every node has used the same processor time, however long that takes. A machine's speed also
 * varies from minute to minute, so all clusters run at once and are measured in rotation.
 */
import { connect, type NodeStatus } from '../../client/index.ts';
import { LocalCluster } from '../cluster.ts';
import { Load } from '../load/client.ts';
import { failedIn } from '../load/recorder.ts';
import { spreadOf, type Spread } from '../report/spread.ts';
import { say } from '../report/table.ts';
import { alternate, ratiosOf, sumOf } from '../runner/rounds.ts';
import type { BenchmarkRun } from '../runner/command.ts';
import type { WarmUps } from '../runner/warm-up.ts';
import { assertVerified } from '../runner/windows.ts';
import { processorMs, processorMsOf } from '../usage.ts';
import type { WorkloadName } from '../workloads/registry.ts';

/** Load applied before each measurement. An idle cluster takes up to a second to settle on its coordinators. */
const leadInMs = 1_200;

export interface GrowthLoad {
  readonly name: string;
  callersOf(nodes: number): number;
}

export interface GrowthOptions {
  /** Cluster sizes. The first is the baseline for the others. */
  readonly nodes: readonly number[];
  readonly workload: readonly WorkloadName[];
  readonly keys: number;
  readonly valueBytes: number;
  /** Processor time that each node uses to warm up. */
  readonly warmSeconds: number;
  readonly turns: number;
  readonly turnSeconds: number;
}

/** Costs are per call. */
export interface GrowthFigures {
  readonly nodes: number;
  readonly workload: WorkloadName;
  readonly load: string;
  readonly callers: number;
  readonly perSecond: Spread;
  readonly processorUs: Spread;
  /** Processor time relative to the first cluster, computed for each pair of measurements. */
  readonly ratio: Spread;
  readonly turns: readonly Pick<Turn, 'perSecond' | 'processorUs'>[];
  /** Frames that nodes received, including those from clients. */
  readonly frames: number;
  /** Messages between nodes. A bundle counts as one. */
  readonly messages: number;
  readonly flushes: number;
  /** The fraction of transactions that needed a second round trip. */
  readonly slowShare: number;
  readonly batchSize: number;
  readonly roundSize: number;
  readonly errors: number;
}

interface StatusWithCounters extends NodeStatus {
  readonly frames?: { readonly received: number; readonly messagesSpared: number };
  readonly messages?: Readonly<Record<string, number>>;
  readonly store?: { readonly flushes: number };
  readonly transactions?: Readonly<Record<'fastCommits' | 'slowCommits', number>> & {
    readonly commits: { readonly rounds: number };
  };
}

const counted = ['frames', 'messages', 'flushes', 'fast', 'slow', 'rounds'] as const;
type Counts = Readonly<Record<(typeof counted)[number], number>>;

/**
 * Uses a temporary client. One that stayed connected during the measurement would add heartbeats and keep nodes from
 * dropping transaction records.
 */
async function countsOf({ urls }: LocalCluster): Promise<Counts> {
  await using db = await connect({ nodes: urls });
  const statuses = (await db.status()) as readonly StatusWithCounters[];
  const sum = (of: (node: StatusWithCounters) => number | undefined): number =>
    statuses.reduce((all, node) => all + (of(node) ?? Number.NaN), 0);
  return {
    frames: sum(({ frames }) => frames?.received),
    messages:
      sum(({ messages }) => Object.values(messages ?? {}).reduce((all, sent) => all + sent, 0)) -
      sum(({ frames }) => frames?.messagesSpared),
    flushes: sum(({ store }) => store?.flushes),
    fast: sum(({ transactions }) => transactions?.fastCommits),
    slow: sum(({ transactions }) => transactions?.slowCommits),
    rounds: sum(({ transactions }) => transactions?.commits.rounds),
  };
}

interface Turn extends Counts {
  readonly calls: number;
  readonly errors: number;
  readonly perSecond: number;
  readonly processorUs: number;
}

/** A cluster of one size, with its client. */
interface Subject {
  readonly nodes: number;
  readonly cluster: LocalCluster;
  readonly load: Load;
}

async function warmUp(
  { nodes, cluster, load }: Subject,
  callers: number,
  options: GrowthOptions,
  warmUps: WarmUps,
): Promise<void> {
  const untilMs = cluster.pids.map((pid) => [pid, processorMs(pid) + options.warmSeconds * 1_000] as const);
  await warmUps.run(
    `${nodes} nodes`,
    () => load.run({ callers, warmUpMs: 0, measureMs: options.turnSeconds * 1_000 }),
    () => untilMs.some(([pid, ms]) => processorMs(pid) < ms),
  );
}

async function takeTurn({ cluster, load }: Subject, callers: number, { turnSeconds }: GrowthOptions): Promise<Turn> {
  const pids = [...cluster.pids, ...Object.values(load.processes)];
  await load.run({ callers, warmUpMs: 0, measureMs: leadInMs });
  const before = await countsOf(cluster);
  const beforeMs = processorMsOf(pids);
  const result = await load.run({ callers, warmUpMs: 0, measureMs: turnSeconds * 1_000 });
  const processorUs = ((processorMsOf(pids) - beforeMs) * 1_000) / result.calls;
  const after = await countsOf(cluster);
  const counts = Object.fromEntries(counted.map((name) => [name, after[name] - before[name]])) as Counts;
  return { ...result, ...counts, processorUs, errors: failedIn(result) };
}

export async function measureGrowth(
  run: BenchmarkRun,
  loads: GrowthLoad[],
  options: GrowthOptions,
): Promise<GrowthFigures[]> {
  const subjects: Subject[] = [];
  for (const nodes of options.nodes)
    subjects.push({ nodes, cluster: run.own(await LocalCluster.start({ size: nodes })), load: run.own(new Load()) });
  const data = { keys: options.keys, valueBytes: options.valueBytes, distribution: 'uniform' } as const;
  const figures: GrowthFigures[] = [];
  for (const workload of options.workload) {
    for (const { cluster, load } of subjects) await load.prepare({ target: 'dtp', urls: cluster.urls }, workload, data);
    for (const { name, callersOf } of loads) {
      say(`${workload}: ${name} ...`);
      // Warm up again for each load, because different nodes may coordinate under it.
      for (const subject of subjects) await warmUp(subject, callersOf(subject.nodes), options, run.warmUps);
      const turns = await alternate(subjects, { rounds: options.turns }, (subject) =>
        takeTurn(subject, callersOf(subject.nodes), options),
      );
      for (const [i, { nodes }] of subjects.entries())
        figures.push({ nodes, workload, load: name, callers: callersOf(nodes), ...figuresOf(turns[i]!, turns[0]!) });
    }
    for (const { load } of subjects) await assertVerified(load);
  }
  return figures;
}

function figuresOf(
  turns: readonly Turn[],
  first: readonly Turn[],
): Omit<GrowthFigures, 'nodes' | 'workload' | 'load' | 'callers'> {
  const count = (name: keyof Turn): number => sumOf(turns, name);
  const calls = count('calls');
  const committed = count('fast') + count('slow');
  return {
    perSecond: spreadOf(turns.map(({ perSecond }) => perSecond)),
    processorUs: spreadOf(turns.map(({ processorUs }) => processorUs)),
    ratio: spreadOf(ratiosOf(turns, first, 'processorUs')),
    turns: turns.map(({ perSecond, processorUs }) => ({ perSecond, processorUs })),
    frames: count('frames') / calls,
    messages: count('messages') / calls,
    flushes: count('flushes') / calls,
    slowShare: count('slow') / committed,
    batchSize: calls / committed,
    roundSize: calls / (count('rounds') || committed),
    errors: count('errors'),
  };
}
