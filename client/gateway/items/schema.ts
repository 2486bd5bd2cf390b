/** Encodes a foreign value for the application's schema. A client of the API cannot say that it means a bigint or a Date. */
import { types } from 'node:util';
import { isPlainObject } from '../../keys/indexes.ts';
import type { Parts } from '../../keys/space.ts';
import { encodeFor } from '../../keys/stored.ts';
import { own, type Fields } from '../../layers/tables/rows.ts';
import { DtpError } from '../../wire/errors.ts';
import { setOwn, type Item } from './attributes.ts';
import { dateOf, toValue } from './values.ts';

interface Issue {
  readonly path?: readonly (PropertyKey | { readonly key: PropertyKey })[];
  /** Not part of Standard Schema, but zod, valibot and arktype name the type here. */
  readonly expected?: unknown;
}

/** One round adds key attributes, and the next can convert them. */
const roundsMax = 2;

/** Converts what the schema expects in another type, and adds the key attributes that it requires. It may change `value`. */
export function encodeToFit(key: Parts, value: unknown, keyAttributes: Item): Uint8Array {
  const root: Fields = { value };
  for (let round = 0; ; round++) {
    try {
      return encodeFor(key, root.value);
    } catch (error) {
      if (round === roundsMax || !(error instanceof DtpError) || error.code !== 'value-invalid') throw error;
      const convertedSets = new Set<unknown>();
      for (const { path = [], expected } of error.details.issues as Issue[]) {
        const steps = ['value', ...Array.from(path, (step) => String(typeof step === 'object' ? step.key : step))];
        const name = steps.pop() as string;
        const parent = steps.reduce<Fields | undefined>((at, step) => containerOf(own(at, step)), root);
        const found = own(parent, name);
        if (parent === undefined || convertedSets.has(found)) continue;
        const missing = steps.length === 1 ? own(keyAttributes, name) : undefined;
        const fitting = found === undefined ? missing && toValue(missing) : converted(found, String(expected));
        if (fitting !== undefined) setOwn(parent, name, fitting);
        // Each member of a set has an issue with the path of the set.
        if (types.isSet(fitting)) convertedSets.add(fitting);
      }
    }
  }
}

function containerOf(value: unknown): Fields | undefined {
  return isPlainObject(value) || Array.isArray(value) ? (value as Fields) : undefined;
}

function converted(value: unknown, expected: string): unknown {
  if (types.isSet(value)) return new Set([...value].map((each) => converted(each, expected)));
  if (Number.isSafeInteger(value) && /\bbigint\b/i.test(expected)) return BigInt(value as number);
  return typeof value === 'string' && /\bdate\b/i.test(expected) ? (dateOf(value) ?? value) : value;
}
