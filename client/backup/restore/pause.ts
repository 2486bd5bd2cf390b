/**
 * Pauses the restored queues, sagas and workflows while the cluster is still closed to their workers. An explicit request is kept in a
 * system key, so that whoever continues an interrupted restore honours it.
 */
import type { Router } from '../../connection/routing.ts';
import { levelOfClosedRestores } from '../../formats/blocks/loading-mark.ts';
import { isInGeneralPause, settingsKeyOf, withGeneralPause } from '../../jobs/queue/rows/general-pause.ts';
import type { Settings } from '../../jobs/queue/rows/rows.ts';
import { decodeKey, encodeKey } from '../../keys/keys.ts';
import type { Key, Value } from '../../wire/messages/transaction.ts';
import { decodeValue, encodeValue } from '../../wire/values/values.ts';
import { workBounds } from '../backup.ts';
import type { RawCluster } from '../cluster.ts';
import { BackupFault } from '../fault.ts';
import { loadStateOf } from '../load/close.ts';
import type { Bounds, Pair, Row } from '../rows.ts';
import { readRecords, writeRecord, type Facts } from '../stream/records.ts';
import { tryOr } from '../../wire/try-or.ts';

const name = 'restore pause';

export const pauseNote = (count: number): string =>
  `Paused queues, sagas and workflows: ${count}. To start them, run dtp queue resume --all, or call db.queues.resumeAll().`;

/** A program that has not asked for the pause would otherwise wait for its jobs without a hint. */
export function warnOfPause({ environment }: Router, count: number): void {
  environment.warn?.(`The restore is a drill, or of an earlier moment. ${pauseNote(count)}`, 'DTP_WORK_PAUSED');
}

export async function isPauseRequested(cluster: RawCluster): Promise<boolean> {
  const { all } = await readRecords(cluster, '');
  return (all.find((each) => each.name === name)?.facts as { pauses?: boolean } | undefined)?.pauses === true;
}

async function record(cluster: RawCluster, pauses: boolean): Promise<void> {
  const { nextEpoch: epoch } = await readRecords(cluster, '');
  const facts: Facts & { pauses: boolean } = { epoch, serial: 0, line: '', pauses };
  await writeRecord(cluster.calls, { name, facts });
}

/** Does nothing to a cluster that is in use, which no restore will fill. */
export async function requestPause(cluster: RawCluster): Promise<void> {
  if (!(await cluster.hasLevel(levelOfClosedRestores)))
    throw new BackupFault(
      'refused',
      (option) =>
        `${option('pauseWork')} needs feature level ${levelOfClosedRestores}. Upgrade all nodes, and run dtp upgrade --finish.`,
    );
  if (await isPauseRequested(cluster)) return;
  const isClosed = async (): Promise<boolean> => (await loadStateOf(cluster)).phase !== 'open';
  // Another process may close the cluster at any moment, and it then refuses this read.
  const isEmpty = (): Promise<boolean> =>
    cluster.emptyAt().then(
      (at) => at !== null,
      async (error: unknown) => (await isClosed()) || Promise.reject(error as Error),
    );
  if ((await isClosed()) || (await isEmpty())) await record(cluster, true);
}

export async function withdrawPauseRequest(cluster: RawCluster): Promise<void> {
  if (await isPauseRequested(cluster)) await record(cluster, false);
}

/** Resolves to the number of queues, sagas and workflows. It reads one page of each. */
export async function pauseRestored(cluster: RawCluster): Promise<number> {
  const keys: Key[] = [];
  await cluster.during({ isUrgent: true }, async (now) => {
    const firstKey = async (bounds: Bounds): Promise<Key | undefined> => {
      for await (const [row] of now.rows(bounds, { keysOnly: true })) if (row !== undefined) return row.key;
      return undefined;
    };
    for (const { from, to } of workBounds) {
      for (
        let key = await firstKey({ from, to });
        key !== undefined;
        key = await firstKey({ from: afterOwner(key), to })
      ) {
        const settings = settingsKeyOf(key);
        if (settings !== undefined) keys.push(settings);
      }
    }
  });
  for (const key of keys) await pauseOne(cluster, key);
  return keys.length;
}

/** The first key after all rows of this row's queue. */
function afterOwner(row: Key): Key {
  const family = decodeKey(row)[0] as unknown[];
  return `${encodeKey([family.slice(0, 3)] as never).slice(0, -1)}\xff`;
}

/** `choose` picks the other settings, given the stored ones. */
export async function pauseOne(
  cluster: RawCluster,
  key: Key,
  choose = (stored: Value): Value => stored,
): Promise<void> {
  for (let isDone = false; !isDone;) {
    for await (const [pair] of cluster.lookUp([[{ key, version: 0, value: null }]])) {
      if (pair === undefined) continue;
      const found = pair[1];
      const value = encodeValue(withGeneralPause(settingsIn(choose(found?.value ?? null))));
      isDone = await cluster.commit([{ key, value, seen: found?.version ?? 0 }]);
    }
  }
}

/** A client can store any bytes under such a key. They must not prevent the restore. */
function settingsIn(value: Value): Settings | undefined {
  const settings = value && tryOr(() => decodeValue(value), undefined);
  return typeof settings === 'object' ? (settings ?? undefined) : undefined;
}

const settingsPart = encodeKey('settings');
const isPausedRow = (row: Row | undefined): boolean =>
  row?.key.endsWith(settingsPart) === true &&
  settingsKeyOf(row.key) === row.key &&
  isInGeneralPause(settingsIn(row.value));

/** For the comparison with the backup: a row that the pause has changed counts as the backup's, and one that it added is left out. */
export async function* withoutPause(batches: AsyncIterable<readonly Pair[]>): AsyncGenerator<Pair[]> {
  for await (const pairs of batches)
    yield pairs.flatMap((pair): Pair[] => (!isPausedRow(pair[1]) ? [pair] : pair[0] ? [[pair[0], pair[0]]] : []));
}
