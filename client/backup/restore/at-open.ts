/**
 * Restores a series into the empty database that `open` has found, for its new owner or for a drill.
 *
 * Any number of processes may do this on one database, and each may die at any point. The database stays closed from
 * their first look at it until its rows and their origin are stored, and each attempt starts from what it has recorded.
 */
import { isDeepStrictEqual } from 'node:util';
import type { RawCluster } from '../cluster.ts';
import { BackupFault, TargetBusy } from '../fault.ts';
import { canDiscard, closeIfEmpty, discardLoad, loadStateOf, markOf } from '../load/close.ts';
import { momentId, type OnProgress } from '../manifest.ts';
import { unfinishedRestore } from './by-transactions.ts';
import { afterFailure, finishRestore, giveUpRestore, restoreCluster } from './cluster.ts';
import { pauseNote, requestPause, warnOfPause } from './pause.ts';
import { placeOf, planIfClosing, readPlan, type RestorePlan } from './plan.ts';
import { checkRights, withLock, type Job } from '../run.ts';
import { alone } from '../s3/restore-lock.ts';
import { Catalog } from '../stream/catalog.ts';
import { hasCode } from '../stream/feed.ts';
import { isBlank } from '../stream/ownership.ts';
import { pickMoment, type Picked } from '../stream/pick.ts';
import { forgetRivals, readRecords, restoreRecord, type Records } from '../stream/records.ts';
import { checkUnreserved, Reserved } from '../stream/standbys.ts';
import type { Target } from '../target.ts';

export interface Opening {
  readonly isDrill: boolean;
  readonly pauseWork: boolean | undefined;
  readonly requireCleanEnd: boolean;
  /** The end of the wait for the owner of the series. */
  readonly untilMs: number;
  /** Streams the changes while the lock is held. */
  readonly own: (held: Target) => Promise<void>;
  /** Whether the application is using the database. */
  readonly isReady: () => boolean;
  /** Throws if the wait for the owner is over. */
  readonly checkWait: () => void;
}

interface State {
  /** `empty`: no row has arrived. `partial`: it is closed with some rows. `loaded`: only the last steps are missing. */
  readonly stage: 'empty' | 'partial' | 'loaded' | 'in-use';
  readonly plan: RestorePlan | undefined;
  readonly records: Records;
}

const pollMs = 500;
/** The time in which a process that has finished the restore begins its stream. */
const beginningMs = 10_000;

/** Resolves to the records of a database that already had data and is not a drill, and otherwise to undefined. */
export async function restoreAtOpen(job: Job, cluster: RawCluster, opening: Opening): Promise<Records | undefined> {
  const state = await stateOf(job, cluster);
  // A directory that has stayed empty under its backup is protected already.
  if (state.stage !== 'in-use') await cluster.calls.router.settings.embedded?.admitWrites?.();
  if (state.stage === 'empty') await closeIfNew(cluster, state.records);
  if (opening.pauseWork === true && (state.stage === 'empty' || state.stage === 'partial')) await requestPause(cluster);
  if (opening.isDrill) await drill(job, cluster, opening);
  else if (state.stage === 'in-use') return state.records;
  else await fill(job, cluster, opening);
  return undefined;
}

/** Records in a new database what an `open` asked for before it existed. Resolves to whether it still awaits its first row. */
export async function closeForOpen(
  cluster: RawCluster,
  { isDrill, pausesWork }: Record<'isDrill' | 'pausesWork', boolean>,
): Promise<boolean> {
  try {
    await closeIfNew(cluster, await readRecords(cluster, ''));
    if ((await loadStateOf(cluster)).phase !== 'closing') return false;
  } catch (error) {
    // A database with logins is not new.
    if (hasCode(error, 'not-allowed')) return false;
    throw error;
  }
  if (pausesWork) await requestPause(cluster);
  if (isDrill && (await readPlan(cluster)) === undefined) await planIfClosing(cluster, { isDrill, isOfOpen: true });
  return true;
}

/** A database whose owner has deleted all keys is in use. */
async function stateOf(job: Job, cluster: RawCluster): Promise<State> {
  const { phase, line } = await loadStateOf(cluster);
  const records = await readRecords(cluster, line);
  // 0.5.0 opened a database before it recorded the end of the restore.
  const pending = records.facts.get(restoreRecord)?.pending;
  const plan = (await readPlan(cluster)) ?? (pending && { ...pending, isDrill: false, isOfOpen: true });
  if (phase !== 'open') return { stage: phase === 'closing' ? 'empty' : 'partial', plan, records };
  if ((plan?.awaitsLedger === true || pending !== undefined) && records.positions.length === 0)
    return { stage: 'loaded', plan, records };
  const isUsed =
    records.isDrill ||
    records.reports.get(job.target.name)?.isWriting === true ||
    [...records.facts.values()].some(({ isBlank }) => isBlank === false);
  try {
    return { stage: !isUsed && (await cluster.emptyAt()) !== null ? 'empty' : 'in-use', plan, records };
  } catch (error) {
    // Another process of the application may just have begun the restore.
    const now = await loadStateOf(cluster);
    if (now.phase === 'open' && now.line === line) throw error;
    return stateOf(job, cluster);
  }
}

