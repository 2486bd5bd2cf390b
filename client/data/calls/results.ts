/**
 * The result of `add`, `min` and `max`. The coordinator sends it with the outcome, so the key is not read and nothing
 * conflicts. If that answer is lost, the value is unknown. A read at the commit's version gives only an estimate, because the operations
 * of several callers can share a version.
 */
import { inspect as inspectInFull } from 'node:util';
import type { Router } from '../../connection/routing.ts';
import { inspect } from '../../inspect.ts';
import { expiryNames, type Expiry } from '../../keys/expiring.ts';
import { encodeKey, type Key } from '../../keys/keys.ts';
import { fitsRange } from '../../keys/schema-range.ts';
import { copyOfKey, spaceOf } from '../../keys/space.ts';
import { decodeOf } from '../../keys/stored.ts';
import { operationOptionNames, refuseUnknown, type OperationOptions, type WriteOptions } from '../../options.ts';
import { readAt } from '../../ranges/point-read.ts';
import { routerOf } from '../../router-of.ts';
import { GetCall } from '../../transaction/single.ts';
import type { Operate } from '../../transaction/footprint.ts';
import { encodeOperation, type Bounds } from '../../transaction/operands.ts';
import { resultOf, valueAfter } from '../../transaction/operation-result.ts';
import { boundCrossed, wrongOperand } from '../../transaction/run-errors.ts';
import { entryOf, type Transaction, type VersionedValue } from '../../transaction/transaction.ts';
import { DtpError } from '../../wire/errors.ts';
import type { Value, Version } from '../../wire/messages/transaction.ts';
import { withoutExpiry } from '../../wire/values/expiry.ts';
import { decodeValue } from '../../wire/values/values.ts';
import { kindOf } from '../../wire/values/value-kinds.ts';
import { copyOfValue } from '../../wire/values/value-copy.ts';
import type { Handle } from '../handle.ts';
import { isIndexed } from '../indexes/maintenance.ts';
import type { Effect } from './shared-commits.ts';
import { checkByReading } from '../schemas/operation-checks.ts';
import { writeInOrder } from './write-order.ts';

/** What the `add`, `min` and `max` calls of a transaction left in a key. */
export interface OperationResult<N> {
  /** The key's value after the operations. If the coordinator's answer was lost, reading it throws `result-unknown`. */
  readonly value: N;
  /** The commit timestamp. */
  readonly version: number;
  /** Undefined if the key has no expiry. */
  readonly expiresAt: Date | undefined;
}

export interface AddOptions<N extends number | bigint> extends Bounds<N>, Expiry, WriteOptions {}

/** Turns the type of `1` into `number`. */
export type Widened<N> = N extends bigint ? bigint : number;

const addOptionNames = { min: true, max: true, ...expiryNames, ...operationOptionNames };

/** The keys of the objects that `tx.result` has returned, by attempt. */
const promised = new WeakMap<object, Map<unknown, Key>>();

/** The properties of the returned object throw until the transaction has committed. */
export function resultAfterCommit<N>(router: Router, tx: Transaction, given: Key): OperationResult<N> {
  const key = copyOfKey(given);
  const attempt = tx.attempt();
  let state: OperationResult<N> | undefined;
  const tooEarly = (): string => `The result for ${inspect(key)} is known only after its attempt has committed.`;
  const known = (): OperationResult<N> => {
    if (state === undefined) throw new DtpError('invalid-argument', tooEarly(), { key });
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
  };
  afterCommit<N>(router, tx, key, (found) => {
    state = found;
    for (const name of ['value', 'expiresAt'])
      Object.defineProperty(result, name, { enumerable: Object.keys(found).includes(name) });
  });
  promised.set(attempt, (promised.get(attempt) ?? new Map<unknown, Key>()).set(result, key));
  // Getters would be printed as [Getter].
  return Object.defineProperty(result, inspectInFull.custom, { value: () => state ?? `[${tooEarly()}]` });
}

