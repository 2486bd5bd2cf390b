/** Writes a row under a new id. */
import { expiring, expiryNames, type Expiry } from '../../keys/expiring.ts';
import type { Key } from '../../keys/keys.ts';
import { copyOfKey } from '../../keys/space.ts';
import { encodeFor } from '../../keys/stored.ts';
import { invalid, operationOptionNames, refuseUnknown, type WriteOptions } from '../../options.ts';
import type { Transaction } from '../../transaction/transaction.ts';
import { DtpError } from '../../wire/errors.ts';
import type { Handle } from '../handle.ts';
import { writeInOrder } from './write-order.ts';

/** A space, a family, a space in a tenant, or any function that makes a key from the id. */
export type KeyOfId<K extends Key = Key> = (id: string) => K;

export interface InsertOptions extends WriteOptions, Expiry {}

const optionNames = { ...operationOptionNames, ...expiryNames };

/** By attempt: the keys that it has inserted. */
const insertedKeys = new WeakMap<object, Key[]>();

/** Returns a key that the caller must write. The attempt commits only if that key was absent. */
export function newKey<K extends Key>(tx: Transaction, keyOf: KeyOfId<K>): K {
  if (typeof keyOf !== 'function') throw invalid('space', 'a space, space.family(...) or space.in(tenant)', keyOf);
  const attempt = tx.attempt();
  const key = keyOf(attempt.nextId());
  const keys = insertedKeys.get(attempt) ?? [];
  if (keys.push(copyOfKey(key)) === 1) {
    insertedKeys.set(attempt, keys);
    attempt.beforeCommit('write', (closing) => {
      insertedKeys.delete(attempt);
      return requireAbsent(closing, keys);
    });
  }
  return key;
}

/** The first attempt leaves the check to the commit, which saves a round trip. */
async function requireAbsent(tx: Transaction, keys: readonly Key[]): Promise<void> {
  const attempt = tx.attempt();
  const unknown = keys.filter((key) => attempt.number > 1 || !tx.presumeAbsent(key));
  const stored = await Promise.all(unknown.map((key) => tx.committedValue(key)));
  if (stored.every(({ value }) => value === null)) return;
  attempt.discardIds();
  attempt.retry(new Error('The key of an insert exists already.'));
}

export async function insert<K extends Key>(
  db: Handle,
  keyOf: KeyOfId<K>,
  value: unknown,
  options: InsertOptions = {},
): Promise<K> {
  refuseUnknown(options, optionNames, 'the options of insert');
  let key: K | undefined;
  let bytes: Uint8Array | undefined;
  const nextKey = (tx: Transaction): Key => {
    key = newKey(tx, keyOf);
    // Encoded once, because the caller may change the object before a retry.
    bytes ??= expiring(key, encodeFor(key, value), options);
    return (key = copyOfKey(key) as K);
  };
  try {
    await writeInOrder(db, nextKey, (tx, own) => tx.writeValue(own, bytes as Uint8Array), options);
    return key as K;
  } catch (error) {
    // Without the key, the caller could not find out whether the row exists.
    if (error instanceof DtpError && !error.definite) Object.assign(error.details, { key });
    throw error;
  }
}
