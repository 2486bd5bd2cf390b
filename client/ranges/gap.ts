/** A span in the middle of a range that a selector excludes. */
import type { EncodedKey } from '../keys/keys.ts';
import type { Span, Spans } from '../keys/spans.ts';
import { each } from '../wire/messages/flat.ts';
import { packRows, RowReader, unpackRows } from '../wire/messages/packed-rows.ts';
import type { Cell, PackedRows } from '../wire/messages/range-messages.ts';
import type { Version } from '../wire/messages/transaction.ts';

export interface Gap extends Span {
  /** The gap lies between the plain keys and the families of a space. The caller may have no right to read it. */
  readonly hasUserKeys: boolean;
  /** The selector is a bare space, so a caller may lack the right to read its families. */
  readonly isOfBareSpace?: boolean;
  /** If set, the gap's own span is empty, and the selector excludes all keys outside these spans. */
  readonly between?: Spans;
}

export function isInGap(key: EncodedKey, gap: Omit<Gap, 'hasUserKeys'> | null): boolean {
  if (gap?.between !== undefined) return !gap.between.has(key);
  return gap !== null && key >= gap.from && key < gap.to;
}

/** The non-empty parts of a range below and above the gap. */
export function partsAround<Range extends Span>(range: Range, gap: Span | null): Range[] {
  if (gap === null || range.to <= gap.from || range.from >= gap.to) return [range];
  const parts = [
    { ...range, to: gap.from },
    { ...range, from: gap.to },
  ];
  return parts.filter(({ from, to }) => from < to);
}

export function rowsOutside(rows: PackedRows, gap: Omit<Gap, 'hasUserKeys'> | null): PackedRows {
  if (gap === null) return rows;
  const reader = new RowReader(rows);
  while (reader.hasRow && !isInGap(reader.key, gap)) reader.advance();
  if (!reader.hasRow) return rows;
  const all = [...each<[EncodedKey, Version, Cell]>(unpackRows(rows), 3)];
  return packRows(all.filter(([key]) => !isInGap(key, gap)).flat());
}
