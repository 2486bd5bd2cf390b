/** Selects what a restore restores: a moment of the stream or, without one, a backup. */
import { Backup, type Contents } from '../backup.ts';
import { BackupFault, damaged, isDamage, TargetFault, type Wording } from '../fault.ts';
import type { Folder } from '../folder.ts';
import { checkKnownLevel } from '../level.ts';
import type { OnProgress } from '../manifest.ts';
import { streamLease } from '../s3/lease.ts';
import { nothingThatOld, pickBackup } from '../series.ts';
import { namePattern } from '../series-names.ts';
import type { Target } from '../target.ts';
import { Catalog, type Point } from './catalog.ts';
import { Readings } from './clock-steps.ts';
import { locate, msAfter, msOf, type At, type Located } from './locate.ts';
import { Moment } from './moment.ts';
import { plansFor } from './plan.ts';
import { runPattern, type Cut } from './runs.ts';
import { spansOf } from './spans.ts';
import { hasMissingStandby } from './standbys.ts';
import { diskHeartbeatMs } from './writer.ts';

export interface PickOptions {
  readonly run?: number | string | undefined;
  /** Refuses a time that the store's clock does not confirm. */
  readonly requireConfirmedTime?: boolean | undefined;
  /** Refuses the last moment of a run that did not end cleanly, unless `at` is its version. */
  readonly requireCleanEnd?: boolean | undefined;
  /** Reads what the caller needs, so that damage leads to another base. By default everything is verified. */
  readonly check?: (backup: Backup) => Promise<unknown>;
  /** With it, a moment after the last heartbeat of a live writer waits for the next one. */
  readonly target?: Target;
  readonly onProgress?: OnProgress | undefined;
  readonly onNote?: ((note: string) => void) | undefined;
}

export interface Picked extends Backup {
  /** Its place in the series. */
  cut?: Cut;
  /** Set if it has been verified. */
  contents?: Contents;
  /** Set if it may not be the wanted state. */
  warning?: string | undefined;
  /** The database was closed in this state, so none of its work has gone further. */
  isLastState?: boolean;
  /** Whether its source has a later state too, in which its work may have gone further or been cancelled. */
  isEarlier?: () => Promise<boolean>;
}

const confirmationAdvice =
  'To refuse such a restore, pass --require-confirmed-time, or requireConfirmedTime in a program.';
const pollMs = 1_000;
/** A writer that prunes during each attempt must not keep a restore from reporting damage. */
const attemptsMax = 8;

/** Without `at`, the newest moment. */
export async function pickMoment(series: Folder, at?: At, options: PickOptions = {}): Promise<Picked> {
  let catalog = await Catalog.of(series);
  for (let attempt = 1; ; attempt++) {
    try {
      return await pickFrom(catalog, at, options);
    } catch (error) {
      if (!(error instanceof BackupFault) || attempt === attemptsMax) throw error;
      // Retention removes the oldest backups first, and may have done so during any of the reads.
      const oldest = catalog.backups[0];
      catalog = await Catalog.of(series);
      if (catalog.backups[0] === oldest) throw error;
    }
  }
}

async function pickFrom(catalog: Catalog, at: At | undefined, options: PickOptions): Promise<Picked> {
  const { series } = catalog;
  const needsConfirmation = at instanceof Date && options.requireConfirmedTime === true;
  if ((await catalog.isEmpty()) && options.run === undefined) {
    const backup = await pickBackup(series, at);
    if (needsConfirmation)
      throw unconfirmedTime('A single backup has no second clock to confirm its time.', backup.manifest.instant);
    const isEarlier = async (): Promise<boolean> =>
      backup.manifest.isOfPast === true || backup.folder.path !== series.path || isEarlierInSeries(backup);
    return checked(Object.assign(backup, { isEarlier }), options);
  }
  const uptime = options.target?.options.uptime?.();
  let located = await locate(catalog, at, options.run, uptime);
  if (located === null && at !== undefined && options.target !== undefined) {
    catalog = await afterHeartbeat(catalog, at, options.target, options);
    located = await locate(catalog, at, options.run, uptime);
  }
  const doubt = located !== null && at instanceof Date ? await warningOfClock(catalog, located) : undefined;
  if (needsConfirmation && located !== null && doubt !== undefined)
    throw unconfirmedTime(
      doubt,
      located.cut.at,
      runPattern.test(located.cut.branch) ? parseInt(located.cut.branch) : undefined,
    );
  const ending = located === null ? undefined : await warningOfEnd(catalog, located);
  if (ending !== undefined && options.requireCleanEnd === true && typeof at !== 'number') throw uncleanEnd(ending);
  const built = located && (await build(catalog, located, options));
  if (located !== null && built instanceof Backup) {
    const warnings = [ending, doubt && `${doubt} ${confirmationAdvice}`];
    const isLastState = await isLastStateOf(catalog, located);
    const { branch, at: version } = located.cut;
    const isEarlier = async (): Promise<boolean> =>
      (at ?? options.run) !== undefined && goesOnAfter(catalog, [branch], version);
    return Object.assign(built, { isLastState, isEarlier, warning: warnings.filter(Boolean).join(' ') || undefined });
  }
  throw await refusal(catalog, at, built as BackupFault | null);
}

