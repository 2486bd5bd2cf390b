/** What an operator can do for a better placement. The cluster does none of it unasked. */
import { newestOf } from '../admin/status.ts';
import { adviceToWaiting, describeWait, fitsChain } from '../wire/placement/circle.ts';
import type { NodeReport } from './node-report.ts';
import type { ReplicaGroups } from './replicas.ts';

/** With fewer groups for each member, the gain is not worth moving most partitions. */
const groupsPerMemberMin = 2;

export function placementAdvice(nodes: readonly NodeReport[], groups: ReplicaGroups): string[] {
  const { view } = groups;
  const { members, placement = view.replicas === undefined ? 'ring' : 'chain' } = view;
  const { moves, evacuated = [], members: changing = {} } = newestOf(nodes) ?? {};
  if (moves !== null) return [];
  const settled = members.filter(({ id }) => !evacuated.includes(id) && changing[id] === undefined);
  if (placement === 'chain') {
    const idle = settled.filter(({ id }) => groups.shareOf(id) === 0);
    const waits = idle.flatMap((member) => describeWait(member, members));
    return waits.length === 0 ? [] : [...waits, adviceToWaiting];
  }
  const { count } = groups;
  if (settled.length < members.length || count < groupsPerMemberMin * members.length || !fitsChain(view)) return [];
  return [
    `A chain would have ${members.length} replica groups instead of ${count}, so that writes share more messages and ` +
      'flushes. To see what would move: dtp change --placement chain --dry-run',
  ];
}
