/**
 * Plain writes of one key leave a handle in the order of the calls. Indexed writes are transactions with varying numbers of reads, so
 * each waits for the one before it.
 */
import type { Router } from '../../connection/routing.ts';
import { encodeKey, type EncodedKey, type Key } from '../../keys/keys.ts';
import type { TransactionOptions } from '../../options.ts';
import { routerOf } from '../../router-of.ts';
import type { Transaction } from '../../transaction/transaction.ts';
import type { Handle } from '../handle.ts';
import { isIndexed } from './maintenance.ts';

/** By handle and key: resolves when all writes so far have ended. */
const lastWrites = new WeakMap<Router, Map<EncodedKey, Promise<void>>>();

/** A transaction that writes only this key. The wait is part of it, so its deadline and signal apply. */
export function writeInOrder<R>(
  db: Handle,
  key: Key,
  write: (tx: Transaction) => R | Promise<R>,
  options: TransactionOptions,
): Promise<R> {
  if (isIndexed(key)) return afterEarlierWrites(db, key, write, options);
  const previous = lastWrites.get(routerOf(db))?.get(encodeKey(key));
  return db.transaction(previous === undefined ? write : (tx) => previous.then(() => write(tx)), options);
}

/** Like `writeInOrder`, but later writes wait for this one even if the key has no indexes. */
export function afterEarlierWrites<R>(
  db: Handle,
  key: Key,
  write: (tx: Transaction) => R | Promise<R>,
  options: TransactionOptions,
): Promise<R> {
  const writes = lastWrites.get(routerOf(db)) ?? new Map<EncodedKey, Promise<void>>();
  lastWrites.set(routerOf(db), writes);
  const encoded = encodeKey(key);
  const previous = writes.get(encoded);
  const result = db.transaction(previous === undefined ? write : (tx) => previous.then(() => write(tx)), options);
  // A write that is cancelled while it waits must not let the next one overtake the previous one.
  const ended: Promise<void> = Promise.allSettled([previous, result]).then(() => {
    if (writes.get(encoded) === ended) writes.delete(encoded);
  });
  writes.set(encoded, ended);
  return result;
}
