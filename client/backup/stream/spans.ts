/** Which moments of a series can be restored, and where its stream has gaps. */
import { BackupFault, damaged } from '../fault.ts';
import type { Folder } from '../folder.ts';
import { namesInSeries } from '../series-names.ts';
import { Catalog, endOf, pointOf, type Branch, type Point } from './catalog.ts';
import { streamName, type Segment } from './files.ts';
import { afterEndMsMax, msAfter } from './locate.ts';
import { missingAfter } from './plan.ts';
import { backupsBefore, readOldest, readStart } from './runs.ts';

/** The ends of a gap are not part of it, unless it ends the stream. */
export interface Span {
  readonly kind: 'restorable' | 'gap';
  readonly from: Point;
  to: Point;
  /** The number of the run in which it ends. */
  run?: number;
  /** Set if a gap is caused by a missing or corrupt file. */
  fault?: string;
}

/** Oldest first; empty without a stream. Only `verifies` reads all files, and so finds the corrupt ones. */
export async function spansOf(series: Folder, verifies = false): Promise<Span[]> {
  if (!(await series.names()).includes(streamName)) return [];
  const catalog = await Catalog.of(series);
  const spans: Span[] = [];
  /** By the folder of their files, which the backups of a stream of 0.4.0 share. */
  const found = new Map<string, Span[]>();
  const oldest = (await readOldest(series)) ?? '';
  const expiredBefore = catalog.backups.includes(oldest) ? parseInt(oldest) : 0;
  let previous: Branch | undefined;
  for (const branch of await streamsIn(catalog)) {
    const link = branch.start?.parent ?? null;
    const parent = link && (await catalog.branch(link.branch));
    const ofParent = parent && found.get(parent.files.folder.path);
    const isReached =
      link !== null &&
      (ofParent?.some(
        ({ kind, from, to }) => kind === 'restorable' && from.instant <= link.at && link.changed <= to.instant,
      ) ??
        parent?.isRun === false);
    const own = await spansOfBranch(catalog, branch, {
      isReached,
      isExpired: backupsBefore(branch.id) < expiredBefore,
      verifies,
    });
    found.set(branch.files.folder.path, own);
    const first = own[0];
    const last = spans.at(-1);
    const isNext = isReached && previous !== undefined && parent?.files.folder.path === previous.files.folder.path;
    const tail = previous && (await catalog.tail(previous));
    // A killed writer may have left writes that no restore has.
    const isSeamless =
      isNext &&
      tail !== undefined &&
      link.at >= tail.changed &&
      (link.loaded === undefined || (tail.isFinal && msAfter(tail.end, new Date(branch.begin.time)) <= afterEndMsMax));
    const copies = own.map((span) => ({ ...span, ...(branch.isRun && { run: parseInt(branch.id) }) }));
    if (first?.kind === 'restorable' && last?.kind === 'restorable') {
      const isSameLine = link === null && branch.line === previous?.line;
      if (isSeamless || (isSameLine && first.from.instant === last.to.instant))
        Object.assign(last, copies.shift(), { from: last.from });
      else if (isSameLine && first.from.instant > last.to.instant)
        spans.push({ kind: 'gap', from: last.to, to: first.from });
    }
    spans.push(...copies);
    previous = branch;
  }
  const isOutdated = spans.some(({ fault }) => fault !== undefined) && (await hasChanged(catalog));
  return isOutdated ? spansOf(series, verifies) : spans;
}

/** Whether a writer has pruned the series, or stored the first file of a run, since the catalog read them. */
async function hasChanged(catalog: Catalog): Promise<boolean> {
  const { series, backups, runs } = catalog;
  if ((await namesInSeries(series))[0] !== backups[0]) return true;
  for (const run of runs)
    if ((await catalog.branch(run))?.start === null && (await readStart(series, run)) !== null) return true;
  return false;
}

/** Oldest first. */
async function streamsIn(catalog: Catalog): Promise<Branch[]> {
  const streams = new Map<string, Branch>();
  for await (const branch of catalog.branches()) {
    const { path } = branch.files.folder;
    if (!streams.has(path) && (await catalog.tail(branch)).hasStream) streams.set(path, branch);
  }
  return [...streams.values()].reverse();
}

async function spansOfBranch(
  catalog: Catalog,
  branch: Branch,
  { isReached, isExpired, verifies }: Record<'isReached' | 'isExpired' | 'verifies', boolean>,
): Promise<Span[]> {
  const { files, isRun, start, begin } = branch;
  const tail = await catalog.tail(branch);
  const bases: Point[] = [];
  for await (const base of catalog.bases(branch)) bases.unshift(pointOf(base));
  const first = isReached ? begin : bases[0];
  const spans: Span[] = [];
  if (isExpired && first === undefined) return spans;
  // A writer stores the start of its run after the first backup, and before anything else. It may also die in between.
  const isUnstarted =
    start === null && first !== undefined && tail.idleUntil === begin && (await files.last()) === null;
  if (isRun && !isUnstarted && (start === null || (first?.instant !== begin.instant && !isExpired))) {
    const what =
      start === null
        ? `${files.folder.path}/start/run is missing or damaged`
        : `no intact backup leads to ${files.folder.path}`;
    spans.push({ kind: 'gap', from: begin, to: first ?? tail.end, fault: damaged(what).message });
  }
  if (first === undefined) return spans;
  let last: Span = { kind: 'restorable', from: first, to: first };
  let reached = first.instant;
  spans.push(last);
  const breakOff = (fault: BackupFault | null): void => {
    if (last.kind !== 'gap') spans.push((last = { kind: 'gap', from: last.to, to: last.to }));
    if (fault !== null) last.fault ??= fault.message;
  };
  /** The changes from `from` up to `to` are intact. */
  const cover = (from: number, to: Point): void => {
    const base = last.kind === 'gap' && bases.find(({ instant }) => from <= instant && instant <= to.instant);
    if (base) {
      last.to = base;
      spans.push((last = { kind: 'restorable', from: base, to }));
    }
    [last.to, reached] = [to, to.instant];
  };
  let beforeStream = 0;
  const segments = files.after(reached);
  for await (const [segment, verified] of verifies ? files.readAll(segments) : unread(segments)) {
    if (segment.from > reached) {
      const content = verified ?? (await files.read(segment));
      const isRestart = !(content instanceof BackupFault) && content.since >= segment.from;
      breakOff(isRestart ? null : missingAfter(files.folder.path, reached));
      if (isRestart && (await files.beginsWith(segment))) beforeStream = spans.length;
    }
    if (verified instanceof BackupFault) breakOff(verified);
    cover(verified instanceof BackupFault ? segment.to : segment.from, endOf(segment));
  }
  if (isRun && tail.stored > reached) breakOff(missingAfter(files.folder.path, reached));
  if (isRun && tail.idleUntil.instant > reached) cover(tail.stored, tail.idleUntil);
  for (const base of isRun ? bases : [])
    if (base.instant > reached) spans.push({ kind: 'restorable', from: base, to: base });
  return spans.slice(beforeStream);
}

async function* unread(segments: AsyncIterable<Segment>): AsyncGenerator<[Segment, null]> {
  for await (const segment of segments) yield [segment, null];
}
