/** Transactions that take and release holds. A hold withholds a write of x, and its record is the first key that the plan writes. */
import { HoldRows } from '../../../client/formats/holds.ts';
import type { Body, Key, Value, Version } from '../../../client/wire/messages/transaction.ts';
import { partitionOf } from '../../../client/wire/placement/placement.ts';

export type HoldStep = 'take' | 'release';

/** `takenAt`: for a release, the timestamp of the hold. The hold covers the partitions of all keys, of which x is the first. */
export function holdBody([reads, writes]: Body, takenAt: Version | null, keys: readonly Key[], count: number): Body {
  const [record, value] = writes as [Key, Value];
  const rows = new HoldRows(record, count);
  const partitions = [...new Set([record, ...keys].map((key) => partitionOf(key, count)))];
  if (takenAt !== null) return [[rows.head, takenAt], writes.concat(rows.release(partitions, []))];
  const readKeys = reads.filter((field) => typeof field === 'string');
  const writeKeys = [record, keys[0] as Key];
  return [reads, rows.take({ readKeys, writeKeys, writeValues: [value, value], ranges: [], partitions }, () => true)];
}
