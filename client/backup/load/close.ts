/** Keeps an empty cluster closed from the start of a restore, so that no application mistakes it for its data. */
import { openMark, type LoadingMark } from '../../formats/blocks/loading-mark.ts';
import type { RawCluster } from '../cluster.ts';
import { writeMark, type KnownMark } from './marks.ts';
import { inspectNodes } from './node-reports.ts';

/** The phase of a bulk load, and the timeline ID, which a closed cluster does not reveal to a read. */
export async function loadStateOf(cluster: RawCluster): Promise<{ phase: LoadingMark['phase']; line: string }> {
  const nodes = await cluster.briefStatus();
  const [loading] = nodes.flatMap((node) => (node['loading'] as Pick<LoadingMark, 'phase'> | null | undefined) ?? []);
  return { phase: loading?.phase ?? 'open', line: nodes[0]?.['line'] as string };
}

async function markOf(cluster: RawCluster): Promise<KnownMark | undefined> {
  if (!(await cluster.hasBlocks())) return undefined;
  return (await inspectNodes(cluster.calls)).toSorted((a, b) => b.markVersion - a.markVersion)[0];
}

/** Does nothing to a cluster that has keys. A bulk load goes on from here. */
export async function closeIfEmpty(cluster: RawCluster): Promise<void> {
  const known = await markOf(cluster);
  if (known?.mark.phase !== 'open' || known.mark.restoring !== undefined) return;
  const emptyAt = await cluster.emptyAt();
  if (emptyAt === null) return;
  await cluster.drawLine();
  await writeMark(cluster.calls, known.markVersion, { phase: 'closing', emptyAt });
}

/** Opens a cluster that has not received a row, because there is nothing to restore. */
export async function reopen(cluster: RawCluster): Promise<void> {
  if ((await loadStateOf(cluster)).phase !== 'closing') return;
  const known = await markOf(cluster);
  if (known?.mark.phase === 'closing') await writeMark(cluster.calls, known.markVersion, openMark(0, false));
}
