/** Lookups outside transactions: reads a page of index entries, then the rows that they point to, at the same timestamp. */
import type { Router } from '../connection/routing.ts';
import { rowKeyIn } from '../keys/indexes.ts';
import { decodeParts } from '../keys/key-parts.ts';
import type { EncodedKey } from '../keys/keys.ts';
import { inSpace, type LookupDefinition } from '../keys/space.ts';
import { decodeOf } from '../keys/stored.ts';
import type { OperationOptions } from '../options.ts';
import { GetCall } from '../transaction/single.ts';
import { entryOf } from '../transaction/transaction.ts';
import { each } from '../wire/messages/flat.ts';
import { unpackRows, type Cell } from '../wire/messages/packed-rows.ts';
import { NEWEST } from '../wire/messages/range-messages.ts';
import type { Value, Version } from '../wire/messages/transaction.ts';
import { isBuilt, requireBuilt } from './index-state.ts';
import { checkLookup } from './index-warnings.ts';
import type { Moment } from './instant.ts';
import type { Page } from './page-call.ts';
import type { Pager } from './pages.ts';
import { readAt, type Stored } from './point-read.ts';
import type { Row, RowOptions, RowSource } from './rows.ts';

/** A page of entries is small, but its rows may be large, and a transaction can read only 1,000 of them. */
export const lookupPageRows = 100;

/** The row that an entry points to. */
export interface Target extends Stored {
  readonly key: EncodedKey;
}

/** Undefined if the entry is stale, because its row was changed without the definition of the space or has expired. */
export function rowOfEntry(
  { space, index }: LookupDefinition,
  entry: EncodedKey,
  target: Target,
  { keysOnly }: RowOptions,
  writtenAt = target.version,
): Row | undefined {
  const key = inSpace(space, decodeParts(target.key));
  const found = entryOf(key, target.version, target.value, writtenAt);
  if (found === undefined || !index.entriesOf(target.key, found.value).has(entry)) return undefined;
  return keysOnly === true ? { key, ...found, value: undefined } : { key, ...found };
}

/** `entries` reads the index with values. `builtAt`: when the index must have been built. */
export function lookupSource(
  router: Router,
  lookup: LookupDefinition,
  entries: Pager,
  builtAt: Moment,
  options: RowOptions & OperationOptions,
): RowSource<Row> {
  const calls = { timeoutMs: options.timeoutMs, signal: options.signal };
  const isPresent = entries.moment.at === NEWEST;
  const isLocal = (): boolean => entries.moment.staleMs !== undefined;
  let targets: Map<EncodedKey, Target | null> | null = null;

  // Every write of a row also writes its entries. So the timestamp of the entries covers all acknowledged writes of the
  // rows, and a row that is not newer than its entry is the row at that timestamp. A `get` costs less than a read of the past.
  const fetch = async (key: EncodedKey, entryVersion: Version): Promise<Stored> => {
    if (isPresent && !isLocal()) {
      const now = await new GetCall(router, decodeParts(key), calls, (version, value) => ({ version, value })).begin();
      if (now.value !== null && now.version <= entryVersion) return now;
    }
    return readAt(router, key, entries.moment, calls);
  };

  const firstPage = async (limit: number): Promise<Page> => {
    // The index may have been built after the timestamp of a local read.
    const local = isLocal() ? await entries.next(limit) : null;
    if (local !== null && (await isBuilt(router, lookup.index, entries.moment, calls))) return local;
    await requireBuilt(router, lookup.index, builtAt, calls);
    if (local === null) return entries.next(limit);
    return isPresent ? entries.startOver(limit) : local;
  };

  return {
    isDone: () => entries.isDone,
    page: async (limit) => {
      const isFirst = targets === null;
      const rows = Math.min(limit, options.pageSize ?? lookupPageRows);
      const page = await (isFirst ? firstPage(rows) : entries.next(rows));
      const fetched = [...each<[EncodedKey, Version, Cell]>(unpackRows(page.rows), 3)].map(
        async ([entry, version, value]): Promise<[EncodedKey, Target | null]> => {
          const key = rowKeyIn(lookup.space.name, decodeOf(lookup.index.stateKey, value as Value));
          return [entry, key === null ? null : { key, ...(await fetch(key, version)) }];
        },
      );
      targets = new Map(await Promise.all(fetched));
      if (isFirst && isPresent) await checkLookup(router, lookup, page.count === 0 && !isLocal());
      return page;
    },
    row: ({ key }) => {
      const target = targets?.get(key);
      return target ? rowOfEntry(lookup, key, target, options) : undefined;
    },
  };
}
