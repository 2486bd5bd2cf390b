/** Simulated workloads in which each self-tuned value matters, on slow disks and networks. test/mechanisms/tuning.ts runs them. */
import type { Database } from '../../../client/database.ts';
import { CountedCluster } from './cluster.ts';

const fastLink = { baseMs: 0.1, jitterMs: 0.2, tailChance: 0.001, tailMs: 5 };
const lan = { latency: fastLink, bytesPerMs: 125_000 };
/** One way, at 100 Mbit/s. Clients stay close to every node. */
const wan = (tailChance: number) => ({
  latency: { baseMs: 20, jitterMs: 2, tailChance, tailMs: 300 },
  bytesPerMs: 12_500,
});

export const conditions = {
  'slow disks': {
    network: lan,
    disk: { flush: { baseMs: 10, jitterMs: 20, tailChance: 0.01, tailMs: 50 }, bytesPerMs: 50_000 },
  },
  'some slow disks': {
    network: lan,
    disk: { flush: { baseMs: 0.5, jitterMs: 1, tailChance: 0, tailMs: 0 } },
    slowDiskMs: 30,
  },
  '20 ms links': { network: wan(0) },
  // A lost packet delays its frame, and all behind it, by a retransmission.
  '20 ms links, 5 % loss': { network: wan(0.05) },
};

type Figures = Record<string, number>;
type Call = (db: Database) => Promise<unknown>;

async function start(nodes: number, condition: string, seed: number): Promise<CountedCluster> {
  const { slowDiskMs = 0, ...machines } = conditions[condition];
  const cluster = await CountedCluster.start(nodes, 2, { ...machines, seed }, 9 * 1_024 * 1_024);
  const { world } = cluster;
  for (const id of cluster.nodes.keys()) {
    for (const link of ['client1', 'client2'].flatMap((client) => [
      world.network.link(client, id),
      world.network.link(id, client),
    ])) {
      link.latency.change(fastLink);
      link.bytesPerMs.change(Infinity);
    }
  }
  await world.runFor(3_000);
  // One of three nodes, or else two. Two neighbors are the majority of two replica groups.
  for (let node = nodes; node > Math.max(2, nodes - 2); node--) world.host(`n${node}`).disk.faults.delayMs = slowDiskMs;
  return cluster;
}

/** Runs callers in a closed loop until `during` resolves. Returns the latencies of the calls that began in that time. */
async function load(
  { world, clients }: CountedCluster,
  callers: number,
  call: Call,
  during: () => Promise<unknown>,
  warmUpMs = 1_000,
): Promise<number[]> {
  const latencies: number[] = [];
  const startMs = world.nowMs + warmUpMs;
  let isOver = false;
  const work = Array.from({ length: callers }, async (_, caller) => {
    while (!isOver) {
      const atMs = world.nowMs;
      await call(clients[caller % clients.length]);
      if (atMs >= startMs) latencies.push(world.nowMs - atMs);
    }
  });
  await world.runFor(warmUpMs);
  await during();
  isOver = true;
  await world.settle(Promise.all(work));
  return latencies.sort((a, b) => a - b);
}

function latencyOf(sorted: readonly number[]): Figures {
  return {
    'mean ms': sorted.reduce((sum, ms) => sum + ms, 0) / sorted.length,
    'p99 ms': sorted[Math.floor(0.99 * sorted.length)],
  };
}

const options = { timeoutMs: 60_000, maxAttempts: 10_000 };
const put = ({ world }: CountedCluster, value: unknown = 1): Call => {
  const random = world.random.fork('keys');
  return (db) => db.set(['value', random.below(1e9)], value, options);
};

function transfer({ world }: CountedCluster, accounts: number): Call {
  const random = world.random.fork('accounts');
  return (db) => {
    const from = random.below(accounts);
    const keys = [from, (from + 1 + random.below(accounts - 1)) % accounts].map((id) => ['account', id]);
    return db.transaction(async (tx) => {
      const [source = 0, target = 0] = await tx.getMany<number | undefined>(keys);
      tx.set(keys[0], source - 1);
      tx.set(keys[1], target + 1);
    }, options);
  };
}

