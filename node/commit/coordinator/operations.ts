/**
 * Server-side operations: `add`, `min`, `max` applied by the coordinator to the value of the moment, so that a counter or a
 * transfer is one call and never a retry. An absent key counts as zero (add) or as the operand (min, max).
 * `expire` and `replace` change only the expiry or only the value, and do not decode it.
 */
import { targetOf } from '../../../client/formats/index-entry.ts';
import { DtpError } from '../../../client/wire/errors.ts';
import { familyOf } from '../../../client/wire/placement/families.ts';
import {
  dueMsOf, expiryBytes, ExpiryKind, hasExpiry, withExpiry, withExpiryOf, withoutExpiry,
} from '../../../client/wire/values/expiry.ts';
import { limits } from '../../../client/wire/limits.ts';
import { AbortReason } from '../../../client/wire/messages/messages.ts';
import {
  operationKinds, operationStride, type Key, type Operations, type Value, type Version,
} from '../../../client/wire/messages/transaction.ts';
import { areCompatible, schemaVersionOf, withSchemaVersion } from '../../../client/wire/values/schema-version.ts';
import { encodeValue, decodeValue } from '../../../client/wire/values/values.ts';
import { distinct, encodeParsed, pairsOf, type ParsedBody } from '../body.ts';
import { erasesField, type Guard } from '../field-guards.ts';

type Numeric = number | bigint;

/** A bound that would be crossed, or a value that is no number: what the client is told, with the version it was judged by. */
export interface Clash {
  readonly reason: typeof AbortReason.boundMin | typeof AbortReason.boundMax | typeof AbortReason.operand
    | 'newer-row' | 'older-row' | 'undeclared-field';
  readonly key: Key;
  readonly value: Value;
  /** Of what it was judged by, a deletion too. */
  readonly version: Version;
}

export interface Applied {
  /** Each key once, with the version the result was computed from; 0 for none, deleted or never written. */
  readonly reads: Map<Key, Version>;
  readonly writes: Map<Key, Value>;
  /** If set, nothing may be written. */
  readonly clash: Clash | null;
}

/** The keys that the operations touch, each once. */
export function operationKeys(operations: Operations): Key[] {
  const keys = new Array<Key>(operations.length / operationStride);
  for (let i = 0; i < keys.length; i++) keys[i] = operations[i * operationStride + 1] as Key;
  return distinct(keys);
}

/** Whether one of the operations writes a whole value. Its caller is told the version, as that of a `set` is. */
export function replacesValue(operations: Operations): boolean {
  for (let i = 0; i < operations.length; i += operationStride) {
    const kind = operationKinds[operations[i] as number];
    if (kind === 'replace' || kind === 'renew' || kind === 'take' || kind === 'release') return true;
  }
  return false;
}

/** Applies operations one after another to the entries that `entryOf` finds. Several on one key build on each other. */
export function applyOperations(operations: Operations, entryOf: (key: Key) => { version: Version; value: Value }): Applied {
  const reads = new Map<Key, Version>();
  const writes = new Map<Key, Value>();
  for (let i = 0; i < operations.length; i += operationStride) {
    const kind = operations[i] as number;
    const key = operations[i + 1] as Key;
    const operandBytes = operations[i + 2] as Value;
    const entry = entryOf(key);
    if (!reads.has(key)) {
      reads.set(key, entry.value === null ? 0 : entry.version);
      writes.set(key, entry.value);
    }
    const present = writes.get(key) ?? null;
    const clash = (reason: Clash['reason']): Applied => ({ reads, writes, clash: { reason, key, value: present, version: entry.version } });
    if (operationKinds[kind] === 'renew') {
      if (operandBytes === null || Buffer.compare(withoutExpiry(present ?? operandBytes), withoutExpiry(operandBytes)) !== 0)
        return clash(AbortReason.operand);
      writes.set(key, operandBytes);
      continue;
    }
    const stored = present === entry.value ? entry : null;
    if (operationKinds[kind] === 'take') {
      const holder = targetOf(present);
      if (holder !== null && familyOf(holder) !== familyOf(targetOf(operandBytes) ?? '')) return clash(AbortReason.operand);
      writes.set(key, operandBytes);
      continue;
    }
    if (operationKinds[kind] === 'release') {
      const isOfOtherRow = present !== null && targetOf(present) !== targetOf(operandBytes);
      writes.set(key, isOfOtherRow ? expiringLike(present, stored, withoutExpiry(present)) : null);
      continue;
    }
    const own = schemaVersionOf(operandBytes);
    const row = present === null ? own : schemaVersionOf(present);
    const replacement = operationKinds[kind] === 'replace' && row.version > own.version ? overNewerRow(operandBytes, present) : operandBytes;
    if (replacement === undefined) return clash('newer-row');
    if (operationKinds[kind] === 'expire' || operationKinds[kind] === 'replace') {
      const value = operationKinds[kind] === 'expire'
        ? present && withExpiryOf(operandBytes, present)
        : replacement && expiringLike(present ?? replacement, stored, withoutExpiry(replacement));
      if (value === null || value.length > limits.valueBytesMax) return clash(AbortReason.operand);
      writes.set(key, value);
      continue;
    }
    if (!areCompatible(row, own)) return clash(row.version > own.version ? 'newer-row' : 'older-row');
    const current = numeric(present);
    const operand = numeric(operandBytes);
    const min = numeric(operations[i + 3] as Value);
    const max = numeric(operations[i + 4] as Value);
    if (current === 'other' || operand === 'other' || operand === null || min === 'other' || max === 'other') {
      return clash(AbortReason.operand);
    }
    for (const number of [current, min, max]) if (number !== null && typeof number !== typeof operand) return clash(AbortReason.operand);
    const result = compute(kind, current, operand);
    if (typeof result === 'number' && !Number.isFinite(result)) return clash(AbortReason.operand);
    if (min !== null && result < min) return clash(AbortReason.boundMin);
    if (max !== null && result > max) return clash(AbortReason.boundMax);
    const schema = row.version > own.version ? row : own;
    const encoded = orNull(() => expiringLike(present ?? operandBytes, stored, withSchemaVersion(encodeValue(result), schema)));
    if (encoded === null || encoded.length > limits.valueBytesMax) return clash(AbortReason.operand); // a bigint larger than values may be
    writes.set(key, encoded);
  }
  return { reads, writes, clash: null };
}

