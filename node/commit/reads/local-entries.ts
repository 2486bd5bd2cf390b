import type { Key } from '../../../client/wire/messages/transaction.ts';
import type { Topology } from '../../membership/topology.ts';
import type { Store } from '../../store/store.ts';
import type { ReadEntry } from './read-rounds.ts';

/** What this replica itself has of these keys; null unless it keeps all of them and is in sync, also once they are read. */
export function localEntries(
  keys: readonly Key[], { topology, store }: { readonly topology: Topology; readonly store: Store },
): ReadEntry[] | null {
  const partitions = keys.map(topology.partitionOf);
  const isOurs = (partition: number): boolean => topology.isMine(partition) && store.syncState.isInSync(partition);
  if (!partitions.every(isOurs)) return null;
  const entries = keys.map((key, i) => store.entry(key) ?? { version: store.versions.absentAt(partitions[i] as number), value: null });
  return partitions.every(isOurs) ? entries : null;
}
