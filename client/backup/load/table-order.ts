/** Sorts rows into the order of a cluster's tables: by partition, slot and key. */
import { slotOf } from '../../formats/blocks/hash.ts';
import { partitionOf } from '../../wire/placement/placement.ts';
import { detached, type Row, type Rows } from '../rows.ts';
import type { Sorter } from '../sorter.ts';

const placeLength = 4;

/** Resolves to a function that reads the sorted rows, as often as needed. */
export async function inTableOrder(
  source: Rows,
  partitions: number,
  sorter: Sorter,
  onProgress: (rows: number) => void,
): Promise<() => Rows> {
  const placed = (row: Row): Row => {
    const [partition, slot] = [partitionOf(row.key, partitions), slotOf(row.key)];
    return {
      ...detached(row),
      key: String.fromCharCode(partition >> 8, partition & 0xff, slot >> 8, slot & 0xff) + row.key,
    };
  };
  let done = 0;
  for await (const batch of source) {
    await sorter.add(batch.map(placed));
    onProgress((done += batch.length));
  }
  return async function* () {
    for await (const batch of sorter.sorted()) yield batch.map((row) => ({ ...row, key: row.key.slice(placeLength) }));
  };
}