/**
 * What an older writer may store in place of a newer row, if anything. A number has no fields to lose, so it takes the row's version,
 * as the result of `add` does. A refusal would let the client's next `add` overtake the repeated write.
 */
function overNewerRow(written: Value, stored: Value): Uint8Array | undefined {
  const row = schemaVersionOf(stored);
  if (written === null || !areCompatible(row, schemaVersionOf(written))) return undefined;
  if (numeric(written) === 'other' || numeric(stored) === 'other') return undefined;
  const value = withSchemaVersion(written, row);
  return value.length <= limits.valueBytesMax ? value : undefined;
}

/** Adds the reads by which replicas validate that no guarded value replaces a row of a higher schema version, or erases a field. */
export function withGuards(applied: Applied, guarded: ReadonlyMap<Key, Guard>, entryOf: (key: Key) =>
  { version: Version; value: Value }): Applied {
  for (const [key, { written, shapes }] of applied.clash === null ? guarded : []) {
    const { version, value } = entryOf(key);
    if (schemaVersionOf(value).version > schemaVersionOf(written).version) {
      const replacement = overNewerRow(written, value);
      if (replacement === undefined) return { ...applied, clash: { reason: 'newer-row', key, value, version } };
      if (!applied.writes.has(key)) applied.writes.set(key, replacement);
    } else if (erasesField(shapes, value, written)) return { ...applied, clash: { reason: 'undeclared-field', key, value, version } };
    applied.reads.set(key, value === null ? 0 : version);
  }
  return applied;
}

/**
 * The body of a transaction whose operations came to this. If what the client saw of a key and what the operation was applied
 * to can't both be
 * current, that key.
 */
export function bodyWith(
  { readKeys, readVersions, writeKeys, writeValues, ranges }: ParsedBody, { reads, writes }: Applied,
  partitionOf: (key: Key) => number,
): Uint8Array | Key {
  const torn = readKeys.find((key, i) => reads.has(key) && (reads.get(key) === 0) !== (readVersions[i] === 0));
  if (torn !== undefined) return torn;
  // Both must be current: the older of the two says whether they are.
  readKeys.forEach((key, i) => reads.set(key, Math.min(readVersions[i] as Version, reads.get(key) ?? Number.POSITIVE_INFINITY)));
  writeKeys.forEach((key, i) => writes.has(key) || writes.set(key, writeValues[i] as Value));
  // Sorted as the client sorts, so that both name the same home partition.
  const sorted: { key: Key; value: Value; partition: number }[] = [];
  writes.forEach((value, key) => sorted.push({ key, value, partition: partitionOf(key) }));
  sorted.sort((a, b) => a.partition - b.partition || (a.key < b.key ? -1 : 1));
  const written = new Array<Key | Value>(2 * sorted.length);
  sorted.forEach(({ key, value }, i) => {
    written[2 * i] = key;
    written[2 * i + 1] = value;
  });
  if (ranges.length === 0) return encodeParsed([pairsOf(reads), written], partitionOf);
  const listed = ranges.flatMap(({ from, to, first, end, at }) => [from, to, first, end, at]);
  return encodeParsed([pairsOf(reads), written, [], listed], partitionOf);
}

/** The result runs out when the model does. A duration counts from a version, so that of a committed value becomes an instant. */
function expiringLike(model: Value, stored: { version: Version; value: Value } | null, result: Uint8Array): Uint8Array {
  if (model === null || !hasExpiry(model)) return result;
  const dueMs = stored === null || stored.version === 0 ? null : dueMsOf(stored.value, stored.version);
  return dueMs === null ? Buffer.concat([model.subarray(0, expiryBytes), result]) : withExpiry(result, ExpiryKind.at, dueMs);
}

/** By the order of `operationKinds`: add, min, max. */
function compute(kind: number, current: Numeric | null, operand: Numeric): Numeric {
  if (current === null) return operand;
  if (kind === 1) return current < operand ? current : operand;
  if (kind === 2) return current > operand ? current : operand;
  return typeof current === 'bigint' ? current + (operand as bigint) : current + (operand as number);
}

function numeric(value: Value): Numeric | null | 'other' {
  if (value === null) return null;
  const decoded = orNull(() => decodeValue(withoutExpiry(value))); // Nobody has looked yet whether these bytes are a value at all.
  return typeof decoded === 'number' || typeof decoded === 'bigint' ? decoded : 'other';
}

function orNull<T>(attempt: () => T): T | null {
  try {
    return attempt();
  } catch (error) {
    if (error instanceof DtpError) return null;
    throw error;
  }
}
