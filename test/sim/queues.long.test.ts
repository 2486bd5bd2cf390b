/** The workloads of queues, sagas and the outbox, on seeds that together have every class of faults. */
import { describe, expect, it } from 'vitest';
import { faults } from '../../node/testing/faults/registry.ts';
import { costOf } from './covering.ts';
import { drawPlan, type Plan } from './plan/plan.ts';
import { runPlan } from './run.ts';
import { layerWorkloads } from './workloads/registry.ts';

/** Greedy set cover: each plan adds the most classes for its cost. */
function coveringPlans(workload: string) {
  const candidates = Array.from({ length: 300 }, (_, i) => drawPlan({ seed: i + 1, workload }));
  const missing = new Set(candidates.flatMap(({ injections }) => injections.map(({ fault }) => fault)));
  const covered = [...missing];
  const gainOf = (plan: Plan) =>
    new Set(plan.injections.map(({ fault }) => fault).filter((fault) => missing.has(fault))).size / costOf(plan);
  const plans: Plan[] = [];
  while (missing.size > 0) {
    const [best] = candidates.sort((a, b) => gainOf(b) - gainOf(a));
    plans.push(best);
    for (const { fault } of best.injections) missing.delete(fault);
  }
  return { plans, covered };
}

describe.each(Object.keys(layerWorkloads))('the workload %s', (workload) => {
  const { plans, covered } = coveringPlans(workload);

  it('meets every class of faults, except those of mixed releases', () => {
    // A bulk load needs an empty cluster, which the writes of a burst would fill.
    const absent = ['exchange', 'exchange-killed', ...(workload === 'loads' ? ['burst'] : [])];
    expect([...faults.keys()].filter((fault) => !covered.includes(fault))).toEqual(absent);
  });

  it.each(plans)('holds with seed $seed', async (plan) => {
    const { failures, observations } = await runPlan(plan);
    expect(failures).toEqual([]);
    expect(observations).toBeGreaterThan(0);
  });
});
