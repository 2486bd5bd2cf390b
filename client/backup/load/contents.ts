/** The sources of a bulk load. */
import { checksumOf } from '../../formats/blocks/hash.ts';
import { LeafDigest } from '../../formats/blocks/leaves.ts';
import type { Backup } from '../backup.ts';
import type { OnProgress } from '../manifest.ts';
import { rowsToRestore, type RowOptions } from '../restore/rows-to-restore.ts';
import type { Rows } from '../rows.ts';
import type { Sorter } from '../restore/sorter.ts';
import type { LoadContent } from './bulk-load.ts';
import { inTableOrder } from './table-order.ts';

/** A backup in format 1, or of another number of partitions, is sorted first. */
export function contentOfBackup(backup: Backup, onProgress?: OnProgress, options: RowOptions = {}): LoadContent {
  const { id, time, layout, sums } = backup.manifest;
  const sorting = (done: number): void =>
    onProgress?.({ what: 'sorting the backup', done, total: sums.keys, unit: 'keys' });
  return {
    id,
    time,
    prepare: async (partitions) =>
      layout?.partitions === partitions
        ? () => rowsToRestore(backup.storedRows(), options)
        : inTableOrder(rowsToRestore(backup.storedRows(), options), partitions, backup.newSorter(), sorting),
  };
}

/** Their ID is a digest of the rows, so an interrupted import resumes with any file that has those rows. */
export async function contentOfRows(
  source: Rows,
  sorter: Sorter,
  partitions: number,
  onProgress: (rows: number) => void = () => {},
): Promise<LoadContent> {
  const rows = await inTableOrder(source, partitions, sorter, onProgress);
  const digest = new LeafDigest();
  for await (const batch of rows())
    for (const { key, value } of batch)
      digest.add({ key, version: 1, checksum: checksumOf(key, 1, value), tombstone: false });
  return { id: digest.bytes.toString('hex'), time: null, prepare: () => Promise.resolve(rows) };
}
