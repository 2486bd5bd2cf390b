/** Finds unfinished runs and sagas in a directory that was copied by hand, where they lack the marks of a restore. */
import { endOfPart } from '../../../client/wire/placement/families.ts';
import { featureRange } from '../../../client/wire/placement/feature-range.ts';
import { keyRange } from '../../../client/wire/placement/key-range.ts';
import type { Found } from '../history/key-index.ts';
import type { Store } from '../store.ts';

export const copiedWorkText = (directory: string): string =>
  `${directory} is a file copy with unfinished workflow runs or sagas. If the original went on after the copy was made, ` +
  'they can end as compensated while its later steps stand. Stop the workers, run dtp backup, and restore that backup into an ' +
  'empty database with dtp restore-cluster, which marks them as restored. If you only moved the data, or other replicas have ' +
  'kept theirs, there is nothing to do.';

const listPart = '\x02state\0';

/** Reads only the lists of unfinished work, with two seeks for each workflow or saga. */
export function mayHaveUnfinishedWork(
  { past, versions }: Store,
  partitions: number,
  undecided: readonly string[],
): boolean {
  const keysUnder = (prefix: string, from = prefix): Iterable<Found> =>
    past.index.keys(keyRange(from, `${prefix}\xff`, partitions), false);
  for (const feature of ['saga', 'workflow']) {
    const prefix = `${featureRange.from}\x02${feature}\0`;
    // After a crash, an acknowledged start may be among the writes that await their recovery.
    const isListed = (key: string): boolean => key.startsWith(listPart, endOfPart(key, prefix.length));
    if (undecided.some((key) => key.startsWith(prefix) && isListed(key))) return true;
    for (let [first] = keysUnder(prefix); first !== undefined;) {
      const named = first.key.slice(0, endOfPart(first.key, prefix.length));
      for (const { partition, key, row } of keysUnder(named + listPart))
        if (versions.entryFound(partition, key, row)?.value) return true;
      // A malformed key can sort after the end of its name.
      [first] = keysUnder(prefix, `${first.key < `${named}\xff` ? named : first.key}\xff`);
    }
  }
  return !past.isIndexed || past.unindexed.size > 0;
}
