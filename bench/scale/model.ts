/** Runs an operation on a simulated cluster, and gives its counts and its modelled rate. */
import type { Database } from '../../client/index.ts';
import { operations, type Operation, type OperationName } from './operations.ts';
import { counted, inModel, type Counts, type ModelCluster, type Reading } from './simulated.ts';

export interface ModelOptions {
  readonly seed: string;
  /** Measured calls per caller. Half as many precede them. */
  readonly calls: number;
}

/** The counts and the processor time are per call. */
export interface ModelFigures extends Readonly<Counts> {
  readonly operation: OperationName;
  readonly nodes: number;
  readonly callers: number;
  readonly perSecond: number;
  readonly processorUs: number;
  /** The busiest node's share of the processor time of all nodes. */
  readonly busiestShare: number;
}

/** Fewer callers make as many calls as this many would. */
const callersMin = 256;

async function readAround(cluster: ModelCluster, { callers, call }: Operation, calls: number): Promise<Reading[]> {
  const readings: Reading[] = [];
  let ended = -Math.ceil(calls / 2);
  const keepCalling = async (db: Database): Promise<void> => {
    while (ended < calls) {
      await call(db);
      if (++ended === 0 || ended === calls) readings.push(cluster.read());
    }
  };
  const { clients } = cluster;
  await Promise.all(Array.from({ length: callers }, (_, i) => keepCalling(clients[i % clients.length] as Database)));
  return readings;
}

/** Each operation gets a new cluster, so that it inherits no background work. */
export function measureModel(name: OperationName, nodes: number, options: ModelOptions): Promise<ModelFigures> {
  return inModel(nodes, options.seed, async (cluster) => {
    const operation: Operation = await operations[name](cluster);
    const calls = options.calls * Math.max(callersMin, operation.callers);
    await cluster.sleep(100);
    const [before, after] = (await readAround(cluster, operation, calls)) as [Reading, Reading];
    await operation.finish?.();
    const busyMs = after.busyMs.map((ms, node) => ms - (before.busyMs[node] as number));
    const totalMs = busyMs.reduce((sum, ms) => sum + ms);
    return {
      operation: name,
      nodes,
      callers: operation.callers,
      perSecond: (1_000 * calls) / (after.atMs - before.atMs),
      processorUs: (1_000 * totalMs) / calls,
      busiestShare: Math.max(...busyMs) / totalMs,
      ...(Object.fromEntries(counted.map((count) => [count, (after[count] - before[count]) / calls])) as Counts),
    };
  });
}
