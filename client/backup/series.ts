/**
 * A backup series: one directory of full and incremental backups, named by sequence number and time.
 *
 * On a disk, a backup gets its name only when it is complete, and is renamed before it is removed. On S3, markers take
 * the place of both steps. Entries with other names are never touched.
 */
import { wallMsOf } from '../wire/instants.ts';
import type { Version } from '../wire/messages/transaction.ts';
import { Backup, checkOrigin } from './backup.ts';
import type { RawCluster } from './cluster.ts';
import { BackupFault, damaged } from './fault.ts';
import type { Folder } from './folder.ts';
import { draftName, manifestName, readManifest, type Manifest } from './manifest.ts';
import {
  clearMarkers,
  namePattern,
  namesInSeries,
  nextName,
  removeMarked,
  timeMsOf,
  writeMarked,
} from './series-names.ts';
import { takeBackup, type TakeOptions } from './take.ts';

export { namesInSeries, timeMsOf };

export const unfinishedName = 'unfinished';
const removedName = '.removed';
const chainLengthDefault = 24;

/**
 * Picks the newest backup at or before `at`, from a series or from a backup's chain. A damaged backup is an error,
 * never skipped.
 */
export async function pickBackup(folder: Folder, at: Version | Date = Infinity): Promise<Backup> {
  const atMs = typeof at === 'number' ? wallMsOf(at) : at.getTime();
  // The version of a backup is ahead of its time if a clock was fast.
  const isOldEnough = ({ instant, time }: Manifest): boolean =>
    typeof at === 'number' ? instant <= at : Date.parse(time) <= atMs;
  const names = await namesInSeries(folder);
  const chain = names.length === 0 ? (await Backup.open(folder)).chain : [];
  for (const name of names.filter((each) => timeMsOf(each) <= atMs).reverse()) {
    const manifest = await readManifest(folder.folder(name));
    if (manifest === null) throw damaged(`${folder.folder(name).path}/${manifestName} is missing`);
    if (isOldEnough(manifest)) return Backup.open(folder.folder(name));
  }
  const found = chain.findLast(({ manifest }) => isOldEnough(manifest));
  if (found !== undefined) return found;
  const oldest = chain[0]?.manifest ?? (await intactManifest(folder.folder(names[0] as string)));
  const hint = typeof at === 'number' ? ' A number means a version, not a Unix time.' : '';
  throw new BackupFault(
    'absent',
    `${folder.path} has no backup that old. Its oldest is ${oldest ? `of ${oldest.time}` : 'damaged'}.${hint}`,
  );
}

/** Opens the base for an incremental backup outside a series. */
export async function openBase(folder: Folder): Promise<Backup> {
  const backup = await pickBackup(folder);
  // Resolve links: one such as "latest" will point elsewhere later.
  const lasting = (await backup.folder.target()) ?? backup.folder;
  if (!namePattern.test(lasting.folder('..').pathTo(lasting)))
    return new Backup(lasting, backup.manifest, backup.chain.at(-2) ?? null);
  throw new BackupFault(
    'refused',
    `${backup.folder.path} belongs to a series, which will eventually remove it. Add to that series with ` +
      '--keep, not --since.',
  );
}

export interface SeriesOptions extends Omit<TakeOptions, 'since' | 'at'> {
  /** Keep this many of the newest backups, and those they depend on. By default all are kept. */
  readonly keep?: number | undefined;
  readonly fullEvery?: number | undefined;
  /** If it returns false, the next backup is a full one. */
  readonly mayBuildOn?: (base: Backup) => boolean;
  /** Whether a restored cluster may continue the series. */
  readonly isSuccessor?: (cluster: RawCluster, series: Folder) => Promise<boolean>;
}

