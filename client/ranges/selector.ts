/** Selectors, and their conversion to ranges of encoded keys. */
import { types } from 'node:util';
import { inspect } from '../inspect.ts';
import { encodeKey, type EncodedKey, type Key, type KeyPart } from '../keys/keys.ts';
import type { Spans } from '../keys/spans.ts';
import { tenantOf, type SelectedTenant } from '../keys/tenant-selector.ts';
import { invalid, refuseUnknown } from '../options.ts';
import {
  isBareSpace,
  isWholeSpace,
  lookupOf,
  spaceNameOf,
  spaceOf,
  type Lookup,
  type LookupDefinition,
  type Parts,
  type Selecting,
  type SpaceDefinition,
} from '../keys/space.ts';
import { DtpError } from '../wire/errors.ts';
import { featureRange } from '../wire/placement/feature-range.ts';
import { endOfKeys, keyBehind, keyRange, type KeyRange } from '../wire/placement/key-range.ts';
import { partsAround, type Gap } from './gap.ts';

/** A space or a family. It is called without parts. */
type Maker<K> = (...parts: never[]) => K;

/**
 * Selects the keys that meet all conditions; at least one is required. A key of a space limits the range to that space.
 */
export interface Conditions<K> {
  /** Keys that begin with these whole parts, including the prefix itself. */
  prefix?: K | Maker<K> | undefined;
  /** Like `prefix`, but the last part (a string, bytes or a partition key) only has to begin with the given value. */
  startsWith?: K | Maker<K> | undefined;
  /** The inclusive lower bound. */
  start?: K | undefined;
  /** The exclusive upper bound. */
  end?: K | undefined;
  /** Keys after this one. */
  after?: K | undefined;
  /** This key and earlier ones. */
  through?: K | undefined;
}

/** An array is a prefix, and `[]` selects all keys. A space selects its plain keys and its families. */
export type Selector = Parts | Maker<Parts> | Conditions<Key> | Lookup;
export type TypedSelector<Value, Shape extends Parts = Parts> =
  | (Parts & Selecting<Value, Shape>)
  | Maker<Parts & Selecting<Value, Shape>>
  | Conditions<Parts & Selecting<Value, Shape>>
  | Lookup<Value, Shape>;

/** The partitions from `first` (inclusive) to `end` (exclusive). */
export type Share = readonly [first: number, end: number];

export interface Selection {
  readonly range: KeyRange;
  /** The part of the range that is not selected. */
  readonly gap: Gap | null;
  /** The space of the selector's typed keys. All selected rows belong to it. */
  readonly space: SpaceDefinition | undefined;
  readonly bounds: readonly (readonly [side: 'lower' | 'upper', key: EncodedKey])[];
  /** If the selector is a lookup, the range is that of its index entries. */
  readonly lookup?: LookupDefinition;
  readonly tenant?: SelectedTenant | undefined;
  /** The prefix is a space itself, without `.all` or `.prefix()`. */
  readonly isBareSpace?: boolean;
}

type Span = [from: EncodedKey, to: EncodedKey];

const conditionNames: Record<keyof Conditions<Key>, true> = {
  prefix: true,
  startsWith: true,
  start: true,
  end: true,
  after: true,
  through: true,
};
const featureGap: Gap = { ...featureRange, hasUserKeys: false };
const selectors = 'an array of first parts ([] for everything), { prefix }, { startsWith } or { start, end }';

