/** The fields of a node's status that the diagnosis and the dashboard read. Nodes of earlier releases lack some of them. */
import type { NodeStatus } from '../admin/status.ts';
import type { Activity } from '../wire/messages/activity.ts';
import type { BackupStatus } from '../wire/messages/survey.ts';
import type { SlowPart } from '../wire/transport/delay-report.ts';

export interface NodeReport extends NodeStatus {
  readonly activity?: Activity;
  readonly incarnation?: number;
  readonly uptimeMs?: number;
  readonly founded?: boolean;
  readonly doubtful?: { readonly partitions: number } | null;
  /** How many of the out-of-sync partitions a move has just brought here. */
  readonly arriving?: number;
  readonly lag?: {
    readonly partitionsBehind: number;
    readonly lastAgreementMs: number | null;
    readonly sameVersionDiffers?: number;
  };
  readonly disk?: { readonly freeBytes?: number | undefined; readonly damagedRows?: number };
  readonly slow?: readonly SlowPart[];
  /** The connected peers from which this node gets no timely, durable votes. */
  readonly untimely?: readonly string[];
  /** The recent share of time in which its process did not run, if that has lasted for some seconds. */
  readonly stalledShare?: number;
  readonly clients?: number;
  readonly clientsMax?: number;
  readonly audit?: { readonly error: string | null; readonly tamperedFiles?: number };
  readonly backup?: BackupStatus;
  readonly schemas?: {
    readonly migrations: readonly { space: string; version: number; phase: string; rows: number }[];
  };
  readonly peers?: readonly {
    readonly id: string;
    readonly up: boolean;
    readonly verdict?: { readonly state: string; readonly reason: string | null };
  }[];
  readonly transactions?: {
    readonly inFlight: number;
    readonly inDoubt: number;
    /** For how long some transaction has been in doubt without a break. */
    readonly inDoubtForMs?: number;
    readonly locks: number;
    readonly blocked: {
      readonly count: number;
      readonly first: readonly { transaction: string; waitsFor: readonly string[]; sinceMs: number }[];
    };
  };
}

/** A node that does not answer this client still serves the cluster if other nodes are connected to it. */
export function isRunning(node: NodeReport, all: readonly NodeReport[]): boolean {
  return node.reachable || all.some(({ peers }) => peers?.some(({ id, up }) => id === node.id && up));
}
