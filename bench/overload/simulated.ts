/** A cluster with default settings in virtual time, in which one resource is scarce on every node. */
import { connect, type Database } from '../../client/index.ts';
import { checkConfig } from '../../node/config.ts';
import { Node } from '../../node/node.ts';
import { Driver } from '../../node/testing/api/driver.ts';
import { nodeIds, urlOf } from '../../node/testing/plan/shape.ts';
import { limitResources, type ResourceLimits } from '../../node/testing/world/limits.ts';
import { World, type WorldOptions } from '../../node/testing/world/world.ts';
import type { Subject } from './traffic.ts';

export const resources = ['link', 'disk', 'processor'] as const;
export const workloads = ['put', 'large-put', 'transfer', 'list'] as const;

export interface Setup {
  readonly nodes: number;
  readonly resource: (typeof resources)[number];
  readonly workload: (typeof workloads)[number];
  /** The number of clients that flood. */
  readonly clients: number;
  readonly timeoutMs: number;
  /** The rate of limited disks, in kB/s. */
  readonly diskRate?: number | undefined;
  /** Of another release. */
  readonly connect?: typeof connect;
}

export interface SimulatedSubject extends Subject {
  readonly world: World;
  readonly lightClient: Database;
  readonly floodClients: readonly Database[];
}

const families = 32;
const [smallValue, largeValue] = ['x'.repeat(100), 'x'.repeat(15_000)];

/** The capacities are some hundred calls a second, which keeps the runs short. */
function limitsOf({ nodes, resource, workload, diskRate }: Setup): ResourceLimits {
  const bytesPerSecond = { put: 50_000, 'large-put': 1_000_000, transfer: 50_000, list: 100_000 }[workload];
  if (resource === 'link') return { linkBytesPerSecond: nodes > 3 ? bytesPerSecond / 4 : bytesPerSecond };
  return resource === 'disk'
    ? { diskBytesPerSecond: diskRate === undefined ? Math.max(400_000, 4 * bytesPerSecond) : 1_000 * diskRate }
    : { processorSpeed: 0.03 };
}

function operationOf({ workload }: Setup, world: World): (db: Database) => Promise<unknown> {
  const random = world.random.fork('keys');
  if (workload === 'list') return (db) => db.list({ prefix: [['family', random.below(families)]] }).toArray();
  if (workload !== 'transfer')
    return (db) => db.set(['key', random.below(1e9)], workload === 'put' ? smallValue : largeValue);
  return (db) => {
    const [from, to] = [['payer', random.below(1e5)] as const, ['payee', random.below(1e5)] as const];
    return db.transaction(async (tx) => {
      const [source = 0, target = 0] = await tx.getMany<number | undefined>([from, to]);
      tx.set(from, source - 1);
      tx.set(to, target + 1);
    });
  };
}

export interface NodeCode {
  readonly Node: typeof Node;
  readonly checkConfig: typeof checkConfig;
}

interface NodesSetup {
  /** Sections of the configuration. */
  readonly settings: Readonly<Record<string, unknown>>;
  readonly segmentBytes: number;
  readonly settleMs: number;
  /** Of another release. */
  readonly code?: NodeCode;
}

/** By default, one site with quick disks. */
export function newWorld(seed: string, options: Partial<WorldOptions> = {}): World {
  const latency = (ms: number) => ({ baseMs: ms, jitterMs: ms, tailChance: 0, tailMs: 0 });
  return new World({
    seed,
    stepsMax: 1e9,
    traceLength: 50,
    turnsPerMacrotask: 100,
    network: { latency: latency(0.1) },
    disk: { flush: latency(0.5) },
    ...options,
  });
}

export async function startNodes(world: World, ids: readonly string[], setup: NodesSetup): Promise<Node[]> {
  const { code = { Node, checkConfig } } = setup;
  const checked = code.checkConfig({
    cluster: 'overload',
    ...setup.settings,
    nodes: ids.map((id) => ({ id, url: urlOf(id) })),
  });
  if (!('config' in checked)) throw new Error(JSON.stringify(checked.faults));
  const store = { ...checked.config.store, journalSegmentBytes: setup.segmentBytes, headCacheEntries: 10_000 };
  world.onExit = ({ name }, { reason }) => {
    throw new Error(`${name} has ended: ${reason}`);
  };
  const nodes: Node[] = [];
  for (const id of ids) {
    world.addHost(id).start((runtime) => {
      const node = new code.Node(runtime, { ...checked.config, store }, id);
      nodes.push(node);
      node.start((error) => error && runtime.fatal(error.message));
    });
  }
  await world.runFor(setup.settleMs);
  return nodes;
}

export async function inSimulation<T>(setup: Setup, measure: (subject: SimulatedSubject) => Promise<T>): Promise<T> {
  const { timeoutMs, clients } = setup;
  const world = newWorld('overload');
  const ids = nodeIds(setup.nodes);
  await startNodes(world, ids, { settings: { partitions: 64 }, segmentBytes: 2 ** 18, settleMs: 3_000 });
  const floodClients: Database[] = [];
  for (let i = 0; i <= clients; i++) {
    const environment = world.addHost(`c${i}`, { usesPromises: true }).boot();
    const options = { nodes: ids.map(urlOf), timeoutMs, environment };
    floodClients.push(await world.settle((setup.connect ?? connect)(options)));
  }
  const lightClient = floodClients.pop() as Database;
  const driver = new Driver(world.scheduler);
  const operation = operationOf(setup, world);
  let calls = 0;
  const run = async (): Promise<T> => {
    await lightClient.transaction((tx) => {
      for (let row = 0; row < 10 * families; row++) tx.set([['family', row % families], row], smallValue);
    });
    await driver.sleep(1_000);
    limitResources(world, ids, ids, limitsOf(setup));
    return measure({
      world,
      lightClient,
      floodClients,
      floodingClients: clients,
      timeoutMs,
      nowMs: () => world.nowMs,
      sleep: (ms) => driver.sleep(ms),
      flood: () => operation(floodClients[calls++ % clients] as Database),
      light: () => operation(lightClient),
    });
  };
  return world.settle(driver.begin(run), 3_600_000);
}
