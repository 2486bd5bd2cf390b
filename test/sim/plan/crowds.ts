/** Further clients, whose transactions touch no key of the workload and are begun many at once: see workloads/crowds.ts. */
import type { CommitProtocolName } from '../../../client/wire/messages/protocols.ts';
import type { Random } from '../../../node/testing/world/random.ts';
import { wilful, type Routing } from '../../../node/testing/wilful.ts';

export interface CrowdPlan {
  /** From 1; its host is crowd1, crowd2, ... and its choices are drawn from a stream of that name. */
  readonly number: number;
  /** How many are begun at once. */
  readonly size: number;
  /** Between two crowds, in the mean. */
  readonly pauseMs: number;
  /** What all of them commit by: those of different protocols don't travel together. */
  readonly protocol: CommitProtocolName;
  /** How it chooses coordinators. */
  readonly routing: Routing;
}

export function crowdName(number: number): string {
  return `crowd${number}`;
}

/** Two mostly go to different coordinators, so that they meet at the replicas; and one that reads here and commits there knows more than its coordinator, or less. */
export function drawCrowds(random: Random, hasGroups: boolean, slowness: number, protocols: readonly CommitProtocolName[]): CrowdPlan[] {
  // With several replica groups, more runs have a crowd, because little else forms batches across groups.
  const count = random.pick(hasGroups ? [0, 0, 1, 1, 1, 1, 1, 2] : [0, 0, 1, 2]);
  return Array.from({ length: count }, (_, i) => ({
    number: i + 1, size: random.pick([4, 8, 16]), pauseMs: Math.ceil(random.pick([20, 50]) * slowness), protocol: random.pick(protocols), routing: random.pick(['led', ...wilful]),
  }));
}
