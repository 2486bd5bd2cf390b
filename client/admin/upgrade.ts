/**
 * The state of an upgrade: the feature level that each node supports, and the one that the cluster uses. The cluster's
 * level rises automatically once all nodes have supported a higher one for a day, without older clients. Until then a rollback is possible.
 */
import { NodeCall } from './node-call.ts';
import type { NodeStatus } from './status.ts';
import type { OperationOptions } from '../options.ts';
import type { Router } from '../connection/routing.ts';
import { fieldsOf } from '../wire/messages/fields.ts';
import { Tag, type StatusIs } from '../wire/messages/messages.ts';
import { firstRelease } from '../wire/release.ts';

export interface NodeRelease {
  /** The node's ID. */
  readonly id: string;
  /** The software version; null if the node does not answer. */
  readonly version: string | null;
  /** The highest feature level that the node supports; null if the node does not answer. */
  readonly level: number | null;
}

export interface Upgrade {
  /** The version and level of each node. */
  readonly nodes: readonly NodeRelease[];
  /** The feature level that the cluster uses; null if no node answers. */
  readonly level: number | null;
  /** The highest level that any node supports. The upgrade is finished when the cluster uses it. */
  readonly levelMax: number | null;
  /**
   * Nodes that keep the level from rising: they support a lower one, or other nodes have not connected to them since
   * starting.
   */
  readonly heldBackBy: readonly string[];
  /** Nodes that have had a client of 0.7.0 or earlier within the last day. That delays only the automatic rise. */
  readonly olderClientsAt: readonly string[];
  /** The least time until the level rises automatically; null if it is held back or already the highest. */
  readonly risesInMs: number | null;
}

/** Derives the state of an upgrade from the nodes' status: `upgradeIn(await db.status())`. */
export function upgradeIn(nodes: readonly NodeStatus[]): Upgrade {
  const releases = nodes.map(releaseOf);
  const levels = releases.flatMap(({ level }) => level ?? []);
  if (levels.length === 0)
    return { nodes: releases, level: null, levelMax: null, heldBackBy: [], olderClientsAt: [], risesInMs: null };
  const levelMax = Math.max(...levels);
  const level = Math.max(firstRelease.level, ...nodes.map((node) => node.level?.cluster ?? 0));
  const { heldBackBy = [], risesInMs = null } = (level < levelMax && nearestTo(levelMax, nodes)?.level) || {};
  const waiting = level < levelMax ? nodes.filter((node) => node.level?.olderClientAgoMs !== undefined) : [];
  return { nodes: releases, level, levelMax, heldBackBy, olderClientsAt: waiting.map(({ id }) => id), risesInMs };
}

function releaseOf({ id, reachable, version, level }: NodeStatus): NodeRelease {
  if (!reachable) return { id, version: null, level: null };
  return { id, version: version ?? firstRelease.version, level: level?.program ?? firstRelease.level };
}

/**
 * Of the nodes that support `levelMax`, returns the one closest to raising the level: the one held back by the fewest.
 */
function nearestTo(levelMax: number, nodes: readonly NodeStatus[]): NodeStatus | undefined {
  const missedBy = ({ level }: NodeStatus): number => level?.heldBackBy.length ?? 0;
  const waitOf = ({ level }: NodeStatus): number => level?.risesInMs ?? Number.MAX_VALUE;
  const able = nodes.filter(({ level }) => level?.program === levelMax);
  return able.sort((a, b) => missedBy(a) - missedBy(b) || waitOf(a) - waitOf(b))[0];
}

/** Raises the level now, unless it is held back. Resolves to the resulting state. */
export async function finishUpgrade(
  router: Router,
  nodes: readonly NodeStatus[],
  options: OperationOptions | undefined,
): Promise<Upgrade> {
  const before = upgradeIn(nodes);
  const { level, levelMax, heldBackBy } = before;
  if (levelMax === null || level === levelMax || heldBackBy.length > 0) return before;
  const { id } = nearestTo(levelMax, nodes) as NodeStatus;
  const answer = await new NodeCall<StatusIs>(
    router,
    options,
    id,
    (request) => [Tag.raiseLevel, request],
    Tag.statusIs,
    'raise the level of the cluster',
  ).begin();
  const reported = fieldsOf(answer).status as Partial<NodeStatus>;
  return upgradeIn(nodes.map((node) => (node.id === id ? { ...node, ...reported } : node)));
}
