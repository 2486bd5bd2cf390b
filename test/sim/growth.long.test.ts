/** A single node grows into a cluster and shrinks back, under load and faults. */
import { expect, it } from 'vitest';
import { drawGrowth, growthSteps } from './plan/growth.ts';
import { runPlan } from './run.ts';

const workloads = ['bank', 'append', 'watches', 'expiry', 'ledger', 'phantoms'];

it.each([
  'crash-between-effects crash-at-move',
  'crash-after-answer unheard-answer late-question',
  'slow-disk crash crash-in-checkpoint',
  'failing-flush full-disk hanging-disk',
  'partition reset clock-jump pause',
])('with %s', async (faults) => {
  const steps: unknown[] = [];
  for (const workload of workloads) {
    const seed = `${faults} ${workload}`;
    const { failures, injected } = await runPlan(drawGrowth({ seed, workload, faults: faults.split(' ') }));
    expect({ seed, failures }).toEqual({ seed, failures: [] });
    steps.push(injected['membership']);
  }
  expect(steps).toContain(growthSteps);
});
