/** Reads any number of keys as they were together at one timestamp. */
import { decodeParts } from '../../keys/key-parts.ts';
import { encodeKey, type EncodedKey, type Key } from '../../keys/keys.ts';
import { copyOfKey } from '../../keys/space.ts';
import { decodeOf } from '../../keys/stored.ts';
import { checkOperationOptions, timeoutMsOf, transactionOptionNames, type TransactionOptions } from '../../options.ts';
import { presentLagMs } from '../../ranges/expired.ts';
import { inParallel, inSlices } from '../../ranges/steps.ts';
import { routerOf } from '../../router-of.ts';
import type { Transaction } from '../../transaction/transaction.ts';
import { limits } from '../../wire/limits.ts';
import type { Value, Version } from '../../wire/messages/transaction.ts';
import { dueMsOf } from '../../wire/values/expiry.ts';
import type { Handle } from '../handle.ts';

const deletionsAtOnce = 4;

export function getMany(db: Handle, keys: readonly Key[], options: TransactionOptions = {}): Promise<unknown[]> {
  if (!Array.isArray(keys as unknown)) return db.transaction((tx) => tx.getMany(keys), options);
  if (keys.length > limits.transactionKeysMax) return readSnapshot(db, [...keys], options);
  // The caller may change its keys before a further attempt.
  const own = keys.map(copyOfKey);
  return db.transaction((tx) => {
    tx.footprint.onlyRead = 'expected';
    return tx.getMany(own);
  }, options);
}

/**
 * No commit can validate so many reads. A snapshot shows expired keys until they are deleted, and a read of the present has the nodes
 * delete them. So a second snapshot has none that had expired before the call.
 */
async function readSnapshot(db: Handle, keys: readonly Key[], options: TransactionOptions): Promise<unknown[]> {
  checkOperationOptions(options, transactionOptionNames);
  const router = routerOf(db);
  const encoded = keys.map((key) => encodeKey(key));
  const own = { ...options };
  const deadlineAtMs = router.nowMs() + timeoutMsOf(own.timeoutMs, router.settings.timeoutMs);
  const run = <R>(fn: (tx: Transaction) => Promise<R>, snapshot: TransactionOptions['snapshot']): Promise<R> =>
    db.transaction(fn, { ...own, snapshot, timeoutMs: Math.max(1, Math.round(deadlineAtMs - router.nowMs())) });
  const read = (): Promise<{ found: (Version | Value)[]; atMs: number }> =>
    run(
      async (tx) => ({ found: await tx.lists.readSnapshot(encoded), atMs: router.wallMsAt(tx.moment.at) }),
      own.snapshot || true,
    );
  const first = await read();
  const isDue = (_: EncodedKey, i: number): boolean =>
    (dueMsOf(first.found[2 * i + 1] as Value, first.found[2 * i] as Version) ?? Infinity) <= first.atMs + presentLagMs;
  const due = encoded.filter(isDue);
  await inParallel(inSlices(due, limits.transactionKeysMax), deletionsAtOnce, (some) =>
    run(async (tx) => {
      await Promise.all(some.map((key) => tx.committedValue(decodeParts(key))));
    }, false),
  );
  const { found } = due.length === 0 ? first : await read();
  return keys.map((key, i) => decodeOf(key, found[2 * i + 1] as Value));
}
