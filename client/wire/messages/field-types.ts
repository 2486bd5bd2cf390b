/**
 * The building blocks of a message declaration. A field type is a run-time check that also carries the TypeScript type
 * of the values that pass it, so one declaration gives a message's type, its validation and its field names.
 */
import { limits } from '../limits.ts';
import type { Key, Value } from './transaction.ts';

export type Check<V = unknown> = ((value: unknown) => boolean) & { readonly checks?: V };
type Checked<C> = C extends { readonly checks?: infer V } ? Exclude<V, undefined> : never;

export type Field = readonly [name: string, check: Check];

export interface Declaration<T extends number = number, F extends readonly Field[] = readonly Field[]> {
  readonly tag: T;
  /** In wire order. */
  readonly fields: F;
}

export function message<T extends number, const F extends readonly Field[]>(tag: T, ...fields: F): Declaration<T, F> {
  return { tag, fields };
}

type ValuesOf<F extends readonly Field[]> = { -readonly [I in keyof F]: Checked<F[I][1]> };
/** The array that a declared message is on the wire. */
export type Declared<D> = D extends Declaration<infer T, infer F> ? [T, ...ValuesOf<F>] : never;

export const check = <V>(test: (value: unknown) => boolean): Check<V> => test;

export const uint = check<number>((v) => Number.isSafeInteger(v) && (v as number) >= 0);
export const atLeastMinusOne = check<number>((v) => Number.isSafeInteger(v) && (v as number) >= -1);
export const finite = check<number>((v) => typeof v === 'number' && Number.isFinite(v));
export const bool = check<boolean>((v) => typeof v === 'boolean');
export const name = check<string>((v) => typeof v === 'string' && v.length <= limits.nameLengthMax);
export const text = check<string>((v) => typeof v === 'string' && v.length <= 4_096);
export const bytes = check<Uint8Array>((v) => v instanceof Uint8Array);
/** V8 knows without a scan that a string of one-byte characters has no match. */
const aboveByte = /[^\0-\xff]/;
export const key = check<Key>(
  (v) => typeof v === 'string' && v.length <= limits.keyBytesMax && v.length > 0 && !aboveByte.test(v),
);
/** One end of a range. Unlike a key, it may be empty or sort after the longest key. */
export const bound = check<Key>(
  (v) => typeof v === 'string' && v.length <= limits.keyBytesMax + 1 && !aboveByte.test(v),
);
export const partitionBound = check<number>((v) => uint(v) && (v as number) <= limits.partitionsMax);
export const value = check<Value>((v) => v === null || (v instanceof Uint8Array && v.length <= limits.valueBytesMax));
export const anything = check<unknown>(() => true);
export const map = check<unknown>(
  (v) => typeof v === 'object' && v !== null && !Array.isArray(v) && !(v instanceof Uint8Array),
);

export function orNull<V>(inner: Check<V>): Check<V | null> {
  return (v) => v === null || inner(v);
}

export function oneOf<V extends number>(values: Record<string, V>): Check<V> {
  const known = new Set<unknown>(Object.values(values));
  return (v) => known.has(v);
}

/** A flat array of repeated groups of fields. */
export function flat<F extends Check[]>(...fields: F): Check<Checked<F[number]>[]> {
  return (v) => {
    if (!Array.isArray(v) || v.length % fields.length !== 0) return false;
    for (let i = 0; i < v.length; i++) if (!(fields[i % fields.length] as Check)(v[i])) return false;
    return true;
  };
}

/** Like `flat`, with a limit on the number of groups. */
export function atMost<F extends Check[]>(groups: number, ...fields: F): Check<Checked<F[number]>[]> {
  const inner = flat(...fields);
  return (v) => Array.isArray(v) && v.length <= groups * fields.length && inner(v);
}

// Fields that many messages have.
export const request = ['request', uint] as const;
export const deadlineMs = ['deadlineMs', uint] as const;
export const epoch = ['epoch', uint] as const;
export const keys = ['keys', atMost(limits.transactionKeysMax, key)] as const;
export const partitionList = atMost(limits.partitionsMax, uint);
export const partitions = ['partitions', partitionList] as const;
