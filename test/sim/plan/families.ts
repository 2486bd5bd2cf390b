/** The plan settings for runs about repair. They have tiny segments and few calls, beside damage and outages. */
import { faults } from '../../../node/testing/faults/registry.ts';
import { allOf } from '../../../node/testing/plan/releases.ts';
import { drawSizes, type ClusterShape } from '../../../node/testing/plan/shape.ts';
import type { Random } from '../../../node/testing/world/random.ts';
import type { ClientPlan } from './clients.ts';

export const levelFiveChance = 0.3;
const damage = ['rot-table-key', 'rot-at-collect', 'old-image', 'lost-disk'];
const outages = ['crash', 'crash-in-checkpoint', 'pause', 'isolate', 'bridge', 'long-absence'];
const calls = 40;

/** Two further classes are drawn from all that there are. */
export function drawRepairFaults(random: Random): string[] {
  const twoOf = (names: readonly string[]): string[] => random.shuffled(names).slice(0, 2);
  return ['rot-table', 'exchange', ...twoOf(damage), ...twoOf(outages), ...twoOf([...faults.keys()])];
}

/** A cluster of mixed releases begins at level 5, which has no segments. */
export function withTinySegments(random: Random, shape: ClusterShape): ClusterShape {
  const { releases = allOf('present', shape.nodes) } = shape;
  const nodes = releases.nodes.map((_, i) => (i === 0 || random.chance(0.3) ? 'fifth' : 'present'));
  return {
    ...shape,
    // Only rows that have reached the table can be damaged.
    store: { ...shape.store, checkpointIntervalMs: random.pick([50, 50, 300]) },
    timing: { ...shape.timing, tickIntervalMs: 50, gatherWindowMs: 250 },
    sizes: drawSizes(random.fork('sizes')),
    releases: releases.exchanged.length === 0 ? releases : { ...releases, nodes },
  };
}

export function withSpreadCalls(clients: readonly ClientPlan[], lengthMs: number): ClientPlan[] {
  const operations = Math.ceil(calls / clients.length);
  const pauseMs = Math.ceil(lengthMs / operations);
  return clients.map((client) => ({ ...client, operations, pauseMs, burst: 1, abreast: 1 }));
}
