/** Writes of one key that depend on what is stored: those with a condition or an index, and those that keep the value or the expiry. */
import { expiring, renewalOf, valueExpiryNames, type Expiry } from '../../keys/expiring.ts';
import type { Key } from '../../keys/keys.ts';
import { spaceOf } from '../../keys/space.ts';
import { encodeFor } from '../../keys/stored.ts';
import { checkOperationOptions, flagOf, invalid, operationOptionNames, refuseUnknown } from '../../options.ts';
import type { TransactionOptions, WriteOptions } from '../../options.ts';
import type { SetOptions, Written } from '../../transaction/single.ts';
import type { Transaction } from '../../transaction/transaction.ts';
import { DtpError } from '../../wire/errors.ts';
import type { Value } from '../../wire/messages/transaction.ts';
import type { Handle } from '../handle.ts';
import { isIndexed } from '../indexes/maintenance.ts';
import { writeInOrder } from '../indexes/write-order.ts';
import { writeCall } from '../versions/space-write.ts';
import { keepExpiry, renew } from './expiry.ts';

/** The version that the key must have: a number, `'absent'`, `'present'`, or `'any'` for no condition. */
type Condition = number | 'absent' | 'present' | 'any';

const setOptionNames = { ...operationOptionNames, ...valueExpiryNames };

/** Like a plain write, these calls are bounded by their deadline alone. */
export function untilDeadline({ timeoutMs, signal, protocol, maxAttempts }: TransactionOptions): TransactionOptions {
  return { timeoutMs, signal, protocol, maxAttempts: maxAttempts ?? Number.MAX_SAFE_INTEGER };
}

export async function setIf(
  db: Handle,
  condition: Condition,
  key: Key,
  value: unknown,
  options: SetOptions = {},
): Promise<Written | undefined> {
  refuseUnknown(options, setOptionNames, 'the options of the operation');
  const keeps = flagOf('keepExpiry', options.keepExpiry);
  // Encoded once, because the caller may change the object before a retry.
  const bytes = expiring(key, encodeFor(key, value), options);
  const inTransaction = (calls: WriteOptions): Promise<Written | undefined> =>
    writeIf(db, condition, key, calls, (tx) => {
      tx.writeValue(key, bytes);
      if (keeps) keepExpiry(tx, key);
    });
  // As a transaction, it could overtake an earlier write that is being repeated.
  if (!keeps && condition === 'any' && !isIndexed(key) && spaceOf(key)?.versioning !== undefined) {
    const { timeoutMs, signal, protocol } = options;
    return writeCall(db, key, bytes, { timeoutMs, signal, protocol }).begin();
  }
  return keeps && condition === 'any'
    ? onNode(db, 'replace', key, bytes, options, inTransaction)
    : inTransaction(options);
}

export async function deleteIf(
  db: Handle,
  condition: Condition,
  key: Key,
  options: WriteOptions = {},
): Promise<Written | undefined> {
  checkOperationOptions(options);
  return writeIf(db, condition, key, options, (tx) => tx.delete(key));
}

export async function setIfVersion(
  db: Handle,
  key: Key,
  version: number | undefined,
  value: unknown,
  options?: SetOptions,
): Promise<Written | undefined> {
  return setIf(db, version === undefined ? 'absent' : checkVersion(version), key, value, options);
}

export async function deleteIfVersion(db: Handle, key: Key, version: number, options?: WriteOptions): Promise<boolean> {
  return (await deleteIf(db, checkVersion(version), key, options)) !== undefined;
}

export async function expire(
  db: Handle,
  key: Key,
  expiry: Expiry | null,
  options: WriteOptions = {},
): Promise<boolean> {
  checkOperationOptions(options);
  const renewal = renewalOf(key, expiry);
  const inTransaction = (calls: WriteOptions): Promise<boolean> =>
    writeInOrder(db, key, (tx) => renew(tx, key, renewal), untilDeadline(calls));
  return Boolean(await onNode(db, 'expire', key, renewal, options, inTransaction));
}

/**
 * Has the coordinator apply the operation, so that the stored value is not transferred. Resolves to undefined if it needs a value and
 * the key is absent. `inTransaction` serves index entries, which are computed from the value, and nodes of 0.2.0. It also words the
 * error for a value that has no room for an expiry.
 */
async function onNode<R>(
  db: Handle,
  operation: 'expire' | 'replace',
  key: Key,
  operand: Value,
  options: WriteOptions,
  inTransaction: (options: WriteOptions) => Promise<R>,
): Promise<R | Written | undefined> {
  if (isIndexed(key)) return inTransaction(options);
  const { timeoutMs, signal, protocol } = options;
  const call = writeCall(db, key, operand, { timeoutMs, signal, protocol }, operation);
  try {
    return await call.begin();
  } catch (error) {
    if (!(error instanceof DtpError) || (error.code !== 'not-supported' && error.code !== 'operand-unsupported'))
      throw error;
    if (error.details['isAbsent'] === true) return undefined;
    return inTransaction({ ...options, timeoutMs: Math.max(1, Math.ceil(call.deadlineAtMs - call.router.nowMs())) });
  }
}

function checkVersion(version: unknown): number {
  if (Number.isSafeInteger(version) && (version as number) > 0) return version as number;
  throw invalid('version', 'the version of an entry or of a write', version);
}

/** Resolves to undefined if the condition does not hold. */
async function writeIf(
  db: Handle,
  condition: Condition,
  key: Key,
  options: WriteOptions,
  write: (tx: Transaction) => void,
): Promise<Written | undefined> {
  let written: Written | undefined;
  await writeInOrder(
    db,
    key,
    async (tx) => {
      if (condition !== 'any') {
        const { version, value } = await tx.committedValue(key);
        const holds = value === null ? condition === 'absent' : condition === 'present' || condition === version;
        if (!holds) return;
      }
      write(tx);
      tx.attempt().afterOutcome((outcome) => {
        if (outcome.kind === 'committed')
          written = { version: outcome.version as number, transaction: tx.name as string };
      });
    },
    untilDeadline(options),
  );
  return written;
}