const latencyFor = async (cluster: CountedCluster, callers: number, call: Call, forMs: number): Promise<Figures> =>
  latencyOf(await load(cluster, callers, call, () => cluster.world.runFor(forMs)));
const total = ({ nodes }: CountedCluster, count: (status) => number): number =>
  [...nodes.values()].reduce((sum, { status }) => sum + count(status), 0);
const peersOf = ({ nodes }: CountedCluster, id: string) => nodes.get(id).status['peers'] as { up: boolean }[];

/** Writes 40 MB, and waits until the cluster is idle. */
async function fill({ world, clients: [db] }: CountedCluster): Promise<void> {
  const value = new Uint8Array(20_000);
  for (let key = 0; key < 2_000;) {
    await world.settle(Promise.all(Array.from({ length: 20 }, () => db.set(['filler', key++], value, options))));
  }
  await world.runFor(3_000);
}

async function refillSeconds(cluster: CountedCluster): Promise<number> {
  const startMs = cluster.world.nowMs;
  await cluster.refill('n3');
  return (cluster.world.nowMs - startMs) / 1_000;
}

/** By the name of the value that each exercises. Lower figures are better. Expensive ones run `only` in some conditions. */
export const workloads: Record<
  string,
  { nodes: number; only?: string[]; run: (cluster: CountedCluster) => Promise<Figures> }
> = {
  'failure-detection': {
    nodes: 3,
    async run(cluster) {
      const { world } = cluster;
      const lost = (): number => total(cluster, ({ peersLost }) => peersLost);
      const before = lost();
      await world.runFor(60_000);
      const falseAlarms = lost() - before;
      await world.until(() => peersOf(cluster, 'n1').every(({ up }) => up));
      const frozenAtMs = world.nowMs;
      world.host('n2').pause(30_000);
      while (peersOf(cluster, 'n1').every(({ up }) => up)) await world.runFor(10);
      return { 'false alarms per minute': falseAlarms, 'detection ms': world.nowMs - frozenAtMs };
    },
  },
  'vote-wait': {
    nodes: 3,
    async run(cluster) {
      const latency = await latencyFor(cluster, 2, put(cluster), 5_000);
      const [fast, slow] = ['fastCommits', 'slowCommits'].map((name) =>
        total(cluster, ({ transactions }) => transactions[name]),
      );
      return { ...latency, '% with a second round trip': (100 * slow) / (fast + slow) };
    },
  },
  // Measures puts that share batches with conflicting transfers. One node is down, so that there are several coordinators.
  'batch-size': {
    nodes: 5,
    only: ['slow disks', '20 ms links'],
    async run(cluster) {
      cluster.world.onExit = () => {};
      cluster.world.host('n3').crash();
      let latency: Figures = {};
      const measurePuts = async () => (latency = await latencyFor(cluster, 128, put(cluster), 1_000));
      await load(cluster, 64, transfer(cluster, 50), measurePuts, 0);
      return {
        ...latency,
        'aborted batches': total(cluster, ({ transactions }) => transactions.commits.abortedTogether),
      };
    },
  },
  'round-wait': {
    nodes: 12,
    only: ['some slow disks', '20 ms links'],
    run: (cluster) => latencyFor(cluster, 32, put(cluster), 1_000),
  },
  'send-window': { nodes: 3, run: (cluster) => latencyFor(cluster, 16, put(cluster, new Uint8Array(200_000)), 1_000) },
  'repair-rate': {
    nodes: 3,
    only: ['slow disks', 'some slow disks', '20 ms links'],
    async run(cluster) {
      await fill(cluster);
      return { 'idle refill s': await refillSeconds(cluster) };
    },
  },
  'repair-rate-max': {
    nodes: 3,
    only: ['slow disks', '20 ms links'],
    async run(cluster) {
      await fill(cluster);
      let seconds = 0;
      const latencies = await load(cluster, 4, put(cluster), async () => (seconds = await refillSeconds(cluster)));
      return { ...latencyOf(latencies), 'refill s': seconds };
    },
  },
};

export async function measure(value: string, condition: string, seed: number): Promise<Figures> {
  const { nodes, run } = workloads[value];
  return run(await start(nodes, condition, seed));
}
