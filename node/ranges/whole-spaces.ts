/** What a coordinating node does to the pages of a range with the flag `wholeSpace`. */
import { spaceIdOfKey, spaceNameOfId } from '../../client/formats/space-record.ts';
import { inspect } from '../../client/inspect.ts';
import { rowsOutside } from '../../client/ranges/gap.ts';
import { RowReader, type PackedRows } from '../../client/wire/messages/packed-rows.ts';
import { levelOfWholeSpaces } from '../../client/wire/messages/range-messages.ts';
import type { Key } from '../../client/wire/messages/transaction.ts';
import { keyBehind, type KeyRange } from '../../client/wire/placement/key-range.ts';
import type { Client } from '../commit/client.ts';
import type { Page, PageWanted } from '../store/history/page.ts';

/** A replica of an earlier release ignores the flag, and answers for the gap too. */
export function outsideGap(
  page: Page<PackedRows>,
  { range: { gap }, since, isReverse }: Pick<PageWanted, 'range' | 'since' | 'isReverse'>,
  level: number,
): Page<PackedRows> {
  if (gap === undefined || level >= levelOfWholeSpaces) return page;
  const { next } = page;
  const endsInGap = since === null && next !== null && next >= gap.from && next < gap.to;
  return { ...page, rows: rowsOutside(page.rows, gap), next: endsInGap ? gap[isReverse ? 'from' : 'to'] : next };
}

/** The client's rights cover only the plain keys of the range. It is served as long as that omits nothing. */
export const lacksFamilies = (client: Client, { gap }: KeyRange): boolean =>
  gap !== undefined && client.mayRead?.(gap.to) === false;

/** The page for a client that lacks the families, or null if it would need them. `next` must not name one of their keys either. */
export function withoutFamilies(page: Page<PackedRows>, { gap }: KeyRange, isList: boolean): Page<PackedRows> | null {
  if (gap === undefined) return page;
  let last: Key | undefined;
  for (const row = new RowReader(page.rows); row.hasRow; row.advance()) {
    if (row.key >= gap.to) return null;
    last = row.key;
  }
  if (page.next === null || page.next < gap.to) return page;
  return isList && last !== undefined ? { ...page, next: keyBehind(last) } : null;
}

export function familiesInWords({ from }: KeyRange): string {
  const name = spaceNameOfId(spaceIdOfKey(from) ?? '');
  return (
    `The space ${inspect(name)} has families, which this user may not read. The space and .all select them too. ` +
    `Select only its plain keys with .prefix(), or grant read of ${JSON.stringify([[name]])}.`
  );
}
