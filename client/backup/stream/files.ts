/**
 * The files of a series' stream of changes (docs/formats.md).
 *
 * A segment has all changes between two timestamps. A repeated upload may overlap the first attempt. Its name has both
 * timestamps, so a listing shows what is covered. Segments lie in chunks: folders that one request can list.
 */
import type { Version } from '../../wire/messages/transaction.ts';
import { BackupFault } from '../fault.ts';
import type { Folder } from '../folder.ts';
import { guardedFormat } from '../level.ts';
import type { Row } from '../rows.ts';
import { bytesOf, putRow, readSealed, rowAt, writeSealed } from '../segments.ts';
import type { ClockSetting } from '../../wire/uptime.ts';

export const streamName = 'stream';
const format = 1;
const chunkPattern = /^\d{16}-[\da-f]+$/;
const segmentPattern = /^(\d{16})-(\d{16})-(\d+)\.changes$/;
const stopVersion = 9e15;
const stopChunk = `${stopVersion}-0`;
const emptyFoldersMax = 4;
const listsAhead = 8;
const readsAhead = 32;

export interface Segment {
  readonly chunk: Folder;
  /** It has the changes after `from`, up to and including `to`. */
  readonly from: Version;
  readonly to: Version;
  /** The time of `to`. A version is ahead of its time if a clock was fast. */
  readonly timeMs: number;
}

export interface Header {
  /** The stream was written without a gap from this timestamp on. */
  readonly since: Version;
  /** The version of the newest change after `since`. */
  readonly newest?: Version | undefined;
  /** The newest change that the database had recorded in its position before it was uploaded. */
  readonly recorded?: Version | undefined;
  /** Of the database's clock at the end. A slow response can only have lowered it. */
  readonly clock?: ClockSetting | undefined;
}

export interface Content extends Header {
  readonly rows: readonly Row[];
  /** The feature level of the cluster, from `levelOfGuardedBackups` on. */
  readonly level?: number | undefined;
}

const padded = (version: Version): string => String(version).padStart(16, '0');
export const nameOf = ({ from, to, timeMs }: Segment): string => `${padded(from)}-${padded(to)}-${timeMs}.changes`;

export class StreamFiles {
  readonly folder: Folder;
  readonly #id: string;

  /** The checksums cover `id`: the name of the run, or the timeline ID in a stream of 0.4.0. */
  constructor(folder: Folder, id: string) {
    this.folder = folder;
    this.#id = id;
  }

  newChunk(from: Version, id: string): Folder {
    return this.folder.folder(`${padded(from)}-${id}`);
  }

  /** Oldest first. */
  async chunks(): Promise<string[]> {
    return (await this.folder.names()).filter((name) => chunkPattern.test(name) && name !== stopChunk).sort();
  }

  async segmentsIn(name: string): Promise<Segment[]> {
    const chunk = this.folder.folder(name);
    return (await chunk.names()).sort().flatMap((file) => {
      const [, from, to, timeMs] = segmentPattern.exec(file) ?? [];
      return from === undefined ? [] : { chunk, from: Number(from), to: Number(to), timeMs: Number(timeMs) };
    });
  }

  /** The segments that end after this timestamp, in order, without those that add nothing. */
  async *after(version: Version): AsyncGenerator<Segment, void> {
    const chunks = await this.chunks();
    // One chunk more, because a repeated upload may have started one.
    const first = Math.max(0, chunks.findLastIndex((name) => parseInt(name) <= version) - 1);
    for await (const segments of ahead(chunks.slice(first), listsAhead, (name) => this.segmentsIn(name))) {
      for (const segment of segments) {
        if (segment.to <= version) continue;
        version = segment.to;
        yield segment;
      }
    }
  }

  async last(): Promise<Segment | null> {
    for (const name of (await this.chunks()).reverse()) {
      const segments = await this.segmentsIn(name);
      if (segments.length > 0) return segments.reduce((a, b) => (b.to > a.to ? b : a));
    }
    return null;
  }

  /** The time before the first segment of 0.4.0 is no gap: the series had no stream yet. */
  async beginsWith({ from, to }: Segment): Promise<boolean> {
    return from === to && (await this.after(0).next()).value?.to === to;
  }

