/** Runs clusters of each common size under faults, with the current release. */
import { expect, it } from 'vitest';
import { effort } from '../effort.ts';
import { readArguments } from './cli/arguments.ts';
import { costOf } from './covering.ts';
import { drawPlan } from './plan/plan.ts';
import type { Mixture } from '../../node/testing/plan/releases.ts';
import { runSeed } from './run.ts';

const seeds = Array.from({ length: 200 }, (_, i) => i + 1);

/** The cheapest seeds that have three replicas and a fault. */
function runsOn(nodes: number): { seed: number; nodes: number }[] {
  const fitting = seeds
    .map((seed) => drawPlan({ seed, nodes, releases: 'present' }))
    .filter(({ shape, injections }) => shape.replicationFactor === 3 && injections.length > 0)
    .sort((a, b) => costOf(a) - costOf(b));
  return fitting.slice(0, effort('seeds for each size of cluster')).map(({ seed }) => ({ seed: Number(seed), nodes }));
}

// Only the long suite runs these. In CI, the covering seeds of sim.test.ts have the sizes up to seven.
const sizes = [3, 5, 7, 12];

it.each(sizes.flatMap(runsOn))('seed $seed passes on $nodes nodes', async ({ seed, nodes }) => {
  const { plan, failures } = await runSeed({ seed, nodes, releases: 'present' });
  expect([plan.shape.nodes, failures]).toEqual([nodes, []]);
});

it('some seeds generate twelve nodes', () => {
  const largest = (releases: Mixture): number =>
    Math.max(...seeds.map((seed) => drawPlan({ seed, releases }).shape.nodes));
  expect([largest('present'), largest('both')]).toEqual([12, 12]);
});

it('--nodes accepts only valid cluster sizes', () => {
  expect(readArguments(['--nodes', '12'])?.nodes).toBe(12);
  expect(() => readArguments(['--nodes', '0'])).toThrow('from 1 on');
  expect(() => readArguments(['--nodes', '65'])).toThrow('64 at most');
  expect(() => readArguments(['--nodes', '5', '--plan', 'file'])).toThrow('--plan says all');
});
