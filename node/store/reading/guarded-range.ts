/**
 * Reads a range of the table without trusting the keys that delimit it.
 *
 * LMDB's pages have no checksums. A key with a flipped bit stays where it is, so it can mislead a search or end a scan
 * early. A binary search ends between two rows that it has compared with its target. If both are intact and in order,
 * no row was ever stored between them. So a range is complete if the rows on both sides of it are intact.
 */
import type { Key } from '../../../client/wire/messages/transaction.ts';
import type { Table } from '../../runtime/runtime.ts';
import { isIntact } from '../rows.ts';

export interface TableRow {
  readonly key: Buffer;
  readonly value: Buffer;
}

export interface GuardedRange {
  readonly from: Buffer;
  readonly to: Buffer;
  readonly isReverse?: boolean;
  /** As for `Table.range`. `onSuspect` must not read the table then. */
  readonly isLent?: boolean;
  /**
   * Called with the key of a row outside the range that is damaged or out of order: rows may be missing.
   * A caller that compares the rows with a digest needs none.
   */
  readonly onSuspect?: ((at: Buffer) => void) | undefined;
  /** Called with the key of the row before the range, if there is one. It needs `onSuspect`. */
  readonly onNear?: (at: Buffer) => void;
}

const tableStart = Buffer.from([0]);
const tableEnd = Buffer.from([0xff]);

/** The caller verifies the checksums of the rows that it gets. */
export function* guardedRange(
  table: Table,
  partitionOf: (key: Key) => number,
  { from, to, isReverse = false, isLent = false, onSuspect, onNear }: GuardedRange,
): Generator<TableRow> {
  const isSound = ({ key, value }: TableRow): boolean => isIntact(key, value, partitionOf);
  const isAhead = ({ key }: TableRow): boolean => (isReverse ? isBelow(key, to) : !isBelow(key, from));
  const isPast = ({ key }: TableRow): boolean => (isReverse ? isBelow(key, from) : !isBelow(key, to));

  const near = onSuspect && rowBefore(table, from, to, isReverse);
  if (near !== undefined && !isSound(near)) onSuspect?.(near.key);
  if (near !== undefined) onNear?.(near.key);
  let expected = near !== undefined && isAhead(near) ? near.key : null;

  for (const row of isReverse
    ? table.range(tableStart, to, true, isLent)
    : table.range(from, tableEnd, false, isLent)) {
    if (expected !== null && !row.key.equals(expected)) onSuspect?.(expected);
    expected = null;
    const isOver = isPast(row);
    if (isOver && isSound(row)) return;
    if (!isOver && isAhead(row)) yield row;
    else onSuspect?.(row.key);
  }
  if (expected !== null) onSuspect?.(expected);
}

/** For keys, the native call of `Buffer.compare` costs more than this loop. */
function isBelow(key: Buffer, bound: Buffer): boolean {
  const length = Math.min(key.length, bound.length);
  for (let at = 0; at < length; at++) if (key[at] !== bound[at]) return (key[at] as number) < (bound[at] as number);
  return key.length < bound.length;
}

/** Forwards it may be the row at `from`: a reverse cursor skips a row equal to its bound, even if the search missed it. */
function rowBefore(table: Table, from: Buffer, to: Buffer, isReverse: boolean): TableRow | undefined {
  const [row] = isReverse
    ? table.range(to, tableEnd)
    : table.range(tableStart, Buffer.concat([from, tableStart]), true);
  return row;
}
