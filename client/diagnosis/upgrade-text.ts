/** Formats the state of an upgrade. */
import type { Upgrade } from '../admin/upgrade.ts';
import { duration } from '../text/duration.ts';

/** Returns no lines if no upgrade is in progress. */
export function describeUpgrade(upgrade: Upgrade): string[] {
  const { level, levelMax, nodes, heldBackBy, olderClientsAt, risesInMs } = upgrade;
  if (level === null || level === levelMax) return [];
  const begun = `The cluster is at level ${level}, and could be at level ${levelMax}`;
  if (heldBackBy.length > 0)
    return [`${begun}; it is held back by ${heldBackBy.map((id) => whyOf(id, upgrade)).join('; ')}`];
  if (olderClientsAt.length > 0) {
    const earliest = risesInMs === null ? '' : `, and rises in ${duration(risesInMs)} at the earliest`;
    return [
      `${begun}; it is held back by clients of 0.7.0 or earlier, seen by ${olderClientsAt.join(', ')}${earliest}`,
    ];
  }
  const unknown = nodes.length > 1 ? 'once all members are connected' : 'later';
  const when = risesInMs === null ? unknown : `in ${duration(risesInMs)}`;
  return [`${begun}: the level rises automatically ${when}, and until then you can roll back`];
}

function whyOf(id: string, { nodes, levelMax }: Upgrade): string {
  const { version = null, level = null } = nodes.find((node) => node.id === id) ?? {};
  if (level === null) return `${id}, which does not answer`;
  return level < (levelMax ?? 0) ? `${id}, which runs ${version}` : `${id}, which is not connected to all other nodes`;
}
