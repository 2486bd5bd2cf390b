/** Validates CreateTable and UpdateTable, and turns them into definitions. */
import { isDeepStrictEqual } from 'node:util';
import { z } from 'zod';
import type { Billing, IndexDefinition, KeySchema, TableDefinition } from '../../data/spaces/table-definition.ts';
import { ApiError, invalidParameter, validationError } from '../api-error.ts';
import { attributeName, listOf, newName, tableName, textOf } from '../shapes.ts';
import { attributeTypesOf } from './description.ts';

const globalIndexesMax = 20;
const keyAttributesMax = 4;
export const tagsMax = 50;

const keyElement = z.strictObject({ AttributeName: attributeName, KeyType: z.enum(['HASH', 'RANGE']) });
const attributes = listOf(
  z.strictObject({ AttributeName: attributeName, AttributeType: z.enum(['B', 'N', 'S']) }),
  0,
  200,
);
const throughput = z.strictObject({ ReadCapacityUnits: z.int().min(1), WriteCapacityUnits: z.int().min(1) });
const onDemand = z.strictObject({ MaxReadRequestUnits: z.int().min(-1), MaxWriteRequestUnits: z.int().min(-1) });
const warm = z.strictObject({ ReadUnitsPerSecond: z.int().min(1), WriteUnitsPerSecond: z.int().min(1) });
const billing = {
  WarmThroughput: warm.partial().optional(),
  ProvisionedThroughput: throughput.optional(),
  OnDemandThroughput: onDemand.partial().optional(),
};
const localIndex = z.strictObject({
  IndexName: newName,
  KeySchema: listOf(keyElement, 1, 2 * keyAttributesMax),
  Projection: z.strictObject({
    ProjectionType: z.enum(['ALL', 'INCLUDE', 'KEYS_ONLY']),
    NonKeyAttributes: listOf(attributeName, 1, 20).optional(),
  }),
});
const globalIndex = localIndex.extend(billing);
const indexUpdate = z.strictObject({
  Create: globalIndex,
  Update: z.strictObject({ IndexName: newName, ...billing }),
  Delete: z.strictObject({ IndexName: newName }),
});
const off = z.boolean().refine((isOn) => !isOn, 'be false, because the gateway does not support this feature');
const settings = {
  BillingMode: z.enum(['PROVISIONED', 'PAY_PER_REQUEST']).optional(),
  ...billing,
  TableClass: z.enum(['STANDARD', 'STANDARD_INFREQUENT_ACCESS']).optional(),
  DeletionProtectionEnabled: z.boolean().optional(),
  // Deployment tools spell out these defaults.
  StreamSpecification: z.strictObject({ StreamEnabled: off }).optional(),
  SSESpecification: z.strictObject({ Enabled: off.optional() }).optional(),
};

export const tagKey = textOf(1, 128);
export const tags = listOf(z.strictObject({ Key: tagKey, Value: textOf(0, 256) }), 0, tagsMax);
export const createRequest = z.strictObject({
  TableName: newName,
  AttributeDefinitions: attributes,
  KeySchema: listOf(keyElement, 1, 2),
  LocalSecondaryIndexes: listOf(localIndex, 1, 5).optional(),
  GlobalSecondaryIndexes: listOf(globalIndex, 1, globalIndexesMax).optional(),
  Tags: tags.optional(),
  ...settings,
});
export const updateRequest = z.strictObject({
  TableName: tableName,
  AttributeDefinitions: attributes.optional(),
  GlobalSecondaryIndexUpdates: listOf(indexUpdate.partial(), 1, globalIndexesMax).optional(),
  ...settings,
});

type Attributes = z.output<typeof attributes>;
type UpdateRequest = z.output<typeof updateRequest>;

export function defineTable(request: z.output<typeof createRequest>, id: string, createdMs: number): TableDefinition {
  const { AttributeDefinitions: declared, LocalSecondaryIndexes = [], GlobalSecondaryIndexes = [] } = request;
  if (request.KeySchema.length > declared.length)
    throw validationError('Invalid KeySchema: Some index key attribute have no definition');
  const table: TableDefinition = {
    ...keySchemaOf(request.KeySchema, declared, 1),
    name: request.TableName,
    id,
    createdMs,
    revision: 0,
    status: LocalSecondaryIndexes.length + GlobalSecondaryIndexes.length > 0 ? 'CREATING' : 'ACTIVE',
    indexes: [],
    timeToLive: undefined,
    ...billingOf(request),
    isProtected: request.DeletionProtectionEnabled ?? false,
    tags: new Map(request.Tags?.map(({ Key, Value }) => [Key, Value])),
  };
  for (const index of LocalSecondaryIndexes) addIndex(table, index, declared, true);
  for (const index of GlobalSecondaryIndexes) addIndex(table, index, declared, false);
  if (attributeTypesOf(table).size !== declared.length)
    throw invalidParameter(
      'Number of attributes in KeySchema does not exactly match number of attributes defined in AttributeDefinitions',
    );
  checkBilling(table, request.BillingMode ?? 'PROVISIONED');
  return table;
}

