/** Places inside a decoded value. */
import { types } from 'node:util';
import { isPlainObject } from './indexes.ts';

/** Names of fields, positions in arrays and sets, and keys of maps. */
export type FieldPath = readonly unknown[];

export const pathText = (path: FieldPath): string => path.map(String).join('.');

/** The fields of objects that `before` has and `after` lacks, without the fields inside those. */
export function droppedFields(before: unknown, after: unknown): FieldPath[] {
  const dropped: FieldPath[] = [];
  const path: unknown[] = [];
  const descend = (step: unknown, a: unknown, b: unknown): void => {
    if (a === b || typeof a !== 'object') return;
    path.push(step);
    compare(a, b);
    path.pop();
  };
  const compare = (a: unknown, b: unknown): void => {
    if (Array.isArray(a) && Array.isArray(b)) a.forEach((each, i) => descend(i, each, b[i]));
    else if (isPlainObject(a) && isPlainObject(b)) {
      for (const name of Object.keys(a)) {
        if (Object.hasOwn(b, name)) descend(name, a[name], b[name]);
        else if (a[name] !== undefined) dropped.push([...path, name]);
      }
    } else if (types.isMap(a) && types.isMap(b)) a.forEach((each, key) => descend(key, each, b.get(key)));
    else if (types.isSet(a) && types.isSet(b)) compare([...a], [...b]);
  };
  if (before !== after) compare(before, after);
  return dropped;
}

export function valueAt(root: unknown, path: FieldPath): unknown {
  return path.reduce((value, step) => {
    if (types.isMap(value)) return value.get(step);
    if (types.isSet(value)) return [...value][step as number];
    const isOwn = typeof value === 'object' && value !== null && Object.hasOwn(value, step as string);
    return isOwn ? (value as Record<string, unknown>)[step as string] : undefined;
  }, root);
}

/** An assignment would not create a field named `__proto__`. */
export function setField(object: object, name: unknown, value: unknown): void {
  Object.defineProperty(object, name as string, { value, enumerable: true, writable: true, configurable: true });
}

/** Positions in arrays are left open, so that one name stands for the field in all elements. */
export const fieldNameOf = (path: FieldPath): string =>
  path.map((step) => (typeof step === 'string' ? step : '*')).join('.');

/** The item of `dropFields` that names the field. `*` stands for any one step. */
export function acceptedAs(path: FieldPath, dropFields: readonly string[]): string | undefined {
  const name = fieldNameOf(path);
  const steps = name.split('.');
  return dropFields.find((given) => {
    const pattern = given.split('.');
    return pattern.length === steps.length && pattern.every((step, i) => step === '*' || step === steps[i]);
  });
}
