/** Formats the state of an upgrade. */
import type { Upgrade } from '../admin/upgrade.ts';
import { duration } from '../text/duration.ts';

/** Returns no lines if no upgrade is in progress. */
export function describeUpgrade(upgrade: Upgrade): string[] {
  const { level, levelMax, heldBackBy, risesInMs } = upgrade;
  if (level === null || level === levelMax) return [];
  const begun = `The cluster is at level ${level}, and could be at level ${levelMax}`;
  if (heldBackBy.length > 0)
    return [`${begun}; it is held back by ${heldBackBy.map((id) => whyOf(id, upgrade)).join('; ')}`];
  const when = risesInMs === null ? 'soon' : `in ${duration(risesInMs)}`;
  return [`${begun}: the level rises automatically ${when}, and until then you can roll back`];
}

function whyOf(id: string, { nodes, levelMax }: Upgrade): string {
  const { version = null, level = null } = nodes.find((node) => node.id === id) ?? {};
  if (level === null) return `${id}, which does not answer`;
  return level < (levelMax ?? 0) ? `${id}, which runs ${version}` : `${id}, which is not connected to all other nodes`;
}
