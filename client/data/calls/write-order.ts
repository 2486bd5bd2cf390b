/** Gives a transaction that changes one key its position among the handle's calls on that key. See connection/write-queues.ts. */
import type { Offer, QueuedWrite } from '../../connection/write-queues.ts';
import { encodeKey, type Key } from '../../keys/keys.ts';
import { copyOfKey } from '../../keys/space.ts';
import type { TransactionOptions } from '../../options.ts';
import { routerOf } from '../../router-of.ts';
import type { Transaction } from '../../transaction/transaction.ts';
import type { Handle } from '../handle.ts';
import { WaitingCall, type Effect } from './shared-commits.ts';

/** Like a plain write, these calls are bounded by their deadline alone. */
export function untilDeadline({ timeoutMs, signal, protocol, maxAttempts }: TransactionOptions): TransactionOptions {
  return { timeoutMs, signal, protocol, maxAttempts: maxAttempts ?? Number.MAX_SAFE_INTEGER };
}

/**
 * Runs `write` when the earlier calls on the key have ended. The wait is part of the transaction, so its deadline and signal apply.
 * `write` gets the key as it was at the call. A function in place of the key is called in each attempt.
 *
 * Calls of one `group` are sent together instead. They must read nothing. `effect` says what `write` does, for a commit that the call
 * shares with others.
 */
export async function writeInOrder<R>(
  db: Handle,
  key: Key | ((tx: Transaction) => Key),
  write: (tx: Transaction, key: Key) => R | Promise<R>,
  options: TransactionOptions,
  { group, effect }: { readonly group?: string | undefined; readonly effect?: Effect<R> | undefined } = {},
): Promise<R> {
  const source = typeof key === 'function' ? key : copyOfKey(key);
  let position: QueuedWrite | undefined;
  let offer: Offer | undefined;
  const inTurn = (tx: Transaction): R | Promise<R> => {
    const own = typeof source === 'function' ? source(tx) : source;
    const attempt = tx.attempt();
    attempt.isQueued = true;
    if (position !== undefined && group === undefined) return write(tx, own);
    position?.refused();
    const queued = (position ??= routerOf(db).writeQueues.enter(encodeKey(own)));
    return new Promise<() => R | Promise<R>>((proceed, reject) => {
      if (effect !== undefined && attempt.number === 1 && !queued.isFirst)
        offer =
          queued.offer =
          attempt.offer =
            new WaitingCall(db, own, effect, options, {
              deadlineAtMs: attempt.router.nowMs() + attempt.remainingMs,
              isOver: () => attempt.wasCutShort,
              resolve: (result) => proceed(() => result as R),
              reject,
            });
      queued.whenDue(group, () => proceed(() => write(tx, own)));
    }).then((next) => next());
  };
  try {
    return await db.transaction(inTurn, untilDeadline(options));
  } finally {
    offer?.withdraw();
    position?.leave();
  }
}
