/** Asks a schema whether it declares a field of one row, by validating changed copies of the row. */
import { decodeValue, encodeValue } from '../wire/values/values.ts';
import { setField, valueAt, type FieldPath } from './field-paths.ts';
import { isPlainObject } from './indexes.ts';
import type { Validator } from './schema.ts';

/** No schema that declares a field accepts this value for it, unless it accepts anything. */
const marker = Symbol('any value');

export const madeUpBeside = (path: FieldPath): FieldPath => [...path.slice(0, -1), 'dtp-cluster made-up field'];

function readWith(validator: Validator, row: unknown, path: FieldPath, value: unknown): unknown {
  const probe = decodeValue(encodeValue(row));
  const parent = valueAt(probe, path.slice(0, -1));
  if (!isPlainObject(parent)) return undefined;
  setField(parent, path.at(-1), value);
  return valueAt(validator.stripAndRead(probe)?.value, path);
}

/** Whether the schema leaves any value of the field as it is. */
export const passesAnyValue = (validator: Validator, row: unknown, path: FieldPath): boolean =>
  readWith(validator, row, path, marker) === marker;

/** Whether the schema treats the field differently from one with a made-up name. False if the row does not fit. */
export function provesDeclared(validator: Validator, row: unknown, path: FieldPath): boolean {
  if (passesAnyValue(validator, row, madeUpBeside(path))) return !passesAnyValue(validator, row, path);
  const takesValueAt = (place: FieldPath): boolean =>
    readWith(validator, row, place, decodeValue(encodeValue(valueAt(row, path)))) !== undefined;
  return !takesValueAt(madeUpBeside(path)) && takesValueAt(path);
}
