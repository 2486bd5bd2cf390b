/** The operations on tables, their time to live and their tags. */
import { z } from 'zod';
import { stateKeyOf } from '../../keys/indexes.ts';
import { definitionKey, tableList, type TableDefinition } from '../../data/spaces/table-definition.ts';
import { checkMark } from '../../data/tables/index-mark.ts';
import { setsExpiry, spaceOfTable } from '../../data/tables/rows.ts';
import type { Transaction } from '../../transaction-api.ts';
import { isNameOfTenants } from '../../data/schemas/newest-version.ts';
import { routerOf } from '../../router-of.ts';
import { ApiError, invalidParameter, validationError } from '../api-error.ts';
import type { Context, Operation } from '../context.ts';
import { arnPrefix, attributeName, listOf, parseRequest, tableName } from '../shapes.ts';
import { isUnfinished, resume } from '../tables/background.ts';
import { refuseReserved } from '../tables/catalog.ts';
import { createRequest, defineTable, redefineTable, tagKey, tags, tagsMax, updateRequest } from '../tables/define.ts';
import { describe, measure } from '../tables/description.ts';
import { Table } from '../tables/table.ts';
import { refuseUnknownIndexes } from '../tables/unknown-indexes.ts';

/** A response waits this long for the background work, so that a small table is ready without polling. */
const finishWaitMs = 1_000;

const named = z.strictObject({ TableName: tableName });
const listRequest = z.strictObject({
  ExclusiveStartTableName: tableName.optional(),
  Limit: z.int().min(1).max(100).default(100),
});
const timeToLiveRequest = named.extend({
  TimeToLiveSpecification: z.strictObject({ Enabled: z.boolean(), AttributeName: attributeName }),
});
const arn = z.custom<unknown>((given) => typeof given === 'string' && arnPrefix.test(given), 'be the ARN of a table');
const resource = z.strictObject({ ResourceArn: arn.pipe(tableName) });
const tagRequest = resource.extend({ Tags: tags });
const untagRequest = resource.extend({ TagKeys: listOf(tagKey, 0, tagsMax) });

async function read(context: Context, name: string, tx?: Transaction): Promise<TableDefinition | undefined> {
  refuseReserved(name);
  const key = definitionKey(name);
  const table = await (tx
    ? tx.get<TableDefinition | undefined>(key)
    : context.db.get<TableDefinition | undefined>(key));
  if (table !== undefined) void resume(context, table);
  return table;
}

async function existing(context: Context, name: string, tx?: Transaction): Promise<TableDefinition> {
  const table = await read(context, name, tx);
  if (table === undefined)
    throw new ApiError('ResourceNotFoundException', `Requested resource not found: Table: ${name} not found`);
  return table;
}

async function save(context: Context, tx: Transaction, table: TableDefinition): Promise<void> {
  // Both checks keep a new index from taking over the entries of one of the application's.
  spaceOfTable(table, context.spaces.get(table.name));
  for (const { name, status } of table.indexes)
    if (status === 'CREATING' && table.status !== 'DELETING' && (await tx.has(stateKeyOf(table.name, name))))
      throw invalidParameter(`The space ${table.name} already has an index named ${name}. Choose another name.`);
  tx.set(definitionKey(table.name), { ...table, revision: table.revision + 1 });
  tx.set([tableList, table.name], isUnfinished(table));
}

async function commit(context: Context, name: string, change: (tx: Transaction) => Promise<object>): Promise<object> {
  refuseReserved(name);
  const response = await context.write([name], change);
  // The change has committed, so a failure of this read must not reach the client. The next search then finds the work.
  const finished = read(context, name).then(
    (table) => table && (resume(context, table) ?? checkMark(routerOf(context.db), table)),
    () => {},
  );
  await new Promise<void>((resolve) => {
    const timer = routerOf(context.db).environment.after(finishWaitMs, resolve);
    void finished.then(resolve).then(() => timer.cancel());
  });
  return response;
}

/** `edit` changes the definition in place, and returns the response. */
function alter(
  context: Context,
  name: string,
  edit: (table: TableDefinition) => object | Promise<object>,
): Promise<object> {
  return commit(context, name, async (tx) => {
    const table = await existing(context, name, tx);
    if (table.status === 'DELETING') throw new ApiError('ResourceInUseException', `The table ${name} is being deleted`);
    const response = await edit(table);
    await save(context, tx, table);
    return response;
  });
}

