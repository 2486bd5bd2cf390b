/** What each backup of a series does about the stream. */
import type { RawCluster } from '../cluster.ts';
import { BackupFault } from '../fault.ts';
import { contentOf, type Folder } from '../folder.ts';
import { momentId } from '../manifest.ts';
import { pickBackup } from '../series.ts';
import { StreamFiles, streamName } from './files.ts';
import { locate } from './pick.ts';
import { manifestsIn } from './spans.ts';

/**
 * Whether the cluster was restored from the very end of the stream. It then has all that the series has, and may
 * continue it. After any other restore, its backups would in time displace data that exists nowhere else.
 */
export async function isSuccessor(cluster: RawCluster, series: Folder): Promise<boolean> {
  try {
    const base = await pickBackup(series);
    const { line } = base.manifest;
    if ((await new StreamFiles(series, line).chunks()).length === 0) return false;
    const end = momentId({ line, ...(await locate(series, base)) });
    return (await cluster.backupStatus()).some(({ source }) => source === end);
  } catch (error) {
    if (error instanceof BackupFault) return false;
    throw error;
  }
}

/** Removes the changes from before the oldest backup. */
export async function pruneStream(series: Folder, isRunning: boolean): Promise<void> {
  const lines = new Set((await contentOf(series.folder(streamName))).filter((name) => /^[\da-f]{32}$/.test(name)));
  if (lines.size === 0) return;
  for await (const { line, instant } of manifestsIn(series)) {
    const files = new StreamFiles(series, line);
    if (!lines.delete(line)) continue;
    if (isRunning || (await files.after(instant).next()).done !== true) await files.removeBefore(instant);
    else await series.folder(streamName).remove(line);
    if (lines.size === 0) return;
  }
  for (const line of lines) await series.folder(streamName).remove(line);
}
