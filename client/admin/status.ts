/** What every node says of itself. */
import type { ChangeStatus } from '../wire/change-status.ts';
import { fieldsOf } from '../wire/fields.ts';
import { Tag } from '../wire/messages.ts';
import type { Work } from '../wire/work.ts';
import type { Inquiry, Member } from './inquiry.ts';

/** What its program can do, and what it knows of the others. */
export interface NodeLevel {
  /** What the cluster uses. */
  readonly cluster: number;
  /** What this node's program can do. */
  readonly program: number;
  /** Members whose programs can do less, or which it has not met since it was started. */
  readonly heldBackBy: readonly string[];
  /** When the cluster's level rises by itself; null while somebody holds it back, or when there is nothing to rise to. */
  readonly risesInMs: number | null;
}

/** One node's own account of itself, or why there is none. */
export interface NodeStatus extends Member {
  /** Whether this client has its answer. If not, `reason` says why, and there is nothing else. */
  readonly reachable: boolean;
  readonly reason?: string;
  /** Of its program. Nodes of release 0.1.0 tell neither this nor `level`: `upgradeIn` knows what that means. */
  readonly version?: string;
  readonly level?: NodeLevel;
  /** Work of its own that takes long. */
  readonly progress?: readonly Work[];
  /** Its part in changes of members. */
  readonly membership?: ChangeStatus;
  /** What the node tells: see its own description of its status. */
  readonly [detail: string]: unknown;
}

/** Every node's status. */
export const statusInquiry: Inquiry<NodeStatus> = {
  message: (request) => [Tag.status, request],
  answered: (node, answer) => {
    const told: unknown = answer[0] === Tag.statusIs ? fieldsOf(answer).status : {};
    return { ...(typeof told === 'object' ? told : {}), ...node, reachable: true };
  },
  silent: (node, reason) => ({ ...node, reachable: false, reason }),
};