/** @throws DtpError `invalid-argument`, and what `encodeKey` throws. */
export function select(selector: Selector, partitions: number, share?: Share): Selection {
  const lookup = lookupOf(selector);
  if (lookup !== undefined) {
    const entries = keyRange(lookup.from, lookup.to, partitions);
    const range = share === undefined ? entries : shareOf(entries, share, partitions);
    return { range, gap: null, space: undefined, bounds: [], lookup };
  }
  const conditions = conditionsOf(selector);
  const { start, end, after, through } = conditions;
  const prefix = keyOf(conditions.prefix);
  const startsWith = keyOf(conditions.startsWith);
  const given = [prefix, startsWith, start, end, after, through].filter((key) => key !== undefined);
  if (given.every((key) => key === null)) throw invalid('selector', selectors, selector);
  const bounds: Selection['bounds'][number][] = [];
  const bound = (side: 'lower' | 'upper', key: Key): EncodedKey => {
    const encoded = encodeKey(key);
    bounds.push([side, encoded]);
    return encoded;
  };
  let from = start === undefined ? '' : bound('lower', start);
  let to = end === undefined ? endOfKeys : bound('upper', end);
  if (from > to) {
    const text = `selector: start ${inspect(start)} is after end ${inspect(end)}; start is the lower key, also in reverse.`;
    throw new DtpError('invalid-argument', text, { argument: 'selector', value: selector });
  }
  const narrow = ([lower, upper]: Span): void => {
    if (lower > from) from = lower;
    if (upper < to) to = upper;
  };
  if (after !== undefined) narrow([keyBehind(bound('lower', after)), to]);
  if (through !== undefined) narrow([from, keyBehind(bound('upper', through))]);
  const isBare = isBareSpace(conditions.prefix) || isBareSpace(conditions.startsWith);
  const isWhole = isBare || isWholeSpace(prefix) || isWholeSpace(startsWith);
  if (prefix !== undefined && !isWholeSpace(prefix) && !isBareSpace(conditions.prefix)) narrow(below(prefix));
  if (startsWith !== undefined && !isWholeSpace(startsWith) && !isBareSpace(conditions.startsWith))
    narrow(beginningWith(startsWith));
  const typed = given.filter((key) => spaceOf(key) !== undefined) as (readonly KeyPart[])[];
  const space = spaceOf(typed[0]);
  const name = space?.name ?? (isWhole ? spaceNameOf((isWholeSpace(prefix) ? prefix : startsWith) as Key) : undefined);
  let gap = featureGap;
  const tenant = tenantOf(prefix) ?? tenantOf(startsWith);
  if (tenant !== undefined) narrow([`${tenant.encoded}\x02`, `${tenant.encoded}\xff`]);
  if (space?.tenant !== undefined) {
    refuseMixed(selector, typed, isWhole);
    if (isWhole) gap = gapBetween(space.tenant.spans());
    narrow(isWhole ? beginningWith([[space.tenant.name]]) : spanInTenant(selector, typed));
  } else if (name !== undefined) {
    if (space !== undefined) refuseMixed(selector, typed, isWhole);
    const plain = below([name]);
    const families = beginningWith([[name]]);
    const first = typed[0]?.[0] as KeyPart;
    if (isWhole) gap = { from: plain[1], to: families[0], hasUserKeys: true, isOfBareSpace: isBare };
    if (isWhole) narrow([plain[0], families[1]]);
    else if (!Array.isArray(first)) narrow(plain);
    // A single bound stays within its family. With further conditions, the caller has specified the extent of the
    // range.
    else narrow(given.length === 1 && startsWith === undefined ? below([first]) : families);
  }
  const parts = partsAround({ from, to }, gap);
  if (isWhole) [from, to] = [parts[0]?.from ?? to, parts.at(-1)?.to ?? to];
  const range = keyRange(from, to, partitions);
  return {
    range: share === undefined ? range : shareOf(range, share, partitions),
    gap: parts.length === 2 || gap.between !== undefined ? gap : null,
    tenant,
    space,
    bounds,
    isBareSpace: isBare,
  };
}

/** The range that the selection's cursors name. For a bare space that is its plain keys, which were all that 0.7.0 selected. */
export function namedRangeOf({ range, gap, lookup }: Selection): KeyRange {
  if (lookup !== undefined) return { ...range, ...lookup.unlimited };
  return gap?.isOfBareSpace === true ? { ...range, to: gap.from } : range;
}

/**
 * What a valid selector has in common with those whose bounds differ only in their last part, such as "the last seven days" at two
 * times. Undefined if it has no such bounds.
 */
