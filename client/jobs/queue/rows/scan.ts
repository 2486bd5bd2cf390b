/** Reads of a queue that span several ranges, or can take longer than the nodes keep history. */
import type { Key } from '../../../keys/keys.ts';
import type { OperationOptions } from '../../../options.ts';
import { marksOf } from '../../../ranges/marks.ts';
import type { Row } from '../../../ranges/rows.ts';
import type { Conditions, Selector } from '../../../ranges/selector.ts';
import { routerOf } from '../../../router-of.ts';
import { DtpError } from '../../../wire/errors.ts';
import type { Handle } from '../../../data/handle.ts';
import type { Envelope, LaneHead, LaneName, QueueKeys } from './rows.ts';

const pageRowsMax = 200;
const pageBytesMax = 1_024 * 1_024;

/** Each page is read at its own time. The pages grow, so that a caller that needs few messages reads few. */
export async function* pagesOf<Value = Envelope>(
  db: Handle<unknown>,
  selector: Conditions<Key>,
  reverse = false,
): AsyncGenerator<Row<Value>[]> {
  // An embedded node answers within the caller's turn. A purge would apply a commit, read a page and prepare the next commit in one.
  const nextTurn = (): Promise<void> => new Promise((resolve) => routerOf(db).environment.defer(resolve));
  for (let rest = selector, limit = 25; ; limit = Math.min(pageRowsMax, 2 * limit)) {
    const page: Row<Value>[] = [];
    let bytes = 0;
    for await (const row of db.list<Value>(rest, { limit, pageSize: limit, reverse })) {
      page.push(row);
      bytes += (row.value as Partial<Envelope> | null)?.body?.length ?? 0;
      if (bytes >= pageBytesMax) break;
    }
    await nextTurn();
    if (page.length > 0) yield page;
    if (page.length < limit && bytes < pageBytesMax) return;
    rest = { ...selector, [reverse ? 'end' : 'after']: page.at(-1)?.key };
    await nextTurn();
  }
}

/** The timestamp of a list includes the acknowledged writes of its own range only. This one includes those of all these ranges. */
export async function presentOf(
  db: Handle<unknown>,
  ranges: readonly Selector[],
  options: OperationOptions,
): Promise<number> {
  return Math.max(...(await marksOf(routerOf(db), ranges, options)).map(({ at }) => at));
}

/** Repeats the read at the timestamp of a snapshot if it outlasts the history. A snapshot has a cost to all writers. */
export async function withHistory<R>(db: Handle<unknown>, read: (at?: number) => Promise<R>): Promise<R> {
  try {
    return await read();
  } catch (error) {
    if (!(error instanceof DtpError) || error.code !== 'history-gone') throw error;
  }
  const snapshot = await db.snapshot();
  try {
    return await read(snapshot.at);
  } finally {
    await snapshot.close();
  }
}

export async function readHeads(db: Handle<unknown>, keys: QueueKeys): Promise<(LaneName & LaneHead)[]> {
  const rows = await withHistory(db, (at) => db.list<LaneHead>([keys.family('head')], { at }).toArray());
  return rows.map(({ key, value }) => ({ priority: key[1] as number, lane: key[2] as number, ...value }));
}
