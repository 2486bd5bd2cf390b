/**
 * Keeps earlier releases from adding backups to a series with runs. They know neither the stream's lock nor the links,
 * so their retention would remove the backups that the runs need. They refuse a series that has a draft at its top.
 */
import type { Folder } from '../folder.ts';
import { draftName, textOf } from '../manifest.ts';
import { StreamFiles, streamName } from './files.ts';

/** The unknown format keeps them from resuming the draft. */
const guard = textOf({
  format: 0,
  release: '0.5.0',
  note: 'This file keeps earlier releases from pruning the series.',
});

export async function hasPruningGuard(series: Folder): Promise<boolean> {
  return (await (series.stored ?? series).read(draftName))?.equals(guard) === true;
}

/**
 * While the owner's timeline has a stream of 0.4.0, its older processes must still be able to start. Those are
 * continuous backups, which `stopOlderReleases` stops before they prune.
 */
export async function guardAgainstPruning(stored: Folder, line: string): Promise<void> {
  if (await hasPruningGuard(stored)) return;
  if ((await new StreamFiles(stored.folder(streamName).folder(line), line).last()) === null)
    await stored.write(draftName, guard);
}
