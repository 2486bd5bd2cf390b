/** The writes of one key: `set`, `delete` and `expire`, with and without a condition. */
import type { Startable } from '../../connection/begin.ts';
import { expiring, expiringLike, renewalOf, valueExpiryNames, type Expiry } from '../../keys/expiring.ts';
import type { Key } from '../../keys/keys.ts';
import { copyOfKey } from '../../keys/space.ts';
import { encodeFor } from '../../keys/stored.ts';
import { checkOperationOptions, flagOf, invalid, operationOptionNames } from '../../options.ts';
import type { WriteOptions } from '../../options.ts';
import type { SetOptions, WriteCall, Written } from '../../transaction/single.ts';
import type { Transaction } from '../../transaction/transaction.ts';
import { DtpError } from '../../wire/errors.ts';
import type { Value } from '../../wire/messages/transaction.ts';
import type { Handle } from '../handle.ts';
import { isIndexed } from '../indexes/maintenance.ts';
import { WaitingCall, type Effect, type State } from './shared-commits.ts';
import { blindWrite } from './space-write.ts';
import { renew, writeKeepingExpiry } from './expiry.ts';
import { writeInOrder } from './write-order.ts';

interface Write {
  readonly key: Key;
  /** Null deletes the key. It is encoded once, because the caller may change the object before a retry. */
  readonly value: Value;
  /** `replace` keeps the stored expiry. `expire` keeps the stored value, and takes only the expiry of `value`. */
  readonly operation: 'expire' | 'replace' | undefined;
  readonly options: WriteOptions | undefined;
}

/** The version that the key must have: a number, `'absent'`, `'present'`, or `'any'` for no condition. */
type Condition = number | 'absent' | 'present' | 'any';

const setOptionNames = { ...operationOptionNames, ...valueExpiryNames };

export function setting(key: Key, value: unknown, options: SetOptions | undefined): Write {
  if (options === undefined) return { key, value: encodeFor(key, value), operation: undefined, options };
  checkOperationOptions(options, setOptionNames);
  const { timeoutMs, signal, protocol } = options;
  const operation = flagOf('keepExpiry', options.keepExpiry) ? 'replace' : undefined;
  return {
    key,
    value: expiring(key, encodeFor(key, value), options),
    operation,
    options: { timeoutMs, signal, protocol },
  };
}

export function deleting(key: Key, options: WriteOptions | undefined): Write {
  checkOperationOptions(options);
  return { key, value: null, operation: undefined, options };
}

/**
 * Chooses the path of a write without a condition:
 *
 * - A key with indexes needs a transaction, which reads the old row to find its entries.
 * - Any other key of a space is a `SpaceWrite`, which obeys the space's schema version.
 * - A plain key is a `WriteCall`.
 *
 * Only `expire` resolves to undefined, if the key is absent.
 */
export function callFor(db: Handle, write: Write): Startable<Written | undefined> {
  const { key, value, operation, options } = write;
  if (isIndexed(key)) return { begin: () => inTransaction(db, 'any', write) };
  const call = blindWrite(db, key, value, options, operation);
  if (operation !== 'replace')
    call.offerAs((caller) => new WaitingCall(db, copyOfKey(key), effectOf('any', write), options ?? {}, caller));
  return operation === undefined ? call : { begin: () => onNode(db, call, { ...write, key: copyOfKey(key) }) };
}

export async function expire(db: Handle, key: Key, expiry: Expiry | null, options?: WriteOptions): Promise<boolean> {
  checkOperationOptions(options);
  return (
    (await callFor(db, {
      key,
      value: renewalOf(key, expiry),
      operation: 'expire',
      options: options && { ...options },
    }).begin()) !== undefined
  );
}

/**
 * The coordinator applies the operation, so that the stored value is not transferred. A node of 0.2.0 cannot, so a transaction takes
 * over. That also words the error for a value that has no room for an expiry.
 */
async function onNode(db: Handle, call: WriteCall, write: Write): Promise<Written | undefined> {
  try {
    return await call.begin();
  } catch (error) {
    if (!(error instanceof DtpError) || (error.code !== 'not-supported' && error.code !== 'operand-unsupported'))
      throw error;
    if (error.details['isAbsent'] === true) return undefined;
    const timeoutMs = Math.max(1, Math.ceil(call.deadlineAtMs - call.router.nowMs()));
    return inTransaction(db, 'any', { ...write, options: { ...write.options, timeoutMs } });
  }
}

export function checkVersion(version: unknown): number {
  if (Number.isSafeInteger(version) && (version as number) > 0) return version as number;
  throw invalid('version', 'the version of an entry or of a write', version);
}

function holds(condition: Condition, { value, version }: State): boolean {
  if (condition === 'any') return true;
  return value === null ? condition === 'absent' : condition === 'present' || condition === version;
}

function effectOf(condition: Condition, { value, operation }: Write): Effect<Written | undefined> {
  return {
    kind: operation === 'expire' ? 'operation' : condition === 'any' ? 'write' : 'conditional',
    apply(before, key) {
      if (!holds(condition, before) || (operation === 'expire' && before.value === null))
        return { result: () => undefined };
      const result = (written: Written): Written => written;
      if (operation === undefined || before.value === null) return { change: { value }, result };
      const [body, model] = operation === 'expire' ? [before.value, value] : [value as Uint8Array, before.value];
      return { change: { value: expiringLike(key, body, model), expiry: 'given' }, result };
    },
  };
}

/** Resolves to undefined if the condition does not hold, or if `expire` finds no value. */
export async function inTransaction(db: Handle, condition: Condition, write: Write): Promise<Written | undefined> {
  const { value, operation, options = {} } = write;
  let written: Written | undefined;
  const change = async (tx: Transaction, key: Key): Promise<undefined> => {
    if (condition !== 'any' && !holds(condition, await tx.committedValue(key))) return;
    if (operation === 'expire') {
      if (!(await renew(tx, key, value))) return;
    } else if (value === null) tx.delete(key);
    else if (operation === 'replace') writeKeepingExpiry(tx, key, value);
    else tx.writeValue(key, value);
    tx.attempt().afterOutcome((outcome) => {
      if (outcome.kind === 'committed')
        written = { version: outcome.version as number, transaction: tx.name as string };
    });
  };
  const effect = condition === 'any' && operation !== 'expire' ? undefined : effectOf(condition, write);
  return (await writeInOrder(db, write.key, change, options, { effect })) ?? written;
}
