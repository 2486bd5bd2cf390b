/** The fields that a schema declares, as commits and the records of spaces state them in JSON (docs/how-features-work.md). */
import { hash } from 'node:crypto';
import { types } from 'node:util';

/** The kinds of objects and collections that a place can hold. Without any, the schema leaves the value there as it is. */
export type Shape = readonly Variant[];

export interface Variant {
  readonly fields?: Readonly<Record<string, Shape>>;
  /** Of the elements of a collection, or of all other fields. */
  readonly each?: Shape;
  /** Other fields pass through. */
  readonly isLoose?: true;
  /** Its fields are not described: 0 if the schema cannot be read, or else how many levels further out it has begun to repeat. */
  readonly unknown?: number;
}

export interface UndeclaredField {
  readonly path: readonly unknown[];
  /** `partly` if only some variants declare it, and `loose` if the schema passes it through. */
  readonly kind: 'stripped' | 'loose' | 'partly' | 'unknown';
  /** It is `loose`, but the schema checks its value, as with zod's `catchall`. */
  readonly isChecked?: boolean;
}

export const shapeBytesMax = 16 * 1_024;
/** Also stands for a definition without a schema. */
export const noFields = '[]';
const depthMax = 100;

const isObject = (value: unknown): value is Record<string, unknown> =>
  Object.prototype.toString.call(value) === '[object Object]';
const has = (value: unknown, name: string): boolean => isObject(value) && Object.hasOwn(value, name);

/** It has 30 bits, so that V8 keeps it as a small integer. */
export const hashOfFields = (text: string): number => hash('sha256', text, 'buffer').readUInt32BE() >>> 2;

/** Undefined if the text is malformed. */
export function parseShape(text: unknown): Shape | undefined {
  if (typeof text !== 'string' || Buffer.byteLength(text) > shapeBytesMax) return undefined;
  try {
    const shape: unknown = JSON.parse(text);
    return isShape(shape, 0) ? shape : undefined;
  } catch {
    return undefined;
  }
}

function isShape(value: unknown, depth: number): value is Shape {
  const isVariant = ({ fields = {}, each = [] }: Record<string, unknown>): boolean =>
    isObject(fields) && [each, ...Object.values(fields)].every((inner) => isShape(inner, depth + 1));
  return depth < depthMax && Array.isArray(value) && value.every((each) => isObject(each) && isVariant(each));
}

function inside({ fields, each }: Variant, step: unknown): Shape | undefined {
  return typeof step === 'string' && fields !== undefined && Object.hasOwn(fields, step) ? fields[step] : each;
}

function shapeAt(shape: Shape, step: unknown): Shape {
  return shape.flatMap((variant) => (variant.unknown === undefined ? (inside(variant, step) ?? []) : variant));
}

/** Whether a variant declares the field by its name. */
export function namesField(shape: Shape, path: readonly unknown[]): boolean {
  return path
    .slice(0, -1)
    .reduce<Shape>(shapeAt, shape)
    .some(({ fields }) => has(fields, path.at(-1) as string));
}

/** An object without named fields is a record, whose keys are data. */
const catchesAll = ({ fields, each }: Variant, name: string): boolean =>
  each !== undefined && fields !== undefined && !Object.hasOwn(fields, name) && Object.keys(fields).length > 0;

function kindOf(shape: Shape, name: string): UndeclaredField['kind'] | undefined {
  if (shape.every((variant) => catchesAll(variant, name))) return 'loose';
  if (shape.every((variant) => inside(variant, name) !== undefined)) return undefined;
  if (shape.some(({ unknown }) => unknown !== undefined)) return 'unknown';
  if (shape.some((variant) => inside(variant, name) !== undefined)) return 'partly';
  return shape.some(({ isLoose }) => isLoose) ? 'loose' : 'stripped';
}

function elementsOf(value: unknown): ReadonlyMap<unknown, unknown> | undefined {
  if (types.isMap(value)) return value;
  return Array.isArray(value) || types.isSet(value) ? new Map([...value].entries()) : undefined;
}

/** The fields of `stored` that `written` lacks, and that the shape is not certain to declare. */
export function undeclaredFields(
  root: Shape,
  stored: unknown,
  written?: unknown,
  countMax = Infinity,
): UndeclaredField[] {
  const found: UndeclaredField[] = [];
  const visit = (shape: Shape, before: unknown, after: unknown, path: readonly unknown[]): void => {
    if (shape.length === 0) return;
    if (!isObject(before)) {
      const others = elementsOf(after);
      for (const [step, each] of elementsOf(before) ?? [])
        if (typeof each === 'object') visit(shapeAt(shape, step), each, others?.get(step), [...path, step]);
      return;
    }
    for (const name of Object.keys(before)) {
      if (found.length >= countMax) return;
      const [value, stays] = [before[name], after !== undefined && has(after, name)];
      const kind = stays || value === undefined ? undefined : kindOf(shape, name);
      if (kind !== undefined)
        found.push({ path: [...path, name], kind, isChecked: shape.every((variant) => catchesAll(variant, name)) });
      if (typeof value === 'object' && !ArrayBuffer.isView(value))
        visit(shapeAt(shape, name), value, stays ? (after as typeof before)[name] : undefined, [...path, name]);
    }
  };
  visit(root, stored, written, []);
  return found;
}
