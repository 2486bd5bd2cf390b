/** Builds a cluster in virtual time. It has default settings, and none of the simulator's slow monitors. */
import { connect, type ConnectOptions, type Database } from '../../client/index.ts';
import { checkConfig, type ClusterConfig } from '../../node/config.ts';
import { Node } from '../../node/node.ts';
import { Driver } from '../../node/testing/api/driver.ts';
import { urlOf } from '../../node/testing/plan/shape.ts';
import type { Latency } from '../../node/testing/world/latency.ts';
import { World, type WorldOptions } from '../../node/testing/world/world.ts';

export type Code = Readonly<{ Node: typeof Node; checkConfig: typeof checkConfig; connect: typeof connect }>;
export const presentCode: Code = { Node, checkConfig, connect };

export const latency = (baseMs: number, jitterMs = baseMs): Latency => ({ baseMs, jitterMs, tailChance: 0, tailMs: 0 });

interface Setup extends WorldOptions {
  /** Sections of the configuration. */
  readonly settings?: object;
  readonly store?: Partial<ClusterConfig['store']>;
}

export class SimulatedCluster {
  readonly world: World;
  readonly driver: Driver;
  /** The nodes that have started. */
  readonly nodes = new Map<string, Node>();
  readonly ids: readonly string[];
  readonly #setup: Setup;

  /** By default, the machines are in one site and have quick disks. */
  constructor(ids: readonly string[], setup: Setup) {
    [this.ids, this.#setup] = [ids, setup];
    const machines = { network: { latency: latency(0.1) }, disk: { flush: latency(0.5) } };
    this.world = new World({ stepsMax: 1e9, traceLength: 50, turnsPerMacrotask: 100, ...machines, ...setup });
    this.driver = new Driver(this.world.scheduler);
    this.world.onExit = ({ name }, { kind, reason }) => {
      if (kind !== 'stopped') throw new Error(`${name} has ended: ${reason}`);
    };
  }

  async start(settleMs: number, codeOf?: (id: string) => Code): Promise<void> {
    for (const id of this.ids) this.startNode(this.world.addHost(id).name, codeOf?.(id));
    await this.world.runFor(settleMs);
  }

  startNode(id: string, code = presentCode): void {
    const nodes = this.ids.map((member) => ({ id: member, url: urlOf(member) }));
    const checked = code.checkConfig({ cluster: 'overload', nodes, ...this.#setup.settings });
    if ('faults' in checked) throw new Error(JSON.stringify(checked.faults));
    // Both are preallocated, and here all nodes share one process.
    const small = { journalSegmentBytes: 2 ** 20, headCacheEntries: 10_000 };
    const config = { ...checked.config, store: { ...checked.config.store, ...small, ...this.#setup.store } };
    this.world.host(id).start((runtime) => {
      const node = new code.Node(runtime, config, id);
      node.onLost = () => runtime.process.crash();
      node.onRestart = () => this.restartNode(id, 0, code);
      node.start((error) => (error ? runtime.fatal(error.message) : this.nodes.set(id, node)));
    });
  }

  /** Stops a node cleanly, and starts it `downMs` after it has ended. Until it is ready, `nodes` lacks it. */
  restartNode(id: string, downMs: number, code = presentCode): void {
    const { world } = this;
    const node = this.nodes.get(id);
    const { process } = world.host(id);
    if (node === undefined || process === null) throw new Error(`${id} does not run`);
    this.nodes.delete(id);
    const stopped = (): void => {
      world.after(downMs, () => this.startNode(id, code));
      process.end({ kind: 'stopped', reason: 'it restarts' });
    };
    world.scheduler.after(0, process, () => node.stop(stopped));
  }

  /** Starts a client on a host of its own. Pass the result to `world.settle`. */
  connect(host: string, options: ConnectOptions = {}, open = connect): Promise<Database> {
    const environment = this.world.addHost(host, { usesPromises: true }).boot();
    return open({ nodes: this.ids.map(urlOf), ...options, environment } as ConnectOptions);
  }

  run<T>(work: () => Promise<T>, limitMs = 3_600_000): Promise<T> {
    return this.world.settle(this.driver.begin(work), limitMs);
  }
}
