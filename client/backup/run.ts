/** Takes one backup, alone or in a series. `dtp backup` and `db.backup` share this. */
import { fetchMasterKeys } from '../config/key-source.ts';
import { momentOf } from '../ranges/instant.ts';
import { DtpError } from '../wire/errors.ts';
import { streamReportMs } from '../wire/messages/survey.ts';
import type { Backup } from './backup.ts';
import type { RawCluster } from './cluster.ts';
import { readSettings } from './directory-settings.ts';
import { EncryptedFolder } from './encrypted-folder.ts';
import { BackupFault, TargetBusy, TargetFault } from './fault.ts';
import type { Folder } from './folder.ts';
import { draftName, type BackupFormat, type OnProgress } from './manifest.ts';
import { extendSeries, intactManifest, namesInSeries, openBase, unfinishedName, type SeriesOptions } from './series.ts';
import { stopOlderReleases } from './stream/files.ts';
import { checkAfterOldStream, checkOwner, readStanding, type Standing } from './stream/ownership.ts';
import { hasPruningGuard } from './stream/pruning-guard.ts';
import { readRecords } from './stream/records.ts';
import { accessToStore, notEmpty, takeBackup } from './take.ts';
import { Target, type HoldOptions } from './target.ts';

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
  /** Each of these four makes the target a series. */
  readonly everyMs?: number | undefined;
  readonly keep?: number | undefined;
  readonly keepForMs?: number | undefined;
  readonly fullEvery?: number | undefined;
}

export interface Taken {
  readonly backup: Backup;
  readonly removed: string[];
}

/** Nodes that are down must not delay a backup for long. */
const statusMs = 1_000;
const pollMs = 250;

/** Reports an unusable key before anything is created. */
export async function checkKey({ options }: Target): Promise<void> {
  const settings = options.unencrypted === true ? undefined : options.encryption();
  if (settings !== undefined) await fetchMasterKeys(settings);
}

/** Finds out early whether the cluster allows a backup with these settings. */
export async function checkRights(job: Job, cluster: RawCluster): Promise<void> {
  await cluster.during({ isBackup: true }, () => Promise.resolve());
  await checkEncryption(cluster, job);
  await accessToStore(cluster, job.target.options);
}

export function withLock<T>(job: Job, work: (held: Job) => Promise<T>, options: HoldOptions = {}): Promise<T> {
  return job.target.hold((target) => work({ ...job, target }), { ...options, onNote: job.onNote });
}

export function backUp(job: Job, options: RunOptions): Promise<Taken> {
  const { everyMs, keep, keepForMs, fullEvery } = options;
  const isSingle = (everyMs ?? keep ?? keepForMs ?? fullEvery) === undefined;
  return withLock(job, (held) => (isSingle ? backUpAlone : backUpInSeries)(held, options));
}

async function backUpAlone(job: Job, { at, format, since: location }: RunOptions): Promise<Taken> {
  const { target, onNote } = job;
  const folder = target.folder();
  if (await hasPruningGuard(folder)) throw notEmpty(folder);
  if (at !== undefined) await checkInstant(folder, at);
  const base = location === undefined ? undefined : await baseAt(location, target);
  const since = base !== undefined && mayBuildOn(job, base) ? base : undefined;
  return job.connect(target.signal, async (cluster, onProgress) => {
    await checkEncryption(cluster, job);
    await folder.discardMismatchedDraft();
    const isOfPast = at !== undefined;
    const labels = { settings: await readSettings(target.options.dataDirectory), ...(isOfPast && { isOfPast }) };
    const backup = await takeBackup(cluster, folder, {
      since,
      at,
      format,
      labels,
      recordsDraft: true,
      withoutAccess: target.options.withoutAccess,
      onProgress,
      onNote,
    });
    return recorded(job, cluster, { backup, removed: [] });
  });
}

function backUpInSeries(outer: Job, { keep, keepForMs, fullEvery, format }: RunOptions): Promise<Taken> {
  return outer.connect(outer.target.signal, async (cluster, onProgress) => {
    const job = connectedTo(outer, cluster, onProgress);
    await checkEncryption(cluster, job);
    const standing = await readStanding(cluster, job.target.folder());
    await checkOwner(cluster, standing);
    const options = { keep, keepForMs, fullEvery, format };
    const run = await liveRun(job, cluster, standing);
    // Retention is left to the stream's settings.
    if (run !== undefined) return addToSeries(job, { fullEvery, format, run });
    if (standing.catalog.runs.length === 0) {
      await checkAfterOldStream(cluster, standing);
      return addToSeries(job, options);
    }
    return withLock(job, (held) => addToSeries(held, { ...options, isOwner: false }), { lock: 'stream' });
  });
}

