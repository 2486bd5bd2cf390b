/** Finds the stored fields that a write would erase without knowing them, in a row that is not newer than the writer. */
import { isDeepStrictEqual } from 'node:util';
import { noFields, undeclaredFields, type Shape, type UndeclaredField } from '../../formats/declared-fields.ts';
import { DtpError } from '../../wire/errors.ts';
import { withoutExpiry } from '../../wire/values/expiry.ts';
import { decodeValue, encodeValue } from '../../wire/values/values.ts';
import { droppedFields, pathText, valueAt, type FieldPath } from '../../keys/field-paths.ts';
import { declaresField } from './field-probes.ts';
import { isPlainObject } from '../../keys/indexes.ts';
import type { Key } from '../../keys/keys.ts';
import type { Validator } from '../../keys/schema.ts';
import { spaceOf, type SpaceDefinition } from '../../keys/space.ts';
import { convertedOf } from '../../keys/stored.ts';

export interface Omission {
  /** The row after the migration functions. */
  readonly stored: unknown;
  /** What the program sees of it. */
  readonly visible: unknown;
  /** The program does not see these. An `unknown` one is in a row that does not fit the schema, and may be declared. */
  readonly fields: readonly UndeclaredField[];
  /** The program may have deleted these on purpose. */
  readonly passed: readonly UndeclaredField[];
}

export const fieldsTextOf = ({ validator }: SpaceDefinition): string => validator?.declared.text ?? noFields;

/** Undefined if the write leaves out only what the schema knows. */
export function omissionOf(key: Key, before: Uint8Array, after: Uint8Array): Omission | undefined {
  const validator = spaceOf(key)?.validator as Validator;
  const { shape } = validator.declared;
  let stored: unknown;
  try {
    stored = validator.inputFor(key, convertedOf(key, before));
  } catch (error) {
    if (!(error instanceof DtpError || validator.hasMigrate)) throw error;
    return omissionOfRepair(shape, before, after);
  }
  if (undeclaredFields(shape, stored, undefined, 1).length === 0) return undefined;
  const omitted = undeclaredFields(shape, stored, decodeValue(withoutExpiry(after)));
  if (omitted.length === 0) return undefined;
  const read = (lacking: readonly UndeclaredField[]): { readonly value: unknown } | undefined =>
    validator.stripAndRead(without(stored, lacking));
  const output = read([]);
  if (output === undefined) {
    const fields = omitted.filter(({ kind }) => kind === 'stripped' || kind === 'unknown');
    return {
      stored,
      visible: without(
        stored,
        fields.filter(({ kind }) => kind === 'stripped'),
      ),
      fields,
      passed: omitted.filter(({ kind }) => kind === 'loose' || kind === 'partly'),
    };
  }
  const dropped = new Set(droppedFields(stored, output.value).map(pathText));
  // A transformation can compute a field that the schema does not declare.
  const hidden = omitted.filter(({ path, kind }) =>
    kind === 'stripped' ? valueAt(output.value, path) === undefined : dropped.has(pathText(path)),
  );
  const passed = omitted.filter(({ path, mayPass }) => mayPass === true && !dropped.has(pathText(path)));
  // A schema that preprocesses its input can use a field that it does not declare.
  const usesAny = (some: readonly UndeclaredField[]): boolean => differs(output, read(some), read([]));
  const names = usesAny(hidden) ? [...new Set(hidden.map(({ path }) => path.at(-1)))] : [];
  const used = new Set(names.filter((name) => usesAny(hidden.filter(({ path }) => path.at(-1) === name))));
  const stripped = hidden
    .filter(({ path }) => !used.has(path.at(-1)))
    .map(({ path }) => ({ path, kind: 'stripped' }) as const);
  return { stored, visible: output.value, fields: stripped, passed };
}

/** For a row that no function can convert. Nothing shows which of its undeclared fields the functions would have removed. */
function omissionOfRepair(shape: Shape, before: Uint8Array, after: Uint8Array): Omission {
  const stored = decodeValue(withoutExpiry(before));
  const fields = undeclaredFields(shape, stored, decodeValue(withoutExpiry(after)))
    .filter(({ path }) => !declaresField(shape, stored, path))
    .map(({ path }) => ({ path, kind: 'unknown' }) as const);
  return { stored, visible: stored, fields, passed: [] };
}

export function without(value: unknown, fields: readonly { readonly path: FieldPath }[]): unknown {
  const copy = decodeValue(encodeValue(value));
  for (const { path } of fields) Reflect.deleteProperty(valueAt(copy, path.slice(0, -1)) ?? {}, path.at(-1) as string);
  return copy;
}

/** It ignores the places where `first` and `again` differ, which have generated defaults. */
function differs(first: unknown, other: unknown, again: unknown): boolean {
  if (isDeepStrictEqual(first, again)) return !isDeepStrictEqual(first, other);
  if (!isPlainObject(first) && !Array.isArray(first)) return false;
  return Object.entries(first).some(([name, value]) => differs(value, valueAt(other, [name]), valueAt(again, [name])));
}
