/**
 * Restores a backup with ordinary transactions that write only absent keys. Unlike a bulk load, this needs only a
 * majority of each replica group, and no feature level.
 *
 * A marker key in the cluster identifies the backup. Each pass compares a snapshot of
 * the cluster with the backup and writes the missing keys. A pass that finds nothing to write verifies the restore. It
 * can therefore be resumed from any machine. The loading mark keeps applications out for as long as the marker exists.
 */
import { discardCauseIn } from '../../formats/holds.ts';
import { holdRange } from '../../wire/placement/hold-range.ts';
import { isDeepStrictEqual } from 'node:util';
import { inspect } from '../../inspect.ts';
import { decodeKey, encodeKey } from '../../keys/keys.ts';
import { levelOfClosedRestores } from '../../formats/blocks/loading-mark.ts';
import { familyOf } from '../../wire/placement/families.ts';
import { keyBehind } from '../../wire/placement/key-range.ts';
import type { Version } from '../../wire/messages/transaction.ts';
import { decodeValue, encodeValue } from '../../wire/values/values.ts';
import { xxh32 } from '../../wire/placement/xxh32.ts';
import type { Backup } from '../backup.ts';
import type { RawSnapshot, RawCluster } from '../cluster.ts';
import { BackupFault } from '../fault.ts';
import { setRestoreGate } from '../load/restore-gate.ts';
import { partlyLoaded } from '../load/bulk-load.ts';
import type { OnProgress } from '../manifest.ts';
import { reconcile, type Comparison, type Tally } from './reconcile.ts';
import { withoutPause } from './pause.ts';
import { rowsToRestore, type RowOptions, type RowToRestore } from './rows-to-restore.ts';
import { allKeys, join, keyOf, noSums, sumsInWords, type Pair, type Row } from '../rows.ts';
import type { Loaded } from '../stream/runs.ts';

const markKey = encodeKey('dtp:restore-cluster');
/** Two passes suffice unless keys expire during the restore. */
const passesMax = 5;
const stripeKeysDefault = 1_000_000;
/** The backup is read once per stripe. */
const stripesMax = 16;

interface Mark {
  readonly id: string;
  readonly time: string;
  readonly version: Version;
}

export async function unfinishedRestore(instant: RawSnapshot): Promise<Mark | null> {
  for await (const [row] of instant.rows({ from: markKey, to: keyBehind(markKey) })) {
    if (row?.value != null) return { ...(decodeValue(row.value) as Mark), version: row.version };
  }
  return null;
}

export interface TransactionsOptions extends RowOptions {
  readonly stripeKeys?: number;
  readonly hasLedger?: boolean;
  readonly onProgress?: OnProgress;
  /** Awaited when all rows are verified and the cluster is still closed. */
  readonly onLoaded?: (loaded: Loaded) => Promise<void>;
}

export interface Restored {
  /** The number of keys now in the cluster. */
  readonly keys: number;
  /** How many of them this call wrote. */
  readonly written: number;
  /** Keys skipped because they have expired. */
  readonly expired: number;
  /** Keys skipped because they are not tuples; absent if there are none. */
  readonly malformed?: number;
  /** If the work is paused: the number of paused queues, sagas and workflows. */
  readonly paused?: number;
}

export async function restoreByTransactions(
  target: RawCluster,
  backup: Backup,
  options: TransactionsOptions,
): Promise<Restored> {
  const { hasLedger = false } = options;
  const closes = await target.hasLevel(levelOfClosedRestores);
  const cluster = hasLedger || closes ? target.forRestore() : target;
  const mark = await claim(cluster, backup, { hasLedger, closes });
  const openGate = async (): Promise<void> => {
    if (closes) await setRestoreGate(cluster.calls, { restoring: undefined });
  };
  // Other keys without a marker are those of an application that wrote before the cluster closed.
  const unlessOthers = async (error: unknown): Promise<never> => {
    if (mark === null && error instanceof BackupFault && error.reason === 'not-empty') await openGate();
    throw error;
  };
  const isFresh = mark !== null && (await cluster.during({}, hasOnlyMark));
  let written = isFresh ? await writeStripes(cluster, backup, options) : 0;
  for (let pass = 0; pass < passesMax; pass++) {
    const what = pass === 0 && mark !== null && !isFresh ? 'restoring' : 'comparing';
    const onProgress = (done: number): void =>
      options.onProgress?.({ what, done, total: backup.manifest.sums.keys, unit: 'keys' });
    const { at, expiredMs, same, missing, overtaken, expired, malformed } = await cluster.during(
      { isUrgent: mark !== null },
      async (now) => ({
        at: now.at,
        expiredMs: cluster.wallMsAt(now.at),
        ...(await fill(cluster, backup, now, { ...options, isOurs: mark !== null }, onProgress).catch(unlessOthers)),
      }),
    );
    written += missing - overtaken;
    if (missing > 0) continue;
    if (mark !== null) await finish(cluster, mark);
    await options.onLoaded?.({ at, version: at, expiredMs });
    await openGate();
    return { keys: same, written, expired, ...(malformed !== undefined && { malformed }) };
  }
  throw new BackupFault(
    'refused',
    `another client keeps deleting keys of cluster "${cluster.name}". Stop it, and restore again.`,
  );
}