async function checked(backup: Picked, { check, onProgress }: PickOptions): Promise<Picked> {
  checkKnownLevel(backup.folder.path, backup.manifest.level);
  if (check === undefined) backup.contents = await backup.verify(onProgress);
  else await check(backup);
  return backup;
}

/** Tries each base in turn. Resolves to the first damage if none leads to the moment. */
async function build(catalog: Catalog, { cut, point }: Located, options: PickOptions): Promise<Picked | BackupFault> {
  let first: BackupFault | undefined;
  for await (const { base, legs } of plansFor(catalog, cut)) {
    let isReadingChanges = false;
    try {
      let backup = await Backup.open(catalog.series.folder(base.name));
      if (legs.length > 1 || base.instant !== point.instant) {
        const moment = (backup = new Moment(backup, legs, point));
        isReadingChanges = true;
        await moment.load(options.onProgress);
        isReadingChanges = false;
      }
      await checked(backup, options);
      if (first !== undefined)
        options.onNote?.(`The restore starts from the earlier backup ${base.name}, because ${first.message}`);
      return Object.assign(backup, { cut });
    } catch (error) {
      if (!isDamage(error)) throw error;
      first ??= error;
      // Every earlier base needs those changes too.
      if (isReadingChanges) break;
    }
  }
  return first ?? damaged(`no intact backup leads to run ${parseInt(cut.branch)} of ${catalog.series.path}`);
}

/** The last moment of a run is the last state of its database only if the writer has said so. */
async function warningOfEnd(catalog: Catalog, { cut, point }: Located): Promise<string | undefined> {
  const branch = await catalog.branch(cut.branch);
  // A writer that is killed right after its first backup leaves no run, but may have had later writes too.
  const lacksRun = branch?.isOrphan === true && (await catalog.head())?.id === branch.id;
  const tail = branch !== null && (branch.isRun || lacksRun) ? await catalog.tail(branch) : null;
  if (tail === null || point.instant < tail.end.instant) return undefined;
  if (tail.isFinal && !(await hasMissingStandby(catalog, cut.branch))) return undefined;
  return (
    `The backup in ${catalog.series.path} did not end cleanly: a process on ${branch?.start?.host ?? 'another machine'} ` +
    `was killed, could not store its last changes, or is still running. Writes after ${point.time} may be missing.`
  );
}

/** A later run or backup means that this database, or a restored one, has gone on. */
async function isLastStateOf(catalog: Catalog, { cut }: Located): Promise<boolean> {
  const head = await catalog.head();
  if (head?.id !== cut.branch) return false;
  const { isClosed, changed } = await catalog.tail(head);
  return isClosed && cut.at >= changed && !(await hasMissingStandby(catalog, head.id));
}

/** `ids` are the names that the branch of this version may have. */
async function goesOnAfter(catalog: Catalog, ids: readonly (string | undefined)[], version: number): Promise<boolean> {
  const head = await catalog.head();
  return head !== null && (!ids.includes(head.id) || version < (await catalog.tail(head)).changed);
}

