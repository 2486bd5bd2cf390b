/** Ranges that reach from the plain keys of a space into its families. Other spaces lie between the two. */
import type { Key } from '../messages/transaction.ts';
import { endOfPart, partCode } from './families.ts';
import type { Bounds, KeyRange } from './key-range.ts';

const below = (prefix: Key): Bounds => ({ from: prefix, to: `${prefix}\xff` });

/** The two parts of the space in which this key or bound lies. */
export function partsOfSpaceAt(key: Key): { readonly plain: Bounds; readonly families: Bounds } | undefined {
  const at = key.charCodeAt(0) === partCode.nested ? 1 : 0;
  if (key.charCodeAt(at) !== partCode.string) return undefined;
  const name = key.slice(at, endOfPart(key, at));
  return { plain: below(name), families: below(String.fromCharCode(partCode.nested) + name) };
}

/** Undefined unless the range begins among the plain keys of a space, and ends among its families. */
export function gapOfSpace({ from, to }: Bounds): Bounds | undefined {
  const { plain, families } = partsOfSpaceAt(from) ?? {};
  if (plain === undefined || families === undefined) return undefined;
  const spansBoth = from < plain.to && to > families.from && to <= families.to;
  return spansBoth ? { from: plain.to, to: families.from } : undefined;
}

/** The range of a message. `isOfSpace`: it has the flag `wholeSpace`. */
export function rangeOf({ from, to, first, end }: KeyRange, isOfSpace: boolean): KeyRange {
  const gap = isOfSpace ? gapOfSpace({ from, to }) : undefined;
  return gap === undefined ? { from, to, first, end } : { from, to, first, end, gap };
}

/** The range as one or two without a gap, in ascending order. */
export function partsOf(range: KeyRange): KeyRange[] {
  const { from, to, first, end, gap } = range;
  if (gap === undefined) return [range];
  return [
    { from, to: gap.from, first, end },
    { from: gap.to, to, first, end },
  ];
}
