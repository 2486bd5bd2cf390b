import type { Topology } from '../../membership/topology.ts';
import type { Store } from '../../store/store.ts';

interface LoneNode {
  readonly topology: Pick<Topology, 'active'>;
  readonly store: Pick<Store, 'syncState'>;
}

/** What to tell a client if the only node of a cluster is out of sync, because waiting for a resync would not help. Otherwise null. */
export function damageOfOnlyNode({ topology, store }: LoneNode): string | null {
  const why = topology.active.length === 1 ? store.syncState.status?.why : undefined;
  if (why === undefined) return null;
  return `the only replica of this key is damaged (${why}). Restore a backup, or a recovery point with dtp restore --accept-loss.`;
}
