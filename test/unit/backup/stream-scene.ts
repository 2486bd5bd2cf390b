/** A continuous backup of a simulated cluster. */
import { RawCluster } from '../../../client/backup/cluster.ts';
import type { Folder } from '../../../client/backup/folder.ts';
import { allKeys, type Rows } from '../../../client/backup/rows.ts';
import type { Job } from '../../../client/backup/run.ts';
import { Continuous, type ContinuousOptions } from '../../../client/backup/stream/continuous.ts';
import { Target } from '../../../client/backup/target.ts';

/** Its locks exclude nobody. */
export function jobFor(
  { calls: { router } }: RawCluster,
  disk: Folder,
  signal?: AbortSignal,
  onNote: Job['onNote'] = () => {},
  withoutAccess = false,
): Job {
  const lockDirectory = async () => ({ release: async () => {} });
  return {
    target: new Target(disk.path, null, {
      disk,
      signal,
      timing: router.environment,
      lockDirectory,
      withoutAccess,
      encryption: () => undefined,
    }),
    connect: (signal, work) => work(new RawCluster(router, { signal, timeoutMs: 60_000 }), () => {}),
    onNote,
    keyAdvice: '',
  };
}

/** Resolves when the present is restorable. `kill` stops without a flush. */
export async function startStream(
  raw: RawCluster,
  series: Folder,
  { withoutAccess, ...options }: Partial<ContinuousOptions> & { withoutAccess?: boolean } = {},
) {
  const ended = new AbortController();
  const messages: string[] = [];
  const say = (message: unknown): void => void messages.push(String(message));
  let onHealthy = (): void => {};
  const healthy = new Promise<void>((resolve) => (onHealthy = resolve));
  const hooks = { onAlert: say, onError: say, onBackup() {}, onHealthy: () => continuous.stream && onHealthy() };
  const continuous = new Continuous(jobFor(raw, series, ended.signal, say, withoutAccess), { ...hooks, ...options });
  const running = continuous.keep();
  await Promise.race([running, healthy]);
  const kill = (): Promise<void> => {
    ended.abort();
    return running;
  };
  return {
    continuous,
    stream: continuous.stream,
    messages,
    backUpNow: () => continuous.stream.backUp(),
    kill,
    stop: () => continuous.flush().then(kill),
  };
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
