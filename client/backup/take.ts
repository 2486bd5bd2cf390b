/**
 * Takes a backup: the difference between a snapshot of the cluster and the base backup, if there is one.
 *
 * The draft manifest is updated after each file. An interrupted backup resumes from there if its snapshot is still
 * readable.
 */
import { momentOf } from '../ranges/instant.ts';
import { DtpError } from '../wire/errors.ts';
import { presentRelease } from '../wire/release.ts';
import type { Version } from '../wire/messages/transaction.ts';
import { Backup, checkOrigin, isRowFile } from './backup.ts';
import type { RawSnapshot, RawCluster } from './cluster.ts';
import { copyKeys } from './restore/copy-keys.ts';
import { hasBegunDraft, recordDraft } from './drafts.ts';
import { accessRefusal, BackupFault } from './fault.ts';
import { contentOf, inParallel, type Folder } from './folder.ts';
import { checkBlockFiles } from './format2/block-files.ts';
import { copyLeaves } from './format2/copy-leaves.ts';
import { SnapshotBlocks } from './format2/snapshot-blocks.ts';
import {
  accessName,
  draftName,
  manifestName,
  readManifest,
  writeManifest,
  type BackupFormat,
  type CopyOptions,
  type Manifest,
} from './manifest.ts';
import { unfinishedRestore } from './restore/by-transactions.ts';
import { noSums } from './rows.ts';
import { readSealed, readSegments, writeSealed } from './segments.ts';
import { withUploads } from './uploads.ts';
import { RowIndex } from './format2/row-index.ts';
import { namePattern } from './series-names.ts';
import type { TargetOptions } from './target.ts';

export type AccessOptions = Pick<TargetOptions, 'withoutAccess' | 'onAccess'>;

export interface TakeOptions extends CopyOptions, AccessOptions {
  readonly since?: Backup | undefined;
  readonly at?: Version | Date | undefined;
  /** Defaults to the base's format, or else to the newest that the cluster supports. */
  readonly format?: BackupFormat | undefined;
  readonly labels?: Pick<Manifest, 'run' | 'storeMs' | 'settings' | 'isOfPast'>;
  /** Lets only this database resume the backup, at the cost of a write. */
  readonly recordsDraft?: boolean;
  /** Receives notices for the operator that are not errors. */
  readonly onNote?: (note: string) => void;
}

const snapshotGone = 'its snapshot is no longer in the cluster’s history';
const isHistoryGone = (error: unknown): boolean => error instanceof DtpError && error.code === 'history-gone';

export function notEmpty({ path }: Folder, what = 'is not empty'): BackupFault {
  return new BackupFault(
    'refused',
    (option) =>
      `${path} ${what}, and nothing is overwritten. Specify a new directory, or use ${option('keep')} for a series.`,
    'not-empty',
  );
}

export async function takeBackup(cluster: RawCluster, folder: Folder, options: TakeOptions = {}): Promise<Backup> {
  const names = await contentOf(folder);
  if (names.includes(manifestName)) throw notEmpty(folder, 'already holds a backup');
  if (names.length > 0 && !names.includes(draftName)) throw notEmpty(folder);
  const resumed = names.length > 0 ? await resume(cluster, folder, options) : null;
  if (resumed !== null) {
    try {
      return await complete(cluster, folder, options, resumed);
    } catch (error) {
      // The history that has grown since the interruption may exceed what the nodes have room for.
      if (!isHistoryGone(error)) throw error;
      startOver(folder, options, snapshotGone);
    }
  }
  return complete(cluster, folder, options, { instant: await cluster.hold({ at: options.at, isBackup: true }) });
}

/** Copies the snapshot and releases it. Without a draft, it starts from the beginning. */
async function complete(
  cluster: RawCluster,
  folder: Folder,
  options: TakeOptions,
  { instant, draft: unfinished }: { instant: RawSnapshot; draft?: Manifest },
): Promise<Backup> {
  try {
    const draft = unfinished ?? (await begin(cluster, instant, folder, options));
    const { id } = draft;
    const { since } = options;
    // Only a series has a lock, and one chain that goes on.
    const series = folder.folder('..');
    const cache = namePattern.test(series.pathTo(folder)) ? await series.cache?.() : null;
    const manifest = await withUploads(folder, (files) =>
      draft.format === 1
        ? copyKeys(instant, { folder: files, id }, draft, since, options)
        : copyLeaves(
            new SnapshotBlocks(cluster.calls, instant),
            { folder: files, id },
            draft,
            since?.chain ?? [],
            options,
            cache ? new RowIndex(cache, options.onNote) : null,
          ),
    );
    await writeManifest(folder, manifest);
    await folder.remove(draftName);
    return new Backup(folder, manifest, since ?? null);
  } finally {
    instant.release();
  }
}

function startOver(folder: Folder, { onNote }: TakeOptions, why: string): null {
  onNote?.(`The unfinished backup in ${folder.path} starts over: ${why}.`);
  return null;
}

