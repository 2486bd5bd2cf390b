/** The plan settings for runs in which most commits are endorsed. They are small and short, with the usual number of faults. */
import type { ClusterShape } from '../../../node/testing/plan/shape.ts';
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
    // Idle ticks would be much of the cost.
    timing: { ...shape.timing, tickIntervalMs: 30, gatherWindowMs: 150 },
  };
}