/**
 * The store may take long to say whether there is something to restore, so a new database is closed before that. One
 * with a mark is left alone: another process may just have found that it is to stay empty.
 */
async function closeIfNew(cluster: RawCluster, records: Records): Promise<void> {
  if (records.reports.size > 0) return;
  try {
    const known = await markOf(cluster);
    if (known?.markVersion === 0) await closeIfEmpty(cluster, known);
  } catch (error) {
    // Only a restore needs the admin right, and the series may be empty.
    if (!hasCode(error, 'not-allowed')) throw error;
  }
}

/** For a database that was opened before and has stayed empty, while another machine has filled the series. */
async function closeIfOutdated(job: Job, cluster: RawCluster): Promise<void> {
  if ((await loadStateOf(cluster)).phase !== 'open' || (await isBlank(await Catalog.of(job.target.folder())))) return;
  const known = await markOf(cluster);
  const { stage, records } = await stateOf(job, cluster);
  const wasJustRestored = records.source !== undefined && records.positions.length === 0;
  if (stage === 'empty' && !wasJustRestored) await closeIfEmpty(cluster, known);
}

/** A drill takes no lock in the store, to which it may have no right to write. */
async function drill(job: Job, cluster: RawCluster, { pauseWork }: Opening): Promise<void> {
  const { target } = job;
  for (;;) {
    const { stage, plan, records } = await stateOf(job, cluster);
    const isOtherRestore = stage !== 'empty' && plan?.isOfOpen === true && !plan.isDrill;
    if (stage === 'in-use' && records.isDrill) return;
    if (stage === 'in-use' || isOtherRestore)
      throw new BackupFault('refused', 'a drill needs an empty directory, and this one has a database.');
    if (stage === 'empty' && plan?.isDrill !== true) {
      await closeIfEmpty(cluster);
      await planIfClosing(cluster, { isDrill: true, isOfOpen: true });
    }
    const before = await markOf(cluster);
    try {
      // A process that cannot reach the store must not keep the others waiting.
      await target.stored.names();
      if (!(await alone(target.options, () => restore(job, { isDrill: true, pauseWork, requireCleanEnd: false }))))
        await pause(target, pollMs);
      else if (before === undefined || !records.isKept) return;
    } catch (error) {
      // Without a directory there is no lock, and the process that loses a race is refused.
      const isOvertaken =
        error instanceof BackupFault && error.kind === 'refused' && !isDeepStrictEqual(await markOf(cluster), before);
      if (isOvertaken) continue;
      await afterFailure(cluster, error, { drill: true });
      throw error;
    }
  }
}

/** The lock is held from before the restore, so the former owner cannot have written anything after it. */
async function fill(job: Job, cluster: RawCluster, opening: Opening): Promise<void> {
  const { target, onNote } = job;
  const restoreAndOwn = async (held: Job): Promise<void> => {
    await restoreHeld(held, cluster, opening);
    if (!(await stateOf(job, cluster)).records.isDrill) await opening.own(held.target);
  };
  let hasWaited = false;
  let siblingUntilMs = -Infinity;
  for (;;) {
    const { stage, plan, records } = await stateOf(job, cluster);
    if (stage === 'in-use') {
      if (target.nowMs >= siblingUntilMs || records.reports.get(target.name)?.isWriting === true) return;
      await pause(target, pollMs);
      continue;
    }
    // The unchanged application must not turn an interrupted drill into the owner.
    if (plan?.isDrill === true) return drill(job, cluster, opening);
    try {
      await closeIfOutdated(job, cluster);
      return await withLock(job, restoreAndOwn, { lock: 'stream', waits: false });
    } catch (error) {
      if (opening.isReady()) return;
      if (error instanceof TargetBusy) {
        if (!hasWaited) onNote(`Waiting for the owner of ${target.path} to stop.`);
        hasWaited = true;
        // `waitMs` limits the wait for the owner, and not that for another process's restore of this database.
        const isLate = target.nowMs + beginningMs >= opening.untilMs;
        if (isLate && !(await alone(target.options, () => Promise.resolve())))
          siblingUntilMs = target.nowMs + beginningMs;
        if (target.nowMs < Math.max(opening.untilMs, siblingUntilMs)) {
          await pause(target, error instanceof Reserved ? error.waitMs : pollMs);
          continue;
        }
      }
      if (!target.signal.aborted && (await stateOf(job, cluster)).stage === 'empty') await closeIfEmpty(cluster);
      if (error instanceof TargetBusy) opening.checkWait();
      throw error;
    }
  }
}