/** Resolves to null if the backup must start over. */
async function resume(
  cluster: RawCluster,
  folder: Folder,
  options: TakeOptions,
): Promise<{ instant: RawSnapshot; draft: Manifest } | null> {
  const { since, at, format, onNote } = options;
  let instant: RawSnapshot | undefined;
  try {
    const draft = (await readManifest(folder, draftName)) as Manifest;
    checkOrigin(folder, draft, await cluster.origin(), 'Specify a new directory.');
    if (draft.since?.id !== since?.id || momentOf('at', at ?? draft.instant).at !== draft.instant)
      return startOver(folder, options, 'it was started with another base or time');
    if (draft.isRecorded === true && !(await hasBegunDraft(cluster, draft.line, draft.id)))
      return startOver(folder, options, 'it may have been started by a copy of this database');
    if ((format ?? draft.format) !== draft.format)
      return startOver(folder, options, 'it was started in another format');
    if (draft.access === (options.withoutAccess === true ? 'included' : 'not-allowed'))
      return startOver(folder, options, `it was started ${draft.access === 'included' ? 'with' : 'without'} the users`);
    instant = await cluster.hold({ at: draft.instant, line: draft.line, isBackup: true });
    // Verify the existing files: the interruption may have damaged them.
    const place = { folder, id: draft.id };
    if (draft.access === 'included') await readSealed(place, accessName);
    const { files, values, deletions } = draft.written;
    if (draft.format === 2) await checkBlockFiles(place, files);
    else for await (const batch of readSegments(place, files)) void batch;
    const done = draft.format === 2 ? values + deletions : draft.sums.keys;
    onNote?.(`The unfinished backup of ${draft.time} resumes after ${done} keys.`);
    return { instant, draft };
  } catch (error) {
    instant?.release();
    if (error instanceof BackupFault && error.kind === 'damaged')
      return startOver(folder, options, 'one of its files is damaged or missing');
    if (isHistoryGone(error)) return startOver(folder, options, snapshotGone);
    throw error;
  }
}

async function begin(
  cluster: RawCluster,
  instant: RawSnapshot,
  folder: Folder,
  options: TakeOptions,
): Promise<Manifest> {
  const { since } = options;
  const origin = { cluster: cluster.name, line: instant.line };
  if (since !== undefined) checkOrigin(since.folder, since.manifest, origin, 'Take a full backup.');
  if ((await unfinishedRestore(instant)) !== null) {
    throw new BackupFault(
      'refused',
      `cluster "${cluster.name}" is only partly restored. Let the restore finish first.`,
    );
  }
  const access = await accessToStore(cluster, options);
  const format = await formatFor(cluster, options);
  const id = cluster.newId();
  const draft: Manifest = {
    format,
    release: presentRelease.version,
    level: await cluster.level(),
    id,
    ...options.labels,
    ...(options.recordsDraft === true && { isRecorded: await recordDraft(cluster, instant.line, id) }),
    ...origin,
    instant: instant.at,
    time: new Date(cluster.wallMsAt(instant.at)).toISOString(),
    since: since === undefined ? null : { id: since.id, path: folder.pathTo(since.folder) },
    // Format 2 adds only the changes to the base's sums.
    sums: format === 2 && since !== undefined ? { ...since.manifest.sums } : noSums(),
    written: { values: 0, deletions: 0, files: 0, bytes: 0 },
    access: typeof access === 'string' ? access : 'included',
    ...(format === 1 ? { next: '' } : { layout: await new SnapshotBlocks(cluster.calls, instant).layout(), next: 0 }),
  };
  const leftOver = (await folder.names()).filter((name) => isRowFile(name) || name === accessName);
  await inParallel(leftOver, (name) => folder.remove(name));
  await writeManifest(folder, draft);
  if (typeof access !== 'string') await writeSealed({ folder, id: draft.id }, accessName, access);
  return draft;
}

/** The users and roles, or why the backup has none. Rejects if it would lack them unasked. */
export async function accessToStore(
  cluster: RawCluster,
  options: AccessOptions,
): Promise<Uint8Array | 'none' | 'not-allowed'> {
  if (!(await cluster.mayHaveUsers())) return 'none';
  const access = options.withoutAccess === true ? 'not-allowed' : await cluster.readAccess();
  if (access !== 'not-allowed') return access;
  if (!(await cluster.hasUsers())) return 'none';
  if (options.withoutAccess !== true) denyAccess(options);
  return access;
}

export function denyAccess({ onAccess }: AccessOptions): void {
  if (onAccess === undefined) throw accessRefusal();
  onAccess(true);
}

async function formatFor(cluster: RawCluster, { since, format }: TakeOptions): Promise<BackupFormat> {
  if (since !== undefined) {
    if (format === undefined || format === since.manifest.format) return since.manifest.format;
    throw new BackupFault(
      'refused',
      `${since.folder.path} has format ${since.manifest.format}, and so must its incremental backups. Omit --format or --since.`,
    );
  }
  if (format === 1) return 1;
  if (await cluster.hasBlocks()) return 2;
  if (format === undefined) return 1;
  throw new BackupFault('refused', 'format 2 needs feature level 3. Finish the upgrade with dtp upgrade --finish.');
}
