/** What a request will occupy while it runs. Its body is not validated yet. */
import { isPlainObject } from '../../keys/indexes.ts';
import type { Context } from '../context.ts';
import { tableName } from '../shapes.ts';
import { cachedTable } from '../tables/catalog.ts';

export interface Demand {
  readonly operation: string;
  readonly tables: readonly string[];
  /** The items that it can hold in memory. */
  readonly items: number;
  readonly bodyBytes: number;
  /** The key attributes as text, if the request is for one item. */
  readonly key: string | undefined;
}

const itemsOfRequestMax = 100;
/** A page ends after 1 MB, and the client reads ahead. */
const itemsOfPage = 4;

const objectIn = (given: unknown): Record<string, unknown> => (isPlainObject(given) ? given : {});
const listIn = (given: unknown): unknown[] => (Array.isArray(given) ? given.slice(0, itemsOfRequestMax) : []);

export function demandOf(context: Context, operation: string, body: object, bodyBytes: number): Demand {
  const { TableName, TransactItems, RequestItems, Key, Item } = objectIn(body);
  const members = listIn(TransactItems).map((member) => objectIn(Object.values(objectIn(member)).find(Boolean)));
  const batches = Object.entries(objectIn(RequestItems)).slice(0, itemsOfRequestMax);
  const names = new Set([TableName, ...members.map((member) => member['TableName']), ...batches.map(([name]) => name)]);
  names.delete(undefined);
  const tables = [...new Set([...names].map((name) => tableName.safeParse(name).data ?? ''))].sort();
  const listed = batches.reduce((sum, [, each]) => sum + listIn(objectIn(each)['Keys'] ?? each).length, members.length);
  const items = operation === 'Query' || operation === 'Scan' ? itemsOfPage : Math.min(itemsOfRequestMax, listed || 1);
  let keyNames: readonly string[] | undefined;
  if (isPlainObject(Key)) keyNames = Object.keys(Key).slice(0, 2);
  else if (isPlainObject(Item)) keyNames = cachedTable(context, tables[0] ?? '')?.keyNames;
  const key = keyNames && JSON.stringify(keyNames.toSorted().map((name) => objectIn(Key ?? Item)[name]));
  return { operation, tables, items, bodyBytes, key };
}
