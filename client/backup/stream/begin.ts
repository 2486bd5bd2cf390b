/** Begins a run: with a link to what the database has in common with the series, or else with a backup. */
import { notesSince } from '../../formats/clock-notes.ts';
import { wallMsOf } from '../../wire/instants.ts';
import type { Version } from '../../wire/messages/transaction.ts';
import type { RawCluster } from '../cluster.ts';
import { addToSeries, type Job, type RunOptions, type Taken } from '../run.ts';
import { randomHex } from '../timing.ts';
import { settingAt } from '../../wire/uptime.ts';
import { hasHistory, readChanges } from './feed.ts';
import { stopOlderReleases } from './files.ts';
import { cutOf } from './locate.ts';
import { isBlank, positionIn, type Standing } from './ownership.ts';
import { planFor } from './plan.ts';
import { guardAgainstPruning } from './pruning-guard.ts';
import { restoreRecord, tryRecord, type Facts, type Position } from './records.ts';
import { runName, writeStart, type Cut, type Link, type RunStart } from './runs.ts';

export interface Run {
  readonly name: string;
  readonly start: RunStart;
  /** There is no change between the start and this version. */
  readonly fetched: Version;
  readonly facts: Facts;
  /** How many runs lie between it and the nearest backup. */
  readonly links: number;
  /** Its first backup, unless it has a parent. */
  readonly taken: Taken | null;
}

export interface BeginOptions extends RunOptions {
  readonly isHandover?: boolean;
  readonly onGap: (why: string) => void;
}

interface Fork {
  readonly link: Link;
  readonly from: Version;
  readonly fetched: Version;
  readonly timeMs: number;
}

/** The caller has the stream's lock, and has checked that the database may own the series. */
export async function beginRun(job: Job, cluster: RawCluster, standing: Standing, options: BeginOptions): Promise<Run> {
  const { target } = job;
  const { catalog, records, head } = standing;
  const { line, nextEpoch: epoch } = records;
  const { isHandover = false, keepForMs = 0 } = options;
  const name = runName(
    parseInt(catalog.runs.at(-1) ?? '0') + 1,
    catalog.lastNumber,
    target.storeMs,
    randomHex(target.timing, 2),
  );
  const uptime = target.options.uptime?.();
  const clock = uptime && settingAt(uptime, cluster.wallMsAt((await cluster.origin()).at));
  const position = await positionIn(standing);
  const wasBlank = await isBlank(catalog);
  let fork = await forkOf(cluster, standing, position);
  const notes = (await target.options.clockNotes?.(target.options.dataDirectory)) ?? [];
  const clockNotes = position && fork ? notesSince([...notes, ...records.clockNotes], wallMsOf(fork.from)) : [];
  const isInHistory = fork !== null && (await hasHistory(cluster, line, fork.fetched));
  const plan = fork !== null && isInHistory ? await planFor(catalog, fork.link) : null;
  if (plan === null) {
    const why = isInHistory
      ? 'one of its files is missing or damaged'
      : 'the changes are no longer in the cluster’s history';
    if (position !== undefined && !wasBlank) options.onGap(why);
    fork = null;
  }
  const create = async (begin: Omit<Fork, 'link'>, taken: Taken | null): Promise<Run> => {
    const { from, fetched, timeMs } = begin;
    const positions = [{ run: name, upTo: fetched, changed: from }, ...(position ? [position] : [])];
    const isStillBlank = wasBlank && (taken?.backup.manifest.sums.keys ?? 0) === 0;
    const facts = { ...records.facts.get(target.name), epoch, serial: 0, line, positions, isBlank: isStillBlank };
    const isRecorded = await tryRecord(cluster, { name: target.name, facts });
    const start = {
      cluster: cluster.name,
      line,
      host: target.host,
      from,
      timeMs,
      clock,
      ...(clockNotes.length > 0 && { clockNotes }),
      parent: fork?.link ?? null,
      restored: fork === null && position === undefined ? await unchangedRestore(cluster, standing, from) : undefined,
      isRecorded,
      isHandover,
      keepForMs,
    };
    await guardAgainstPruning(target.stored, line);
    await writeStart(target.folder(), name, start);
    // The series has moved, so nothing will report under its former name again.
    for (const [other, known] of records.facts)
      if (other !== target.name && position && known.positions?.includes(position))
        await tryRecord(cluster, { name: other, report: null });
    return { name, start, fetched, facts, taken, links: plan?.legs.length ?? 0 };
  };
  if (fork !== null) {
    if (head?.isRun === false) await stopOlderReleases(target.stored, head.line);
    return create(fork, null);
  }
  // Nothing proves that a stream without positions is this database's. A backup at its end continues it all the same.
  const tail = head?.line === line && head.start?.isRecorded !== true && !isHandover ? await catalog.tail(head) : null;
  const at =
    tail?.hasStream === true && (await hasHistory(cluster, line, tail.end.instant)) ? tail.end.instant : undefined;
  let run: Run | undefined;
  const taken = await addToSeries(job, {
    ...options,
    at,
    run: name,
    beforePruning: async (backup) => {
      const { instant, time } = backup.manifest;
      run = await create({ from: instant, fetched: instant, timeMs: Date.parse(time) }, { backup, removed: [] });
    },
  });
  return { ...(run as Run), taken };
}

/** The state that the database was restored from, if it still has that at this version. */
async function unchangedRestore(cluster: RawCluster, { records }: Standing, upTo: Version): Promise<Cut | undefined> {
  const { link, unlinked = link } = records.facts.get(restoreRecord) ?? {};
  if (unlinked?.loaded === undefined) return undefined;
  const { loaded, ...cut } = unlinked;
  const { line } = records;
  if (!(await hasHistory(cluster, line, loaded.at))) return undefined;
  const { rows } = await readChanges(cluster, { line, since: loaded.at, upTo, bytesMax: 1 });
  return rows.length === 0 ? cut : undefined;
}

async function forkOf(cluster: RawCluster, { catalog, records }: Standing, position?: Position): Promise<Fork | null> {
  const branch = position && (await catalog.branch(position.run));
  if (!branch) {
    const link = records.facts.get(restoreRecord)?.link;
    const from = link?.loaded?.at;
    return link && from !== undefined ? { link, from, fetched: from, timeMs: cluster.wallMsAt(from) } : null;
  }
  const tail = await catalog.tail(branch);
  const from = position.upTo >= tail.end.instant ? tail.end.instant : Math.min(position.upTo, tail.idleUntil.instant);
  return {
    link: cutOf(branch, tail, from),
    from,
    fetched: from >= position.changed ? position.upTo : from,
    timeMs: from === tail.end.instant ? Date.parse(tail.end.time) : cluster.wallMsAt(from),
  };
}
