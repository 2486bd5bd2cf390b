/** Pages with links in both directions. */
import type { Parts } from '../../keys/space.ts';
import { boundedInteger, flagOf, invalid } from '../../options.ts';
import { cursorOrNone, isReverseCursor, turned } from '../../ranges/cursor.ts';
import type { ReadTimestamp } from '../../ranges/instant.ts';
import type { ListOptions } from '../../ranges/list.ts';
import type { Row } from '../../ranges/rows.ts';
import type { Selector } from '../../ranges/selector.ts';
import { limits } from '../../wire/limits.ts';
import type { Handle } from '../handle.ts';
import { goesBack } from '../indexes/first-matches.ts';

export interface PageOptions<Value = unknown, K = Parts> extends ListOptions<Value, K> {
  /** Rows per page. */
  limit: number;
  /** The read timestamp. Pass the same one for each page to get consistent pages. Default: now, also with a cursor. */
  at?: ReadTimestamp | undefined;
}

export interface RowPage<R = Row> {
  /** At most `limit` rows. With `where`, a page can be short or empty although another follows. */
  readonly rows: R[];
  /** The cursor of the next page, or undefined on the last. */
  readonly next: string | undefined;
  /** The cursor of the previous page, or undefined on the first. */
  readonly previous: string | undefined;
}

/** A rare match must not make one request of the application read a whole table. */
const mismatchesMax = 10_000;

/** The cursor of a previous page is that of a list in the opposite direction. */
export async function page(db: Handle<unknown>, selector: Selector, options: PageOptions): Promise<RowPage> {
  if (typeof options !== 'object' || options === null) throw invalid('options', 'an object with a limit', options);
  const limit = boundedInteger('limit', options.limit, limits.transactionRowsMax);
  const cursor = cursorOrNone(options.cursor);
  const isReverse = flagOf('reverse', options.reverse);
  const reverse = cursor === undefined ? isReverse : isReverseCursor(cursor);
  const { at = 'now' } = options;
  // One more row shows whether another page follows.
  const listOptions = { ...options, at, cursor, reverse, limit: limit + 1, [goesBack]: reverse !== isReverse };
  const list = db.list(selector, listOptions);
  list.mismatchesMax = mismatchesMax;
  const rows: Row[] = [];
  for await (const row of list) if (rows.push(row) === limit) break;
  const afterPage = list.cursor;
  const onward = rows.length === limit && (await list.next()).done !== true ? afterPage : list.cursor;
  const back = cursor === undefined ? undefined : turned(cursor);
  return reverse === isReverse
    ? { rows, next: onward, previous: back }
    : { rows: rows.reverse(), next: back, previous: onward };
}
