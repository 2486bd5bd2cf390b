/** Converts the arguments of a lookup to a range of index entries. */
import { types } from 'node:util';
import { inspect } from '../inspect.ts';
import { invalid, refuseUnknown } from '../options.ts';
import { DtpError } from '../wire/errors.ts';
import { lowerCased } from './index-fields.ts';
import { isPlainObject, type Index, type IndexBounds, type TenantFamily } from './indexes.ts';
import type { EncodedKey } from './keys.ts';
import { partTypeAt, type PartType } from './part-types.ts';

export type LookupForm = 'equals' | 'range';

/** The entries with `from <= key < to`. */
export interface IndexSpan {
  readonly from: EncodedKey;
  readonly to: EncodedKey;
  /** The start of all entries with the given parts. */
  readonly prefix: EncodedKey;
  /** The range before it was limited to the type of its bounds. Cursors name this one, as those of 0.3.0 do. */
  readonly unlimited: { readonly from: EncodedKey; readonly to: EncodedKey };
  /** What stays the same when only the values of the bounds move. Undefined without such bounds. */
  readonly scope: string | undefined;
  readonly form: LookupForm;
  /** The bounds are `{}`, or one of them is named and undefined. */
  readonly lacksBound: boolean;
  /** An absent part is stored like empty bytes. If the lookup names bytes, a row matches only if it has this many parts; otherwise 0. */
  readonly partsNeeded: number;
  /** The index is unique, and `from` is the key of the entry for exactly the given parts. */
  readonly isOfOneValue: boolean;
  /** Also, its declaration shows that no value has further parts. A function could return a longer one. */
  readonly isOfWholeValue: boolean;
}

const boundNames: Record<keyof IndexBounds, true> = {
  start: true,
  after: true,
  end: true,
  through: true,
  startsWith: true,
};
const names = Object.keys(boundNames) as (keyof IndexBounds)[];

/** @throws DtpError `invalid-argument`, `key-unsupported` or `key-too-large`. */
export function spanOf(index: Index, form: LookupForm, args: readonly unknown[], family?: TenantFamily): IndexSpan {
  const last = args.at(-1);
  const hasBounds = form === 'range' && isBounds(last);
  if (form === 'equals' && args.length === 0) throw invalid(`equals of the ${index.label}`, 'a value', undefined);
  if (form === 'range' && args.length > 0 && !hasBounds)
    throw invalid(`range of the ${index.label}`, 'bounds such as { start, end } as the last argument', last);
  const asIndexed = (part: unknown, position: number): unknown =>
    index.declaration?.isLowerCase[position] === true ? lowerCased(part) : part;
  const parts = (hasBounds ? args.slice(0, -1) : args).map(asIndexed);
  const bounds = hasBounds ? last : {};
  refuseUnknown(bounds, boundNames, `the bounds of ${index.label}`);
  const { start, after, end, through, startsWith } = bounds;
  const encode = (bound: unknown): EncodedKey => index.encode([...parts, asIndexed(bound, parts.length)], family);
  // Without a first part, the family is left open.
  const isOpen = parts.length === 0 && family === undefined;
  const prefix = isOpen ? index.encode([]).slice(0, -1) : index.encode(parts, family);
  const lower = [prefix];
  const upper = [`${prefix}\xff`];
  if (start !== undefined) lower.push(encode(start));
  if (after !== undefined) lower.push(`${encode(after)}\xff`);
  if (end !== undefined) upper.push(encode(end));
  if (through !== undefined) upper.push(`${encode(through)}\xff`);
  if (startsWith !== undefined) {
    if (typeof startsWith !== 'string') throw invalid('startsWith', 'a string', startsWith);
    const stemOf = (text: string): EncodedKey => encode(text).slice(0, isOpen ? -2 : -1);
    lower.push(stemOf(startsWith));
    // A Greek capital sigma becomes ς at the end of a word, and the next letter, σ, inside one.
    const highest = index.declaration?.isLowerCase[parts.length] === true ? startsWith.replace(/Σ$/, 'σ') : startsWith;
    upper.push(`${stemOf(highest)}\xff`);
  }
  const narrowest = (): IndexSpan['unlimited'] => ({
    from: lower.sort().at(-1) as EncodedKey,
    to: upper.sort()[0] as EncodedKey,
  });
  const unlimited = narrowest();
  const values = names.map((name) => bounds[name]).filter((bound) => bound !== undefined);
  // An upper bound of Infinity means "no limit", also for bigints.
  const typed = values.filter((bound) => bound !== Infinity || bound === start || bound === after);
  const [type, ...others] = typed.map((bound) => partTypeAt(encode(bound), prefix.length) as PartType);
  if (others.some((other) => other !== type)) {
    const message = `The bounds ${inspect(bounds)} of the ${index.label} have different types. Give all in the type that the index holds.`;
    throw new DtpError('invalid-argument', message, { argument: 'bounds', value: bounds });
  }
  if (values.length > 0) lower.push(prefix + (type ?? (partTypeAt(encode(0n), prefix.length) as PartType)).from);
  if (type !== undefined) upper.push(prefix + type.to);
  const { from, to } = narrowest();
  // Equal bounds select one value, such as a tenant.
  const areEqual = start !== undefined && through !== undefined && encode(start) === encode(through);
  const isOfOneValue = index.isUnique && !hasBounds && parts.length > 0;
  return {
    from,
    to,
    prefix,
    unlimited,
    scope: areEqual || (start ?? after ?? end ?? through) === undefined ? undefined : `${prefix} ${startsWith ?? ''}`,
    form,
    lacksBound: hasBounds && values.length < Math.max(1, names.filter((name) => name in bounds).length),
    partsNeeded: [...parts, values[0]].findLastIndex((part, i) => i > 0 && types.isUint8Array(part)) + 1,
    isOfOneValue,
    isOfWholeValue: isOfOneValue && parts.length === index.declaration?.paths.length,
  };
}

/** An instance of a class without any bound, such as an ObjectId or a Decimal, is meant as a value. */
function isBounds(given: unknown): given is IndexBounds {
  if (!isPlainObject(given)) return false;
  const prototype: unknown = Object.getPrototypeOf(given);
  return prototype === null || Object.getPrototypeOf(prototype) === null || names.some((name) => name in given);
}