export function scopeOf(selector: Selector, share?: Share): string | undefined {
  const lookup = lookupOf(selector);
  if (lookup !== undefined) return lookup.scope && `${share?.join()} ${lookup.scope}`;
  const { prefix, startsWith, start, after, end, through } = conditionsOf(selector);
  const bounds = [start, after, end, through].filter((key) => key !== undefined);
  if (bounds.length === 0 || bounds.some((key) => typeof key === 'string' || key.length < 2)) return undefined;
  // Equal bounds select one value, such as a tenant.
  if (start !== undefined && through !== undefined && encodeKey(start) === encodeKey(through)) return undefined;
  const fixed = [keyOf(prefix), keyOf(startsWith)].map((key) => key && `${isWholeSpace(key)} ${below(key)[0]}`);
  const firstParts = new Set(bounds.map((key) => encodeKey(key.slice(0, -1))));
  return JSON.stringify([share, fixed, ...firstParts]);
}

/** Other spaces lie between two spaces, and between the plain keys and the families of one. */
function refuseMixed(selector: Selector, typed: readonly (readonly KeyPart[])[], isWhole: boolean): void {
  const areas = new Set(typed.map((key) => `${isWhole || Array.isArray(key[0])} ${spaceOf(key)?.name}`));
  if (areas.size === 1) return;
  const message =
    `selector: ${typed.map(inspect).join(' and ')} are not in one space, or only one of them is in a family. ` +
    'Use { prefix: space.all, start, end } within one space, or plain keys for a range across spaces.';
  throw new DtpError('invalid-argument', message, { argument: 'selector', value: selector });
}

function spanInTenant(selector: Selector, typed: readonly Parts[]): Span {
  const [span, ...others] = typed.map((key) => below(key.slice(0, 2))) as [Span, ...Span[]];
  if (others.every(([from]) => from === span[0])) return span;
  const message =
    'selector: the keys are in different tenants. For a range across tenants, use { prefix: space.all, start, end }.';
  throw new DtpError('invalid-argument', message, { argument: 'selector', value: selector });
}

const gapBetween = (between: Spans): Gap => ({ from: '', to: '', hasUserKeys: false, between });

export type Scanned = Selector | Spans;

export function selectionOf(scanned: Scanned, partitions: number): Pick<Selection, 'range' | 'gap'> {
  if (!('spanAt' in scanned)) return select(scanned, partitions);
  return { range: keyRange(scanned.from, scanned.to, partitions), gap: gapBetween(scanned) };
}

export function isEmpty({ from, to, first, end }: KeyRange): boolean {
  return from >= to || first >= end;
}

function conditionsOf(selector: Selector): Conditions<Key> {
  if (Array.isArray(selector) || typeof selector === 'function') return { prefix: selector };
  if (typeof selector !== 'object' || selector === null) throw invalid('selector', selectors, selector);
  if ('in' in selector) throw invalid('selector', 'space.in(id) for one tenant, or space.all for all,', selector);
  refuseUnknown(selector, conditionNames, 'selector');
  return selector as Conditions<Key>;
}

function keyOf(given: Key | Maker<Key> | undefined): Key | undefined {
  return typeof given === 'function' ? given() : given;
}

/** No part begins with FF. After a string, that byte would be an escape and continue the string. */
function below(prefix: Key): Span {
  const from = Array.isArray(prefix) && prefix.length === 0 ? '' : encodeKey(prefix);
  return [from, `${from}\xff`];
}

function beginningWith(key: Key): Span {
  const from = encodeKey(key).slice(0, -1);
  const last = typeof key === 'string' ? key : key.at(-1);
  if (typeof last === 'string' || Array.isArray(last)) return [from, `${from}\xff`];
  if (!types.isUint8Array(last)) throw invalid('startsWith', 'a key that ends with a string, bytes or a family', key);
  const stem = from.replace(/\xff+$/, '');
  return [from, stem.slice(0, -1) + String.fromCharCode(stem.charCodeAt(stem.length - 1) + 1)];
}

function shareOf(range: KeyRange, share: Share, partitions: number): KeyRange {
  const isPair = Array.isArray(share) && share.length === 2 && share.every(Number.isInteger);
  if (!isPair || share[0] < 0 || share[0] >= share[1] || share[1] > partitions) {
    throw invalid('partitions', `[first, end] with 0 <= first < end <= ${partitions}`, share);
  }
  return { ...range, first: Math.max(range.first, share[0]), end: Math.min(range.end, share[1]) };
}
