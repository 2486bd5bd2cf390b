/** The first row of a selector. For a value of a unique index that takes two point reads, which cost less than a range read. */
import { rowKeyIn } from '../../keys/indexes.ts';
import { decodeParts } from '../../keys/key-parts.ts';
import type { EncodedKey } from '../../keys/keys.ts';
import { lookupOf, type LookupDefinition } from '../../keys/space.ts';
import { decodeOf } from '../../keys/stored.ts';
import { checkOperationOptions, type OperationOptions } from '../../options.ts';
import { requireBuilt } from '../../ranges/index-state.ts';
import { present } from '../../ranges/instant.ts';
import { rowOfEntry } from '../../ranges/lookup.ts';
import type { Stored } from '../../ranges/point-read.ts';
import type { Row } from '../../ranges/rows.ts';
import type { Selector } from '../../ranges/selector.ts';
import { routerOf } from '../../router-of.ts';
import { GetCall } from '../../transaction/single.ts';
import type { Handle } from '../handle.ts';

export async function first(
  db: Handle<unknown>,
  selector: Selector,
  options: OperationOptions = {},
): Promise<Row | undefined> {
  checkOperationOptions(options);
  const { timeoutMs, signal } = options;
  const lookup = lookupOf(selector);
  const holder = lookup?.isOfOneValue === true ? await holderOf(db, lookup, { timeoutMs, signal }) : undefined;
  // Without a holder, longer compound values may still start with the given parts.
  return holder ?? (await db.list(selector, { timeoutMs, signal, limit: 1 }).toArray())[0];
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
  await requireBuilt(router, lookup.index, present, options);
  const entry = await get(lookup.from);
  if (entry.value === null) return undefined;
  const key = rowKeyIn(decodeOf(lookup.index.stateKey, entry.value));
  return rowOfEntry(lookup, lookup.from, { key, ...(await get(key)) }, {});
}
