/** Selects what a restore restores: a moment of the stream or, without one, a backup. */
import { instantAt, wallMsOf } from '../../wire/instants.ts';
import type { Version } from '../../wire/messages/transaction.ts';
import type { Backup } from '../backup.ts';
import { BackupFault, damaged } from '../fault.ts';
import type { Folder } from '../folder.ts';
import type { OnProgress } from '../manifest.ts';
import { namesInSeries, pickBackup } from '../series.ts';
import { heartbeatMs, StreamFiles, type Segment } from './files.ts';
import { Moment } from './moment.ts';
import { endOf, manifestsIn, missingBefore, pointOf, type Point } from './spans.ts';

type At = Version | Date | undefined;

/** An idle stream ends this long before the present at most. */
const idleMsMax = heartbeatMs + 1_000;

/** Without `at`, the newest moment. It reads and checks all changes that the moment needs. */
export async function pickMoment(series: Folder, at?: At, onProgress?: OnProgress): Promise<Backup> {
  const base = await pickBackup(series, at);
  const point = await locate(series, base, at);
  let reached = pointOf(base.manifest);
  if (point.instant === reached.instant) return base;
  const files = new StreamFiles(series, base.manifest.line);
  const moment = new Moment(base, point);
  let done = 0;
  for await (const [segment, content] of files.readAll(files.after(reached.instant))) {
    if (content instanceof BackupFault) throw await refusal(series, reached, base, content);
    if (segment.from > reached.instant) break;
    await moment.add(content.rows);
    onProgress?.({ what: 'reading the changes', done: (done += content.rows.length), total: null, unit: 'keys' });
    if (segment.to >= point.instant) return moment;
    reached = endOf(segment);
  }
  throw damaged(`a file was removed from ${files.folder.path} while it was read`);
}

/** Finds the moment by the names of the files. */
export async function locate(series: Folder, base: Backup, at?: At): Promise<Point> {
  const files = new StreamFiles(series, base.manifest.line);
  const start = pointOf(base.manifest);
  let last: Segment | undefined;
  let behindGap: Segment | undefined;
  if (at === start.instant) return start;
  for await (const segment of files.after(start.instant)) {
    const from = last?.to ?? start.instant;
    if (segment.from > from) {
      behindGap = segment;
      break;
    }
    const point = at === undefined ? null : pointIn({ ...segment, from }, at);
    if (point !== null) return point;
    last = segment;
  }
  const end = last === undefined ? start : endOf(last);
  if (at instanceof Date && at.getTime() === Date.parse(end.time)) return end;
  if (behindGap === undefined) {
    if (at === undefined || last === undefined) return end;
    const beyondMs = typeof at === 'number' ? wallMsOf(at) - wallMsOf(last.to) : at.getTime() - last.timeMs;
    if (beyondMs <= idleMsMax) return end;
    throw await refusal(series, end, base, null);
  }
  const content = await files.read(behindGap);
  const fault = content instanceof BackupFault ? content : missingBefore(behindGap, content);
  if (fault === null && (await files.isFirst(behindGap))) return start;
  throw await refusal(series, end, base, fault);
}

/** Null if `at` is later. A time includes its whole millisecond. */
function pointIn({ from, to, timeMs }: Segment, at: Version | Date): Point | null {
  const leadMs = wallMsOf(to) - timeMs;
  const instant = typeof at === 'number' ? at : Math.max(from, instantAt(at.getTime() + leadMs + 1) - 1);
  if (instant > to) return null;
  return { instant, time: new Date(typeof at === 'number' ? wallMsOf(at) - leadMs : at).toISOString() };
}

async function refusal(series: Folder, before: Point, base: Backup, fault: BackupFault | null): Promise<BackupFault> {
  const inWords = ({ time, instant }: Point): string => `${time} (--at ${instant})`;
  const name = series.pathTo(base.folder);
  const later = (await namesInSeries(series)).filter((each) => parseInt(each) > parseInt(name));
  const { value: next } = await manifestsIn(series, later).next();
  const nearest = next ? `moments are ${inWords(before)} and ${inWords(next)}` : `moment is ${inWords(before)}`;
  return new BackupFault(
    fault?.kind ?? 'refused',
    `${series.path} cannot restore that moment, because its stream of changes has a gap or has ended. ` +
      `The nearest restorable ${nearest}.${fault === null ? '' : ` Cause: ${fault.message}`}`,
  );
}
