/**
 * Removes a partition's collected tombstones, in steps. It looks up the keys in the partition's lists
 * (tombstone-lists.ts). It reads all rows only if the partition has more tombstones than the lists and the overlay explain.
 */
import type { Key, Version } from '../../client/wire/messages/transaction.ts';
import { slotOf } from './hash.ts';
import { isTombstone } from './heads.ts';
import { dataFrom, dataKey, dataTo, keyOfDataKey, looksLikeTombstone, tombstoneListsFrom } from './rows.ts';
import { entriesOf } from './tombstone-lists.ts';
import type { Versions } from './versions.ts';

export interface SweepPosition {
  readonly phase: 'lists' | 'rows';
  /** The table key at which to continue. */
  readonly from: Buffer;
  /** How many of the listed tombstones so far are not collected yet, and the lowest of their versions. */
  readonly waiting: number;
  readonly oldest: Version;
}

export interface SweepStep {
  readonly removed: number;
  /** The rows that were read. */
  readonly rows: number;
  /** Null at the end. */
  readonly after: SweepPosition | null;
}

const behind = (tableKey: Buffer): Buffer => Buffer.concat([tableKey], tableKey.length + 1);

export function sweep(versions: Versions, partition: number, after: SweepPosition | null, rowsMax: number): SweepStep {
  if (after?.phase === 'rows') return sweepRows(versions, partition, after, rowsMax);
  const start: SweepPosition = { phase: 'lists', from: tombstoneListsFrom(partition), waiting: 0, oldest: Infinity };
  const step = sweepLists(versions, partition, after ?? start, rowsMax);
  return step.after?.phase === 'rows' && step.rows === 0 ? sweepRows(versions, partition, step.after, rowsMax) : step;
}

/** The partitions whose sweep a restart has interrupted, or whose tombstones were all overwritten or moved away. */
export function partitionsWithObsoleteLists({
  tombstones,
  tombstoneLists,
}: Pick<Versions, 'tombstones' | 'tombstoneLists'>): number[] {
  return [...tombstoneLists.oldest]
    .filter(([partition, oldest]) => oldest <= tombstones.collected(partition) || tombstones.kept(partition) === 0)
    .map(([partition]) => partition);
}

function sweepLists(versions: Versions, partition: number, position: SweepPosition, rowsMax: number): SweepStep {
  const { table, overlay, tombstones, tombstoneLists } = versions;
  let { waiting, oldest } = position;
  let [rows, removed] = [0, 0];
  for (const list of table.range(position.from, tombstoneListsFrom(partition + 1))) {
    const waitingBefore = waiting;
    for (const { key, version } of tombstones.kept(partition) === 0 ? [] : entriesOf(list.key, list.value)) {
      if (version > tombstones.collected(partition)) {
        waiting++;
        oldest = Math.min(oldest, version);
        continue;
      }
      rows++;
      if (remove(versions, partition, key)) removed++;
    }
    if (waiting === waitingBefore) overlay.removeList(list.key);
    if (++rows >= rowsMax) return { removed, rows, after: { phase: 'lists', from: behind(list.key), waiting, oldest } };
  }
  if (waiting === 0 && tombstones.kept(partition) === 0) tombstoneLists.oldest.delete(partition);
  else if (tombstoneLists.oldest.has(partition)) tombstoneLists.oldest.set(partition, oldest);
  const unlisted = tombstones.kept(partition) - waiting;
  const needsScan = unlisted > 0 && unlisted > tombstonesInOverlay(versions, partition);
  return { removed, rows, after: needsScan ? { phase: 'rows', from: dataFrom(partition), waiting, oldest } : null };
}

function sweepRows(versions: Versions, partition: number, position: SweepPosition, rowsMax: number): SweepStep {
  let [rows, removed] = [0, 0];
  for (const { key: at, value } of versions.table.range(position.from, dataTo(partition))) {
    rows++;
    if (looksLikeTombstone(value) && remove(versions, partition, keyOfDataKey(at))) removed++;
    if (versions.tombstones.kept(partition) === 0) break;
    if (rows >= rowsMax) return { removed, rows, after: { ...position, from: behind(at) } };
  }
  return { removed, rows, after: null };
}

/** A tombstone that is only in the overlay must stay: after a crash, the table's older value would be back for good. */
function remove(versions: Versions, partition: number, key: Key): boolean {
  const row = versions.table.get(dataKey(partition, slotOf(key), key));
  return row !== undefined && looksLikeTombstone(row) && versions.removeIfCollected(partition, key, row);
}

function tombstonesInOverlay({ overlay, digests: { branchesPerPartition } }: Versions, partition: number): number {
  let count = 0;
  for (let branch = 0; branch < branchesPerPartition; branch++) {
    for (const key of new Set(overlay.keysOf(partition * branchesPerPartition + branch))) {
      const entry = overlay.get(key);
      if (entry !== undefined && isTombstone(entry)) count++;
    }
  }
  return count;
}
