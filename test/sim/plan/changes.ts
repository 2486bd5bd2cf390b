/** What a run needs in which operators change the members of the cluster: see faults/membership.ts. */
import type { Random } from '../random.ts';
import type { Plan } from './plan.ts';
import type { ClusterShape } from './shape.ts';

export interface ChangesPlan {
  /** Machines that may join. They are numbered on from the founders. */
  readonly spares: number;
  readonly operators: number;
  /** No operator asks for fewer, so that it is known beforehand how many nodes every group can do without. */
  readonly replicasMin: number;
}

/** Of the runs that draw their faults, and whose nodes are not all of the first release. */
export const changesChance = 0.4;

export function withChanges(random: Random, shape: ClusterShape): ClusterShape {
  const replicasMin = Math.min(shape.replicationFactor, random.pick([1, 3, 3, 3, 5]));
  return {
    ...shape,
    changes: { spares: random.pick([1, 2, 2, 4]), operators: random.pick([1, 1, 2]), replicasMin },
    // A change takes up to 32 steps, one for each partition where they are few.
    partitions: random.chance(0.7) ? Math.min(4, shape.partitions) : shape.partitions,
    // Who leaves stays for half of this, and a run waits for that.
    timing: { ...shape.timing, outcomeRetentionMs: random.pick([1_000, 1_000, 10_000]) },
  };
}

/** Is nothing else to go wrong, with replicas enough to do without any one? Then no call may fail. */
export function hasOnlyChanges({ injections, shape: { changes, releases } }: Plan): boolean {
  const isUpgraded = releases?.nodes.includes('first') === true;
  return changes !== undefined && changes.replicasMin >= 3 && !isUpgraded && injections.every(({ fault }) => fault === 'membership');
}
