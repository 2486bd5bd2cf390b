/** Typed keys in what a job, saga or run stores. A mark keeps them apart from plain arrays, and `spaceOf` finds their definition again. */
import { types } from 'node:util';
import { DtpError } from '../wire/errors.ts';
import { tryOr } from '../wire/try-or.ts';
import { definitionOf, KeyMark } from '../wire/values/value-types.ts';
import { decodeValue, encodeMarked, encodeValue } from '../wire/values/values.ts';
import { isPlainObject } from './indexes.ts';
import type { Key } from './keys.ts';
import type { Validator } from './schema.ts';
import { isOfTable, isWholeSpace, spaceOf } from './space.ts';

function markOf(array: readonly unknown[]): KeyMark | undefined {
  const space = spaceOf(array as Key);
  if (isWholeSpace(array as Key))
    throw new DtpError(
      'value-unsupported',
      `A stored ${space?.name}.all() would not select the families. Call it where it is used.`,
    );
  // A process that lacks the space passes the mark on.
  if (space === undefined) return (array as { [definitionOf]?: KeyMark })[definitionOf];
  return (space.versioning ?? space.validator) !== undefined || isOfTable(space) ? KeyMark.needsSpace : KeyMark.typed;
}

/** Like `encodeValue`, but typed keys are typed again when the bytes are decoded. */
export const encodeWithKeys = (value: unknown): Uint8Array => encodeMarked(value, markOf);

/** The same for a value that a schema may have to accept. `name` is for its errors. */
export function encodeChecked(name: Key, value: unknown, validator: Validator | undefined): Uint8Array {
  if (validator === undefined) return encodeWithKeys(value);
  return validator.encode(name, value, undefined, (output) => encodeWithKeys(withKeysOf(value, output)));
}

/** The schema's output for such bytes. */
export function decodeChecked(name: Key, bytes: Uint8Array, validator: Validator): unknown {
  const stored = decodeValue(bytes);
  const output = validator.read(name, stored);
  return mayHaveMarks(bytes) ? withKeysOf(stored, output) : output;
}

/** The bytes without their marks. Idempotency keys derive from these, so they do not depend on whether a key was typed. */
export const unmarked = (bytes: Uint8Array): Uint8Array =>
  mayHaveMarks(bytes) ? encodeValue(decodeValue(bytes)) : bytes;

const mayHaveMarks = (bytes: Uint8Array): boolean =>
  bytes.includes(KeyMark.typed) || bytes.includes(KeyMark.needsSpace);

/** A schema copies the arrays that it checks. This puts back each typed key of its input that it has not changed. */
function withKeysOf(input: unknown, output: unknown): unknown {
  if (input === output || typeof input !== 'object' || typeof output !== 'object') return output;
  if (Array.isArray(input) && Array.isArray(output)) {
    if (markOf(input) === undefined) return itemsWithKeysOf(input, output);
    const isUnchanged = tryOr(() => Buffer.compare(encodeValue(input), encodeValue(output)) === 0, false);
    return isUnchanged && markOf(output) === undefined ? input : output;
  }
  if (types.isMap(input) && types.isMap(output)) return new Map(itemsWithKeysOf([...input], [...output]));
  if (types.isSet(input) && types.isSet(output)) return new Set(itemsWithKeysOf([...input], [...output]));
  if (!isPlainObject(input) || !isPlainObject(output)) return output;
  let result = output;
  for (const name in output) {
    const field = withKeysOf(input[name], output[name]);
    if (!Object.is(field, output[name])) result = { ...result, [name]: field };
  }
  return result;
}

/** It copies the array only if an item changes, because the output may be frozen. */
function itemsWithKeysOf<T>(input: readonly unknown[], output: readonly T[]): readonly T[] {
  let copy: T[] | undefined;
  for (let i = 0; i < output.length; i++) {
    const item = withKeysOf(input[i], output[i]) as T;
    if (!Object.is(item, output[i])) (copy ??= [...output])[i] = item;
  }
  return copy ?? output;
}
