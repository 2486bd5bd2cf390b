/** An operator of a simulated cluster with two spare machines. Their nodes start as soon as they are admitted. */
import { ChangeRun, type ChangeOptions } from '../../../client/cli/cluster/change-run.ts';
import type { Terminal } from '../../../client/cli/output/terminal.ts';
import type { Database, ChangeRequest } from '../../../client/index.ts';
import { SimCluster } from '../../../node/testing/cluster.ts';
import { goodDay } from '../../../node/testing/plan/conditions.ts';
import type { ClusterShape } from '../../../node/testing/plan/shape.ts';
import { Random } from '../../../node/testing/world/random.ts';
import { TestCluster } from '../../../node/testing/api/cluster.ts';
import { Driver } from '../../../node/testing/api/driver.ts';
import { World } from '../../../node/testing/world/world.ts';

export interface Desk {
  readonly db: Database;
  readonly cluster: TestCluster;
  readonly sleep: (ms: number) => Promise<void>;
  /** Runs a change as a command with `--yes` does. */
  readonly run: (
    request: ChangeRequest,
    options?: ChangeOptions,
  ) => Promise<{ readonly code: number; readonly text: string }>;
}

const store = { journalSegmentBytes: 256 * 1_024, journalBlockBytesMax: 64 * 1_024, headCacheEntries: 1_000 };
const sizes = {
  digestDepth: 1,
  leavesPerQuestion: 64,
  rowsPerQuestion: 64,
  rowsPerAnswer: 64,
  keysPerQuestion: 64,
  partsPerBatch: 8,
};

export function terminalInto(lines: string[]): Terminal {
  const add = (line: unknown): void => void lines.push(String(line));
  return {
    out: add,
    raw: add,
    note: add,
    paint: (_style, text) => text,
    colors: false,
    passing: () => {},
    passingColumns: undefined,
  };
}

interface Shape extends Partial<ClusterShape> {
  readonly nodes: number;
  /** An initial member that is never started. */
  readonly missing?: string;
}

export async function operate({ missing, ...shape }: Shape, work: (desk: Desk) => Promise<void>): Promise<void> {
  const world = new World({
    seed: 'operator',
    stepsMax: 2_000_000,
    traceLength: 100,
    network: goodDay.network,
    disk: goodDay.disk,
  });
  const changes = { spares: 2, operators: 0, replicasMin: 1 };
  const timing = { outcomeRetentionMs: 10_000 };
  const sim = new SimCluster(
    world,
    { replicationFactor: 3, partitions: 16, timing, store, sizes, changes, ...shape },
    goodDay,
  );
  const driver = new Driver(world.scheduler);
  const cluster = new TestCluster(sim, driver, new Random('operator'));
  for (const id of sim.ids) if (id !== missing) sim.start(id);
  let isOver = false;
  const done = driver.begin(async () => {
    await driver.sleep(1_000);
    const db = await cluster.connect();
    for (let i = 0; i < 40 && missing === undefined; i++) await db.set(['k', i], i);
    const run: Desk['run'] = async (request, options) => {
      const lines: string[] = [];
      const code = await new ChangeRun(db, request, { yes: true, ...options }, terminalInto(lines)).run(
        await db.status(),
      );
      return { code, text: lines.join('\n') };
    };
    await work({ db, cluster, run, sleep: (ms) => driver.sleep(ms) });
  });
  void Promise.allSettled([done]).then(() => (isOver = true));
  await world.run({ until: () => isOver || sim.failures.length > 0, untilMs: 120_000 });
  if (!isOver || sim.failures.length > 0) throw new Error(sim.failures.join('; ') || 'the operator came to no end');
  return done;
}
