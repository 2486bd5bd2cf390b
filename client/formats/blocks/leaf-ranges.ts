/** Ranges of keys within one digest leaf, in table order: by slot, then by key. */
import type { Key } from '../../wire/messages/transaction.ts';
import { slotOf } from '../../wire/placement/table-order.ts';

/** The keys behind `after`, up to and including `until`. Null stands for the start or the end of the leaf. */
export type LeafRange = readonly [after: Key | null, until: Key | null];

/** A range as two strings that compare like the results of `positionOf`. It includes `from` and excludes `to`. */
export interface Span {
  readonly from: string;
  readonly to: string;
}

const endOfLeaf = '\u0100';

/** A string that sorts as the key does in its partition. */
export function positionOf(key: Key, slot = slotOf(key)): string {
  return String.fromCharCode(slot >>> 8, slot & 0xff) + key;
}

export function spanOf([after, until]: LeafRange): Span {
  return {
    from: after === null ? '' : `${positionOf(after)}\0`,
    to: until === null ? endOfLeaf : `${positionOf(until)}\0`,
  };
}

export function spanOfKey(key: Key, slot: number): Span {
  const from = positionOf(key, slot);
  return { from, to: `${from}\0` };
}

/** The keys that are in any of the ranges, as ranges that are in order and do not touch. */
export function unionOf(ranges: readonly LeafRange[]): LeafRange[] {
  const sorted = ranges
    .map((range) => ({ range, span: spanOf(range) }))
    .sort((a, b) => (a.span.from < b.span.from ? -1 : Number(a.span.from > b.span.from)));
  const union: [Key | null, Key | null][] = [];
  let end = '';
  for (const { range, span } of sorted) {
    const last = union.at(-1);
    if (last === undefined || span.from > end) union.push([...range]);
    else if (span.to > end) last[1] = range[1];
    if (span.to > end) end = span.to;
  }
  return union;
}

/** The parts of ordered ranges that lie behind a key. */
export function rangesBehind(ranges: readonly LeafRange[], after: Key | null): readonly LeafRange[] {
  if (after === null) return ranges;
  const { from } = spanOf([after, null]);
  const at = ranges.findIndex((range) => spanOf(range).to > from);
  const first = ranges[at];
  if (first === undefined) return [];
  return [spanOf(first).from < from ? [after, first[1]] : first, ...ranges.slice(at + 1)];
}

/** What is left of ordered spans without these ordered parts of them. */
export function spansWithout(spans: readonly Span[], parts: readonly Span[]): Span[] {
  const left: Span[] = [];
  let next = 0;
  for (const span of spans) {
    let { from } = span;
    for (let part = parts[next]; part !== undefined && part.to <= span.to; part = parts[++next]) {
      if (from < part.from) left.push({ from, to: part.from });
      from = part.to;
    }
    if (from < span.to) left.push({ from, to: span.to });
  }
  return left;
}
