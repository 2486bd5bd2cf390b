/**
 * Plain writes of one key leave a handle in the order of the calls. Indexed writes are transactions with varying numbers of reads, so
 * each waits for the one before it.
 */
import type { Router } from '../../connection/routing.ts';
import { indexStateOf } from './handle-state.ts';
import { encodeKey, type Key } from '../../keys/keys.ts';
import { spaceOf, type SpaceDefinition } from '../../keys/space.ts';
import type { TransactionOptions } from '../../options.ts';
import { routerOf } from '../../router-of.ts';
import { knownRecord } from '../spaces/records.ts';
import type { Transaction } from '../../transaction/transaction.ts';
import type { Handle } from '../handle.ts';
import { knownAdmission } from '../schemas/admission.ts';
import { isIndexed } from './maintenance.ts';

/** A transaction that writes only this key. The wait is part of it, so its deadline and signal apply. */
export function writeInOrder<R>(
  db: Handle,
  key: Key,
  write: (tx: Transaction) => R | Promise<R>,
  options: TransactionOptions,
): Promise<R> {
  if (isIndexed(key)) return afterEarlierWrites(db, key, write, options);
  const router = routerOf(db);
  const space = spaceOf(key);
  if (space?.versioning === undefined || isMigrated(router, space)) return db.transaction(write, options);
  // It may wait for its admission, or run again after a refusal.
  const queued = router.writeQueues.enter(encodeKey(key));
  const due = new Promise<void>((resolve) => queued.whenDue('transaction', true, resolve));
  const whenDue = (tx: Transaction): Promise<R> => {
    tx.attempt().isQueued = true;
    return due.then(() => write(tx));
  };
  return db.transaction(whenDue, options).finally(() => queued.leave());
}

function isMigrated(router: Router, space: SpaceDefinition): boolean {
  const isInForce = knownAdmission(router, space)?.claim === space.versioning?.version;
  return isInForce && knownRecord(router, space.name)?.migration === null;
}

function afterEarlierWrites<R>(
  db: Handle,
  key: Key,
  write: (tx: Transaction) => R | Promise<R>,
  options: TransactionOptions,
): Promise<R> {
  const writes = indexStateOf(routerOf(db)).lastWrites;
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
