/** Gives a transaction that changes one key its position among the handle's calls on that key. See connection/write-queues.ts. */
import type { QueuedWrite } from '../../connection/write-queues.ts';
import { encodeKey, type Key } from '../../keys/keys.ts';
import { copyOfKey } from '../../keys/space.ts';
import type { TransactionOptions } from '../../options.ts';
import { routerOf } from '../../router-of.ts';
import type { Transaction } from '../../transaction/transaction.ts';
import type { Handle } from '../handle.ts';

/** Like a plain write, these calls are bounded by their deadline alone. */
export function untilDeadline({ timeoutMs, signal, protocol, maxAttempts }: TransactionOptions): TransactionOptions {
  return { timeoutMs, signal, protocol, maxAttempts: maxAttempts ?? Number.MAX_SAFE_INTEGER };
}

/**
 * Runs `write` when the earlier calls on the key have ended. The wait is part of the transaction, so its deadline and signal apply.
 * `write` gets the key as it was at the call. A function in place of the key is called in each attempt.
 *
 * Calls of one `group` are sent together instead. They must read nothing.
 */
export async function writeInOrder<R>(
  db: Handle,
  key: Key | ((tx: Transaction) => Key),
  write: (tx: Transaction, key: Key) => R | Promise<R>,
  options: TransactionOptions,
  group?: string,
): Promise<R> {
  const source = typeof key === 'function' ? key : copyOfKey(key);
  let position: QueuedWrite | undefined;
  const inTurn = (tx: Transaction): R | Promise<R> => {
    const own = typeof source === 'function' ? source(tx) : source;
    tx.attempt().isQueued = true;
    if (position !== undefined && group === undefined) return write(tx, own);
    position?.refused();
    const queued = (position ??= routerOf(db).writeQueues.enter(encodeKey(own)));
    return new Promise<void>((resolve) => queued.whenDue(group, resolve)).then(() => write(tx, own));
  };
  try {
    return await db.transaction(inTurn, untilDeadline(options));
  } finally {
    position?.leave();
  }
}
