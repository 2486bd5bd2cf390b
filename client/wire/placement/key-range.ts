/** Ranges of encoded keys, and the partitions that they cover. */
import { familyOf } from './families.ts';
import { partitionOf } from './placement.ts';
import type { Key } from '../messages/transaction.ts';

/** The keys with `from <= key < to`. */
export interface Bounds {
  readonly from: Key;
  readonly to: Key;
}

/** The keys within the bounds, in the partitions with `first <= partition < end`. */
export interface KeyRange extends Bounds {
  readonly first: number;
  readonly end: number;
  /** If set, the range has only these keys. They are in ascending order, each with its partition. */
  readonly only?: ReadonlyMap<Key, number> | undefined;
  /** If set, the range lacks these keys, which lie between the two parts of a space (space-range.ts). */
  readonly gap?: Bounds | undefined;
}

/** Sorts after all client keys and before all system keys. */
export const endOfKeys: Key = '\xff';

export function keyBehind(key: Key): Key {
  return `${key}\0`;
}

export function isSingleKey({ from, to }: Pick<KeyRange, 'from' | 'to'>): boolean {
  return to.length === from.length + 1 && to === keyBehind(from);
}

/** Returns the partition key if the whole range is within one family, otherwise null. */
export function familyAround({ from, to }: Pick<KeyRange, 'from' | 'to'>): Key | null {
  const family = familyOf(from);
  return family !== null && to.startsWith(family) ? family : null;
}

/** Builds a range that covers only the partitions that can hold its keys. */
export function keyRange(from: Key, to: Key, partitions: number): KeyRange {
  if (!isSingleKey({ from, to }) && familyAround({ from, to }) === null) return { from, to, first: 0, end: partitions };
  const first = partitionOf(from, partitions);
  return { from, to, first, end: first + 1 };
}

/** The range that has exactly these keys. Precondition: there is at least one. */
export function rangeOfKeys(keys: readonly Key[], partitionOfKey: (key: Key) => number): KeyRange {
  const sorted = keys.toSorted();
  const only = new Map(sorted.map((key) => [key, partitionOfKey(key)]));
  const first = Math.min(...only.values());
  const last = Math.max(...only.values());
  return { from: sorted[0] as Key, to: keyBehind(sorted.at(-1) as Key), first, end: last + 1, only };
}

export function contains({ from, to, first, end, only, gap }: KeyRange, key: Key, partition: number): boolean {
  if (gap !== undefined && key >= gap.from && key < gap.to) return false;
  return partition >= first && partition < end && key >= from && key < to && (only === undefined || only.has(key));
}

/** The given distinct partitions, followed by the others that the ranges cover. Most ranges cover all, so none is visited twice. */
export function withPartitionsOf(
  ranges: readonly Pick<KeyRange, 'first' | 'end'>[],
  given: readonly number[],
): number[] {
  const partitions = [...given];
  const known = new Set(given);
  let next = 0;
  for (const { first, end } of ranges.toSorted((a, b) => a.first - b.first)) {
    for (next = Math.max(next, first); next < end; next++) if (!known.has(next)) partitions.push(next);
  }
  return partitions;
}
