/** The fields of a node's status that the dashboard reads. Nodes of earlier releases lack some of them. */
import type { NodeStatus } from '../index.ts';
import type { Activity } from '../wire/messages/activity.ts';

export interface NodeReport extends NodeStatus {
  readonly activity?: Activity;
  readonly incarnation?: number;
  readonly uptimeMs?: number;
  readonly founded?: boolean;
  readonly doubtful?: { readonly partitions: number } | null;
  readonly lag?: { readonly partitionsBehind: number; readonly lastAgreementMs: number | null };
  readonly peers?: readonly { readonly id: string; readonly up: boolean }[];
  readonly transactions?: {
    readonly inFlight: number;
    readonly inDoubt: number;
    readonly locks: number;
    readonly blocked: {
      readonly count: number;
      readonly first: readonly { transaction: string; waitsFor: readonly string[]; sinceMs: number }[];
    };
  };
}

/** A node that does not answer the dashboard still serves the cluster if other nodes are connected to it. */
export function isRunning(node: NodeReport, all: readonly NodeReport[]): boolean {
  return node.reachable || all.some(({ peers }) => peers?.some(({ id, up }) => id === node.id && up));
}
