/** Whoever reads a whole segment checks its sum. That finds a row that is missing without a trace. */
import type { Key } from '../../../client/wire/messages/transaction.ts';
import { RowSum } from '../reading/absence.ts';
import { slotOf } from '../hash.ts';
import type { Row } from '../rows.ts';
import type { LeafSegments, Segment } from './divided-leaf.ts';

/** Passes on the rows behind `after`. A segment is checked before a row of a later one is returned, and at the end. */
export function* checkedRows(
  rows: Iterable<[Key, Row]>,
  segments: LeafSegments,
  after: Key | null,
  onMismatch: (segment: Segment) => void,
): Generator<[Key, Row]> {
  let index = segments.indexBehind(after);
  let segment = segments.at(index);
  let endSlot = segment.until === null ? Infinity : slotOf(segment.until);
  let sum = segment.after === after ? new RowSum() : null;
  const endSegment = (): void => {
    if (sum?.equals(segment) === false) onMismatch(segment);
    if (++index === segments.count) return;
    segment = segments.at(index);
    endSlot = segment.until === null ? Infinity : slotOf(segment.until);
    sum = new RowSum();
  };
  for (const row of rows) {
    const key = row[0];
    const slot = slotOf(key);
    while (slot > endSlot || (slot === endSlot && key > (segment.until as Key))) endSegment();
    sum?.add(key, row[1]);
    yield row;
  }
  while (index < segments.count) endSegment();
}
