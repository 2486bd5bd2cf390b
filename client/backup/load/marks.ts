/** Reads and writes the loading mark, and decides whether the nodes' reports allow the next phase. */
import { neededMembers } from '../../admin/status.ts';
import type { Router } from '../../connection/routing.ts';
import { encodeMark, type LoadingMark } from '../../formats/blocks/loading-mark.ts';
import { DtpError } from '../../wire/errors.ts';
import { fieldsOf } from '../../wire/messages/fields.ts';
import { Tag } from '../../wire/messages/messages.ts';
import type { Version } from '../../wire/messages/transaction.ts';
import type { NodeCalls } from '../node-calls.ts';
import type { NodeReport } from './node-reports.ts';

export interface KnownMark {
  readonly markVersion: Version;
  readonly mark: LoadingMark;
}

/** Resolves to null if the mark has changed since `seen`, or if the outcome is not known. */
export async function writeMark(calls: NodeCalls, seen: Version, mark: LoadingMark): Promise<KnownMark | null> {
  const { router } = calls;
  const needed = neededMembers(router).map(({ id }) => id);
  const live = router.liveNodes(0, '').filter(({ id }) => needed.includes(id));
  const node = live[router.environment.randomUint32() % live.length];
  if (node === undefined) return null;
  const answer = await calls.ask(
    node.id,
    (request) => [Tag.setLoadMark, request, seen, encodeMark(mark)],
    Tag.committed,
  );
  return answer instanceof DtpError ? null : { markVersion: fieldsOf(answer).version, mark };
}

/** Whether every partition has enough replicas that have this mark and view, are in sync, and match the digests. */
export function isConfirmed(
  router: Router,
  reports: readonly NodeReport[],
  markVersion: Version,
  quorum: 'all' | 'majority',
): boolean {
  const matching = new Map<string, ReadonlySet<number>>();
  for (const report of reports) {
    if (report.epoch !== router.epoch || report.markVersion !== markVersion) continue;
    const partitions = new Set(report.partitions);
    for (const leaf of report.differing) partitions.delete(Math.floor(leaf / report.leavesPerPartition));
    matching.set(report.node, partitions);
  }
  if (quorum === 'all' && neededMembers(router).some(({ id }) => !matching.has(id))) return false;
  for (let partition = 0; partition < router.view.partitions; partition++) {
    const group = router.groupOf(partition);
    const count = group.filter((node) => matching.get(node)?.has(partition) === true).length;
    if (quorum === 'all' ? count < group.length : 2 * count <= group.length) return false;
  }
  return true;
}
