/** The first row of a selector. For a value of a unique index the node tries point reads, which cost less than a scan. */
import { rowKeyIn } from '../../keys/indexes.ts';
import { decodeParts } from '../../keys/key-parts.ts';
import type { EncodedKey } from '../../keys/keys.ts';
import { lookupOf, type LookupDefinition, type Parts } from '../../keys/space.ts';
import { decodeOf } from '../../keys/stored.ts';
import { refuseUnknown, type OperationOptions, type ReadOptions } from '../../options.ts';
import { requireBuilt } from './trust.ts';
import { present } from '../../ranges/instant.ts';
import { readOptionNames, staleMsOf } from '../../ranges/local-get.ts';
import { lookupSource, rowOfEntry } from './lookup.ts';
import { asking } from '../../ranges/page-call.ts';
import { Pager } from '../../ranges/pages.ts';
import type { Stored } from '../../ranges/point-read.ts';
import { Rows, type Filter, type Row } from '../../ranges/rows.ts';
import { select, type Selector } from '../../ranges/selector.ts';
import { routerOf } from '../../router-of.ts';
import { GetCall } from '../../transaction/single.ts';
import { levelOfLookups, RangeFlag } from '../../wire/messages/range-messages.ts';
import type { Handle } from '../handle.ts';

export interface FirstOptions<Value = unknown, K = Parts> extends ReadOptions, Filter<Value, K> {}

const optionNames = { ...readOptionNames, where: true };

export async function first(
  db: Handle<unknown>,
  selector: Selector,
  options: FirstOptions = {},
): Promise<Row | undefined> {
  refuseUnknown(options, optionNames, 'the options of the operation');
  const staleMs = staleMsOf(routerOf(db), options);
  const { timeoutMs, signal, where } = options;
  const lookup = lookupOf(selector);
  if (lookup === undefined || staleMs !== undefined || where !== undefined)
    return (await db.list(selector, { timeoutMs, signal, staleMs, where, limit: 1 }).toArray())[0];
  const router = routerOf(db);
  const calls = { timeoutMs, signal };
  // A node in this thread answers point reads without any message, and an older node would scan.
  const usesGets = router.directRead !== undefined || router.hasMemberBelow(levelOfLookups);
  const holder = lookup.isOfOneValue && usesGets ? await holderOf(db, lookup, calls) : undefined;
  if (holder !== undefined) return holder;
  const { range, gap } = select(selector, router.view.partitions);
  const scan = { range, gap, moment: present, flags: RangeFlag.lookup, triesPoint: lookup.isOfOneValue };
  const entries = new Pager(router, asking(router, calls), scan);
  entries.onlyPageFlag = RangeFlag.onlyPage;
  return (await new Rows(lookupSource(router, lookup, entries, present, calls), { limit: 1 }).next()).value;
}

/** The row counts only if it has the value when it is read. At that moment it is the value's only holder. */
async function holderOf(
  db: Handle<unknown>,
  lookup: LookupDefinition,
  options: OperationOptions,
): Promise<Row | undefined> {
  const router = routerOf(db);
  const get = (key: EncodedKey): Promise<Stored> =>
    new GetCall(router, decodeParts(key), options, (version, value) => ({ version, value })).begin();
  await requireBuilt(router, lookup, present, options);
  const entry = await get(lookup.from);
  const key = rowKeyIn(lookup.index, lookup.from, decodeOf(lookup.index.stateKey, entry.value));
  if (key === null) return undefined;
  const stored = await get(key);
  return rowOfEntry(router, lookup, lookup.from, { key, ...stored }, {});
}
