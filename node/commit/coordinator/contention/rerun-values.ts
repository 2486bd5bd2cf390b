/**
 * Tells the loser of a conflict what has changed, so that its rerun can keep the rest. This replica may lag, so the report is only
 * advice: the rerun's commit validates everything that it has kept.
 */
import type { Key, Version } from '../../../../client/wire/messages/transaction.ts';
import { contains } from '../../../../client/wire/placement/key-range.ts';
import type { Topology } from '../../../membership/topology.ts';
import { changedKey, newAllowance } from '../../../store/history/pages.ts';
import type { Store } from '../../../store/store.ts';
import type { ListedRange, ParsedBody } from '../../body.ts';
import { freshValues } from '../../reads/answer-values.ts';
import { localEntries } from '../../reads/local-entries.ts';

interface Replica {
  readonly topology: Topology;
  readonly store: Store;
}

export interface RerunValues {
  readonly fresh: ReturnType<typeof freshValues>;
  /** The reads that `fresh` leaves out are unchanged. */
  readonly onlyChanged: boolean;
}

/** Null unless this replica has all keys that were read, and can send all that have changed. */
export function changedReads(
  { readKeys, readVersions, readPartitions }: ParsedBody,
  replica: Replica,
): RerunValues | null {
  if (!readPartitions.every((partition) => isServed(partition, replica))) return null;
  const { versions, cold } = replica.store;
  if (cold.waitsForHeads(readKeys, null)) return null;
  const keys = readKeys.filter(
    (key, i) => versions.newerThan(readPartitions[i] as number, key, readVersions[i] as Version) > 0,
  );
  const entries = localEntries(keys, replica);
  const fresh = entries === null ? [] : freshValues(keys, entries);
  return fresh.length === 3 * keys.length ? { fresh, onlyChanged: true } : null;
}

/** The positions of the ranges that this replica has whole and unchanged. `lostAt` is the key of the conflict. */
export function unchangedRanges({ ranges }: ParsedBody, lostAt: Key, replica: Replica): number[] {
  const { topology, store } = replica;
  const allowance = newAllowance();
  const hasAll = topology.own.length === topology.view.partitions && store.syncState.count === 0;
  const isUnchanged = (range: ListedRange): boolean =>
    (hasAll || (range.end - range.first === 1 && isServed(range.first, replica))) &&
    !contains(range, lostAt, topology.partitionOf(lostAt)) &&
    store.cold.read(() => changedKey(store, range, range.at, allowance), null) === null;
  return ranges.flatMap((range, i) => (isUnchanged(range) ? [i] : []));
}

function isServed(partition: number, { topology, store }: Replica): boolean {
  return topology.present.isMine(partition) && store.syncState.isInSync(partition);
}
