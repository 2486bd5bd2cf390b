/** Reports the capacity that DynamoDB would charge for a request. Nothing is enforced. */
import { z } from 'zod';
import type { IndexDefinition } from '../../data/spaces/table-definition.ts';
import { own } from '../../data/tables/rows.ts';
import { isEqual, itemSize, type Item } from '../items/attributes.ts';
import type { Table } from '../tables/table.ts';

export const ReturnConsumedCapacity = z.enum(['INDEXES', 'TOTAL', 'NONE']).optional();

export type Charge = readonly [
  table: string,
  units: number,
  index?: Pick<IndexDefinition, 'name' | 'isLocal'> | undefined,
];

export function readUnits(bytes: number, isConsistent: boolean | undefined): number {
  return Math.max(1, Math.ceil(bytes / 4_096)) * (isConsistent ? 1 : 0.5);
}

/** `factor` is 2 in a transaction. */
export function writeCharges(
  table: Table,
  before: Item | undefined,
  after: Item | undefined,
  factor: number,
): Charge[] {
  const units = (item: Item | undefined): number => Math.ceil(itemSize(item) / 1_024);
  const charges: Charge[] = [[table.name, factor * Math.max(1, units(before), units(after))]];
  for (const index of table.indexes) {
    const old = table.inIndex(index, before);
    const next = table.inIndex(index, after);
    if (isEqual({ M: old ?? {} }, { M: next ?? {} })) continue;
    const staysInPlace = index.key.every(({ name }) => isEqual(own(old, name), own(next, name)));
    charges.push([
      table.name,
      staysInPlace ? Math.max(units(old), units(next)) : units(old) + units(next),
      { name: index.name, isLocal: index.isLocal },
    ]);
  }
  return charges;
}

export function wantsCapacity(request: { ReturnConsumedCapacity?: z.output<typeof ReturnConsumedCapacity> }): boolean {
  return (request.ReturnConsumedCapacity ?? 'NONE') !== 'NONE';
}

/** One element for each table, if the request asks for it. Transactions repeat each figure under the name `alias`. */
export function consumed(
  request: Parameters<typeof wantsCapacity>[0],
  chargesOf: () => readonly Charge[],
  alias: 'CapacityUnits' | 'ReadCapacityUnits' | 'WriteCapacityUnits' = 'CapacityUnits',
): object[] | undefined {
  if (!wantsCapacity(request)) return undefined;
  const all = chargesOf();
  return [...new Set(all.map(([table]) => table))].map((TableName) => {
    const charges = all.filter(([table]) => table === TableName);
    const sum = (counts: (index: Charge[2]) => boolean): object => {
      const total = charges.reduce((units, charge) => units + (counts(charge[2]) ? charge[1] : 0), 0);
      return { CapacityUnits: total, [alias]: total };
    };
    const byIndex = (isLocal: boolean): object | undefined => {
      const names = new Set(charges.flatMap(([, , index]) => (index?.isLocal === isLocal ? [index.name] : [])));
      return names.size === 0
        ? undefined
        : Object.fromEntries([...names].map((name) => [name, sum((index) => index?.name === name)]));
    };
    const total = { TableName, ...sum(() => true) };
    if (request.ReturnConsumedCapacity === 'TOTAL') return total;
    return {
      ...total,
      Table: sum((index) => !index),
      LocalSecondaryIndexes: byIndex(true),
      GlobalSecondaryIndexes: byIndex(false),
    };
  });
}