export const tableOperations: Record<string, Operation> = {
  async CreateTable(context, body) {
    if (!('TableName' in Object(body)))
      throw validationError("The parameter 'TableName' is required but was not present in the request");
    const { environment } = routerOf(context.db);
    const digits = Array.from({ length: 4 }, () => environment.randomUint32().toString(16).padStart(8, '0')).join('');
    const id = digits.replace(/(.{8})(.{4})(.{4})(.{4})/, '$1-$2-$3-$4-');
    const table = defineTable(parseRequest(createRequest, body), id, Math.floor(environment.clock.wallMs()));
    refuseReserved(table.name);
    if (await isNameOfTenants(routerOf(context.db), table.name, { ifForbidden: false }))
      throw invalidParameter(`${table.name} is the name of tenants. Choose another name.`);
    const sizes = await measure(context, table);
    return commit(context, table.name, async (tx) => {
      if (await read(context, table.name, tx))
        throw new ApiError('ResourceInUseException', `Table already exists: ${table.name}`);
      await save(context, tx, table);
      return { TableDescription: describe(table, sizes) };
    });
  },

  async DescribeTable(context, body) {
    const table = await existing(context, parseRequest(named, body).TableName);
    return { Table: describe(table, await measure(context, table)) };
  },

  async ListTables({ db }, body) {
    const { ExclusiveStartTableName: after = '', Limit } = parseRequest(listRequest, body);
    const rows = await db.list({ prefix: [tableList], after: [tableList, after] }, { limit: Limit + 1 }).toArray();
    const TableNames = rows.slice(0, Limit).map(({ key }) => key[1]);
    return { TableNames, LastEvaluatedTableName: rows.length > Limit ? TableNames.at(-1) : undefined };
  },

  async UpdateTable(context, body) {
    const request = parseRequest(updateRequest, body);
    return alter(context, request.TableName, (table) => {
      redefineTable(table, request);
      return { TableDescription: describe(table) };
    });
  },

  async DeleteTable(context, body) {
    return alter(context, parseRequest(named, body).TableName, async (table) => {
      if (table.isProtected)
        throw validationError(
          `The table ${table.name} is protected against deletion. Disable deletion protection first.`,
        );
      await refuseUnknownIndexes(context.db, new Table(table, context.spaces.get(table.name)));
      table.status = 'DELETING';
      return { TableDescription: describe(table) };
    });
  },

  async UpdateTimeToLive(context, body) {
    const { TableName, TimeToLiveSpecification } = parseRequest(timeToLiveRequest, body);
    const { Enabled, AttributeName: attribute } = TimeToLiveSpecification;
    return alter(context, TableName, async (table) => {
      if (table.timeToLive !== undefined && table.timeToLive.attribute !== attribute)
        throw validationError(`TimeToLive is active on a different AttributeName: ${table.timeToLive.attribute}`);
      if (setsExpiry(table) === Enabled)
        throw validationError(`TimeToLive is already ${Enabled ? 'enabled' : 'disabled'}`);
      await refuseUnknownIndexes(context.db, new Table(table, context.spaces.get(TableName)));
      table.timeToLive = { attribute, status: Enabled ? 'ENABLING' : 'DISABLING' };
      return { TimeToLiveSpecification };
    });
  },

  async DescribeTimeToLive(context, body) {
    const { timeToLive } = await existing(context, parseRequest(named, body).TableName);
    return {
      TimeToLiveDescription: {
        TimeToLiveStatus: timeToLive?.status ?? 'DISABLED',
        AttributeName: timeToLive?.attribute,
      },
    };
  },

  async TagResource(context, body) {
    const { ResourceArn: name, Tags } = parseRequest(tagRequest, body);
    return alter(context, name, (table) => {
      for (const { Key, Value } of Tags) table.tags.set(Key, Value);
      if (table.tags.size > tagsMax) throw invalidParameter(`A table can have at most ${tagsMax} tags`);
      return {};
    });
  },

  async UntagResource(context, body) {
    const { ResourceArn: name, TagKeys } = parseRequest(untagRequest, body);
    return alter(context, name, (table) => {
      for (const key of TagKeys) table.tags.delete(key);
      return {};
    });
  },

  async ListTagsOfResource(context, body) {
    const table = await existing(context, parseRequest(resource, body).ResourceArn);
    return { Tags: [...table.tags].map(([Key, Value]) => ({ Key, Value })) };
  },
};
