/** Finds the branch and the version that a requested moment means. */
import { instantAt, ticksPerMs, wallMsOf } from '../../wire/instants.ts';
import type { Version } from '../../wire/messages/transaction.ts';
import { clockToleranceMs, leadingRate } from '../../wire/version-lead.ts';
import { BackupFault, damaged } from '../fault.ts';
import { manifestName } from '../manifest.ts';
import { timeMsOf } from '../series-names.ts';
import { pointOf, type Branch, type Catalog, type Point, type Tail } from './catalog.ts';
import type { Segment } from './files.ts';
import type { Cut } from './runs.ts';

export type At = Version | Date;

export interface Located {
  readonly cut: Cut;
  readonly point: Point;
}

/** A time this soon after a stream was stopped selects its end. So does one after the last file of 0.4.0. */
export const afterEndMsMax = 11_000;

export const msOf = (at: At): number => (typeof at === 'number' ? wallMsOf(at) : at.getTime());
/** Positive if `at` is after the point. */
export const msAfter = ({ instant, time }: Point, at: At): number =>
  typeof at === 'number' ? (at - instant) / ticksPerMs : at.getTime() - Date.parse(time);

export const cutOf = ({ id }: Branch, { stored, idleUntil }: Tail, at: Version): Cut => ({
  branch: id,
  at,
  changed: at <= idleUntil.instant ? Math.min(at, stored) : at,
});

/** Null if no branch covers the moment. Without `at`, the newest moment. `run` limits it to a run and its ancestors. */
export async function locate(catalog: Catalog, at: At | undefined, run?: number | string): Promise<Located | null> {
  const unreadable: string[] = [];
  const untilMs = at === undefined ? Infinity : msOf(at);
  const branches =
    run === undefined ? catalog.branches(untilMs, (name) => unreadable.push(name)) : ancestry(catalog, run);
  const checkUnreadable = (coveredMs: number): void => {
    const name = unreadable.find((each) => timeMsOf(each) > coveredMs);
    if (name !== undefined) throw damaged(`${catalog.series.folder(name).path}/${manifestName} is missing or damaged`);
  };
  let next: Branch | undefined;
  let nearby: Located | null | undefined;
  for await (const branch of branches) {
    if (at === undefined || msAfter(branch.begin, at) >= 0) {
      const tail = await catalog.tail(branch);
      const located = (point: Point): Located => ({ point, cut: cutOf(branch, tail, point.instant) });
      const point = at === undefined ? tail.end : await pointAt(catalog, branch, tail, at);
      const fork = run === undefined ? undefined : next?.start?.parent;
      if (point !== null && point.instant <= (fork?.at ?? Infinity)) {
        checkUnreadable(tail.hasStream ? Date.parse(tail.end.time) : -Infinity);
        return located(point);
      }
      if (nearby === undefined) {
        nearby = point === null && standsFor(branch, tail, at as At, next) ? located(tail.end) : null;
        if (nearby !== null) checkUnreadable(tail.hasStream ? Date.parse(tail.end.time) : -Infinity);
      }
      // An older run may still cover the moment, if the clock of this one was behind.
      if (!branch.isRun) break;
    }
    next = branch;
  }
  if (nearby === undefined) checkUnreadable(-Infinity);
  return nearby ?? null;
}

/** Whether the end of the branch is the answer for a later moment, which is before the `next` branch. */
function standsFor(branch: Branch, tail: Tail, at: At, next: Branch | undefined): boolean {
  const isSoon = msAfter(tail.end, at) <= afterEndMsMax;
  if (branch.isOrphan === true) return false;
  if (!branch.isRun) return tail.end.instant === branch.begin.instant || (isSoon && next?.line !== branch.line);
  if (!tail.isFinal || !isSoon || branch.start?.isHandover === true) return false;
  if (next?.isRun !== true) return true;
  const parent = next.start?.parent;
  return parent?.loaded !== undefined && parent.branch === branch.id && parent.at >= tail.changed;
}

async function* ancestry(catalog: Catalog, run: number | string): AsyncGenerator<Branch, void> {
  const id = catalog.runs.findLast((name) => name === run || parseInt(name) === run);
  let branch = id === undefined ? null : await catalog.branch(id);
  if (branch === null)
    throw new BackupFault(
      'absent',
      `${catalog.series.path} has no run ${run}. dtp backup --list shows its runs.`,
      'no-such-moment',
    );
  while (branch !== null) {
    yield branch;
    branch = branch.start?.parent ? await catalog.branch(branch.start.parent.branch) : null;
  }
}

/** Null if the branch ends before `at`. */
async function pointAt(catalog: Catalog, branch: Branch, tail: Tail, at: At): Promise<Point | null> {
  if (msAfter(tail.end, at) === 0) return tail.end;
  let start = branch.begin;
  for await (const base of catalog.bases(branch, msOf(at))) {
    if (msAfter(base, at) < 0) continue;
    start = pointOf(base);
    break;
  }
  if (at === start.instant) return start;
  let reached = start.instant;
  for await (const segment of branch.files.after(reached)) {
    if (!branch.isRun && segment.from > reached && (await branch.files.beginsWith(segment))) return start;
    const point = pointIn({ ...segment, from: reached }, at);
    if (point !== null) return segment.from > reached && msAfter(start, at) === 0 ? start : point;
    reached = segment.to;
  }
  return pointIn({ from: reached, to: tail.end.instant, timeMs: Date.parse(tail.end.time) }, at);
}

/** Null if `at` is later. A time includes its whole millisecond. */
function pointIn({ from, to, timeMs }: Omit<Segment, 'chunk'>, at: At): Point | null {
  const rate = wallMsOf(to) - timeMs > clockToleranceMs ? leadingRate : 1;
  const instant =
    typeof at === 'number' ? at : Math.max(from, instantAt(wallMsOf(to) - (timeMs - at.getTime()) * rate + 1) - 1);
  if (instant > to) return null;
  const time = typeof at === 'number' ? new Date(timeMs - (wallMsOf(to) - wallMsOf(at)) / rate) : at;
  return { instant, time: time.toISOString() };
}
