/** Takes one backup, alone or in a series. `dtp backup` and `db.backup` share this. */
import { statusOfMembers, type NodeStatus } from '../admin/status.ts';
import { fetchMasterKeys } from '../config/key-source.ts';
import { momentOf } from '../ranges/instant.ts';
import { DtpError } from '../wire/errors.ts';
import type { Backup } from './backup.ts';
import type { RawCluster } from './cluster.ts';
import { EncryptedFolder } from './encrypted-folder.ts';
import { TargetFault } from './fault.ts';
import type { Folder } from './folder.ts';
import { draftName, type BackupFormat, type OnProgress } from './manifest.ts';
import { extendSeries, intactManifest, namesInSeries, openBase, unfinishedName } from './series.ts';
import { isSuccessor, pruneStream } from './stream/upkeep.ts';
import { takeBackup } from './take.ts';
import { Target } from './target.ts';

export interface Job {
  readonly target: Target;
  /** A command connects for each call, so that it can start while the cluster is down. */
  connect<T>(signal: AbortSignal, work: (cluster: RawCluster, onProgress: OnProgress) => Promise<T>): Promise<T>;
  readonly onNote: (note: string) => void;
  /** How the user supplies a key, or asks for plain text. */
  readonly keyAdvice: string;
}

export interface RunOptions {
  readonly since?: string | undefined;
  readonly at?: number | Date | undefined;
  readonly format?: BackupFormat | undefined;
  readonly continuous?: boolean | undefined;
  /** Each of these three makes the target a series. */
  readonly everyMs?: number | undefined;
  readonly keep?: number | undefined;
  readonly fullEvery?: number | undefined;
}

export interface Taken {
  readonly backup: Backup;
  readonly removed: string[];
}

/** Nodes that are down must not delay a backup for long. */
const statusMs = 1_000;

/** Reports an unusable key before anything is created. */
export async function checkKey({ options }: Target): Promise<void> {
  const settings = options.unencrypted === true ? undefined : options.encryption();
  if (settings !== undefined) await fetchMasterKeys(settings);
}

export function backUp(job: Job, options: RunOptions): Promise<Taken> {
  return job.target.hold((target) => backUpHeld({ ...job, target }, options), job);
}

async function backUpHeld(job: Job, options: RunOptions): Promise<Taken> {
  const { target, onNote } = job;
  const { at, format, everyMs, keep } = options;
  const folder = target.folder();
  if (at !== undefined) await checkInstant(folder, at);
  const mayBuildOn = (base: Backup): boolean => {
    const path = target.encrypts ? unprotectedIn(base)?.folder.path : undefined;
    if (path !== undefined)
      onNote(`This will be a full backup, because ${path} is not encrypted with the current key.`);
    return path === undefined;
  };
  const base = options.since === undefined ? undefined : await baseAt(options.since, target);
  const since = base !== undefined && mayBuildOn(base) ? base : undefined;
  const isSingle = (everyMs ?? keep ?? options.fullEvery) === undefined;
  const last = (await namesInSeries(folder)).at(-1);
  // A new chain lets the backups in plain text age out of a series.
  const fullEvery = last === undefined || (await folder.folder(last).matchesNewBackups()) ? options.fullEvery : 1;
  return job.connect(target.signal, async (cluster, onProgress) => {
    await checkEncryption(cluster, job);
    if (isSingle || !folder.isRemote)
      await (isSingle ? folder : folder.folder(unfinishedName)).discardMismatchedDraft();
    const taken = isSingle
      ? { backup: await takeBackup(cluster, folder, { since, at, format, onProgress, onNote }), removed: [] }
      : await extendSeries(cluster, folder, { keep, fullEvery, mayBuildOn, isSuccessor, format, onProgress, onNote });
    if (!isSingle) await pruneStream(folder, options.continuous === true);
    await cluster.recordBackup(Date.parse(taken.backup.manifest.time)).catch((error: unknown) => {
      if (!(error instanceof DtpError)) throw error;
      onNote(`The backup is complete, but the cluster could not record its time: ${error.message}`);
    });
    return taken;
  });
}

/** A manifest names its base by a relative path. */
async function baseAt(location: string, target: Target): Promise<Backup> {
  const base = await Target.open(location, target.options);
  if (base.remote?.bucket.url === target.remote?.bucket.url) return openBase(base.folder());
  throw new TargetFault(
    'refused',
    `${target.path} and its base ${base.path} must be in one bucket, or both on disk. Copy the base first.`,
  );
}

/** The first backup of the chain that is in plain text, or needs a former key. A new one must not depend on it. */
const unprotectedIn = ({ chain }: Backup): Backup | undefined =>
  chain.find(({ folder }) => !(folder instanceof EncryptedFolder && folder.hasCurrentKey));

/** On a second run, "4m" means a later time, which may be after the mistake that the backup is meant to undo. */
async function checkInstant(folder: Folder, at: number | Date): Promise<void> {
  const draft = await intactManifest(folder, draftName);
  if (draft === null || draft.instant === momentOf('--at', at).at) return;
  throw new TargetFault(
    'refused',
    `${folder.path} is an unfinished backup of another point in time, ${draft.time}. Resume it with --at ` +
      `${draft.instant}, or specify a new directory.`,
  );
}

/** Refuses a backup in plain text of a cluster in which a node encrypts its data, unless the user has asked for it. */
export async function checkEncryption(
  { calls: { router }, name }: RawCluster,
  { target, keyAdvice }: Job,
): Promise<void> {
  if (target.options.unencrypted === true || target.encrypts) return;
  const answering = async (timeoutMs?: number): Promise<NodeStatus[]> =>
    (await statusOfMembers(router, { timeoutMs, signal: target.signal })).filter(({ reachable }) => reachable);
  let nodes = await answering(statusMs);
  if (nodes.length === 0) nodes = await answering();
  if (nodes.length === 0) throw new DtpError('unreachable', `No node of "${name}" answers.`);
  if (nodes.every(({ encryption }) => encryption === undefined)) return;
  throw new TargetFault('key', `"${name}" is encrypted, and there is no key for the backup. ${keyAdvice}`);
}