/** The job's target holds the stream's lock. */
async function restoreHeld(job: Job, cluster: RawCluster, opening: Opening): Promise<void> {
  const { target } = job;
  const catalog = await Catalog.of(target.folder());
  await checkUnreserved(target, catalog, []);
  // A writer of 0.4.0 knows only the lock for backups.
  if (catalog.runs.length === 0 && !target.holds('backup'))
    return withLock(job, (held) => restoreHeld(held, cluster, opening), { waits: false });
  const { stage, plan } = await stateOf(job, cluster);
  if (stage === 'empty' && plan?.isDrill !== true && (await catalog.isEmpty())) return startEmpty(job, cluster);
  while (!(await alone(target.options, () => restore(job, opening)))) await pause(target, pollMs);
}

async function startEmpty(job: Job, cluster: RawCluster): Promise<void> {
  await giveUpRestore(cluster);
  await checkRights(job, cluster);
  job.onNote(`${job.target.path} has no backup, so the database starts empty.`);
}

function restore(
  job: Job,
  { isDrill: asDrill, pauseWork, requireCleanEnd }: Pick<Opening, 'isDrill' | 'pauseWork' | 'requireCleanEnd'>,
): Promise<void> {
  const { target, onNote } = job;
  return job.connect(target.signal, async (cluster, onProgress) => {
    const { stage, plan, records } = await stateOf(job, cluster);
    if (stage === 'in-use') return;
    const isDrill = asDrill || plan?.isDrill === true;
    if (stage !== 'loaded') await closeIfEmpty(cluster);
    // A database that was displaced while it was empty would refuse the writes of its restore.
    await forgetRivals(cluster, records.all);
    await target.keepingDownloads(async (source) => {
      const picked = await pickFor(
        { ...job, target: source },
        cluster,
        { stage, plan, isDrill, requireCleanEnd },
        onProgress,
      );
      await planIfClosing(cluster, { isDrill, isOfOpen: true, ...placeOf(picked) });
      if (stage === 'loaded' && records.source?.endsWith(momentId(picked.manifest)) === true)
        return finishRestore(cluster, picked);
      const { dataDirectory } = target.options;
      const { keys, paused } = await restoreCluster(cluster, picked, {
        onProgress,
        onNote,
        dataDirectory,
        drill: isDrill,
        pauseWork,
      });
      onNote(`Restored ${keys} keys as of ${picked.manifest.time} from ${target.path}.`);
      if (paused !== undefined) onNote(pauseNote(paused));
      if (paused !== undefined && paused > 0 && pauseWork !== true) warnOfPause(cluster.calls.router, paused);
      // The source of a drill is usually running.
      if (picked.warning !== undefined && !isDrill)
        cluster.calls.router.environment.warn?.(`open: ${picked.warning}`, 'DTP_RESTORE_UNCERTAIN');
    });
  });
}

/**
 * An unfinished restore is continued with its moment. The series may have gone on or dropped that moment meanwhile, and
 * the restore would then never succeed, or give an outdated copy. So one that `open` began starts over in that case.
 */
async function pickFor(
  { target, onNote }: Job,
  cluster: RawCluster,
  { stage, plan, isDrill, requireCleanEnd }: Omit<State, 'records'> & Pick<Opening, 'isDrill' | 'requireCleanEnd'>,
  onProgress: OnProgress,
): Promise<Picked> {
  const pick = (place?: Pick<RestorePlan, 'run' | 'at'>): Promise<Picked> =>
    pickMoment(target.folder(), place?.at, { run: place?.run, requireCleanEnd, onProgress, onNote });
  if (stage === 'loaded') return pick(plan);
  const known = await markOf(cluster);
  if (known === undefined || (await loadStateOf(cluster)).phase !== 'loading') return pick();
  const load = known.mark.phase === 'loading' ? known.mark : await cluster.forRestore().during({}, unfinishedRestore);
  // Of two drills that race, the loser may have written the last plan.
  const at = Number(load?.id.split('@')[1] ?? plan?.at) || undefined;
  const begun = { at, run: at === plan?.at ? plan?.run : undefined };
  if (plan?.isOfOpen !== true) return pick(isDrill ? begun : undefined);
  if (!(await canDiscard(cluster))) return pick(begun);
  // Keys without the marker of a restore may be those of an application that wrote just before the database closed.
  const mustKeep = load === null && (await cluster.forRestore().emptyAt()) === null;
  const picked = await (isDrill || mustKeep ? pick(begun).catch(unlessGone) : pick());
  if (mustKeep || picked.id === load?.id) return picked;
  onNote(`The interrupted restore starts over, because ${target.path} has changed since.`);
  await discardLoad(cluster, known);
  return picked;

  function unlessGone(error: unknown): Promise<Picked> {
    if (error instanceof BackupFault) return pick();
    throw error;
  }
}

async function pause(target: Target, ms: number): Promise<void> {
  await target.sleep(ms);
  target.signal.throwIfAborted();
}
