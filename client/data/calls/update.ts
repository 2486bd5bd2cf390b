/** Changes an existing row by a patch or a function. */
import { AsyncResource } from 'node:async_hooks';
import { inspect } from '../../inspect.ts';
import { expiringLike } from '../../keys/expiring.ts';
import { isPlainObject } from '../../keys/indexes.ts';
import type { Key } from '../../keys/keys.ts';
import { decodeOf, encodeFor } from '../../keys/stored.ts';
import { checkOperationOptions, invalid, type WriteOptions } from '../../options.ts';
import type { Transaction } from '../../transaction/transaction.ts';
import { DtpError } from '../../wire/errors.ts';
import type { Value as Stored } from '../../wire/messages/transaction.ts';
import { copyOfValue } from '../../wire/values/value-copy.ts';
import type { Handle } from '../handle.ts';
import type { Effect } from './shared-commits.ts';
import { writeInOrder } from './write-order.ts';

/** The top-level fields to replace. One that is `undefined` stays as it is. */
export type Patch<Input> = Input extends object
  ? { readonly [Field in keyof Input]?: Input[Field] | undefined }
  : never;

/** A patch, or a function that returns the new row. */
export type Update<Value, Input = Value> = Patch<Input> | ((row: Value) => Input);

type Change = (row: unknown, key: Key) => unknown;

function changeOf(update: unknown): Change {
  if (typeof update === 'function') return (row) => (update as (row: unknown) => unknown)(row);
  if (!isPlainObject(update))
    throw invalid('update', 'an object with the fields to replace, or a function of the row,', update);
  const fields = Object.entries(copyOfValue(update)).filter(([, value]) => value !== undefined);
  return (row, key) => {
    if (!isPlainObject(row)) {
      const message = `The row ${inspect(key)} is not an object, so a patch cannot change it. Pass a function instead.`;
      throw new DtpError('invalid-argument', message, { argument: 'update', key });
    }
    // An assignment would take a field named `__proto__` for the prototype.
    return { ...row, ...Object.fromEntries(fields) };
  };
}

function changed(key: Key, before: Stored, change: Change): Uint8Array {
  if (before === null) throw new DtpError('row-absent', `The row ${inspect(key)} does not exist.`, { key });
  const row = change(decodeOf(key, before), key);
  if (row === undefined || row instanceof Promise)
    throw invalid('update', `a function that returns the new row of ${inspect(key)} at once,`, row);
  return expiringLike(key, encodeFor(key, row), before);
}

function applyChange(tx: Transaction, given: Key, change: Change): Promise<unknown> {
  return tx.withValue(given, (before, key) => {
    const after = changed(key, before, change);
    tx.writeValue(key, after, 'given');
    return decodeOf(key, after);
  });
}

/** A promise that knows whether anyone waits for it. `await` calls the `then` of a subclass. */
class Awaitable<T> extends Promise<T> {
  isAwaited = false;

  override then<A = T, B = never>(
    resolved?: ((value: T) => A | PromiseLike<A>) | null,
    rejected?: ((error: unknown) => B | PromiseLike<B>) | null,
  ): Promise<A | B> {
    this.isAwaited = true;
    return super.then(resolved, rejected);
  }
}

/** After a forgotten `await`, nobody would see that the update has failed, and the other writes would commit without it. */
export function updateIn(tx: Transaction, key: Key, update: unknown): Promise<unknown> {
  const attempt = tx.attempt();
  const updated = applyChange(tx, key, changeOf(update));
  const result = new Awaitable((resolve) => resolve(updated));
  // The function may throw before it awaits the result, which must not end the process.
  result.catch(() => {});
  result.isAwaited = false;
  attempt.beforeCommit('write', async () => {
    if (!result.isAwaited) await updated;
  });
  return result;
}

export async function updateAlone(db: Handle, key: Key, update: unknown, options: WriteOptions = {}): Promise<unknown> {
  checkOperationOptions(options);
  const change = changeOf(update);
  const context = new AsyncResource('DTP_UPDATE');
  const effect: Effect<unknown> = {
    kind: 'update',
    apply(before, own) {
      const value = context.runInAsyncScope(() => changed(own, before.value, change));
      return { change: { value, expiry: 'given' }, result: () => decodeOf(own, value) };
    },
  };
  return writeInOrder(db, key, (tx, own) => applyChange(tx, own, change), options, { effect });
}
