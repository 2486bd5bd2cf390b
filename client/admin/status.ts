/** The status that each node reports. */
import type { OperationOptions } from '../options.ts';
import type { Router } from '../connection/routing.ts';
import type { EncryptionStatus } from '../formats/encryption/options.ts';
import type { Key } from '../keys/keys.ts';
import { nameConflicts, type Conflicts } from '../transaction/conflicts.ts';
import { joinConflicts, type EncodedConflicts } from '../wire/conflict-counts.ts';
import type { AccessStatus } from '../wire/messages/access-messages.ts';
import type { ChangeStatus } from '../wire/messages/change-status.ts';
import type { CompactionStatus } from '../wire/messages/compaction-messages.ts';
import { fieldsOf } from '../wire/messages/fields.ts';
import type { HealingAction, MaintenanceWindow } from '../wire/messages/healing.ts';
import type { UnhealthyMember } from '../wire/messages/health.ts';
import { addNames } from '../wire/messages/fields.ts';
import { Tag } from '../wire/messages/messages.ts';
import type { PortStatus } from '../wire/messages/port-status.ts';
import type { TunedValue } from '../wire/messages/tuning.ts';
import type { Work } from '../wire/messages/work.ts';
import type { NodeHistory } from './history-status.ts';
import { InquiryCall, type Inquiry, type Member } from './inquiry.ts';
import type { NodeLoad, TableStatus } from '../wire/messages/load.ts';

/** A node's feature level, and what it knows of the other nodes' levels. */
export interface NodeLevel {
  /** The feature level that the cluster uses. */
  readonly cluster: number;
  /** The highest feature level that this node supports. */
  readonly program: number;
  /** Members that support a lower level, or that this node has not connected to since it started. */
  readonly heldBackBy: readonly string[];
  /** The time until the cluster's level rises automatically; null if it is held back or already the highest. */
  readonly risesInMs: number | null;
  /** The time since this node last had a client of 0.7.0 or earlier, or 0 if it has one now. Present while that delays the level. */
  readonly olderClientAgoMs?: number;
}

/** The status of one node, or the reason why it is unavailable. */
export interface NodeStatus extends Member {
  /** Whether the node answered this client. If not, `reason` says why and the status fields are absent. */
  readonly reachable: boolean;
  /** Why the node did not answer. */
  readonly reason?: string;
  /** The software version. Nodes of 0.1.0 report neither this nor `level`; `upgradeIn` handles that. */
  readonly version?: string;
  /** The feature levels of the cluster and of this node's software. */
  readonly level?: NodeLevel;
  /** Long-running jobs on this node. */
  readonly progress?: readonly Work[];
  /** Whether the node is overloaded, by what and by whom. Nodes before 0.5.0 do not report it. */
  readonly load?: NodeLoad;
  /** How much the node waits for rows that are not in memory. Nodes before 0.5.0 do not report it. */
  readonly table?: TableStatus;
  /** The values that the node adapts by itself. Nodes before 0.3.0 report none. */
  readonly tuning?: readonly TunedValue[];
  /** Present if the cluster uses logins. */
  readonly access?: AccessStatus;
  /** Present if the node encrypts its data. */
  readonly encryption?: EncryptionStatus;
  /** The approximate size of the node's rows. */
  readonly dataBytes?: number;
  /** The size of the table file, and its compaction. Nodes before 0.4.0 report none. */
  readonly compaction?: CompactionStatus;
  /** The node's state in membership changes. */
  readonly membership?: ChangeStatus;
  /** What the node is healing or waiting to heal. Nodes before 0.4.0 report neither this nor `maintenance`. */
  readonly healing?: readonly HealingAction[];
  /** The members that are in maintenance. */
  readonly maintenance?: readonly MaintenanceWindow[];
  /** The members that give no timely, durable votes to a majority. Nodes before 0.5.0 do not report this. */
  readonly unhealthy?: readonly UnhealthyMember[];
  /** The TLS state and unauthenticated connections. */
  readonly port?: PortStatus;
  /** How far back the node can read, and the state of its clock and watches. */
  readonly history?: NodeHistory | null;
  /** Further status fields reported by the node. */
  readonly [detail: string]: unknown;
}

/** Requests the full status. */
export const statusInquiry: Inquiry<NodeStatus> = {
  message: (request) => [Tag.status, request],
  answered: (node, answer) => {
    const reported: unknown = answer[0] === Tag.statusIs ? fieldsOf(answer).status : {};
    const status: NodeStatus = { ...(typeof reported === 'object' ? reported : {}), ...node, reachable: true };
    const { membership } = status;
    if (!membership) return status;
    return { ...status, membership: { ...membership, isRebalanceCoordinator: membership.isSteward } };
  },
  silent: (node, reason) => ({ ...node, reachable: false, reason }),
};

