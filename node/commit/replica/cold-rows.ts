/** Votes and installs cannot be interrupted, so their rows are read beforehand. The versions then come from the cache. */
import type { Key } from '../../../client/wire/messages/transaction.ts';
import type { Topology } from '../../membership/topology.ts';
import { byKey, waiting } from '../../store/reading/cold-reads.ts';
import { hasChanged, newAllowance } from '../../store/history/pages.ts';
import type { Store } from '../../store/store.ts';
import type { ParsedBody } from '../body.ts';

export interface Replica {
  readonly topology: Pick<Topology, 'keeps' | 'partitionOf'>;
  readonly store: Pick<Store, 'cold' | 'head' | 'entry' | 'past' | 'versions'>;
}

const none: readonly Key[] = [];

/** Returns false if the rows are in memory. Otherwise it calls `retry` later. `operands`: keys whose values are needed too. */
export function waitsForRows(
  { topology, store }: Replica,
  body: ParsedBody,
  purpose: 'vote' | 'install',
  retry: () => void,
  operands = none,
): boolean {
  const { readKeys, readPartitions, onlyRead, writeKeys, writePartitions, partitions, ranges } = body;
  const { cold } = store;
  const { isCold } = cold.pages;
  // One row stays within the bound of a turn, even if the table turns out to be cold.
  const rows = onlyRead.length + writeKeys.length;
  if (!isCold && ranges.length === 0 && rows <= 1) return false;
  const read = (): void => {
    const { holds } = store.versions;
    cold.each(writeKeys, (key, i) => topology.keeps(writePartitions[i] as number) && store.head(key));
    if (purpose === 'install') return;
    cold.each(onlyRead, (i) => topology.keeps(readPartitions[i] as number) && store.head(readKeys[i] as Key));
    if (!holds.isLoaded) cold.each(partitions, (partition) => holds.load(partition));
    // No cache keeps the rest, so a warm table would read it twice.
    if (!isCold) return;
    cold.each(operands, (key) => topology.keeps(topology.partitionOf(key)) && store.entry(key));
    const allowance = newAllowance();
    cold.each(ranges, (range) => hasChanged(store, range, range.at, allowance));
  };
  return cold.read(read, retry, byKey) === waiting;
}
