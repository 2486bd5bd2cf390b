/** The plan settings for runs in which most commits are endorsed. They are small and short, with the usual number of faults. */
import type { ClusterShape } from '../../../node/testing/plan/shape.ts';
import type { Distance } from '../../../node/testing/world/geography.ts';
import type { Random } from '../../../node/testing/world/random.ts';

/** The share of the usual duration, clients and operations. */
export const endorsedScale = 0.5;

export function withEndorsements(random: Random, shape: ClusterShape, nodes = random.pick([3, 3, 3, 4])): ClusterShape {
  return {
    ...shape,
    nodes,
    replicationFactor: Math.min(3, nodes),
    partitions: Math.min(4, shape.partitions),
    // The other runs choose by vote times, and so switch between the paths.
    alwaysEndorses: random.chance(0.8),
    // Idle ticks and heartbeats would be much of the cost.
    timing: { ...shape.timing, heartbeatIntervalMs: random.pick([100, 300]), tickIntervalMs: 30, gatherWindowMs: 150 },
  };
}

/** At equal distances the third replica often votes before the partner, and the commit becomes a slow one. */
export function drawUnequalDistances(random: Random, nodes: readonly string[]): Distance[] {
  const order = random.shuffled(nodes);
  const site = (nth: number): string[] => order.filter((_, i) => i % 3 === nth % 3);
  const stepMs = random.pick([3, 10]);
  return [0, 1, 2].map((i) => [site(i), site(i + 1), 1 + i * stepMs]);
}
