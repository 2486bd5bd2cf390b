/** If a space is also a table of the gateway, the rewritten rows need their entries in the table's indexes. */
import { inspect } from '../../inspect.ts';
import type { SpaceDefinition } from '../../keys/space.ts';
import type { Handle } from '../handle.ts';
import { definitionKey, type TableDefinition } from '../spaces/table-definition.ts';
import { spaceOfTable } from '../tables/rows.ts';
import type { OperationOptions } from '../../options.ts';
import { DtpError } from '../../wire/errors.ts';
import type { Version } from '../../wire/messages/transaction.ts';
import { isBuiltWithoutVersion, readStates } from '../indexes/states.ts';
import { hasIndex } from './index-changes.ts';

export interface Target {
  /** With the indexes of the table. */
  readonly space: SpaceDefinition;
  /** Of the key of the table's definition. It is 0 without a table, and undefined if the user may not read that key. */
  readonly tableVersion: Version | undefined;
}

export async function targetOf(db: Handle, space: SpaceDefinition, calls: OperationOptions): Promise<Target> {
  if (space.tenant !== undefined) return { space, tableVersion: undefined };
  try {
    const table = await db.entry<TableDefinition>(definitionKey(space.name), calls);
    if (table !== undefined) return { space: spaceOfTable(table.value, space), tableVersion: table.version };
    return { space: { ...space, indexes: space.indexes.filter((index) => !index.isOfTable) }, tableVersion: 0 };
  } catch (cause) {
    if (!(cause instanceof DtpError) || cause.code !== 'not-allowed') throw cause;
    const states = await readStates(db, space.name, calls);
    const [name] =
      [...states].find(
        ([each, state]) => isBuiltWithoutVersion(state) && !state.description.unique && !hasIndex(space, each),
      ) ?? [];
    if (name === undefined) return { space, tableVersion: undefined };
    const message =
      `The migration would drop the index ${inspect(name)} of space ${inspect(space.name)}, which may belong to a table of the gateway. ` +
      `To tell that, the user needs the right to read featurePrefix('table', ${inspect(space.name)}).`;
    throw new DtpError('not-allowed', message, { space: space.name, index: name }, { cause });
  }
}
