/** The description of a table in responses. */
import type { IndexDefinition, KeySchema, TableDefinition, Throughput } from '../../data/spaces/table-definition.ts';
import type { Selector } from '../../ranges/selector.ts';
import { routerOf } from '../../router-of.ts';
import { DtpError } from '../../wire/errors.ts';
import type { Context } from '../context.ts';
import { itemSize, type Item } from '../items/attributes.ts';
import { tableStateOf, type Count } from './handle-state.ts';
import { Table } from './table.ts';

/** Gives the items and bytes of the table, or of one index. */
type Sizes = (index?: IndexDefinition) => readonly [items: number, bytes: number];

const sampleRows = 1_000;
const sampleBytes = 1_024 * 1_024;
/** DynamoDB refreshes its figures at the same interval. */
const recountMs = 6 * 3_600_000;

/** Exact for a small table. For a larger one, the first rows are scaled to a count that runs in the background. */
export async function measure({ db }: Context, definition: TableDefinition): Promise<Sizes | undefined> {
  const table = new Table(definition, undefined);
  const sample: (Item | undefined)[] = [];
  let bytes = 0;
  let scale = 1;
  try {
    for await (const { key, value } of db.list(table.rows)) {
      if (sample.length === sampleRows || bytes > sampleBytes) {
        scale = Math.max(1, recentCount(db, definition.id, table.rows, recountMs).rows / sample.length);
        break;
      }
      sample.push(table.itemOf(key, value));
      bytes += itemSize(sample.at(-1));
    }
  } catch (error) {
    if (error instanceof DtpError && error.code === 'not-allowed') return undefined;
    throw error;
  }
  return (index) => {
    const items = sample
      .map((item) => (index === undefined ? item : table.inIndex(index, item)))
      .filter((item) => item !== undefined);
    return [Math.round(scale * items.length), Math.round(scale * items.reduce((sum, item) => sum + itemSize(item), 0))];
  };
}

/** Counts a range at most once in each interval. */
export function recentCount(db: Context['db'], id: string, selector: Selector, intervalMs: number): Count {
  const { counts } = tableStateOf(routerOf(db));
  const last = counts.get(id);
  const nowMs = routerOf(db).nowMs();
  if (last !== undefined && nowMs < last.dueMs) return last;
  const count = { rows: last?.rows ?? 0, dueMs: nowMs + intervalMs, done: db.count(selector) };
  count.done.then(
    (rows) => (count.rows = rows),
    () => (count.dueMs = nowMs),
  );
  counts.set(id, count);
  return count;
}

export function attributeTypesOf(table: TableDefinition): Map<string, string> {
  return new Map([table, ...table.indexes].flatMap(({ key }) => key.map(({ name, type }) => [name, type])));
}

export function describe(table: TableDefinition, sizes?: Sizes): object {
  const TableArn = `arn:aws:dynamodb:local:000000000000:table/${table.name}`;
  const describeIndex = (index: IndexDefinition): object => {
    const [ItemCount, IndexSizeBytes] = sizes?.(index) ?? [];
    return {
      IndexName: index.name,
      IndexArn: `${TableArn}/index/${index.name}`,
      KeySchema: keySchemaOf(index),
      Projection: { ProjectionType: index.projection, NonKeyAttributes: index.included },
      ItemCount,
      IndexSizeBytes,
      ...(!index.isLocal && {
        IndexStatus: index.status,
        Backfilling: (index.status === 'CREATING' && table.status === 'ACTIVE') || undefined,
        ProvisionedThroughput: throughputOf(index.throughput),
        OnDemandThroughput: index.onDemand,
        WarmThroughput: warmThroughputOf(index),
      }),
    };
  };
  const indexes = (isLocal: boolean): object[] | undefined => {
    const found = table.indexes.filter((index) => index.isLocal === isLocal);
    return found.length === 0 ? undefined : found.map(describeIndex);
  };
  const [ItemCount, TableSizeBytes] = sizes?.() ?? [];
  return {
    TableName: table.name,
    TableArn,
    TableId: table.id,
    TableStatus: table.status,
    CreationDateTime: table.createdMs / 1_000,
    KeySchema: keySchemaOf(table),
    AttributeDefinitions: [...attributeTypesOf(table)].map(([AttributeName, AttributeType]) => ({
      AttributeName,
      AttributeType,
    })),
    BillingModeSummary: { BillingMode: table.throughput === undefined ? 'PAY_PER_REQUEST' : 'PROVISIONED' },
    ProvisionedThroughput: throughputOf(table.throughput),
    OnDemandThroughput: table.onDemand,
    WarmThroughput: warmThroughputOf(table),
    TableClassSummary: table.tableClass && { TableClass: table.tableClass },
    DeletionProtectionEnabled: table.isProtected,
    GlobalSecondaryIndexes: indexes(false),
    LocalSecondaryIndexes: indexes(true),
    ItemCount,
    TableSizeBytes,
  };
}

function keySchemaOf({ key, partitionLength }: KeySchema): object[] {
  return key.map(({ name }, i) => ({ AttributeName: name, KeyType: i < partitionLength ? 'HASH' : 'RANGE' }));
}

/** Terraform waits for this status. The figures are DynamoDB's defaults. */
function warmThroughputOf({ throughput, warm, status }: TableDefinition | IndexDefinition): object {
  const { ReadCapacityUnits = 12_000, WriteCapacityUnits = 4_000 } = throughput ?? {};
  return { ReadUnitsPerSecond: ReadCapacityUnits, WriteUnitsPerSecond: WriteCapacityUnits, ...warm, Status: status };
}

function throughputOf(throughput: Throughput | undefined): object {
  return { ReadCapacityUnits: 0, WriteCapacityUnits: 0, NumberOfDecreasesToday: 0, ...throughput };
}