/** Requests only `epoch` and `membership`. Nodes of 0.1.0 do not support this. */
export const progressInquiry: Inquiry<NodeStatus> = {
  ...statusInquiry,
  message: (request) => [Tag.progressWanted, request],
};

/** Only what backups need. A node of 0.4.0 answers with its whole status. */
export const backupInquiry: Inquiry<NodeStatus> = {
  ...statusInquiry,
  message: (request) => addNames([Tag.status, request], { backup: true }),
};

/** Omits nodes that were removed as dead: the view lists them for a while, but they should not be reported as down. */
export async function statusOfMembers(
  router: Router,
  options: OperationOptions | undefined,
  inquiry = statusInquiry,
): Promise<NodeStatus[]> {
  const nodes = await new InquiryCall(router, options, inquiry).begin();
  const states = newestOf(nodes)?.members;
  return nodes.filter(({ id }) => states?.[id] !== 'dead');
}

/** Returns the membership status from the node with the newest view. */
export function newestOf(nodes: readonly NodeStatus[]): ChangeStatus | undefined {
  return nodes
    .filter(({ membership }) => membership !== undefined)
    .sort((a, b) => Number(b['epoch']) - Number(a['epoch']))[0]?.membership;
}

/** The recent conflicts on all nodes. Nodes before 0.5.0 report none. */
export function conflictsIn(nodes: readonly NodeStatus[], formatKey: (key: Key) => string): Conflicts {
  return nameConflicts(
    joinConflicts(nodes.flatMap(({ conflicts }) => (conflicts as EncodedConflicts | undefined) ?? [])),
    formatKey,
  );
}

type Connection = { readonly id: string; readonly up: boolean };
const peersOf = ({ peers }: NodeStatus): readonly Connection[] => (peers as Connection[] | undefined) ?? [];

/** The nodes that answered. One that is unhealthy, is isolated or has just started knows least about the others. */
export function bestInformedFirst(nodes: readonly NodeStatus[]): NodeStatus[] {
  const reached = (node: NodeStatus): number => peersOf(node).filter(({ up }) => up).length;
  const sick = ({ id, unhealthy = [] }: NodeStatus): number => Number(unhealthy.some(({ node }) => node === id));
  const more = (field: string, a: NodeStatus, b: NodeStatus): number => Number(b[field]) - Number(a[field]);
  return nodes
    .filter(({ reachable }) => reachable)
    .sort((a, b) => more('epoch', a, b) || sick(a) - sick(b) || reached(b) - reached(a) || more('uptimeMs', a, b));
}

/** The members that are connected to the others, but unhealthy. */
export function sickMembers(nodes: readonly NodeStatus[]): UnhealthyMember[] {
  return bestInformedFirst(nodes)[0]?.unhealthy?.filter(({ fault }) => fault !== 'unreachable') ?? [];
}

/** The members that do not answer or are unhealthy, and whose partitions self-healing has moved to the others. */
export function absentEvacuated(nodes: readonly NodeStatus[]): string[] {
  const evacuated = newestOf(nodes)?.evacuated ?? [];
  const unhealthy = bestInformedFirst(nodes)[0]?.unhealthy?.map(({ node }) => node) ?? [];
  return nodes
    .filter(({ id, reachable }) => (!reachable || unhealthy.includes(id)) && evacuated.includes(id))
    .map(({ id }) => id);
}

/** The status as if those members did not exist, because nothing needs to wait for them. */
export function withoutAbsentEvacuated<N extends NodeStatus>(nodes: readonly N[]): N[] {
  const absent = absentEvacuated(nodes);
  const counts = ({ id }: { id: string }): boolean => !absent.includes(id);
  return nodes.filter(counts).map((node) => ({ ...node, peers: peersOf(node).filter(counts) }));
}

export function allNeededAnswer(nodes: readonly NodeStatus[]): boolean {
  return withoutAbsentEvacuated(nodes).every(({ reachable }) => reachable);
}

/** Omits members that are unreachable or unhealthy, and hold no partition any more. It asks no node. */
export function neededMembers(router: Router): Router['members'] {
  const holders = new Set(Array.from({ length: router.view.partitions }, (_, at) => router.groupOf(at)).flat());
  return router.members.filter(
    ({ id, peer }) => router.epoch === 1 || holders.has(id) || peer.session?.isUnhealthy === false,
  );
}
