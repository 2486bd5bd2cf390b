/**
 * Reads one key for a client in the node's own thread, without a message.
 *
 * The only replica has every committed version, so its own is the newest unless a transaction is about to replace it.
 * Whatever needs a wait, a commit or an error message is left to the usual path (client-reads.ts).
 */
import type { Key } from '../../../client/wire/messages/transaction.ts';
import { isReserved } from '../../../client/wire/placement/reserved-keys.ts';
import { hasExpiry } from '../../../client/wire/values/expiry.ts';
import type { Topology } from '../../membership/topology.ts';
import { waiting } from '../../store/reading/cold-reads.ts';
import type { Entry, Store } from '../../store/store.ts';
import type { Ledger } from '../replica/ledger.ts';

export interface DirectReadOptions {
  readonly topology: Topology;
  readonly store: Pick<Store, 'versions' | 'syncState' | 'cold'>;
  readonly ledger: Pick<Ledger, 'locks' | 'heldKeys'>;
  readonly loading: { readonly status: object | null };
  readonly latency: { observe(durationMs: number): void };
  readonly nowMs: () => number;
}

/** Null if the client must send a message. */
export function readDirectly(options: DirectReadOptions, key: Key): Entry | null {
  const { store, loading, latency, nowMs } = options;
  if (isReserved(key) || loading.status !== null || store.cold.pages.isCold) return null;
  const beganAtMs = nowMs();
  const entry = store.cold.read(() => newestEntry(options, key), null);
  if (entry === waiting || entry === null || hasExpiry(entry.value)) return null;
  latency.observe(nowMs() - beganAtMs);
  return entry;
}

function newestEntry({ topology, store: { versions, syncState }, ledger }: DirectReadOptions, key: Key): Entry | null {
  const partition = topology.partitionOf(key);
  if (topology.groupOf(partition).members.length > 1 || !topology.isMine(partition)) return null;
  if (ledger.locks.holderOf(key, false) !== null || ledger.heldKeys.holdOn(key, partition, false) !== undefined)
    return null;
  // No commit will validate this read, so it bypasses the cache of versions.
  const entry = versions.entryFound(partition, key, undefined) ?? {
    version: versions.absentAt(partition),
    value: null,
  };
  // The read itself may have found damage.
  return syncState.isInSync(partition) ? entry : null;
}