/**
 * Writes or finds the marker. Returns null if the cluster has data but no marker: its restore may just have finished,
 * so it is only compared.
 */
async function claim(
  cluster: RawCluster,
  backup: Backup,
  { hasLedger, closes }: { hasLedger: boolean; closes: boolean },
): Promise<Mark | null> {
  const { id, time } = backup.manifest;
  if ((await cluster.emptyAt()) !== null) {
    await cluster.drawLine();
    if (await cluster.hasBlocks())
      await setRestoreGate(cluster.calls, { hasLedger, restoring: closes ? time : undefined });
    await cluster.commit([{ key: markKey, value: encodeValue({ id, time }), seen: 0 }]);
  }
  const mark = await cluster.during({}, unfinishedRestore);
  if (mark === null || mark.id === id) return mark;
  throw partlyLoaded(cluster.name, mark);
}

/** A key that is newer than a discarded row counts as changed since the restore, so those rows are written again last. */
async function finish(cluster: RawCluster, mark: Mark): Promise<void> {
  await cluster.during({ isUrgent: true }, async (now) => {
    for await (const batch of now.rows(holdRange))
      for (const { key, value, version } of batch)
        if (discardCauseIn(value) === 'restore') await cluster.commit([{ key, value, seen: version }]);
  });
  await cluster.commit([{ key: markKey, value: null, seen: mark.version }]);
}

async function hasOnlyMark(instant: RawSnapshot): Promise<boolean> {
  for await (const batch of instant.rows(allKeys, { keysOnly: true }))
    if (batch.some(({ key }) => key !== markKey)) return false;
  return true;
}

/**
 * Writes the backup one range of key hashes (a stripe) at a time, and resolves to the number of keys written. Tables
 * are ordered by key hash (node/store/hash.ts), so writing a large backup in key order would dirty one page per key.
 * Keys of one stripe share pages.
 */
async function writeStripes(cluster: RawCluster, backup: Backup, options: TransactionsOptions): Promise<number> {
  const total = backup.manifest.sums.keys;
  const stripes = Math.min(stripesMax, Math.ceil(total / (options.stripeKeys ?? stripeKeysDefault)));
  async function* pairs(): AsyncGenerator<Pair[]> {
    for (let stripe = 0; stripe < stripes; stripe++) {
      const isInStripe = ({ key }: Row): boolean =>
        Math.floor((stripes * xxh32(familyOf(key) ?? key)) / 2 ** 32) === stripe;
      for await (const batch of rowsToRestore(backup.rows(allKeys, options.onProgress), options))
        yield batch.filter(isInStripe).map((row) => [row, undefined]);
    }
  }
  const onProgress = (done: number): void => options.onProgress?.({ what: 'restoring', done, total, unit: 'keys' });
  const { missing, overtaken } = await reconcile(cluster, pairs(), {
    now: (await cluster.origin()).at,
    repairs: ['missing'],
    onProgress,
  });
  return missing - overtaken;
}

async function* dataOf(instant: RawSnapshot): AsyncGenerator<Row[]> {
  for await (const batch of instant.rows(allKeys)) yield batch.filter(({ key }) => key !== markKey);
  // Release early, or the nodes would keep history for everything written from here on.
  instant.release();
}

async function fill(
  cluster: RawCluster,
  backup: Backup,
  now: RawSnapshot,
  { isOurs, ...options }: RowOptions & { isOurs: boolean },
  onProgress: (keys: number) => void,
): Promise<Tally> {
  const sums = noSums();
  const count = (row: RowToRestore | undefined): void => row && backup.addTo(sums, row.original ?? row);
  const onKey = (comparison: Comparison, pair: Pair): void => {
    if (comparison === 'same' || comparison === 'expired') return count(pair[0]);
    if (comparison === 'missing' && isOurs) return;
    throw new BackupFault(
      'refused',
      isOurs
        ? `another client wrote the key ${inspect(decodeKey(keyOf(pair)))} during the restore. ` +
            'Stop that program, delete what it wrote, and restore again. If the cluster is closed, restore into a new one.'
        : `cluster "${cluster.name}" is not empty, and nothing was written. Start a new cluster, or restore keys with dtp restore-keys.`,
      'not-empty',
    );
  };
  const pairs = withoutPause(join(rowsToRestore(backup.rows(), options, count), dataOf(now)));
  const tally = await reconcile(cluster, pairs, {
    now: now.at,
    repairs: ['missing'],
    onKey,
    onMalformed: ([row]) => count(row),
    onProgress,
  });
  if (tally.missing > 0 || isDeepStrictEqual(sums, backup.manifest.sums)) return tally;
  throw new BackupFault(
    'damaged',
    `the cluster holds ${sumsInWords(sums)}, but the backup holds ${sumsInWords(backup.manifest.sums)}. ` +
      'Do not use this cluster: restore into a new one.',
  );
}
