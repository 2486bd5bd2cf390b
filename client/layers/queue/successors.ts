/**
 * The message that replaces a running job overwrites that job's row. The position is claimed, so no worker takes it, and whatever ends
 * the claim moves the successor to a place of its own. A worker of 0.3.0 that recovers the claim finds an ordinary message.
 */
import type { Router } from '../../connection/routing.ts';
import type { Transaction, VersionedValue } from '../../transaction/transaction.ts';
import { admit, registerPriority } from './place.ts';
import { advanceChain, unmarkStuck } from './remove.ts';
import type { Envelope, Place, QueueKeys } from './rows.ts';

/** A recovery by 0.3.0 leaves `follows` in the message, but counts a lost lease. */
export const isSuccessor = ({ follows, lostLeases }: Envelope, { position }: Place): boolean =>
  follows?.position === position && lostLeases === undefined;

/** The version of the claim that may end the message at this place. */
export function claimedVersion(entry: VersionedValue<Envelope> | undefined, place: Place): number | undefined {
  return entry !== undefined && isSuccessor(entry.value, place) ? entry.value.follows?.version : entry?.version;
}

export async function setSuccessor(
  tx: Transaction,
  keys: QueueKeys,
  place: Place,
  running: VersionedValue<Envelope>,
  next: Envelope,
): Promise<void> {
  const follows = { position: place.position, version: claimedVersion(running, place), orderBy: next.orderBy };
  await registerPriority(tx, keys, next);
  unmarkStuck(tx, keys, running.value);
  tx.set(keys.message(place, place.position), { ...next, orderBy: running.value.orderBy, follows });
}

export async function startSuccessor(
  tx: Transaction,
  router: Router,
  keys: QueueKeys,
  place: Place,
  { follows, orderBy, ...next }: Envelope,
): Promise<void> {
  tx.delete(keys.message(place, place.position));
  if (orderBy !== undefined) await advanceChain(tx, router, keys, orderBy);
  await admit(tx, router, keys, follows?.orderBy === undefined ? next : { ...next, orderBy: follows.orderBy });
}
