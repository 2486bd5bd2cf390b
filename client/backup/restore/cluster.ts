/** Restores a backup into an empty cluster: by a bulk load if every node can take part, or else by transactions. */
import { levelOfClosedRestores } from '../../formats/blocks/loading-mark.ts';
import { levelOfDiscardedWrites } from '../../wire/placement/hold-range.ts';
import type { Backup, Contents } from '../backup.ts';
import type { RawCluster } from '../cluster.ts';
import { restoreSettings } from '../directory-settings.ts';
import { BackupFault } from '../fault.ts';
import { contentOf } from '../folder.ts';
import { closeIfEmpty, loadStateOf, reopen } from '../load/close.ts';
import { bulkLoad, slowerBecause } from '../load/bulk-load.ts';
import { contentOfBackup } from '../load/contents.ts';
import { setRestoreGate } from '../load/restore-gate.ts';
import { momentId } from '../manifest.ts';
import { restoreByTransactions, type Restored, type TransactionsOptions } from './by-transactions.ts';
import { isPauseRequested, pauseRestored, requestPause, withdrawPauseRequest } from './pause.ts';
import { placeOf, planIfClosing, planLastState, readPlan, writePlan } from './plan.ts';
import type { RowOptions } from './rows-to-restore.ts';
import { checkLevelFor, restoreSpaceRecords } from './spaces.ts';
import type { At } from '../stream/locate.ts';
import { pickMoment, type Picked, type PickOptions } from '../stream/pick.ts';
import { drillPrefix, readRecords, recordRestore } from '../stream/records.ts';
import type { Loaded } from '../stream/runs.ts';
import type { Target } from '../target.ts';

export interface RestoreOptions extends Omit<TransactionsOptions, 'hasLedger' | keyof RowOptions> {
  /** Also restore users and roles. */
  readonly access?: boolean | undefined;
  /** The cluster never becomes the owner of a series by itself. */
  readonly drill?: boolean | undefined;
  /** Pauses all queues, sagas and workflows before the cluster opens. By default, a drill and an earlier moment do. */
  readonly pauseWork?: boolean | undefined;
  /** Of an embedded database, which also gets its settings back. */
  readonly dataDirectory?: string | undefined;
  readonly blockBytes?: number;
  /** Receives notices for the operator that are not errors. */
  readonly onNote?: (note: string) => void;
}

/** Picks the moment and restores it. After any failure but an absent backup, an empty cluster stays closed. */
export function restoreFrom(
  cluster: RawCluster,
  target: Target,
  options: RestoreOptions &
    Pick<PickOptions, 'run' | 'requireConfirmedTime' | 'requireCleanEnd'> & {
      at?: At | undefined;
      onPicked?: () => void;
    },
): Promise<{ picked: Picked; restored: Restored }> {
  const unlessAbsent = async (error: unknown): Promise<never> => {
    await afterFailure(cluster, error, options);
    throw error;
  };
  return target.keepingDownloads(async (source) => {
    const folder = source.folder();
    // Before the download, during which the process may be killed.
    if ((await contentOf(folder).catch(unlessAbsent)).length > 0) await closeForRestore(cluster, options);
    const picked = await pickMoment(folder, options.at, { ...options, target }).catch(unlessAbsent);
    options.onPicked?.();
    const { dataDirectory } = target.options;
    return { picked, restored: await restoreCluster(cluster, picked, { ...options, dataDirectory }) };
  });
}

type Purpose = Pick<RestoreOptions, 'drill' | 'pauseWork'>;

/** Closes an empty cluster, and records whether it awaits a drill or a pause. */
export async function closeForRestore(cluster: RawCluster, { drill, pauseWork }: Purpose): Promise<void> {
  if (pauseWork === true) await requestPause(cluster);
  await closeIfEmpty(cluster);
  await planIfClosing(cluster, { isDrill: drill === true });
}

/** A program that finds no backup at its first start goes on with the empty database. Never rejects. */
export async function afterFailure(outer: RawCluster, error: unknown, options: Purpose): Promise<void> {
  const isAbsent = error instanceof BackupFault && error.kind === 'absent' && error.reason !== 'no-such-moment';
  // The caller's signal may be what has ended the restore, and its error says more than one from here.
  const cluster = outer.until(new AbortController().signal);
  const giveUp = (): Promise<void> => planIfClosing(cluster, undefined).then(() => giveUpRestore(cluster));
  await (isAbsent ? giveUp() : closeForRestore(cluster, options)).catch(() => {});
}

/** Opens a cluster that has not received a row. A request for a pause stays if some rows have arrived. */
export async function giveUpRestore(cluster: RawCluster): Promise<void> {
  await reopen(cluster);
  if ((await loadStateOf(cluster)).phase === 'open') await withdrawPauseRequest(cluster);
}

