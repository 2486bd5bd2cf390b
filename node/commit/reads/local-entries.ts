import type { Key } from '../../../client/wire/messages/transaction.ts';
import type { Topology } from '../../membership/topology.ts';
import type { Store } from '../../store/store.ts';
import type { ReadEntry } from './read-rounds.ts';

/** What this replica itself has of these keys; null unless it keeps all of them and is in sync, also once they are read. */
export function localEntries(
  keys: readonly Key[], { topology, store }: { readonly topology: Topology; readonly store: Store },
): ReadEntry[] | null {
  const isOurs = (key: Key): boolean => topology.isMine(topology.partitionOf(key)) && store.syncState.isInSync(topology.partitionOf(key));
  if (!keys.every(isOurs)) return null;
  const entries = keys.map((key) => store.entry(key) ?? { version: store.versions.absentAt(topology.partitionOf(key)), value: null });
  return keys.every(isOurs) ? entries : null;
}
