/** Which moments of a series can be restored, and where its stream has gaps. */
import type { Version } from '../../wire/messages/transaction.ts';
import { BackupFault, damaged } from '../fault.ts';
import type { Folder } from '../folder.ts';
import type { Manifest } from '../manifest.ts';
import { intactManifest, namesInSeries } from '../series.ts';
import { StreamFiles, streamName, type Content, type Segment } from './files.ts';

export interface Point {
  readonly instant: Version;
  readonly time: string;
}

/** The ends of a gap are not part of it, unless it ends the stream. */
export interface Span {
  readonly kind: 'restorable' | 'gap';
  readonly from: Point;
  to: Point;
  /** Set if a gap is caused by a missing or corrupt file. */
  fault?: string;
}

export const endOf = ({ to, timeMs }: Segment): Point => ({ instant: to, time: new Date(timeMs).toISOString() });
export const pointOf = ({ instant, time }: Point): Point => ({ instant, time });

/** Oldest first. */
export async function* manifestsIn(series: Folder, names?: readonly string[]): AsyncGenerator<Manifest, void> {
  for (const name of names ?? (await namesInSeries(series))) {
    const manifest = await intactManifest(series.folder(name));
    if (manifest !== null) yield manifest;
  }
}

/** Oldest first; empty without a stream. Only `verifies` reads all files, and so finds the corrupt ones. */
export async function spansOf(series: Folder, verifies = false): Promise<Span[]> {
  if (!(await series.names()).includes(streamName)) return [];
  const names = await namesInSeries(series);
  const backups: Manifest[] = [];
  for await (const manifest of manifestsIn(series, names)) backups.push(manifest);
  const spans: Span[] = [];
  for (const line of new Set(backups.map((each) => each.line))) {
    const points = backups.filter((each) => each.line === line).map(pointOf);
    spans.push(...(await spansOfTimeline(new StreamFiles(series, line), points, verifies)));
  }
  const isPruned = spans.some(({ fault }) => fault !== undefined) && (await namesInSeries(series))[0] !== names[0];
  return isPruned ? spansOf(series, verifies) : spans;
}

async function spansOfTimeline(files: StreamFiles, backups: Point[], verifies: boolean): Promise<Span[]> {
  const oldest = backups[0] as Point;
  const spans: Span[] = [];
  const extend = (kind: Span['kind'], to: Point, start = oldest): Span => {
    const last = spans.at(-1);
    if (last?.kind === kind) return Object.assign(last, { to });
    return spans[spans.push({ kind, from: last?.to ?? start, to }) - 1] as Span;
  };
  let [reached, next] = [oldest.instant, 0];
  const segments = files.after(reached);
  for await (const [segment, verified] of verifies ? files.readAll(segments) : unread(segments)) {
    if (verified instanceof BackupFault || segment.from > reached) {
      const content = verified ?? (await files.read(segment));
      const fault = content instanceof BackupFault ? content : missingBefore(segment, content);
      if (fault !== null) extend('gap', endOf(segment)).fault ??= fault.message;
      else if (!(await files.isFirst(segment))) extend('gap', endOf(segment));
    }
    reached = segment.to;
    if (verified instanceof BackupFault) continue;
    while ((backups[next]?.instant ?? Infinity) < segment.from) next++;
    const [base, last] = [backups[next], spans.at(-1)];
    const hasBase = base !== undefined && base.instant <= segment.to;
    if (last?.kind === 'gap') last.to = hasBase ? base : endOf(segment);
    if (hasBase || last?.kind === 'restorable') extend('restorable', endOf(segment), base);
  }
  return spans;
}

/** For a segment that does not follow the one before it. Null if the writer itself has started anew there. */
export function missingBefore(segment: Segment, { since }: Content): BackupFault | null {
  return since < segment.from
    ? damaged(`a file before ${endOf(segment).time} is missing in or before ${segment.chunk.path}`)
    : null;
}

async function* unread(segments: AsyncIterable<Segment>): AsyncGenerator<[Segment, null]> {
  for await (const segment of segments) yield [segment, null];
}
