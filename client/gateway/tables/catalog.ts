/** Finds tables by name, with a cache for each database handle. */
import { decodeOf } from '../../keys/stored.ts';
import { definitionKey, type TableDefinition } from '../../data/spaces/table-definition.ts';
import type { Transaction } from '../../transaction-api.ts';
import { routerOf } from '../../router-of.ts';
import { GetCall } from '../../transaction/single.ts';
import type { Value } from '../../wire/messages/transaction.ts';
import { unpooledCopy } from '../../wire/unpooled-copy.ts';
import { ApiError, validationError } from '../api-error.ts';
import type { Context } from '../context.ts';
import { resume, trustMs } from './background.ts';
import { tableStateOf, type Cached } from './handle-state.ts';
import { Table } from './table.ts';

export const isReserved = (name: string): boolean => name.startsWith('dtp.');

export function refuseReserved(name: string): void {
  if (isReserved(name))
    throw validationError(
      `The table ${name} is reserved, like all that begin with "dtp.". It accepts only a Put without a condition.`,
    );
}

const cacheOf = ({ db }: Context) => tableStateOf(routerOf(db)).definitions;

/** Sends no request, so the result may be missing or out of date. */
export const cachedTable = (context: Context, name: string): Table | undefined => cacheOf(context).peek(name)?.table;

function remember(context: Context, name: string, stored: Value): Cached {
  const cache = cacheOf(context);
  let cached = cache.get(name);
  if (stored === null || !cached?.stored.equals(stored)) {
    const table = stored && new Table(decodeOf(name, stored) as TableDefinition, context.spaces.get(name));
    cached = table ? { table, stored: unpooledCopy(stored), trustedUntilMs: -Infinity } : undefined;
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

async function currentTable(context: Context, name: string): Promise<Cached> {
  refuseReserved(name);
  const router = routerOf(context.db);
  const askedMs = router.nowMs();
  const cached = remember(
    context,
    name,
    await new GetCall(router, definitionKey(name), {}, (_version, value) => value).begin(),
  );
  cached.trustedUntilMs = askedMs + trustMs;
  return cached;
}

/**
 * Repeats `read` until the definitions are unchanged after it, so that it cannot return the remains of a deleted table or index.
 * Rows outlast their definition by `trustMs`, so a recent check suffices for a successful read that uses no index.
 */
export async function withTables<R>(
  context: Context,
  names: readonly string[],
  read: (...tables: Table[]) => Promise<R>,
  usesIndex = false,
): Promise<R> {
  const current = (): Promise<Cached[]> => Promise.all(names.map((name) => currentTable(context, name)));
  const cached = names.map((name) => cacheOf(context).get(name));
  let used = cached.every((each) => each !== undefined) ? cached : await current();
  for (;;) {
    const result = read(...used.map(({ table }) => table));
    const mayTrust = await result.then(
      () => !usesIndex,
      () => false,
    );
    const nowMs = routerOf(context.db).nowMs();
    if (mayTrust && used.every(({ trustedUntilMs }) => nowMs < trustedUntilMs)) return result;
    const latest = await current();
    if (used.every(({ stored }, i) => stored.equals(latest[i]!.stored))) return result;
    used = latest;
  }
}
