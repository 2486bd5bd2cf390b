/** A continuous backup of a simulated cluster. */
import { RawCluster } from '../../../client/backup/cluster.ts';
import type { Folder } from '../../../client/backup/folder.ts';
import { allKeys, type Rows } from '../../../client/backup/rows.ts';
import { extendSeries, type SeriesOptions } from '../../../client/backup/series.ts';
import { Stream, type StreamOptions } from '../../../client/backup/stream/stream.ts';
import { pruneStream } from '../../../client/backup/stream/upkeep.ts';

export type Streaming = Awaited<ReturnType<typeof startStream>>;

/** Resolves when the present is restorable. `kill` stops without a flush. */
export async function startStream(
  { calls: { router } }: RawCluster,
  series: Folder,
  options: Partial<StreamOptions> & SeriesOptions = {},
) {
  const ended = new AbortController();
  const { signal } = ended;
  const raw = new RawCluster(router, { signal, timeoutMs: 60_000 });
  const messages: string[] = [];
  const onNote = (message: string): void => void messages.push(message);
  const backUpNow = async (): Promise<void> => {
    stream.writer.endChunk();
    await extendSeries(raw, series, options);
    await pruneStream(series, true);
  };
  let onHealthy = (): void => {};
  const healthy = new Promise<void>((resolve) => (onHealthy = resolve));
  const hooks = { backUpNow, onHealthy, onNote, onAlert: onNote, onError: (error: unknown) => onNote(String(error)) };
  const stream = new Stream(raw, (await raw.origin()).line, { series: () => series, signal, ...hooks, ...options });
  const running = stream.run();
  await Promise.race([running, healthy]);
  const kill = (): Promise<void> => {
    ended.abort();
    return running;
  };
  return { stream, messages, backUpNow, kill, stop: () => stream.flush().then(kill) };
}

export async function linesOf(rows: Rows): Promise<string[]> {
  const lines: string[] = [];
  for await (const batch of rows)
    for (const { key, version, value } of batch)
      lines.push(`${JSON.stringify(key)} ${version} ${value && Buffer.from(value).toString('base64')}`);
  return lines;
}

/** From a snapshot, which does not use the change log. */
export function stateOf(raw: RawCluster, at?: number): Promise<{ at: number; lines: string[] }> {
  return raw.during({ at }, async (snapshot) => ({ at: snapshot.at, lines: await linesOf(snapshot.rows(allKeys)) }));
}
