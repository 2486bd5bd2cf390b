/** Short runs of the workload `lookups`. In each, one node lags and one clock is ahead, and the seed chooses what else happens. */
import type { Injection } from '../../../node/testing/faults/fault.ts';
import { allOf } from '../../../node/testing/plan/releases.ts';
import { Random } from '../../../node/testing/world/random.ts';
import type { Plan } from '../plan/plan.ts';
import { scenarioPlan } from '../planted/scenarios.ts';
import { runPlan, type Report } from '../run.ts';

export const situations = ['lag', 'five nodes', 'faults', 'move', 'level 5', 'no version'] as const;
const durationMs = 1_000;

function planOf(seed: number): Plan {
  const [random, situation] = [new Random(`lookups ${seed}`), situations[seed % situations.length]];
  const isVersioned = situation !== 'level 5' && situation !== 'no version';
  const plan = scenarioPlan('cachingClients', seed, isVersioned ? 'versioned-lookups' : 'lookups');
  const nodes = ['n1', 'n2', 'n3', ...(situation === 'five nodes' ? ['n4', 'n5'] : [])];
  const [from, to] = random.shuffled(nodes) as [string, string];
  const inject = (fault: string, more: Partial<Injection>): Injection => ({
    ...{ atMs: random.below(durationMs / 2), fault, on: [], against: [], amount: 0.5, moment: '', lastsMs: 200 },
    ...more,
  });
  const injections = [
    ...(situation === 'move' ? [inject('membership', { moment: 'join', atMs: 0 })] : []),
    ...(situation === 'faults' || situation === 'no version'
      ? [inject(random.pick(['crash', 'isolate', 'pause']), { on: [random.pick(nodes)] })]
      : []),
  ];
  const releases = { ...allOf('present', 3), nodes: random.shuffled(['fifth', 'present', 'present'] as const) };
  return {
    ...plan,
    durationMs,
    injections,
    shape: {
      ...plan.shape,
      nodes: nodes.length,
      partitions: 8,
      ...(situation === 'move' && { changes: { spares: 1, operators: 1, replicasMin: 3 } }),
      ...(situation === 'level 5' && { releases }),
    },
    conditions: {
      ...plan.conditions,
      detours: [{ from, to, extraMs: random.pick([5, 20, 60]) }],
      clocks: nodes.map((id) => ({ skewMs: id === from ? random.pick([0, 300]) : 0, driftPpm: 0 })),
    },
    clients: plan.clients.map((client) => ({ ...client, pauseMs: 15, cacheBytes: random.pick([0, 1_000_000]) })),
  };
}

export const runLookups = (seed: number): Promise<Report> => runPlan(planOf(seed), { brief: true });
export const tryLookups = async (seed: number): Promise<readonly string[]> => (await runLookups(seed)).failures;
