/** The simulations that `npm run seeds` runs, by subject. */
import { spawnSync } from 'node:child_process';
import { Life } from '../backup-life/life.ts';
import { useVirtualTime } from '../backup-life/machine.ts';
import { useNoSettings } from '../backup-life/process.ts';
import { tryLookups, tryMarkedLookups, tryTenantLookups } from '../lookups/runs.ts';
import { drawPlan } from '../plan/plan.ts';
import { tryDecidingBank } from '../planted/deciding-bank.ts';
import { tryJointBank } from '../planted/joint-bank.ts';
import { runRestored } from '../restored/consumers.ts';
import { runPlan } from '../run.ts';
import { liveThroughSchemaChanges } from '../schemas/life.ts';
import { runEndings } from '../workflows/endings.ts';
import { runKeys } from '../workflows/keys.ts';
import { runRestoredShop, runShop } from '../workflows/workload.ts';

/** Rejects if the seed fails. */
export type Simulation = (seed: number) => Promise<unknown>;

function withoutFailures(run: (seed: number) => Promise<readonly string[]>): Simulation {
  return async (seed) => {
    const failures = await run(seed);
    if (failures.length > 0) throw new Error(failures.join('\n'));
  };
}

/** `npm run sim -- --seed` draws the same plan, and can trace and shrink it. */
const cluster = (workload?: string): Simulation =>
  withoutFailures(async (seed) => (await runPlan(drawPlan({ seed: String(seed), workload }))).failures);

async function lifeOfSeries(seed: number): Promise<void> {
  const undos = [useVirtualTime(), useNoSettings()];
  try {
    await new Life(seed).run();
  } finally {
    for (const undo of undos) undo();
  }
}

/** Runs test files that take their seeds or inputs from test/effort.ts. */
function tests(files: readonly string[]): Simulation {
  return async (seed) => {
    const env = { ...process.env, DTP_CLUSTER_FIRST_SEED: String(seed) };
    const { status, stdout, stderr } = spawnSync('npm', ['test', '--', ...files, '--maxWorkers=1'], {
      env,
      encoding: 'utf8',
      maxBuffer: Infinity,
    });
    if (status !== 0) throw new Error(stdout + stderr);
  };
}

export const seededTests = {
  backups: ['test/sim/backups.test.ts', 'test/sim/stream.test.ts'],
  store: ['test/unit/store/model.test.ts', 'test/unit/store/segments.test.ts'],
  commits: [
    'test/unit/anti-entropy/exchange.test.ts',
    'test/unit/anti-entropy/passed.test.ts',
    'test/unit/commit/clock.test.ts',
    'test/unit/commit/coordinator/key-queue.test.ts',
    'test/unit/commit/replica/ledger.test.ts',
    'test/unit/commit/replica/locks.test.ts',
    'test/unit/commit/schedules.test.ts',
  ],
  formats: [
    'test/unit/backup/interchange.test.ts',
    'test/unit/client/keys.test.ts',
    'test/unit/encryption/cipher.test.ts',
    'test/unit/wire/codec.test.ts',
    'test/unit/wire/values.test.ts',
  ],
};

export const subjects: Record<string, Record<string, Simulation>> = {
  cluster: { faults: cluster() },
  backups: { series: lifeOfSeries, restores: tests(seededTests.backups) },
  workflows: {
    shop: runShop,
    endings: runEndings,
    keys: runKeys,
    sagas: cluster('sagas'),
    'restored-shop': runRestoredShop,
    'restored-sagas': (seed) => runRestored('sagas', seed),
    'restored-queues': (seed) => runRestored('queues', seed),
  },
  properties: {
    store: tests(seededTests.store),
    commits: tests(seededTests.commits),
    formats: tests(seededTests.formats),
  },
  schemas: {
    spaces: (seed) => liveThroughSchemaChanges(seed),
    tenants: (seed) => liveThroughSchemaChanges(seed, true),
  },
  joins: { joint: withoutFailures(tryJointBank), deciding: withoutFailures(tryDecidingBank) },
  lookups: {
    spaces: withoutFailures(tryLookups),
    tenants: withoutFailures(tryTenantLookups),
    marks: withoutFailures(tryMarkedLookups),
  },
};