export function redefineTable(table: TableDefinition, request: UpdateRequest): void {
  const {
    AttributeDefinitions: declared = [],
    GlobalSecondaryIndexUpdates: updates = [],
    ProvisionedThroughput,
  } = request;
  const given = Object.keys(settings).filter((name) => name in request);
  if (updates.length + given.length === 0)
    throw validationError('UpdateTable needs at least one setting or index to change');
  const isOnlyBilling =
    updates.length === 0 && given.every((name) => name === 'BillingMode' || name === 'ProvisionedThroughput');
  if (
    isOnlyBilling &&
    request.BillingMode !== 'PAY_PER_REQUEST' &&
    table.throughput &&
    isDeepStrictEqual(ProvisionedThroughput, table.throughput)
  )
    throw validationError(
      'The provisioned throughput for the table will not change. The requested value equals the current value.',
    );
  const types = attributeTypesOf(table);
  for (const { AttributeName: name, AttributeType: type } of declared)
    if ((types.get(name) ?? type) !== type)
      throw invalidParameter(`The type of the key attribute ${name} cannot change`);
  const mode = request.BillingMode ?? (table.throughput === undefined ? 'PAY_PER_REQUEST' : 'PROVISIONED');
  for (const each of [table, ...table.indexes]) each[mode === 'PROVISIONED' ? 'onDemand' : 'throughput'] = undefined;
  Object.assign(table, billingOf(request, table));
  table.isProtected = request.DeletionProtectionEnabled ?? table.isProtected;
  const existing = (name: string): IndexDefinition => {
    const index = table.indexes.find((each) => each.name === name && !each.isLocal);
    if (index === undefined)
      throw new ApiError('ResourceNotFoundException', `Requested resource not found: Index: ${name} not found`);
    return index;
  };
  for (const update of updates) {
    if (Object.keys(update).length !== 1)
      throw invalidParameter('Each index update needs exactly one of Create, Update and Delete');
    if (update.Create) addIndex(table, update.Create, declared, false);
    const changed = update.Update && existing(update.Update.IndexName);
    if (changed) Object.assign(changed, billingOf(update.Update ?? {}, changed));
    const deleted = update.Delete && existing(update.Delete.IndexName);
    if (deleted?.status === 'ACTIVE') deleted.isTrusted = true;
    if (deleted) deleted.status = 'DELETING';
  }
  checkBilling(table, mode);
}

function billingOf(request: Partial<UpdateRequest>, old: Billing = {}): Billing {
  return {
    throughput: request.ProvisionedThroughput ?? old.throughput,
    onDemand: request.OnDemandThroughput ? { ...old.onDemand, ...request.OnDemandThroughput } : old.onDemand,
    warm: { ...old.warm, ...request.WarmThroughput },
    tableClass: request.TableClass ?? old.tableClass,
  };
}

function checkBilling(table: TableDefinition, mode: UpdateRequest['BillingMode']): void {
  const indexes = table.indexes.filter((index) => !index.isLocal && index.status !== 'DELETING');
  for (const { name, throughput: given, onDemand } of [table, ...indexes]) {
    if (onDemand && mode === 'PROVISIONED')
      throw invalidParameter(`OnDemandThroughput cannot be specified for ${name} when BillingMode is ${mode}`);
    if ((given !== undefined) === (mode === 'PROVISIONED')) continue;
    throw invalidParameter(
      `ProvisionedThroughput ${given ? 'cannot' : 'must'} be specified for ${name} when BillingMode is ${mode}`,
    );
  }
}

/** `lengthMax` applies to the partition key and to the sort key. */
function keySchemaOf(elements: z.output<typeof keyElement>[], declared: Attributes, lengthMax: number): KeySchema {
  const partitionLength = elements.findLastIndex(({ KeyType }) => KeyType === 'HASH') + 1;
  if (elements.slice(0, partitionLength || 1).some(({ KeyType }) => KeyType !== 'HASH'))
    throw validationError('Invalid KeySchema: The HASH key must come first');
  if (Math.max(partitionLength, elements.length - partitionLength) > lengthMax)
    throw validationError(`Invalid KeySchema: At most ${lengthMax} HASH and ${lengthMax} RANGE attributes are allowed`);
  if (new Set(elements.map(({ AttributeName }) => AttributeName)).size < elements.length)
    throw validationError('Invalid KeySchema: Two elements have the same name');
  const key = elements.map(({ AttributeName: name }) => {
    const type = declared.find(({ AttributeName }) => AttributeName === name)?.AttributeType;
    if (type === undefined)
      throw invalidParameter(`Some index key attributes are not defined in AttributeDefinitions. Keys: [${name}]`);
    return { name, type };
  });
  return { key, partitionLength };
}

function addIndex(
  table: TableDefinition,
  request: z.output<typeof globalIndex>,
  declared: Attributes,
  isLocal: boolean,
): void {
  const { IndexName: name, Projection } = request;
  const { ProjectionType: projection, NonKeyAttributes: included } = Projection;
  if (isLocal && table.key.length === 1)
    throw invalidParameter(
      'Table KeySchema does not have a range key, which is required when specifying a LocalSecondaryIndex',
    );
  const schema = keySchemaOf(request.KeySchema, declared, isLocal ? 1 : keyAttributesMax);
  if (isLocal && (schema.key.length === 1 || schema.key[0]?.name !== table.key[0]?.name))
    throw invalidParameter(`The local index ${name} needs the hash key of the table, and a range key`);
  if ((projection === 'INCLUDE') !== (included !== undefined))
    throw invalidParameter(
      `ProjectionType is ${projection}, but NonKeyAttributes is ${included ? '' : 'not '}specified`,
    );
  if (table.indexes.some((index) => index.name === name)) throw invalidParameter(`Duplicate index name: ${name}`);
  table.indexes.push({ ...schema, name, isLocal, projection, included, status: 'CREATING', ...billingOf(request) });
  if (table.indexes.filter((index) => !index.isLocal).length > globalIndexesMax)
    throw new ApiError('LimitExceededException', `A table can have at most ${globalIndexesMax} global indexes`);
}