  async write(segment: Segment, { rows, ...header }: Content): Promise<void> {
    const version = header.level === undefined ? format : guardedFormat;
    const all = [{ key: '', version, value: Buffer.from(JSON.stringify(header)) }, ...rows];
    const bytes = Buffer.allocUnsafe(all.reduce((sum, row) => sum + bytesOf(row), 0));
    all.reduce((offset, row) => putRow(bytes, offset, row), 0);
    await writeSealed({ folder: segment.chunk, id: this.#id }, nameOf(segment), bytes);
  }

  /** Resolves to the fault if the file is missing, corrupt, renamed or from another cluster. */
  async read(segment: Segment): Promise<Content | BackupFault> {
    return this.#decode(await this.#fetch(segment));
  }

  async *readAll(segments: AsyncIterable<Segment>): AsyncGenerator<[Segment, Content | BackupFault]> {
    const fetched = ahead(segments, readsAhead, async (each) => [each, await this.#fetch(each)] as const);
    for await (const [segment, bytes] of fetched) yield [segment, this.#decode(bytes)];
  }

  /** Removes the chunks that no restore of this or a later timestamp needs. */
  async removeBefore(version: Version): Promise<void> {
    const chunks = await this.chunks();
    for (let kept = chunks.findLastIndex((name) => parseInt(name) <= version); kept > 0; kept--) {
      // A chunk that was abandoned does not replace the one before it.
      if (((await this.segmentsIn(chunks[kept - 1] as string)).at(-1)?.to ?? 0) > version) continue;
      const isEmpty = async (name: string): Promise<boolean> => (await this.segmentsIn(name)).length === 0;
      for (const name of await notYetRemoved(chunks.slice(0, kept), isEmpty)) await this.folder.remove(name);
      return;
    }
  }

  #fetch(segment: Segment): Promise<Buffer | BackupFault> {
    return readSealed({ folder: segment.chunk, id: this.#id }, nameOf(segment)).catch((error: Error) =>
      error instanceof BackupFault && error.kind === 'damaged' ? error : Promise.reject(error),
    );
  }

  #decode(bytes: Buffer | BackupFault): Content | BackupFault {
    if (bytes instanceof BackupFault) return bytes;
    const header = rowAt(bytes, 0);
    if (header.version !== format && header.version !== guardedFormat)
      throw new BackupFault('refused', `${this.folder.path} was written by a later release. Install that release.`);
    const rows: Row[] = [];
    for (let at = bytesOf(header); at < bytes.length; at += bytesOf(rows.at(-1) as Row)) rows.push(rowAt(bytes, at));
    return { ...(JSON.parse(String(header.value)) as Header), rows };
  }
}

/**
 * 0.4.0 knows no runs, so it would restore an old state as the newest, and continue the series from there. A last
 * segment in an unknown format makes it refuse both.
 */
export async function stopOlderReleases(series: Folder, line: string): Promise<void> {
  const chunk = series.folder(streamName).folder(line).folder(stopChunk);
  const name = nameOf({ chunk, from: stopVersion, to: stopVersion, timeMs: 0 });
  if ((await chunk.read(name)) !== null) return;
  const row = { key: '', version: format + 1, value: Buffer.from('{}') };
  const bytes = Buffer.alloc(bytesOf(row));
  putRow(bytes, 0, row);
  await writeSealed({ folder: chunk, id: line }, name, bytes);
}

/**
 * A versioned bucket may list emptied folders for ever. Folders are removed oldest first, so several empty ones in a row
 * are where the last removal ended.
 */
export async function notYetRemoved(
  names: readonly string[],
  isEmpty: (name: string) => Promise<boolean>,
): Promise<string[]> {
  let first = names.length;
  for (let empty = 0; first > 0 && empty < emptyFoldersMax;)
    empty = (await isEmpty(names[--first] as string)) ? empty + 1 : 0;
  return names.slice(first);
}

/** Maps in order, with up to `count` calls in flight. */
async function* ahead<T, R>(
  items: AsyncIterable<T> | Iterable<T>,
  count: number,
  map: (item: T) => Promise<R>,
): AsyncGenerator<R> {
  const inFlight: Promise<R>[] = [];
  for await (const item of items) {
    const result = map(item);
    // The caller may stop before it awaits this one.
    result.catch(() => {});
    if (inFlight.push(result) === count) yield await (inFlight.shift() as Promise<R>);
  }
  for (const result of inFlight) yield await result;
}
