/** Restores a series into the empty database that `open` has found, for its new owner or for a drill. */
import type { RawCluster } from './cluster.ts';
import { BackupFault, TargetBusy } from './fault.ts';
import { closeIfEmpty, loadStateOf, reopen } from './load/close.ts';
import { restoreCluster, restoreFrom } from './restore-cluster.ts';
import { checkRights, withLock, type Job } from './run.ts';
import { Catalog } from './stream/catalog.ts';
import { pickMoment } from './stream/pick.ts';
import { readRecords, recordRestore, restoreRecord, type Records } from './stream/records.ts';
import { runPattern } from './stream/runs.ts';
import { checkUnreserved, Reserved } from './stream/standbys.ts';
import type { Target } from './target.ts';

export interface Opening {
  readonly isDrill: boolean;
  /** The end of the wait for the owner of the series. */
  readonly untilMs: number;
  /** Streams the changes while the lock is held. */
  readonly own: (held: Target) => Promise<void>;
  /** Whether the application is using the database. */
  readonly isReady: () => boolean;
  /** Throws if the wait for the owner is over. */
  readonly checkWait: () => void;
}

const pollMs = 500;

/** Resolves to the records of a database that already had data and is not a drill, and otherwise to undefined. */
export async function restoreAtOpen(job: Job, cluster: RawCluster, opening: Opening): Promise<Records | undefined> {
  const { isEmpty, records } = await stateOf(job, cluster);
  if (opening.isDrill) await drill(job, cluster, isEmpty, records);
  else if (isEmpty) await fill(job, cluster, opening);
  else return records;
  return undefined;
}

/** A database whose owner has deleted all keys is not empty in this sense. */
async function stateOf(job: Job, cluster: RawCluster): Promise<{ isEmpty: boolean; records: Records }> {
  const { phase, line } = await loadStateOf(cluster);
  const records = await readRecords(cluster, line);
  if (phase !== 'open' || records.facts.get(restoreRecord)?.pending !== undefined) return { isEmpty: true, records };
  const isUsed =
    records.reports.get(job.target.name)?.isWriting === true ||
    [...records.facts.values()].some(({ isBlank }) => isBlank === false);
  try {
    return { isEmpty: !isUsed && (await cluster.emptyAt()) !== null, records };
  } catch (error) {
    // Another process of the application may just have begun the restore.
    const now = await loadStateOf(cluster);
    if (now.phase === 'open' && now.line === line) throw error;
    return stateOf(job, cluster);
  }
}

async function drill(job: Job, cluster: RawCluster, isEmpty: boolean, { isDrill }: Records): Promise<void> {
  const { target, onNote } = job;
  if (isEmpty) await restoreFrom(cluster, target, { drill: true, onNote });
  else if (!isDrill) throw new BackupFault('refused', 'a drill needs an empty directory, and this one has a database.');
}

/** The lock is held from before the restore, so the former owner cannot have written anything after it. */
async function fill(job: Job, cluster: RawCluster, opening: Opening): Promise<void> {
  const { target, onNote } = job;
  for (let attempt = 0; (await stateOf(job, cluster)).isEmpty; attempt++) {
    const restoreAndOwn = async (held: Job): Promise<void> => {
      await restore(held);
      await opening.own(held.target);
    };
    try {
      return await withLock(job, restoreAndOwn, { lock: 'stream', waits: false });
    } catch (error) {
      if (opening.isReady()) return;
      if (error instanceof TargetBusy && attempt === 0) onNote(`Waiting for the owner of ${target.path} to stop.`);
      if (error instanceof TargetBusy && target.nowMs < opening.untilMs) {
        await target.sleep(error instanceof Reserved ? error.waitMs : pollMs);
        continue;
      }
      if ((await stateOf(job, cluster)).isEmpty) await closeIfEmpty(cluster);
      if (error instanceof TargetBusy) opening.checkWait();
      throw error;
    }
  }
}

async function restore(job: Job): Promise<void> {
  const { target, onNote } = job;
  const catalog = await Catalog.of(target.folder());
  await checkUnreserved(target, catalog, []);
  // A writer of 0.4.0 knows only the lock for backups.
  if (catalog.runs.length === 0 && !target.holds('backup')) return withLock(job, restore, { waits: false });
  return job.connect(target.signal, async (cluster, onProgress) => {
    if (!(await stateOf(job, cluster)).isEmpty) return;
    if (await catalog.isEmpty()) return reopen(cluster).then(() => checkRights(job, cluster));
    await closeIfEmpty(cluster);
    const { phase, line } = await loadStateOf(cluster);
    const records = await readRecords(cluster, line);
    const pending = phase === 'closing' ? undefined : records.facts.get(restoreRecord)?.pending;
    const picked = await pickMoment(target.folder(), pending?.at, { run: pending?.run, onProgress, onNote });
    const run = runPattern.exec(picked.cut?.branch ?? '')?.[0];
    await recordRestore(cluster, records, { pending: { run, at: picked.manifest.instant } });
    const { keys } = await restoreCluster(cluster, picked, {
      onProgress,
      onNote,
      dataDirectory: target.options.dataDirectory,
    });
    onNote(`Restored ${keys} keys as of ${picked.manifest.time} from ${target.path}.`);
  });
}
