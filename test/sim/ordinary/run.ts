/** Runs the nodes and clients of one release under given conditions. Each release gets the same calls at the same times. */
import { SimulatedCluster, type Code } from '../../../bench/runner/simulated.ts';
import type { Database } from '../../../client/index.ts';
import type { Driver } from '../../../node/testing/api/driver.ts';
import { nodeIds } from '../../../node/testing/plan/shape.ts';
import { limitResources } from '../../../node/testing/world/limits.ts';
import type { World } from '../../../node/testing/world/world.ts';
import {
  longestRoundTripMs,
  rowsPerList,
  segmentBytesOf,
  type CallKind,
  type Conditions,
  type Step,
} from './conditions.ts';

export interface CallResult {
  readonly atMs: number;
  readonly ms: number;
  readonly error?: string;
}

export interface Result {
  readonly calls: readonly CallResult[];
  /** What nodes have concluded about themselves or each other. Each begins with the suspected node. */
  readonly suspicions: readonly string[];
}

const lists = 4;
const exportRowBytes = 20_000;

type Options = { readonly timeoutMs: number } | undefined;

const transfer = (db: Database, id: number, value: string, lookups: number, options: Options): Promise<unknown> =>
  db.transaction(async (tx) => {
    for (let i = 0; i < lookups; i++) await tx.get(['item', id + i]);
    await tx.getMany([`payer ${id}`, `payee ${id}`]);
    tx.set(`payer ${id}`, value);
    tx.set(`payee ${id}`, id);
  }, options);

const operations: Record<CallKind, (db: Database, id: number, value: string, options: Options) => Promise<unknown>> = {
  put: (db, id, value, options) => db.set(['key', id], value, options),
  get: (db, id, _value, options) => db.get([['list', id % lists], 0], options),
  add: (db, id, _value, options) => db.add(['counter', id % 1_000], 1, options),
  transfer: (db, id, value, options) => transfer(db, id, value, 0, options),
  'many-reads': (db, id, value, options) => transfer(db, id, value, 6, options),
  list: (db, id, _value, options) => db.list({ prefix: [['list', id % lists]] }, options).toArray(),
};

/**
 * A call that was sent to a dying node needs the two rounds of a recovery, and may then start again. So it gets twice the
 * time. A client keeps sending there until the reset of its connection arrives.
 */
function optionsAt(atMs: number, conditions: Conditions): Options {
  const { death, timeoutMs } = conditions;
  if (death === undefined || timeoutMs === undefined) return undefined;
  if (atMs >= death.atMs + longestRoundTripMs(conditions) / 2) return undefined;
  return { timeoutMs: 2 * timeoutMs };
}

const failureOf = (error: Error & { code?: string }): { error: string } => ({ error: error.code ?? error.message });

function scheduleStep(world: World, ids: readonly string[], { part, nodes, extraMs, atMs, forMs }: Step): void {
  const hosts = part === 'links' ? ids : world.hosts().map(({ name }) => name);
  const links = hosts
    .flatMap((from) => hosts.map((to) => world.network.link(from, to)))
    .filter(({ from, to }) => nodes.includes(from) || nodes.includes(to));
  const add = (ms: number): void => {
    if (part === 'disks') for (const id of nodes) world.host(id).disk.extraMs += ms;
    else for (const link of links) link.distanceMs += ms / 2;
  };
  world.after(atMs, () => add(extraMs));
  world.after(atMs + forMs, () => add(-extraMs));
}

function watchSuspicions({ world, ids, nodes }: SimulatedCluster): Set<string> {
  const suspicions = new Set<string>();
  world.onLog = (host, event, details) => {
    if (event === 'this node steps aside') suspicions.add(`${host} steps aside`);
    if (event === 'replica lags') suspicions.add(`${(details as { peer: string }).peer} lags`);
  };
  const look = (turn: number): void => {
    const status = nodes.get(ids[turn % ids.length]!)?.status ?? {};
    const { unhealthy = [] } = status as { unhealthy?: { node: string }[] };
    for (const { node } of unhealthy) suspicions.add(`${node} is unhealthy`);
    world.after(1_000, () => look(turn + 1));
  };
  look(0);
  return suspicions;
}

async function restartAll(cluster: SimulatedCluster, code: Code, afterMs: number): Promise<void> {
  const { driver, ids, nodes } = cluster;
  const agrees = (id: string): boolean => {
    const lag = nodes.get(id)?.status['lag'] as { lastAgreementMs: number | null } | undefined;
    return typeof lag?.lastAgreementMs === 'number';
  };
  await driver.sleep(afterMs);
  for (const id of ids) {
    cluster.restartNode(id, 1_000, code);
    while (!agrees(id)) await driver.sleep(200);
  }
}

