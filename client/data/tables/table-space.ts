/** A table of the gateway as a space. */
import { levelOfDefaultVersions } from '../../formats/space-record.ts';
import { inspect } from '../../inspect.ts';
import { expiring } from '../../keys/expiring.ts';
import { encodeKey, type Key } from '../../keys/keys.ts';
import { inSpace, isOfTable, registered, spaceFrom, spaceNameOf, spaceOf } from '../../keys/space.ts';
import type { Parts, Space, SpaceDefinition, TypedKey } from '../../keys/space.ts';
import { decodeOf } from '../../keys/stored.ts';
import { invalid } from '../../options.ts';
import type { Transaction } from '../../transaction/transaction.ts';
import { DtpError } from '../../wire/errors.ts';
import { hasChosenExpiry } from '../calls/expiry.ts';
import type { Handle } from '../handle.ts';
import { tableError } from '../spaces/claims.ts';
import { definitionKey, type TableDefinition } from '../spaces/table-definition.ts';
import { checkMark, needsMark } from './index-mark.ts';
import { expiryOf, own, partsOfValue, rowKey, setsExpiry, spaceOfTable } from './rows.ts';

export interface TableSpace<Value, Input = Value> extends Space<Value, Input, string> {
  /** The key of the item with these key attributes. A number may also be a bigint or a `{ $decimal }`. */
  keyOf(attributes: Readonly<Record<string, unknown>>): TypedKey<Value, Input>;
}

const typeNames = { S: 'a string that is not empty', N: 'a number of at most 38 digits', B: 'at least one byte' };

/** By attempt: the tables for which `refuseOtherKeys` has run. */
const checkedTables = new WeakMap<object, Set<string>>();

/** Nodes see only that a commit has read the table's definition, and would take that for all of its rows. */
function refuseOtherKeys(tx: Transaction, name: string): void {
  const checked = checkedTables.get(tx.attempt()) ?? new Set<string>();
  if (checked.has(name)) return;
  checkedTables.set(tx.attempt(), checked.add(name));
  for (const { changedAs } of tx.footprint.entries)
    if (changedAs !== undefined && spaceNameOf(changedAs) === name && !isOfTable(spaceOf(changedAs)))
      throw tableError(name);
}

/**
 * The space of a table that was created through `dtp gateway`. Its writes maintain the table's indexes and time to live, including
 * those added later. Pass a space instead of a name to keep its schema and indexes too.
 */
export async function tableSpace<Value = Record<string, unknown>, Input = Value>(
  db: Pick<Handle, 'get'>,
  table: string | ({ readonly all: () => Parts } & ((...parts: never[]) => TypedKey<Value, Input>)),
): Promise<TableSpace<Value, Input>> {
  const application = typeof table === 'function' ? spaceOf(table.all?.()) : undefined;
  const name = application?.name ?? table;
  if (typeof name !== 'string') throw invalid('table', 'the name of a table, or a space', table);
  const existing = (found: TableDefinition | undefined): TableDefinition => {
    if (found !== undefined && found.status !== 'DELETING') return found;
    const message = `The table ${inspect(name)} does not exist. Create it through dtp gateway.`;
    throw new DtpError('invalid-argument', message, { argument: 'table', value: name });
  };
  const first = existing(await db.get(definitionKey(name)));
  let latest = { definition: first, space: spaceOfTable(first, application) };

  const beforeWrite = async (transaction: unknown, key: Key): Promise<SpaceDefinition> => {
    const tx = transaction as Transaction;
    const definition = existing(await tx.get(definitionKey(name)));
    if (definition.id !== latest.definition.id || definition.revision !== latest.definition.revision)
      latest = { definition, space: spaceOfTable(definition, application) };
    const { space } = latest;
    const { router } = tx.attempt();
    const { level } = router;
    if (level >= levelOfDefaultVersions && needsMark(definition, level)) refuseOtherKeys(tx, name);
    await checkMark(router, definition);
    const value = setsExpiry(definition) ? await tx.pendingValue(key) : null;
    // An operation carries the old expiry along, although it changes the attribute `$value`. Writing the new expiry refuses it.
    const isOperand =
      definition.timeToLive?.attribute === '$value' &&
      tx.pendingChanges().some((change) => change.kind === 'operation' && encodeKey(change.key) === encodeKey(key));
    if (value === null || (!isOperand && hasChosenExpiry(tx, key, value))) return space;
    const current = inSpace(space, [...(key as Parts)]);
    const expireAt = expiryOf(definition, current, decodeOf(key, value), router.environment.clock.wallMs());
    if (expireAt !== undefined) tx.writeValue(current, expiring(key, value, { expireAt }));
    return space;
  };

  const space: SpaceDefinition = {
    ...latest.space,
    beforeWrite,
    current: async (options) => spaceOfTable(existing(await db.get(definitionKey(name), options)), application),
  };
  const keyOf = (attributes: Readonly<Record<string, unknown>>): Parts => {
    const groups = latest.definition.key.map((attribute) => {
      const value = own(attributes ?? {}, attribute.name);
      const parts = partsOfValue(attribute.type, value);
      if (parts === undefined) throw invalid(attribute.name, typeNames[attribute.type], value);
      return parts;
    });
    return inSpace(space, rowKey(name, groups));
  };
  return Object.assign(spaceFrom(registered(space)) as object, { keyOf }) as TableSpace<Value, Input>;
}
