/** Finds tables by name, with a cache for each database handle. */
import { LRUCache } from 'lru-cache';
import { featureFamily } from '../../keys/feature-keys.ts';
import { decodeOf } from '../../keys/stored.ts';
import { definitionKey, type TableDefinition } from '../../layers/tables/definition.ts';
import type { Transaction } from '../../layers/transaction.ts';
import { forgetUse } from '../../ranges/index-warnings.ts';
import { routerOf } from '../../router-of.ts';
import { GetCall } from '../../transaction/single.ts';
import { DtpError } from '../../wire/errors.ts';
import type { Value } from '../../wire/messages/transaction.ts';
import { ApiError, validationError } from '../api-error.ts';
import type { Context } from '../context.ts';
import { resume } from './background.ts';
import { Table } from './table.ts';

interface Cached {
  readonly table: Table;
  readonly stored: Buffer;
  trustedUntilMs: number;
}

/** For this long, a read of single items may miss that another gateway has deleted the table. */
const trustMs = 1_000;
const indexCheckIntervalMs = 10_000;
const caches = new WeakMap<object, LRUCache<string, Cached>>();
const indexChecks = new WeakMap<Table, number>();

export const isReserved = (name: string): boolean => name.startsWith('dtp.');

export function refuseReserved(name: string): void {
  if (isReserved(name))
    throw validationError(
      `The table ${name} is reserved, like all that begin with "dtp.". It accepts only a Put without a condition.`,
    );
}

function cacheOf({ db }: Context): LRUCache<string, Cached> {
  let cache = caches.get(db);
  if (cache === undefined) caches.set(db, (cache = new LRUCache({ max: 1_000 })));
  return cache;
}

export function distrust(context: Context, name: string): void {
  const cached = cacheOf(context).get(name);
  if (cached !== undefined) cached.trustedUntilMs = -Infinity;
}

function remember(context: Context, name: string, stored: Value): Cached {
  const cache = cacheOf(context);
  let cached = cache.get(name);
  if (stored === null || !cached?.stored.equals(stored)) {
    // Otherwise the client would warn of writes that bypass a deleted index.
    for (const index of cached?.table.indexes ?? []) forgetUse(routerOf(context.db), name, index.name);
    const table = stored && new Table(decodeOf(name, stored) as TableDefinition, context.spaces.get(name));
    cached = table ? { table, stored: Buffer.from(stored), trustedUntilMs: -Infinity } : undefined;
    cache.set(name, cached);
  }
  if (cached !== undefined) void resume(context, cached.table.definition);
  if (cached !== undefined && cached.table.definition.status !== 'DELETING') return cached;
  cache.delete(name);
  throw new ApiError('ResourceNotFoundException', 'Requested resource not found');
}

/** The commit validates this read, so a write cannot miss a new index. */
export async function tableIn(context: Context, tx: Transaction, name: string): Promise<Table> {
  refuseReserved(name);
  return remember(context, name, (await tx.committedValue(definitionKey(name))).value).table;
}

async function currentTable(context: Context, name: string): Promise<Table> {
  refuseReserved(name);
  const router = routerOf(context.db);
  const askedMs = router.nowMs();
  const cached = remember(
    context,
    name,
    await new GetCall(router, definitionKey(name), {}, (_version, value) => value).begin(),
  );
  cached.trustedUntilMs = askedMs + trustMs;
  return cached.table;
}

/** Applies `use` to a recent definition. Only the current definition can refuse a request. */
export async function withRecentTable<R>(context: Context, name: string, use: (table: Table) => R): Promise<R> {
  const cached = cacheOf(context).get(name);
  try {
    if (cached !== undefined && routerOf(context.db).nowMs() < cached.trustedUntilMs) return use(cached.table);
  } catch (error) {
    if (!(error instanceof ApiError)) throw error;
  }
  return use(await currentTable(context, name));
}

/** Repeats `read` until the definition is unchanged after it, so that it cannot return the remains of a deleted index. */
export async function withStableTable<R>(
  context: Context,
  name: string,
  read: (table: Table) => Promise<R>,
): Promise<R> {
  let table = cacheOf(context).get(name)?.table ?? (await currentTable(context, name));
  for (;;) {
    const { id, revision } = table.definition;
    const result = read(table);
    await Promise.allSettled([result]);
    table = await currentTable(context, name);
    if (table.definition.id === id && table.definition.revision === revision) return result;
  }
}

/** A write without the application's index functions would leave its indexes incomplete, and its unique values unchecked. */
export async function refuseUnknownIndexes({ db }: Context, table: Table): Promise<void> {
  const nowMs = routerOf(db).nowMs();
  if (nowMs < (indexChecks.get(table) ?? -Infinity)) return;
  const known = [...table.space.indexes, ...table.definition.indexes].map(({ name }) => name);
  try {
    for await (const { key } of db.list([featureFamily('index', table.name)], { keysOnly: true })) {
      if (known.includes(key[1] as string)) continue;
      throw validationError(
        `The space ${table.name} has the index ${String(key[1])}, which the gateway cannot maintain without its definition. ` +
          'Start the gateway with --spaces, or drop the index with db.reindex.',
      );
    }
  } catch (error) {
    // A role for a space without indexes need not cover them.
    if (!(error instanceof DtpError) || error.code !== 'not-allowed') throw error;
  }
  indexChecks.set(table, nowMs + indexCheckIntervalMs);
}