/** For a backup that was named by its own folder. If the series around it cannot be read, it may have gone on. */
async function isEarlierInSeries({ folder, manifest }: Backup): Promise<boolean> {
  const series = folder.folder('..');
  const name = series.pathTo(folder);
  if (!namePattern.test(name)) return false;
  try {
    return await goesOnAfter(await Catalog.of(series), [manifest.run, `${name}/${manifest.id}`], manifest.instant);
  } catch (error) {
    if (error instanceof BackupFault || (error instanceof TargetFault && error.ending !== 'output')) return true;
    throw error;
  }
}

function uncleanEnd(warning: string): BackupFault {
  const advice =
    'If that machine still has its directory, start it again. To accept the loss, restore once without this option.';
  return new BackupFault(
    'refused',
    (option) => `nothing was restored, because ${option('requireCleanEnd')} is set. ${warning} ${advice}`,
  );
}

/** A wrong clock can leave the same files as a right one, so the absence of a step proves nothing. */
async function warningOfClock(catalog: Catalog, { cut, point }: Located): Promise<string | undefined> {
  const branch = await catalog.branch(cut.branch);
  const doubt = branch === null ? undefined : await new Readings(catalog).doubtAbout(branch, point);
  if (doubt === undefined) return undefined;
  return (
    `${point.time} is the time by the clock of the database that was backed up, and ${doubt}. ` +
    'If that clock was fast, this state is earlier by as much, and if it was slow, later.'
  );
}

export function unconfirmedTime(doubt: string, version: number, run?: number): BackupFault {
  return new BackupFault(
    'refused',
    (option) =>
      `nothing was restored, because ${option('requireConfirmedTime')} is set. ${doubt} ` +
      `To restore that state anyway, pass ${option('at', version)}${run === undefined ? '' : ` with ${option('run', run)}`}.`,
  );
}

/** Only the writer knows whether anything has changed since its last file. */
async function afterHeartbeat(catalog: Catalog, at: At, target: Target, { onNote }: PickOptions): Promise<Catalog> {
  const waitMs = target.remote === null ? 2 * diskHeartbeatMs : streamLease.validMs;
  for (let waitedMs = 0; waitedMs < waitMs && target.storeMs < msOf(at) + waitMs; waitedMs += pollMs) {
    const head = await catalog.head();
    if (head?.isRun !== true) break;
    const { end, isFinal } = await catalog.tail(head);
    if (isFinal || msAfter(end, at) <= 0 || msAfter(end, at) > waitMs) break;
    if (waitedMs === 0)
      onNote?.(`Waiting up to ${waitMs / 1_000} s for the writer to confirm the time after ${end.time}.`);
    await target.sleep(pollMs);
    target.signal.throwIfAborted();
    catalog = await Catalog.of(catalog.series);
  }
  return catalog;
}

async function refusal(catalog: Catalog, at: At | undefined, fault: BackupFault | null): Promise<BackupFault> {
  const { series, backups } = catalog;
  const oldest = backups[0] === undefined ? null : await catalog.backup(backups[0]);
  if (at !== undefined && oldest !== null && msAfter(oldest, at) < 0) return nothingThatOld(series, oldest, at);
  const isBefore = (point: Point): boolean => at === undefined || msAfter(point, at) >= 0;
  const spans = await spansOf(series, fault !== null);
  if (spans.length === 0) return fault ?? nothingThatOld(series, oldest, at);
  const ends = spans.filter(({ kind }) => kind === 'restorable').flatMap(({ from, to }) => [from, to]);
  const nearest = [ends.findLast(isBefore), ends.find((each) => !isBefore(each))].filter((each) => each !== undefined);
  // A writer of 0.4.0 left a gap without damage when it started anew.
  const gap = spans.findLast(({ from }) => isBefore(from));
  const cause = gap?.kind === 'gap' && gap.fault === undefined ? null : fault;
  const wording: Wording = (option) => {
    const moments = nearest.map(({ time, instant }) => `${time} (${option('at', instant)})`).join(' and ');
    return (
      `${series.path} cannot restore that moment, because its stream of changes has a gap or has ended.` +
      (moments && ` The nearest restorable ${nearest.length > 1 ? 'moments are' : 'moment is'} ${moments}.`) +
      (cause === null ? '' : ` Cause: ${cause.message}`)
    );
  };
  return new BackupFault(cause?.kind ?? 'refused', wording);
}
