/** Reads a part of a partition in table order, with the overlay's entries in the place of the table's rows. */
import type { Key } from '../../../client/wire/messages/transaction.ts';
import type { Table } from '../../runtime/runtime.ts';
import { guardedRange } from './guarded-range.ts';
import type { Overlay, Placed } from '../overlay.ts';
import { isInPlace, keyOfDataKey, soundRow, type Row } from '../rows.ts';
import type { ScanGuard } from './scan-guard.ts';

export interface WalkHooks {
  /** Takes the table keys of damaged rows, which are then not reported. */
  readonly damaged?: ((at: Buffer) => void) | undefined;
  readonly met?: ((at: Buffer) => void) | undefined;
  /** Takes the table's rows that the overlay replaces or removes. A crash can bring them back. */
  readonly onCovered?: ((key: Key, stored: Row) => void) | undefined;
  readonly guard?: ScanGuard | undefined;
  /** Without a guard: a row beside the range is damaged or out of order, so rows may have been missed. */
  readonly onMisled?: ((at: Buffer) => void) | undefined;
}

export interface WalkSource {
  readonly table: Table;
  readonly overlay: Pick<Overlay, 'get'>;
  readonly partitionOf: (key: Key) => number;
  /** Returns null if the row is damaged, and reports that unless `damaged` is given. */
  readonly decode: (key: Key, row: Buffer, damaged?: () => void) => Row | null;
}

/** `fresh` has the overlay's entries between the two table keys. Damaged rows are skipped. */
export function* walkRows(
  { table, overlay, partitionOf, decode }: WalkSource,
  from: Buffer,
  to: Buffer,
  fresh: Iterator<Placed, undefined>,
  { damaged, met, onCovered, guard, onMisled }: WalkHooks,
): Generator<[Key, Row]> {
  let next = fresh.next().value;
  const intactRow = (at: Buffer, key: Key, value: Buffer): Row | null | undefined => {
    if (damaged !== undefined && !isInPlace(at, partitionOf)) return void damaged(at);
    const row = soundRow(key, value);
    // A checkpoint is going to replace a covered row, so it must not be removed as damaged.
    if (row !== undefined || overlay.get(key) !== undefined) return row;
    return decode(key, value, damaged && (() => damaged(at)));
  };
  for (const { key: at, value } of guardedRange(table, partitionOf, {
    from,
    to,
    onSuspect: guard?.suspect ?? onMisled,
  })) {
    const key = keyOfDataKey(at);
    met?.(at);
    const row = intactRow(at, key, value);
    // A damaged key says nothing of how far the scan has come.
    if (!row) {
      guard?.suspect();
      continue;
    }
    guard?.reached(at);
    for (const place = next && at.toString('latin1'); next !== undefined && next.at < (place as string);) {
      if (next.entry.version > 0) yield [next.entry.key, next.entry];
      next = fresh.next().value;
    }
    guard?.passed(at);
    if (next?.entry.key === key) onCovered?.(key, row);
    else yield [key, row];
  }
  guard?.ended();
  for (; next !== undefined; next = fresh.next().value) if (next.entry.version > 0) yield [next.entry.key, next.entry];
}