export function connectedTo(job: Job, cluster: RawCluster, onProgress: OnProgress): Job {
  return { ...job, connect: (signal, work) => work(cluster.until(signal), onProgress) };
}

/** The run that is storing this database's changes. A copy has its position too, but there it does not advance. */
async function liveRun(
  { target }: Job,
  cluster: RawCluster,
  { records: before, catalog }: Standing,
): Promise<string | undefined> {
  // A bucket does not list a run that has lost its only file. A backup outside that run would hide its later changes.
  // On a disk, the record may be that of another machine with the same path.
  const unlisted = target.remote === null ? undefined : before.facts.get(target.name)?.positions?.[0]?.run;
  const run = catalog.runs.at(-1) ?? unlisted;
  if (run === undefined) return undefined;
  const [name, facts] = [...before.facts].find(([, { positions }]) => positions?.[0]?.run === run) ?? [];
  for (const untilMs = target.nowMs + 3 * streamReportMs; name !== undefined; await target.sleep(pollMs)) {
    const records = await readRecords(cluster, before.line);
    if (records.reports.get(name)?.isWriting !== true) break;
    const now = records.facts.get(name);
    if (now?.epoch === facts?.epoch && now?.serial !== facts?.serial) return run;
    if (target.nowMs > untilMs) throw new TargetBusy(target.path);
  }
  return undefined;
}

type AddOptions = Pick<
  SeriesOptions,
  'at' | 'keep' | 'keepForMs' | 'fullEvery' | 'format' | 'isOwner' | 'beforePruning'
>;

/** Adds a backup of the owner. `run` makes it a base for the changes of that run. */
export function addToSeries(outer: Job, options: AddOptions & { run?: string }): Promise<Taken> {
  const { at, keep, keepForMs, format, run, isOwner = true } = options;
  return withLock(outer, (job) =>
    job.connect(job.target.signal, async (cluster, onProgress) => {
      const { target, onNote } = job;
      const folder = target.folder();
      await checkEncryption(cluster, job);
      const last = (await namesInSeries(folder)).at(-1);
      // A new chain lets the backups in plain text age out of a series.
      const fullEvery = last === undefined || (await folder.folder(last).matchesNewBackups()) ? options.fullEvery : 1;
      if (!folder.isRemote) await folder.folder(unfinishedName).discardMismatchedDraft();
      const taken = await extendSeries(cluster, folder, {
        ...{ at, keep, keepForMs, fullEvery, format, isOwner, onProgress, onNote },
        labels: { run, storeMs: target.storeMs, settings: await readSettings(target.options.dataDirectory) },
        withoutAccess: target.options.withoutAccess,
        onAccess: target.options.onAccess,
        recordsDraft: !folder.isRemote && run === undefined,
        mayBuildOn: (base) => mayBuildOn(job, base),
        beforePruning: async (backup) => {
          if (run !== undefined) await stopOlderReleases(target.stored, backup.manifest.line);
          await options.beforePruning?.(backup);
        },
      });
      return recorded(job, cluster, taken);
    }),
  );
}

async function recorded({ onNote }: Job, cluster: RawCluster, taken: Taken): Promise<Taken> {
  await cluster.recordBackup(Date.parse(taken.backup.manifest.time)).catch((error: unknown) => {
    if (!(error instanceof DtpError)) throw error;
    onNote(`The backup is complete, but the cluster could not record its time: ${error.message}`);
  });
  return taken;
}

function mayBuildOn({ target, onNote }: Job, base: Backup): boolean {
  const path = target.encrypts ? unprotectedIn(base)?.folder.path : undefined;
  if (path !== undefined) onNote(`This will be a full backup, because ${path} is not encrypted with the current key.`);
  return path === undefined;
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
  throw new BackupFault(
    'refused',
    (option) =>
      `${folder.path} is an unfinished backup of another point in time, ${draft.time}. Resume it with ` +
      `${option('at', draft.instant)}, or specify a new directory.`,
  );
}

/** Refuses a backup in plain text of a cluster in which a node encrypts its data, unless the user has asked for it. */
async function checkEncryption(cluster: RawCluster, { target, keyAdvice }: Job): Promise<void> {
  if (target.options.unencrypted === true || target.encrypts) return;
  const nodes = await cluster.until(target.signal).status(statusMs);
  if (nodes.every(({ encryption }) => encryption === undefined)) return;
  throw new TargetFault('key', `"${cluster.name}" is encrypted, and there is no key for the backup. ${keyAdvice}`);
}