export async function restoreCluster(
  cluster: RawCluster,
  backup: Picked,
  options: RestoreOptions = {},
): Promise<Restored> {
  const access = options.access === true ? await accessFor(cluster, backup) : null;
  const contents = backup.contents ?? (await backup.verify(options.onProgress));
  await checkLevelFor(cluster, contents.spaceRecords);
  if (options.pauseWork === true) await requestPause(cluster);
  const isWanted = options.pauseWork ?? (contents.hasWork && (await repeatsWork(cluster, backup, options)));
  const pauseWork = isWanted || (await isPauseRequested(cluster));
  const isLastState = await planLastState(cluster, backup);
  const source = { ...(isLastState && { isLastState }), ...(backup.isBefore060 && { hasUnsortedIds: true }) };
  const onLoaded = async (verified: Loaded): Promise<void> => {
    const loaded = { ...verified, ...source };
    await restoreSpaceRecords(cluster, contents.spaceRecords);
    await recordOrigin(cluster, backup, { ...options, ...contents, pauseWork, loaded });
  };
  const restored = await restoreRows(cluster, backup, {
    ...options,
    pauseWork,
    ...source,
    hasLedger: contents.hasLedger,
    onLoaded,
  });
  await finishRestore(cluster, backup);
  if (backup.warning !== undefined) options.onNote?.(backup.warning);
  // Done last, because it may close this session.
  if (access !== null) await cluster.writeAccess(access);
  return restored;
}

/** Whether another database does the restored work too, or has gone on with it. */
async function repeatsWork(cluster: RawCluster, backup: Picked, { drill }: Purpose): Promise<boolean> {
  return drill === true || (await readPlan(cluster))?.isDrill === true || (await backup.isEarlier?.()) === true;
}

/** The steps that need an open cluster. */
export async function finishRestore(cluster: RawCluster, backup: Backup): Promise<void> {
  await cluster.resumeLedger(() => backup.storedRows());
  if ((await readPlan(cluster)) !== undefined) await writePlan(cluster, undefined);
  await withdrawPauseRequest(cluster);
}

/** Done before the cluster opens, so that no database is in use without knowing where it comes from. */
async function recordOrigin(
  cluster: RawCluster,
  backup: Picked,
  { loaded, hasHolds, hasLedger, ...options }: RestoreOptions & Contents & { loaded: Loaded },
): Promise<void> {
  await restoreSettings(options.dataDirectory, backup.manifest.settings, options.onNote);
  const state = await loadStateOf(cluster);
  const records = await readRecords(cluster, (state.phase === 'open' ? await cluster.origin() : state).line);
  // The database was only compared with its own backup.
  if (records.line === backup.manifest.line || records.positions.length > 0) return;
  const isDrill = options.drill === true || records.isDrill;
  await cluster.recordBackup(0, { source: (isDrill ? drillPrefix : '') + momentId(backup.manifest) });
  // A later restore can repeat only the changes that depend on one row.
  const kind = hasHolds || options.pauseWork === true ? 'unlinked' : 'link';
  await recordRestore(cluster, records, { [kind]: backup.cut && { ...backup.cut, loaded } });
  if (hasLedger)
    await writePlan(cluster, { ...(await readPlan(cluster)), ...placeOf(backup), isDrill, awaitsLedger: true });
}

async function restoreRows(
  cluster: RawCluster,
  backup: Backup,
  options: RestoreOptions & TransactionsOptions,
): Promise<Restored> {
  const { onProgress, onNote, blockBytes, hasLedger, pauseWork = false, onLoaded } = options;
  const pause: { paused?: number } = {};
  const pauseIfAsked = async (): Promise<void> => {
    if (pauseWork) pause.paused = await pauseRestored(cluster.forRestore());
  };
  const total = backup.manifest.sums.keys;
  const keepsDiscarded = await cluster.hasLevel(levelOfDiscardedWrites);
  const closes = await cluster.hasLevel(levelOfClosedRestores);
  const content = contentOfBackup(backup, onProgress, { ...options, keepsDiscarded });
  const loaded = await bulkLoad(cluster.forRestore(), content, {
    what: 'restoring',
    restoring: closes ? backup.manifest.time : undefined,
    total,
    onProgress,
    blockBytes,
    hasLedger,
    staysClosed: pauseWork && closes ? backup.manifest.time : undefined,
    onLoaded,
  });
  if (typeof loaded === 'object') {
    const { malformed, ...counts } = loaded;
    await pauseIfAsked();
    if (pauseWork && closes) await setRestoreGate(cluster.calls, { restoring: undefined });
    return { ...counts, ...(malformed > 0 && { malformed }), ...pause };
  }
  // A cluster with keys may hold this backup already, or a part of it.
  if (loaded !== 'not-empty') onNote?.(slowerBecause[loaded]);
  const beforeOpening = async (verified: Loaded): Promise<void> => {
    await onLoaded?.(verified);
    await pauseIfAsked();
  };
  const restored = await restoreByTransactions(cluster, backup, {
    ...options,
    keepsDiscarded,
    onLoaded: beforeOpening,
  });
  return { ...restored, ...pause };
}

async function accessFor(cluster: RawCluster, backup: Backup): Promise<Uint8Array> {
  const access = await backup.access();
  if (access === null)
    throw new BackupFault(
      'refused',
      (option) => `${backup.folder.path} has no users and roles. Restore it without ${option('access')}.`,
    );
  if ((await cluster.readAccess()) !== 'not-allowed') return access;
  throw new BackupFault(
    'refused',
    (option) => `${option('access')} needs a cluster with logins, and the admin right. Log in as an administrator.`,
  );
}