function kill({ world, nodes }: SimulatedCluster, id: string): void {
  const { onExit } = world;
  world.onExit = (host, exit) => (host.name === id ? undefined : onExit(host, exit));
  nodes.delete(id);
  world.host(id).crash();
}

async function fillExport(db: Database, bytes: number): Promise<void> {
  for (let row = 0; row < bytes / exportRowBytes; row += 20)
    await db.transaction((tx) => {
      for (let i = row; i < row + 20; i++) tx.set(['export', i], 'x'.repeat(exportRowBytes));
    });
}

/** Lists until `forMs` has passed. It counts as one call, which fails if a page does, and takes no time. */
async function keepExporting({ world, driver }: SimulatedCluster, db: Database, forMs: number): Promise<CallResult> {
  const endMs = world.nowMs + forMs;
  try {
    while (world.nowMs < endMs) {
      await db.list({ prefix: ['export'] }).toArray();
      await driver.sleep(500);
    }
    return { atMs: 0, ms: 0 };
  } catch (error) {
    return { atMs: 0, ms: 0, ...failureOf(error as Error) };
  }
}

async function makeCalls(
  world: World,
  driver: Driver,
  clients: readonly Database[],
  conditions: Conditions,
): Promise<CallResult[]> {
  const random = world.random.fork('calls');
  const value = 'x'.repeat(conditions.valueBytes);
  const call = async (atMs: number): Promise<CallResult> => {
    const beganMs = world.nowMs;
    const operation = operations[random.pick(conditions.kinds)];
    const called = operation(random.pick(clients), random.below(1e9), value, optionsAt(atMs, conditions));
    const failure = await called.then(() => null, failureOf);
    return { atMs, ms: world.nowMs - beganMs, ...failure };
  };
  const calls: Promise<CallResult>[] = [];
  for (let atMs = 0; atMs < conditions.forMs;) {
    calls.push(call(atMs));
    const gapMs = random.exponential(1_000 / conditions.perSecond);
    atMs += gapMs;
    await driver.sleep(gapMs);
  }
  return Promise.all(calls);
}

export async function runUnder(conditions: Conditions, code: Code): Promise<Result> {
  const { seed, link, flush, step, timeoutMs, restartsAtMs, death, exportBytes } = conditions;
  const cluster = new SimulatedCluster(nodeIds(conditions.nodes), {
    seed: `ordinary ${seed}`,
    network: { latency: link },
    disk: { flush },
    settings: { partitions: 16 },
    store: { journalSegmentBytes: segmentBytesOf(conditions) },
  });
  const { world, driver, ids } = cluster;
  // Hashing every frame would take much of the run's time.
  world.trace.record = () => {};
  world.network.geography.lay(ids, conditions.distances);
  await cluster.start(2_000, () => code);
  const connect = (host: string, options = {}): Promise<Database> => cluster.connect(host, options, code.connect);
  const connecting = Array.from({ length: conditions.clients }, (_, i) => connect(`c${i}`, { timeoutMs }));
  const clients = await world.settle(Promise.all(connecting));
  const exporter = exportBytes === undefined ? null : await world.settle(connect('exporter'));
  const run = async (): Promise<Result> => {
    await (clients[0] as Database).transaction(
      (tx) => {
        for (let i = 0; i < lists * rowsPerList; i++)
          tx.set([['list', i % lists], Math.floor(i / lists)], 'x'.repeat(conditions.valueBytes));
      },
      { timeoutMs: 30_000 },
    );
    if (exporter !== null) await fillExport(exporter, exportBytes ?? 0);
    await driver.sleep(2_000);
    limitResources(world, ids, ids, conditions.limits);
    if (step !== null) scheduleStep(world, ids, step);
    for (const { node, atMs, forMs } of conditions.pauses) world.after(atMs, () => world.host(node).pause(forMs));
    const suspicions = watchSuspicions(cluster);
    if (restartsAtMs !== undefined) void restartAll(cluster, code, restartsAtMs);
    if (death !== undefined) world.after(death.atMs, () => kill(cluster, death.node));
    const exports = exporter === null ? [] : [keepExporting(cluster, exporter, conditions.forMs)];
    const calls = await makeCalls(world, driver, clients, conditions);
    return { calls: [...calls, ...(await Promise.all(exports))], suspicions: [...suspicions] };
  };
  return cluster.run(run, 600_000);
}
