/** What an operator should know about the regions of a planned placement. */
import { hasRegions, membersBy } from '../../wire/placement/domains.ts';
import { groupsIn, type Goal } from '../../wire/placement/full-view.ts';

/** Above this multiple of its share by weight, a region's load is not explained by the ring's variance. */
const overloadMin = 1.4;

export function regionRemarks(goal: Goal): string[] {
  if (!hasRegions(goal.members)) return [];
  const groups = groupsIn(goal);
  const weightOf = (members: Goal['members']): number => members.reduce((sum, { weight }) => sum + weight, 0);
  const replicasPerWeight = (groups.length * goal.replicationFactor) / weightOf(goal.members);
  const remarks: string[] = [];
  const critical: string[] = [];
  for (const [region, members] of membersBy(goal.members, (member) => member.region)) {
    const ids = members.map(({ id }) => id);
    const name = region === undefined ? 'the unnamed region' : `region ${region}`;
    const held = groups.map((group) => group.filter((id) => ids.includes(id)).length);
    const load = held.reduce((sum, count) => sum + count, 0) / (replicasPerWeight * weightOf(members));
    if (region === undefined) remarks.push(`The members without a region form one unnamed region: ${ids.join(', ')}.`);
    if (load >= overloadMin) remarks.push(`The nodes of ${name} will hold ${load.toFixed(1)} times their share.`);
    if (held.some((count) => 2 * count >= goal.replicationFactor)) critical.push(name);
  }
  if (critical.length === 0) return remarks;
  const why = 'each region must hold less than half of a key’s replicas, which takes at least three regions';
  return [...remarks, `The cluster will not survive the loss of ${critical.join(' or ')}: ${why}.`];
}
