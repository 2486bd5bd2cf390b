/** Restores a missing replica while a client uses half of the cluster's capacity. */
import { latency, SimulatedCluster } from '../../../bench/runner/simulated.ts';
import type { Database } from '../../../client/index.ts';
import { nodeIds } from '../../../node/testing/plan/shape.ts';
import { limitResources, type ResourceLimits } from '../../../node/testing/world/limits.ts';

export interface Setting {
  readonly seed: number;
  readonly limits: ResourceLimits;
  readonly valueBytes: number;
}

export interface Loss {
  /** Of three nodes, the last returns with an empty disk. Of four, it stays away, and the others restore its replicas. */
  readonly of: 'disk' | 'node';
  readonly shape: 'family' | 'plain';
  readonly rows: number;
}

export interface Phase {
  readonly perSecond: number;
  readonly ms: number;
  readonly p99Ms: number;
  readonly failures: readonly string[];
}

const capacityCallers = 32;
const calmCalls = 1_500;
const rowsPerTransaction = 100;

class Run {
  readonly cluster: SimulatedCluster;
  readonly #setting: Setting;
  #db!: Database;

  constructor(setting: Setting, nodes: number) {
    this.#setting = setting;
    this.cluster = new SimulatedCluster(nodeIds(nodes), {
      seed: `refill ${setting.seed}`,
      network: { latency: latency(0.25) },
      disk: { flush: latency(1) },
      settings: { partitions: 16, history: { windowMs: 1_000 }, healing: { replaceAfterMs: 0 } },
      // Without checkpoints in each phase, the disks would seem to have several times their capacity.
      store: { checkpointIntervalMs: 2_000, overlayBytesMax: 4 * 2 ** 20 },
    });
    const { world } = this.cluster;
    world.trace.record = () => {};
    world.onExit = ({ name }, { kind, reason }) => {
      if (kind !== 'crashed') throw new Error(`${name} has ended: ${reason}`);
    };
  }

  async begin<T>(work: (db: Database) => Promise<T>): Promise<T> {
    const { cluster } = this;
    await cluster.start(2_000);
    this.#db = await cluster.world.settle(cluster.connect('client', { timeoutMs: 3_000, cacheBytes: 0 }));
    return cluster.run(() => work(this.#db));
  }

  limit(): void {
    const { world, ids } = this.cluster;
    limitResources(world, ids, ids, this.#setting.limits);
  }

  async fill({ shape, rows }: Loss): Promise<void> {
    for (let first = 0; first < rows; first += rowsPerTransaction) {
      await this.#db.transaction((tx) => {
        for (let n = first; n < first + rowsPerTransaction; n++)
          tx.set([shape === 'family' ? ['row'] : 'row', n], 'x'.repeat(this.#setting.valueBytes));
      });
    }
    await this.cluster.driver.sleep(5_000);
  }

  /** Resolves to the rate of callers that never pause. */
  async saturate(): Promise<number> {
    const { world } = this.cluster;
    const beganMs = world.nowMs;
    let calls = 0;
    const call = async (): Promise<void> => {
      while (calls++ < calmCalls) await this.#write({ timeoutMs: 60_000 });
    };
    await Promise.all(Array.from({ length: capacityCallers }, call));
    return (1_000 * calmCalls) / (world.nowMs - beganMs);
  }

  /** Starts calls at random times until the work ends. */
  async offer(perSecond: number, work: Promise<unknown>): Promise<Phase> {
    const { world, driver } = this.cluster;
    const failures: string[] = [];
    const call = async (): Promise<number> => {
      const calledMs = world.nowMs;
      await this.#write().catch((error: Error) => failures.push(error.message));
      return world.nowMs - calledMs;
    };
    const beganMs = world.nowMs;
    const calls: Promise<number>[] = [];
    let isOver = false;
    const ended = work.finally(() => (isOver = true));
    for (; !isOver; await driver.sleep(world.random.exponential(1_000 / perSecond))) calls.push(call());
    const ms = world.nowMs - beganMs;
    await ended;
    const times = Float64Array.from(await Promise.all(calls)).sort();
    return { perSecond, ms, p99Ms: times[Math.floor(0.99 * times.length)] as number, failures };
  }

  #write(options = {}): Promise<unknown> {
    const key = ['busy', this.cluster.world.random.below(1e9)];
    return this.#db.set(key, 'y'.repeat(this.#setting.valueBytes), options);
  }
}

/** Three sound nodes at half their capacity. Three is also what remains after either loss. */
export function measureCalm(setting: Setting): Promise<Phase> {
  const run = new Run(setting, 3);
  const { driver } = run.cluster;
  return run.begin(async () => {
    run.limit();
    await run.saturate();
    const perSecond = (await run.saturate()) / 2;
    await driver.sleep(10_000);
    return run.offer(perSecond, driver.sleep(Math.max(4_000, (1_000 * calmCalls) / perSecond)));
  });
}

export function measureRestoring(setting: Setting, loss: Loss, perSecond: number): Promise<Phase> {
  const run = new Run(setting, loss.of === 'disk' ? 3 : 4);
  const { world, driver, ids } = run.cluster;
  const lost = ids.at(-1) as string;
  const evacuate = async (db: Database): Promise<void> => {
    await db.changeMembers(await db.planChange({ dead: [lost] }));
    await db.waitForChange();
  };
  return run.begin(async (db) => {
    await run.fill(loss);
    run.limit();
    world.host(lost).crash();
    await driver.sleep(2_000);
    return run.offer(perSecond, loss.of === 'disk' ? refill(run.cluster, lost) : evacuate(db));
  });
}

/** Gives a node that is down an empty disk, and resolves when it is in sync. */
export async function refill(cluster: SimulatedCluster, id: string): Promise<void> {
  const { world, driver, nodes } = cluster;
  const isInSync = (): boolean => {
    const status = nodes.get(id)?.status;
    return status?.['founded'] === true && status['doubtful'] === null;
  };
  nodes.delete(id);
  world.host(id).disk.wipe();
  for (const untilMs = world.nowMs + 120_000; !isInSync(); await driver.sleep(50)) {
    if (world.nowMs > untilMs) throw new Error(`${id} is not in sync after two minutes`);
    // The node ends once, when it learns that it has lost its data.
    if (world.host(id).process === null) cluster.startNode(id);
  }
}
