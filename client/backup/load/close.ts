/** Keeps an empty cluster closed from the start of a restore, so that no application mistakes it for its data. */
import { levelOfClosedRestores, openMark, type LoadingMark } from '../../formats/blocks/loading-mark.ts';
import { DtpError } from '../../wire/errors.ts';
import type { RawCluster, RawSnapshot } from '../cluster.ts';
import { reconcile } from '../restore/reconcile.ts';
import { allKeys, type Pair } from '../rows.ts';
import { pollIntervalMs } from './fill-replicas.ts';
import { writeMark, type KnownMark } from './marks.ts';
import { inspectNodes } from './node-reports.ts';

/** The phase of a bulk load, and the timeline ID, which a closed cluster does not reveal to a read. */
export async function loadStateOf(cluster: RawCluster): Promise<{ phase: LoadingMark['phase']; line: string }> {
  const nodes = await cluster.briefStatus();
  const [loading] = nodes.flatMap((node) => (node['loading'] as Pick<LoadingMark, 'phase'> | null | undefined) ?? []);
  return { phase: loading?.phase ?? 'open', line: nodes[0]?.['line'] as string };
}

/** Undefined if the cluster cannot be closed. It needs the admin right. */
export async function markOf(cluster: RawCluster): Promise<KnownMark | undefined> {
  if (!(await cluster.hasBlocks())) return undefined;
  return (await inspectNodes(cluster.calls)).toSorted((a, b) => b.markVersion - a.markVersion)[0];
}

/** Resolves when the mark is no longer `known`, whoever has replaced it. */
async function replaceMark(cluster: RawCluster, known: KnownMark, mark: LoadingMark): Promise<void> {
  const { calls } = cluster;
  for (const untilMs = calls.router.nowMs() + calls.timeoutMs; calls.router.nowMs() < untilMs;) {
    if ((await writeMark(calls, known.markVersion, mark)) !== null) return;
    if (((await markOf(cluster))?.markVersion ?? 0) > known.markVersion) return;
    await calls.pause(pollIntervalMs);
  }
  throw new DtpError('unavailable', 'Too few nodes answered to read or write the loading mark.');
}

/** Does nothing to a cluster that has keys, or whose mark has changed since `seen`. A bulk load goes on from here. */
export async function closeIfEmpty(cluster: RawCluster, seen?: KnownMark): Promise<void> {
  const known = seen ?? (await markOf(cluster));
  if (known?.mark.phase !== 'open') return;
  if (known.mark.isDiscarding === true) return deleteAndClose(cluster, known);
  if (known.mark.restoring !== undefined) return;
  const closing = await closingMark(cluster).catch(async (error: unknown) => {
    // Another process has closed the cluster, which then refuses reads.
    if ((await markOf(cluster))?.markVersion === known.markVersion) throw error;
    return null;
  });
  if (closing !== null) await replaceMark(cluster, known, closing);
}

/** Null if the cluster has keys. */
async function closingMark(cluster: RawCluster): Promise<LoadingMark | null> {
  const { line } = await cluster.origin();
  const emptyAt = await cluster.emptyAt();
  return emptyAt === null ? null : { phase: 'closing', emptyAt, line };
}

/** Opens a cluster that has not received a row, because there is nothing to restore. */
export async function reopen(cluster: RawCluster): Promise<void> {
  if ((await loadStateOf(cluster)).phase !== 'closing') return;
  const known = await markOf(cluster);
  if (known?.mark.phase === 'closing') await replaceMark(cluster, known, openMark(0, false));
}

/** With several replicas, a loaded row that only one of them has would escape the deletion. */
export async function canDiscard(cluster: RawCluster): Promise<boolean> {
  return cluster.calls.router.members.length === 1 && (await cluster.hasLevel(levelOfClosedRestores));
}

/** Deletes the rows of an unfinished restore, which no application has seen. The cluster stays closed throughout. */
export async function discardLoad(cluster: RawCluster, known: KnownMark): Promise<void> {
  const { mark } = known;
  const restoring = mark.phase === 'loading' ? mark.time : mark.phase === 'open' ? mark.restoring : undefined;
  if (mark.phase === 'closing' || typeof restoring !== 'string') return;
  await replaceMark(cluster, known, { phase: 'open', version: mark.version, restoring, isDiscarding: true });
  await closeIfEmpty(cluster);
}

async function deleteAndClose(outer: RawCluster, known: KnownMark): Promise<void> {
  const cluster = outer.forRestore();
  await cluster.during({ isUrgent: true }, async (now) => {
    // Otherwise another process has done this, and the snapshot may have the rows of its restore.
    if ((await markOf(cluster))?.markVersion !== known.markVersion) return;
    await reconcile(cluster, asExtra(now), { now: now.at, repairs: ['extra'] });
  });
  const closing = await closingMark(cluster);
  if (closing !== null) await replaceMark(cluster, known, closing);
}

async function* asExtra(snapshot: RawSnapshot): AsyncGenerator<Pair[]> {
  for await (const batch of snapshot.rows(allKeys, { keysOnly: true })) yield batch.map((row) => [undefined, row]);
}
