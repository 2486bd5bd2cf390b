/** What a continuous backup asks of the cluster. */
import { asking } from '../../ranges/page-call.ts';
import { accessKey } from '../../wire/auth/access-record.ts';
import { DtpError } from '../../wire/errors.ts';
import { addNames } from '../../wire/messages/fields.ts';
import { Tag } from '../../wire/messages/messages.ts';
import { RangeFlag, type Watch } from '../../wire/messages/range-messages.ts';
import type { Key, Value, Version } from '../../wire/messages/transaction.ts';
import { keyBehind } from '../../wire/placement/key-range.ts';
import { rowsIn, type RawCluster } from '../cluster.ts';
import { allKeys, type Row } from '../rows.ts';
import { bytesOf } from '../segments.ts';
import type { Header } from './files.ts';

/** All changes after `since`: up to `upTo`, or fewer whole transactions once they have `bytesMax` bytes. */
export async function readChanges(
  cluster: RawCluster,
  { line, since, upTo, bytesMax }: { line: string; since: Version; upTo: Version; bytesMax: number },
): Promise<{ rows: Row[]; to: Version }> {
  const { router } = cluster.calls;
  const route = { partition: 0, detour: null };
  const bounds = [allKeys.from, allKeys.to, 0, router.view.partitions] as const;
  const rows: Row[] = [];
  let [to, resume]: [Version, Key | null] = [since, null];
  const compose = (request: number, deadlineMs: number, epoch: number): Watch =>
    addNames<Watch>([Tag.watch, request, deadlineMs, epoch, ...bounds, to, resume, RangeFlag.backup, line], { upTo });
  for (let bytes = 0; to < upTo && (bytes < bytesMax || to < (rows[0] as Row).version);) {
    const page = await asking(router, cluster.options)({ route, isWatch: true, compose });
    for (const row of rowsIn(page)) {
      rows.push(row);
      bytes += bytesOf(row);
    }
    [to, resume] = [page.at, page.next];
  }
  // A page may end within a transaction.
  return { rows: rows.filter(({ version }) => version <= to), to };
}

/** Users and roles are a system key, which has no history. Any node may miss a change, so each call picks one anew. */
export async function readUsers({ calls }: RawCluster): Promise<Row> {
  const partition = calls.router.environment.randomUint32() % calls.router.view.partitions;
  const [, , [version, value]] = await calls.askAny(partition, (request) => [Tag.accessWanted, request], Tag.values);
  return { key: accessKey, version: version as Version, value: value as Value };
}

/**
 * False for a clone or a copied data directory, which has the same timeline but another past. The original has the
 * stream's newest change, and no other up to `at`. If its history does not reach back that far, the samples decide.
 */
export async function hasSamePast(cluster: RawCluster, line: string, at: Version, header: Header): Promise<boolean> {
  const { newest } = header;
  const hasChanges = async (since: Version, upTo: Version): Promise<boolean> =>
    (await readChanges(cluster, { line, since, upTo, bytesMax: 1 })).rows.length > 0;
  try {
    if (await hasChanges(newest ?? header.since, at)) return false;
    if (newest !== undefined) return await hasChanges(newest - 1, newest);
  } catch (error) {
    if (!(error instanceof DtpError && error.code === 'history-gone')) throw error;
  }
  return hasSamples(cluster, line, at, header);
}

function hasSamples(cluster: RawCluster, line: string, at: Version, { samples }: Header): Promise<boolean> {
  return cluster.during({ at, line, isUrgent: true }, async (snapshot) => {
    for (const [key, version] of samples) {
      let found = 0;
      for await (const [row] of snapshot.rows({ from: key, to: keyBehind(key) }, { keysOnly: true }))
        found = row?.version ?? found;
      if (found !== version) return false;
    }
    return true;
  });
}

/** The newest values and the newest deletion. */
export function samplesAfter({ samples }: Header, rows: readonly Row[]): Header['samples'] {
  const versions = new Map(samples);
  for (const { key, version, value } of rows) {
    versions.delete(key);
    versions.set(key, value === null ? 0 : version);
  }
  const all = [...versions];
  return [
    ...all.filter(([, version]) => version > 0).slice(-3),
    ...all.filter(([, version]) => version === 0).slice(-1),
  ];
}

/** Null retires the continuous backup, so that the nodes expect no more reports. */
export async function reportLag({ calls }: RawCluster, lagMs: number | null): Promise<void> {
  await calls.askAny(0, (request) => addNames([Tag.backupTaken, request, 0], { lagMs }), Tag.statusIs);
}