/** Reports at once what is known, and again with an estimate, because the call's deadline may end it before that arrives. */
function afterCommit<N>(router: Router, tx: Transaction, key: Key, report: (result: OperationResult<N>) => void): void {
  const attempt = tx.attempt();
  tx.wantResult(key);
  attempt.afterOutcome(async (outcome) => {
    if (outcome.kind !== 'committed') return;
    const version = outcome.version as number;
    const sent = outcome.results?.get(encodeKey(key));
    if (sent === undefined) report(lostResult(key, version));
    try {
      const timeoutMs = Math.max(1, Math.floor(attempt.remainingMs));
      const entry = entryOf(key, version, sent ?? (await valueAt(router, key, version, { timeoutMs })));
      if (typeof entry?.value !== 'number' && typeof entry?.value !== 'bigint') report(lostResult(key, version));
      else if (sent === undefined) report(lostResult(key, version, entry));
      else report({ value: entry.value as N, version, expiresAt: entry.expiresAt });
    } catch (cause) {
      report(lostResult(key, version, undefined, { cause }));
    }
  });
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
    if (key !== undefined) return { value: await predicted(tx, key) };
    if (typeof value !== 'object' || value === null || ancestors.includes(value)) return value;
    const inner = <T>(items: Iterable<T>): Promise<T[]> =>
      Promise.all([...items].map((item) => replace(item, [...ancestors, value]) as Promise<T>));
    const kind = kindOf(value);
    if (kind === 'object') return Object.fromEntries(await inner(Object.entries(value)));
    if (kind === 'map') return new Map(await inner(value as Map<unknown, unknown>));
    if (kind === 'set') return new Set(await inner(value as Set<unknown>));
    return kind === 'array' && spaceOf(value as Key) === undefined ? inner(value as unknown[]) : value;
  };
  return replace(given, []);
}

async function predicted(tx: Transaction, key: Key): Promise<unknown> {
  const pending = await tx.pendingValue(key);
  try {
    return entryOf(key, 0, pending)?.value;
  } catch (error) {
    // The commit would have said which bound the operation crosses.
    const encoded = encodeKey(key);
    await checkByReading(tx, key, [...tx.footprint.entries].find((entry) => entry.key === encoded)?.change ?? null);
    throw error;
  }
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
  let result: OperationResult<Widened<N>> | undefined;
  const operate = (tx: Transaction, own: Key): undefined => {
    tx.add(own, delta, bounds);
    afterCommit<Widened<N>>(routerOf(db), tx, own, (found) => (result = found));
  };
  const group = readsBeforeAdding(key, delta) ? undefined : 'add';
  const effect = isIndexed(key) ? undefined : adding<Widened<N>>(delta, bounds);
  const shared = await writeInOrder<typeof result>(db, key, operate, options, { group, effect });
  return shared ?? (result as OperationResult<Widened<N>>);
}

/** Does what the coordinator would. */
function adding<N>(delta: number | bigint, bounds: Bounds<number | bigint> & Expiry): Effect<OperationResult<N>> {
  return {
    kind: 'operation',
    apply({ value: before }, key) {
      const change: Operate = { kind: 'operate', operations: [encodeOperation('add', key, delta, bounds)] };
      const stored = before === null ? undefined : { value: decodeValue(withoutExpiry(before)) };
      const sum = resultOf(stored, change);
      if (sum === undefined) {
        const found = decodeOf(key, before);
        const unbounded = resultOf(stored, { ...change, operations: [encodeOperation('add', key, delta, undefined)] });
        if (unbounded === undefined) throw wrongOperand(key, found);
        throw boundCrossed(key, found, unbounded < (bounds.min ?? -Infinity) ? 'min' : 'max');
      }
      spaceOf(key)?.validator?.checkResult(key, sum, stored?.value);
      const value = valueAfter(before, change);
      return {
        change: { value, expiry: 'given' },
        result: ({ version }) => ({ value: sum as N, version, expiresAt: entryOf(key, version, value)?.expiresAt }),
      };
    },
  };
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

/** What is unknown throws. It is not enumerable, so that a caller who only logs, copies or stores the result does not fail. */
function lostResult<N>(
  key: Key,
  version: number,
  read?: VersionedValue<unknown>,
  options?: ErrorOptions,
): OperationResult<N> {
  const get = (): never => {
    const message = `The operation on ${inspect(key)} was committed, but its result could not be obtained.`;
    throw new DtpError('result-unknown', message, { key, version, ...(read && { estimate: read.value }) }, options);
  };
  const expiresAt = read === undefined ? { get } : { value: read.expiresAt, enumerable: true };
  return Object.defineProperties({ version }, { value: { get }, expiresAt }) as OperationResult<N>;
}
