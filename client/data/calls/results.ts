/**
 * The result of `add`, `min` and `max`. The coordinator sends it with the outcome, so the key is not read and nothing
 * conflicts. If that answer is lost, or the coordinator runs 0.2.0, the key is read at the version of the commit.
 */
import { inspect as inspectInFull } from 'node:util';
import type { Router } from '../../connection/routing.ts';
import { inspect } from '../../inspect.ts';
import { expiryNames, type Expiry } from '../../keys/expiring.ts';
import { encodeKey, type Key } from '../../keys/keys.ts';
import { fitsRange } from '../../keys/schema-range.ts';
import { spaceOf } from '../../keys/space.ts';
import { operationOptionNames, refuseUnknown, type OperationOptions, type WriteOptions } from '../../options.ts';
import { readAt } from '../../ranges/point-read.ts';
import { routerOf } from '../../router-of.ts';
import { GetCall } from '../../transaction/single.ts';
import type { Bounds } from '../../transaction/operands.ts';
import { entryOf, type Transaction } from '../../transaction/transaction.ts';
import { DtpError } from '../../wire/errors.ts';
import type { Value, Version } from '../../wire/messages/transaction.ts';
import { kindOf } from '../../wire/values/value-kinds.ts';
import { copyOfValue } from '../../wire/values/value-copy.ts';
import type { Handle } from '../handle.ts';
import { isIndexed } from '../indexes/maintenance.ts';
import { writeInOrder } from './write-order.ts';

/** What the `add`, `min` and `max` calls of a transaction left in a key. */
export interface OperationResult<N> {
  /** The key's value after the operations. */
  readonly value: N;
  /** The commit timestamp. */
  readonly version: number;
  /** Undefined if the key has no expiry. */
  readonly expiresAt: Date | undefined;
  /** False if the value was read afterwards. It may then include other operations that were committed with the same version. */
  readonly exact: boolean;
}

export interface AddOptions<N extends number | bigint> extends Bounds<N>, Expiry, WriteOptions {}

/** Turns the type of `1` into `number`. */
export type Widened<N> = N extends bigint ? bigint : number;

const addOptionNames = { min: true, max: true, ...expiryNames, ...operationOptionNames };

/** The keys of the objects that `tx.result` has returned, by attempt. */
const promised = new WeakMap<object, Map<unknown, Key>>();

/** The properties of the returned object throw until the transaction has committed. */
export function resultAfterCommit<N>(router: Router, tx: Transaction, key: Key): OperationResult<N> {
  const encoded = encodeKey(key);
  const attempt = tx.attempt();
  tx.wantResult(key);
  let state: OperationResult<N> | (() => DtpError) = () =>
    new DtpError('invalid-argument', `The result for ${inspect(key)} is known only after its attempt has committed.`, {
      key,
    });
  attempt.afterOutcome(async (outcome) => {
    if (outcome.kind !== 'committed') return;
    const version = outcome.version as number;
    const sent = outcome.results?.get(encoded);
    state = () => lostResult(key, version);
    try {
      const timeoutMs = Math.max(1, Math.floor(attempt.remainingMs));
      const value = sent ?? (await valueAt(router, key, version, { timeoutMs }));
      const entry = entryOf(key, version, value);
      if (typeof entry?.value === 'number' || typeof entry?.value === 'bigint')
        state = { value: entry.value as N, version, expiresAt: entry.expiresAt, exact: sent !== undefined };
    } catch (cause) {
      state = () => lostResult(key, version, { cause });
    }
  });
  const known = (): OperationResult<N> => {
    if (typeof state === 'function') throw state();
    return state;
  };
  const result: OperationResult<N> = {
    get value() {
      return known().value;
    },
    get version() {
      return known().version;
    },
    get expiresAt() {
      return known().expiresAt;
    },
    get exact() {
      return known().exact;
    },
  };
  promised.set(attempt, (promised.get(attempt) ?? new Map<unknown, Key>()).set(result, key));
  // Getters would be printed as [Getter].
  const print = (): unknown => (typeof state === 'function' ? `[${state().message}]` : state);
  return Object.defineProperty(result, inspectInFull.custom, { value: print });
}

/**
 * Copies a value so that the transaction can store it: each `tx.result` in it is replaced by what the key will hold. That reads
 * the key. The version and the expiry depend on the commit, and are left out.
 */
export async function withPredictedResults(tx: Transaction, given: unknown): Promise<unknown> {
  const keys = promised.get(tx.attempt());
  if (keys === undefined) return given;
  const replace = async (value: unknown, ancestors: readonly unknown[]): Promise<unknown> => {
    const key = keys.get(value);
    if (key !== undefined) return { value: entryOf(key, 0, await tx.pendingValue(key))?.value, exact: true };
    if (typeof value !== 'object' || value === null || ancestors.includes(value)) return value;
    const inner = <T>(items: Iterable<T>): Promise<T[]> =>
      Promise.all([...items].map((item) => replace(item, [...ancestors, value]) as Promise<T>));
    const kind = kindOf(value);
    if (kind === 'object') return Object.fromEntries(await inner(Object.entries(value)));
    if (kind === 'map') return new Map(await inner(value as Map<unknown, unknown>));
    if (kind === 'set') return new Set(await inner(value as Set<unknown>));
    return kind === 'array' ? inner(value as unknown[]) : value;
  };
  return replace(given, []);
}

export async function add<N extends number | bigint>(
  db: Handle,
  key: Key,
  delta: N,
  options: AddOptions<N> = {},
): Promise<OperationResult<Widened<N>>> {
  refuseUnknown(options, addOptionNames, 'the options of add');
  const { min, max, expireInMs, expireAt } = options;
  const bounds = { min, max, expireInMs, expireAt: copyOfValue(expireAt) };
  const operate = (tx: Transaction, own: Key): OperationResult<Widened<N>> => {
    tx.add(own, delta, bounds);
    return resultAfterCommit(routerOf(db), tx, own);
  };
  const result = await writeInOrder(db, key, operate, options, readsBeforeAdding(key, delta) ? undefined : 'add');
  return { ...result };
}

function readsBeforeAdding(key: Key, delta: unknown): boolean {
  const validator = spaceOf(key)?.validator;
  return isIndexed(key) || (validator !== undefined && !fitsRange(validator.range, delta));
}

/** A `get` also works in a cluster that cannot read the past yet, and suffices unless the key has changed again. */
async function valueAt(router: Router, key: Key, version: Version, options: OperationOptions): Promise<Value> {
  const now = await new GetCall(router, key, options, (at, value) => ({ at, value })).begin();
  if (now.at === version) return now.value;
  return (await readAt(router, encodeKey(key), { at: version, line: null }, options)).value;
}

function lostResult(key: Key, version: number, options?: ErrorOptions): DtpError {
  const message = `The operation on ${inspect(key)} was committed, but its result could not be obtained.`;
  return new DtpError('result-unknown', message, { key, version }, options);
}
