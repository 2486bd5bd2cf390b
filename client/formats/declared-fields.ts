/** The fields that a schema declares, as commits and the records of spaces state them in JSON (docs/how-features-work.md). */
import { hash } from 'node:crypto';
import { types } from 'node:util';

/** The kinds of objects and collections that a place can hold. Without any, the schema leaves the value there as it is. */
export type Shape = readonly Variant[];

export interface Variant {
  readonly fields?: Readonly<Record<string, Shape>>;
  /** In a union, the lists of values of the fields that allow only a few. They tell its variants apart. */
  readonly literals?: Readonly<Record<string, unknown>>;
  /** Of the elements of a collection, or of all other fields. */
  readonly each?: Shape;
  /** Other fields pass through. */
  readonly isLoose?: true;
  /** Its fields are not described: 0 if the schema cannot be read, or else the hash of a description that is too long. */
  readonly unknown?: number;
  /** In the text of a recursive schema, it stands for the variants of the place this many levels further out. */
  readonly repeats?: number;
}

export interface UndeclaredField {
  readonly path: readonly unknown[];
  /** `partly` if only some variants declare it, and `loose` if the schema passes it through. */
  readonly kind: 'stripped' | 'loose' | 'partly' | 'unknown';
  /** A variant may take it without declaring it. */
  readonly mayPass?: boolean;
  /** Such a variant checks its value, as with zod's `catchall`. */
  readonly isChecked?: boolean;
}

export const shapeBytesMax = 16 * 1_024;
/** Also stands for a definition without a schema. */
export const noFields = '[]';
const depthMax = 100;
/** Bounds the memory that one text takes on a node. */
const repeatedMax = 100;

const isObject = (value: unknown): value is Record<string, unknown> =>
  Object.prototype.toString.call(value) === '[object Object]';
const has = (value: unknown, name: string): boolean => isObject(value) && Object.hasOwn(value, name);

/** It has 30 bits, so that V8 keeps it as a small integer. */
export const hashOfFields = (text: string): number => hash('sha256', text, 'buffer').readUInt32BE() >>> 2;

/** A short text in place of a long one. It describes no field, so the nodes compare each blind write with its row. */
export const undescribed = (text: string): string => JSON.stringify([{ unknown: hashOfFields(text) }]);

/** Undefined if the text is malformed. */
export function parseShape(text: unknown): Shape | undefined {
  if (typeof text !== 'string' || Buffer.byteLength(text) > shapeBytesMax) return undefined;
  try {
    const shape: unknown = JSON.parse(text);
    return isShape(shape, 0) ? linked(shape) : undefined;
  } catch {
    return undefined;
  }
}

function isShape(value: unknown, depth: number): value is Shape {
  const isVariant = ({ fields = {}, each = [] }: Record<string, unknown>): boolean =>
    isObject(fields) && [each, ...Object.values(fields)].every((inner) => isShape(inner, depth + 1));
  return depth < depthMax && Array.isArray(value) && value.every((each) => isObject(each) && isVariant(each));
}

/** Replaces each `repeats` by the variants that it stands for, so the result can have cycles. */
export function linked(shape: Shape, outer: readonly Shape[] = []): Shape {
  const own = shape.map((variant) => ({ ...variant }));
  const variantsFor = (variant: Variant): Shape => {
    const variants = variant.repeats === undefined ? [variant] : (outer.at(-variant.repeats) ?? []);
    return variants.length > repeatedMax ? [{ unknown: 0 }] : variants;
  };
  const place = [...new Set(own.flatMap(variantsFor))];
  const link = (inner: Shape): Shape => linked(inner, [...outer, place]);
  for (const variant of own) {
    variant.each &&= link(variant.each);
    variant.fields &&= Object.fromEntries(Object.entries(variant.fields).map(([name, inner]) => [name, link(inner)]));
  }
  return place;
}

function inside({ fields, each }: Variant, step: unknown): Shape | undefined {
  return typeof step === 'string' && fields !== undefined && Object.hasOwn(fields, step) ? fields[step] : each;
}

export function shapeAt(shape: Shape, step: unknown): Shape {
  const only = shape.length === 1 ? shape[0] : undefined;
  if (only !== undefined) return only.unknown === undefined ? (inside(only, step) ?? []) : shape;
  const inner = shape.flatMap((variant) => (variant.unknown === undefined ? (inside(variant, step) ?? []) : variant));
  // The variants of a recursive union would multiply at each level.
  return [...new Set(inner)];
}

const shapeAround = (shape: Shape, path: readonly unknown[]): Shape => path.slice(0, -1).reduce<Shape>(shapeAt, shape);

export function namesField(shape: Shape, path: readonly unknown[]): boolean {
  return shapeAround(shape, path).some(({ fields }) => has(fields, path.at(-1) as string));
}

/** Whether every variant of the place names the field. */
export function declaresField(shape: Shape, path: readonly unknown[]): boolean {
  const variants = shapeAround(shape, path);
  return variants.length > 0 && variants.every(({ fields }) => has(fields, path.at(-1) as string));
}

/** An object without named fields is a record, whose keys are data. */
const catchesAll = ({ fields, each }: Variant, name: string): boolean =>
  each !== undefined && fields !== undefined && !Object.hasOwn(fields, name) && Object.keys(fields).length > 0;

function kindOf(shape: Shape, name: string): UndeclaredField['kind'] | undefined {
  // The common case, which every field of every replaced row takes.
  const fields = shape.length === 1 ? shape[0]?.fields : undefined;
  if (fields !== undefined && Object.hasOwn(fields, name)) return undefined;
  if (shape.every((variant) => catchesAll(variant, name))) return 'loose';
  if (shape.every((variant) => inside(variant, name) !== undefined && !catchesAll(variant, name))) return undefined;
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
      const value = before[name];
      const stays = after !== undefined && has(after, name);
      const kind = stays || value === undefined ? undefined : kindOf(shape, name);
      if (kind !== undefined) {
        const isChecked = shape.some((variant) => catchesAll(variant, name));
        const mayPass = isChecked || kind === 'unknown' || shape.some(({ isLoose }) => isLoose);
        found.push({ path: [...path, name], kind, mayPass, isChecked });
      }
      if (typeof value === 'object' && !ArrayBuffer.isView(value))
        visit(shapeAt(shape, name), value, stays ? (after as typeof before)[name] : undefined, [...path, name]);
    }
  };
  visit(root, stored, written, []);
  return found;
}
