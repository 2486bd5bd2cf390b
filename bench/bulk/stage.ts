/** A cluster of one build of dtp-cluster, filled with keys, on which bulk operations are measured. */
import path from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import type { connect, Database, NodeStatus } from '../../client/index.ts';
import { load, type Release } from '../../test/compat/released.ts';
import { LocalCluster } from '../cluster.ts';
import { Dataset } from '../healing/dataset.ts';
import { DtpSession } from '../targets/dtp.ts';
import { processorMs } from '../usage.ts';
import { timeoutMs, valueBytes, type Cost } from './cost.ts';

export const presentBuild: Release = {
  commit: 'present',
  directory: fileURLToPath(new URL('../../..', import.meta.url)),
};

export const nodeProgramOf = ({ directory }: Release): string => path.join(directory, 'dist', 'node', 'main.js');

interface Status extends NodeStatus {
  readonly founded?: boolean;
  readonly doubtful?: unknown;
  readonly store?: { readonly overlayBytes: number };
}

/** A status costs the nodes a few milliseconds. */
const pollMs = 500;
/**
 * No history is copied, no tombstone is collected in the middle of another measurement, and little idle time passes
 * before the last checkpoint.
 */
export const settings = {
  history: { windowMs: 1_000 },
  timing: { tombstoneCollectionIntervalMs: 86_400_000 },
  store: { checkpointIntervalMs: 2_000 },
};

export class Stage {
  readonly build: Release;
  readonly cluster: LocalCluster;
  /** The build's own client. */
  readonly db: Database;
  readonly dataset: Dataset;

  static async start(build: Release, keys: number, nodeFlags: readonly string[] = []): Promise<Stage> {
    const client = await load<{ connect: typeof connect }>(build, 'client/index.js');
    const cluster = await LocalCluster.start({ program: nodeProgramOf(build), settings, nodeFlags });
    try {
      return new Stage(build, cluster, await client.connect({ nodes: cluster.urls, timeoutMs: 60_000 }), keys);
    } catch (error) {
      await cluster.stop();
      throw error;
    }
  }

  private constructor(build: Release, cluster: LocalCluster, db: Database, keys: number) {
    this.build = build;
    this.cluster = cluster;
    this.db = db;
    this.dataset = new Dataset(new DtpSession(db), keys, valueBytes);
  }

  /**
   * `work` resolves to the number of keys that it handled. The processor time lasts until checkpoints have written its
   * effects, and includes the start of processes and the nodes' idle work.
   */
  async measure(work: () => Promise<number>): Promise<Cost> {
    // The nodes are children of this process, and those that have ended count too.
    const [beforeMs, beganAtMs] = [processorMs(process.pid), performance.now()];
    const keys = await work();
    const seconds = (performance.now() - beganAtMs) / 1_000;
    await this.until(({ store }) => store?.overlayBytes === 0);
    return { keys, seconds, processorMs: processorMs(process.pid) - beforeMs };
  }

  inSync(): Promise<void> {
    return this.until(({ founded, doubtful }) => founded === true && doubtful === null);
  }

  /** Resolves when this holds of all nodes. */
  async until(holds: (node: Status) => boolean): Promise<void> {
    for (const untilMs = performance.now() + timeoutMs; performance.now() < untilMs; await delay(pollMs))
      if ((await this.db.status({ timeoutMs: 5_000 })).every(holds)) return;
    throw new Error(`the nodes did not settle within ${timeoutMs} ms`);
  }

  async stop(): Promise<void> {
    await this.db.close();
    await this.cluster.stop();
  }
}