export async function extendSeries(
  cluster: RawCluster,
  folder: Folder,
  options: SeriesOptions,
): Promise<{ backup: Backup; removed: string[] }> {
  const { keep = Infinity, fullEvery = Math.min(keep, chainLengthDefault), onNote } = options;
  const working = folder.folder(unfinishedName);
  const renames = folder.rename !== undefined;
  const whole = renames ? await intactManifest(working) : null;
  if (whole !== null) await admit(folder, whole);
  const isTakenOver = await checkSeries(cluster, folder, options.isSuccessor);
  const nowMs = async (): Promise<number> => cluster.wallMsAt((await cluster.origin()).at);
  if (renames) await folder.remove(removedName);
  if (renames && (await working.names()).some((name) => isTakenOver || name === manifestName))
    await discard(folder, unfinishedName);
  await clearMarkers(folder, nowMs);
  const isFull =
    isTakenOver ||
    (await namesInSeries(folder)).length === 0 ||
    (renames && (await intactManifest(working, draftName))?.since === null);
  const take = (since?: Backup): Promise<Backup> =>
    renames ? takeBackup(cluster, working, { ...options, since }) : takeInPlace(cluster, folder, { ...options, since });
  let taken: Backup;
  try {
    const last = isFull ? undefined : await pickBackup(folder);
    const hasFormat = last?.manifest.format === (options.format ?? last?.manifest.format);
    const since =
      last && last.chain.length < fullEvery && hasFormat && options.mayBuildOn?.(last) !== false ? last : undefined;
    await since?.checkAsBase();
    taken = await take(since);
  } catch (error) {
    if (!isDamage(error)) throw error;
    onNote?.(`This will be a full backup, because ${error.message}`);
    taken = await take();
  }
  const backup = renames ? await Backup.open(await admit(folder, taken.manifest)) : taken;
  return { backup, removed: await prune(folder, keep) };
}

/** The name has the time of the snapshot, so that is taken first. */
function takeInPlace(cluster: RawCluster, series: Folder, options: TakeOptions): Promise<Backup> {
  return cluster.during({ isBackup: true }, async ({ at }) => {
    const name = await nextName(series, new Date(cluster.wallMsAt(at)).toISOString());
    return writeMarked(series, name, (folder) => takeBackup(cluster, folder, { ...options, at }));
  });
}

/**
 * Checks that the series belongs to this cluster. Otherwise backups of an empty replacement cluster would rotate out
 * the ones that are needed. Resolves to true for a successor that has no backup in it yet.
 */
export async function checkSeries(
  cluster: RawCluster,
  folder: Folder,
  isSuccessor?: SeriesOptions['isSuccessor'],
): Promise<boolean> {
  if ((await folder.names()).some((name) => name === manifestName || name === draftName)) {
    throw new BackupFault('refused', `${folder.path} holds a single backup. Specify another directory for a series.`);
  }
  for (const name of (await namesInSeries(folder)).reverse()) {
    const manifest = await intactManifest(folder.folder(name));
    if (manifest === null) continue;
    const here = await cluster.origin();
    if (manifest.line !== here.line && (await isSuccessor?.(cluster, folder)) === true) return true;
    const advice = 'Start a new series in another directory. If this database has lost its data, restore it first.';
    checkOrigin(folder.folder(name), manifest, here, advice);
    break;
  }
  return false;
}

async function admit(folder: Folder, { time }: Manifest): Promise<Folder> {
  const name = await nextName(folder, time);
  await folder.rename?.(unfinishedName, name);
  return folder.folder(name);
}

async function prune(folder: Folder, keep: number): Promise<string[]> {
  const names = await namesInSeries(folder);
  let first = Math.max(0, names.length - keep);
  while (first > 0 && (await intactManifest(folder.folder(names[first] as string)))?.since !== null) first--;
  // Remove the newest first, so that no backup outlives its base.
  const surplus = names.slice(0, first).reverse();
  for (const name of surplus) await discard(folder, name);
  return surplus;
}

async function discard(folder: Folder, name: string): Promise<void> {
  if (folder.rename === undefined) return removeMarked(folder, name);
  await folder.rename(name, removedName);
  await folder.remove(removedName);
}

/** Resolves to null if the manifest is missing or damaged. */
export function intactManifest(folder: Folder, name = manifestName): Promise<Manifest | null> {
  return readManifest(folder, name).catch((error: Error) => (isDamage(error) ? null : Promise.reject(error)));
}

function isDamage(error: unknown): error is BackupFault {
  return error instanceof BackupFault && error.kind === 'damaged';
}
