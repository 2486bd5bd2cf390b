/**
 * A dead letter stays the first message of its ordering key, although it is in no lane. A row of its own says so, because any producer
 * rewrites the key's `Chain`.
 */
import type { Handle } from '../../../data/handle.ts';
import type { Router } from '../../../connection/routing.ts';
import { routerOf } from '../../../router-of.ts';
import type { Transaction } from '../../../transaction/transaction.ts';
import { putInLane } from './place.ts';
import { advanceChain } from './remove.ts';
import { idOf, type Envelope, type HeldKey, type QueueKeys } from './rows.ts';
import { pagesOf } from './scan.ts';
import { registerUse } from './settings.ts';

/** The message has left its lane as a dead letter. */
export async function holdKey(tx: Transaction, keys: QueueKeys, orderBy: string, letter: Envelope): Promise<void> {
  tx.set(keys.held(orderBy), { id: idOf(letter), serial: letter.serial } satisfies HeldKey);
  await registerUse(tx, keys, 'holds');
}

/**
 * Ends the hold of a dead letter that is being deleted, and resolves to whether it had one. The key goes to `retried`, or else to its next
 * message.
 */
export async function releaseKey(
  tx: Transaction,
  router: Router,
  keys: QueueKeys,
  { orderBy, serial }: Pick<Envelope, 'orderBy' | 'serial'>,
  retried?: Envelope,
): Promise<boolean> {
  if (orderBy === undefined) return false;
  const [held, relay] = await Promise.all([
    tx.get<HeldKey | undefined>(keys.held(orderBy)),
    tx.get(keys.control('relay')),
  ]);
  if (held?.serial !== serial) return false;
  tx.delete(keys.held(orderBy));
  if (relay !== undefined) tx.set(keys.control('reordered'), true);
  if (retried === undefined) await advanceChain(tx, router, keys, orderBy);
  // A relay sorts by commit, and the key's other messages are older than this one.
  else putInLane(tx, router, keys, relay === undefined ? retried : { ...retried, committed: 0 });
  return true;
}

/** A client of 0.7.0 retries, drops or replaces a dead letter without releasing its key. Resolves to the number of keys that it checked. */
export async function releaseAbandonedKeys(db: Handle, keys: QueueKeys): Promise<number> {
  let checked = 0;
  for await (const page of pagesOf<HeldKey>(db, { prefix: keys.held() })) {
    const letters = await Promise.all(page.map(({ value }) => db.get<Envelope | undefined>(keys.dead(value.id))));
    for (const [i, { key, value }] of page.entries()) {
      if (letters[i]?.serial === value.serial) continue;
      await db.transaction(async (tx) => {
        if ((await tx.get<Envelope | undefined>(keys.dead(value.id)))?.serial === value.serial) return;
        await releaseKey(tx, routerOf(db), keys, { orderBy: key[1] as string, serial: value.serial });
      });
    }
    checked += page.length;
  }
  return checked;
}
