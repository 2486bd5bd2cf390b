/** The record of a versioned space says whether its table has indexes. Nodes then refuse the writers that do not know the table. */
import type { OperationOptions } from '../../options.ts';
import { routerOf } from '../../router-of.ts';
import { changeRecord } from '../spaces/records.ts';
import type { Handle } from '../handle.ts';
import { definitionKey, isMaintained, type TableDefinition } from '../spaces/table-definition.ts';

/** Call it after a change of the table. It always writes the record, so that a slower call with an older definition must read again. */
export async function markTableIndexes(db: Handle<unknown>, name: string, calls: OperationOptions = {}): Promise<void> {
  await changeRecord(
    routerOf(db),
    name,
    async (record) => {
      const table = await db.get<TableDefinition | undefined>(definitionKey(name), calls);
      const hasTableIndexes = table !== undefined && table.status !== 'DELETING' && table.indexes.some(isMaintained);
      return { ...record, hasTableIndexes };
    },
    calls,
  );
}
