/**
 * Which folders of a series are backups (docs/formats.md).
 *
 * Where folders cannot be renamed, a backup is written under its final name, and a marker beside it hides it while it
 * is written or removed. Markers count on a disk too, because a series may be copied there at any moment.
 */
import type { Folder } from './folder.ts';
import { manifestName } from './manifest.ts';

export const namePattern = /^\d{6,}-(\d{4}-\d\d-\d\dT\d\d)-(\d\d)-(\d\d)Z$/;
/** The backup counts only if it has a manifest. */
const unfinishedMarker = '.unfinished';
/** The backup does not count, whatever it has. The marker holds the time until which it must stay. */
const removedMarker = '.removed';
/** S3 rejects a request 15 minutes after it was signed, so no upload of a former writer arrives later than this. */
const lateUploadMs = 30 * 60_000;

const marked = (names: readonly string[], marker: string): string[] =>
  names
    .flatMap((name) => (name.endsWith(marker) ? name.slice(0, -marker.length) : []))
    .filter((name) => namePattern.test(name));

const hasManifest = async (series: Folder, name: string): Promise<boolean> =>
  (await series.folder(name).names()).includes(manifestName);

/** Returns the names, oldest first; empty if the folder is not a series. */
export async function namesInSeries(series: Folder): Promise<string[]> {
  const names = await series.names();
  const hidden = new Set(marked(names, removedMarker));
  for (const name of marked(names, unfinishedMarker)) if (!(await hasManifest(series, name))) hidden.add(name);
  const listed = names.filter((name) => namePattern.test(name) && !hidden.has(name));
  return ((await (series.stored ?? series).occupied?.(listed)) ?? listed).sort((a, b) => parseInt(a) - parseInt(b));
}

/** Reads the time from the name, which works even if the manifest is damaged. */
export function timeMsOf(name: string): number {
  return Date.parse(name.replace(namePattern, '$1:$2:$3Z'));
}

/** The number of an abandoned backup is not used again, so two writers never share a folder. */
export async function nextName(series: Folder, time: string, last = 0): Promise<string> {
  const used = (await series.names()).filter((name) => namePattern.test(name.replace(/\.(unfinished|removed)$/, '')));
  const number = used.reduce((most, name) => Math.max(most, parseInt(name)), last) + 1;
  return `${String(number).padStart(6, '0')}-${time.slice(0, 19).replaceAll(':', '-')}Z`;
}

export async function writeMarked<T>(series: Folder, name: string, write: (folder: Folder) => Promise<T>): Promise<T> {
  await (series.stored ?? series).write(name + unfinishedMarker, Buffer.from('\n'));
  const written = await write(series.folder(name));
  await series.remove(name + unfinishedMarker);
  return written;
}

/** On a disk, a backup gets this name before it is removed. */
export const removedName = '.removed';

export async function discard(series: Folder, name: string): Promise<void> {
  if (series.rename === undefined) return removeMarked(series, name);
  await series.rename(name, removedName);
  await series.remove(removedName);
}

async function removeMarked(series: Folder, name: string, markedUntilMs = 0): Promise<void> {
  await (series.stored ?? series).write(name + removedMarker, Buffer.from(String(markedUntilMs)));
  await series.remove(name);
  if (markedUntilMs === 0) await series.remove(name + removedMarker);
}

/** Removes what interrupted writers have left. */
export async function clearMarkers(series: Folder, nowMs: number): Promise<void> {
  const names = await series.names();
  for (const name of marked(names, removedMarker)) {
    if (names.includes(name)) await series.remove(name);
    if (Number(String(await (series.stored ?? series).read(name + removedMarker))) < nowMs)
      await series.remove(name + removedMarker);
  }
  for (const name of marked(names, unfinishedMarker)) {
    if (!(await hasManifest(series, name))) await removeMarked(series, name, nowMs + lateUploadMs);
    await series.remove(name + unfinishedMarker);
  }
}
