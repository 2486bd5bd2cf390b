/** A simulated cluster with the default settings, in which traffic is counted. It has no monitor, which would take most of the time. */
import { Database } from '../../../client/database.ts';
import { settingsOf } from '../../../client/options.ts';
import { Router } from '../../../client/connection/routing.ts';
import { checkConfig, type Config } from '../../../node/config.ts';
import { Node } from '../../../node/node.ts';
import { nodeIds, urlOf } from '../../../node/testing/plan/shape.ts';
import type { Random } from '../../../node/testing/world/random.ts';
import { World, type WorldOptions } from '../../../node/testing/world/world.ts';
import { TrafficTally } from './tally.ts';

/**
 * Simulated work takes no time, so on a fast network the calls would swamp the background traffic. These delays model
 * busy processors: with them, a put takes about as long as on three real nodes with 256 callers.
 */
const busyMachines: Omit<WorldOptions, 'traceLength'> = {
  seed: 'traffic',
  network: { latency: { baseMs: 0.5, jitterMs: 1, tailChance: 0, tailMs: 0 }, turnMs: 1 },
  disk: { flush: { baseMs: 2, jitterMs: 1, tailChance: 0, tailMs: 0 } },
};
/**
 * Node starts are spread evenly over this time, so that even a short count includes a fair share of their periodic
 * traffic.
 */
const startsMs = 3_000;
/** Time for the traffic caused by the bootstrap or an earlier load to end. */
const calmMs = 5_000;
/** Enough keys to make conflicts rare. */
const keys = 10_000_000;

export const calls = {
  put: (db: Database, random: Random) => db.set(['value', random.below(keys)], 1),
  transfer: (db: Database, random: Random) => {
    const [from, to] = [
      ['payer', random.below(keys)],
      ['payee', random.below(keys)],
    ];
    return db.transaction(async (tx) => {
      const [source = 0, target = 0] = await tx.getMany<number | undefined>([from, to]);
      tx.set(from, source - 1);
      tx.set(to, target + 1);
    });
  },
} as const;
export type CallName = keyof typeof calls;

export class CountedCluster {
  readonly world: World;
  readonly nodes = new Map<string, Node>();
  readonly clients: Database[] = [];
  #config!: Config;

  private constructor(machines: typeof busyMachines) {
    this.world = new World({ traceLength: 50, ...machines });
  }

  static async start(
    nodes: number,
    clients: number,
    machines = busyMachines,
    journalSegmentBytes = 1_024 * 1_024,
  ): Promise<CountedCluster> {
    const cluster = new CountedCluster(machines);
    const { world } = cluster;
    await cluster.#found(nodeIds(nodes), journalSegmentBytes);
    for (let i = 1; i <= clients; i++) {
      const runtime = world.addHost(`client${i}`, { usesPromises: true }).boot();
      cluster.clients.push(
        new Database(await world.settle(Router.open(settingsOf({ nodes: [urlOf('n1')] }), runtime))),
      );
    }
    return cluster;
  }

  async #found(ids: readonly string[], journalSegmentBytes: number): Promise<void> {
    const nodes = ids.map((id) => ({ id, url: urlOf(id) }));
    const checked = checkConfig({ cluster: 'counted', replicationFactor: Math.min(3, ids.length), nodes });
    if ('faults' in checked) throw new Error(JSON.stringify(checked.faults));
    // Both are preallocated, and here all nodes share one process.
    this.#config = {
      ...checked.config,
      store: { ...checked.config.store, journalSegmentBytes, headCacheEntries: 1_000 },
    };
    this.world.onExit = ({ name }, { reason }) => {
      throw new Error(`${name} has ended: ${reason}`);
    };
    // Each node connects to those that sort after it, so those start first.
    for (const id of [...ids].sort().reverse()) {
      this.world.addHost(id);
      this.#start(id);
      await this.world.runFor(startsMs / ids.length);
    }
    await this.world.runFor(1_000);
  }

  #start(id: string): void {
    this.world.host(id).start((runtime) => {
      const node = new Node(runtime, this.#config, id);
      // A node that learns that it has lost its data restarts.
      node.onLost = () => runtime.process.crash();
      node.start((error) => (error === undefined ? this.nodes.set(id, node) : runtime.fatal(error.message, {})));
    });
  }

  /** Restarts a node with an empty disk, and resolves when it is in sync again. */
  async refill(id: string): Promise<void> {
    const { world, nodes } = this;
    world.onExit = () => this.#start(id);
    nodes.delete(id);
    world.host(id).crash();
    world.host(id).disk.wipe();
    const isInSync = (status = nodes.get(id)?.status): boolean => status?.founded === true && status.doubtful === null;
    while (!isInSync()) await world.runFor(20);
  }

  /** Runs callers in a closed loop. Counts traffic for `forMs` of virtual time, after a warm-up of half that. */
  async count(call: CallName, callers: number, forMs: number): Promise<TrafficTally> {
    const { world, nodes, clients } = this;
    const random = world.random.fork(call);
    const tally = new TrafficTally();
    let phase: 'warming' | 'counting' | 'over' = 'warming';
    await world.runFor(calmMs);
    const work = Promise.all(
      Array.from({ length: callers }, async (_, caller) => {
        while (phase !== 'over') {
          await calls[call](clients[caller % clients.length] as Database, random);
          if (phase === 'counting') tally.calls++;
        }
      }),
    );
    await world.runFor(forMs / 2);
    phase = 'counting';
    world.network.onReceived = (host, from, frame) => void (nodes.has(host) && tally.add(frame, nodes.has(from)));
    await world.runFor(forMs);
    phase = 'over';
    world.network.onReceived = null;
    await world.settle(work);
    return tally;
  }
}
