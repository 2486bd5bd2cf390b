/** The plan settings for runs in which the cluster replaces absent members. See faults/absences.ts. */
import { absentMachine, machineLosses } from '../../../node/testing/faults/absences.ts';
import { grayFailures } from '../../../node/testing/faults/sickness.ts';
import type { ClusterShape } from '../../../node/testing/plan/shape.ts';
import type { Random } from '../../../node/testing/world/random.ts';

/** The probability among runs whose faults, releases and size are chosen at random. */
export const selfHealingChance = 0.25;

export const absenceFaults: readonly string[] = [absentMachine, ...machineLosses, ...grayFailures].map(
  ({ name }) => name,
);

/** Two evacuations and a return fit. */
export const durationWithHealingMs = { least: 3_000, most: 6_000 } as const;

export function withSelfHealing(random: Random, shape: ClusterShape, nodes: number | undefined): ClusterShape {
  const replicas = random.pick([3, 3, 3, 3, 4, 5]);
  return {
    ...shape,
    nodes: nodes ?? replicas + random.pick([1, 2, 2]),
    replicationFactor: Math.min(replicas, nodes ?? replicas),
    partitions: random.pick([2, 4, 4, 8]),
    // Shorter than a configuration allows, so that ordinary crashes and partitions cause evacuations too.
    healing: {
      ...shape.healing,
      replaceAfterMs: random.pick([100, 300, 1_000]),
      replaceZoneAfterMs: 3_000,
      probationMsMax: 16_000,
    },
    timing: {
      ...shape.timing,
      // Idle ticks would be most of the cost of these long runs.
      tickIntervalMs: 30,
      gatherWindowMs: 150,
      // Clean-up waits for half of this time.
      outcomeRetentionMs: random.pick([1_000, 1_000, 1_000, 10_000]),
    },
  };
}
