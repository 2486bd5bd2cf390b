/** Reads and changes the states of all indexes of a space. */
import type { SpaceRecord } from '../../formats/space-record.ts';
import { featureFamily } from '../../keys/feature-keys.ts';
import { isClosedState, isConfirmed, type ClosedState } from '../indexes/states.ts';
import { stateKeyOf } from '../../keys/indexes.ts';
import { decodeParts } from '../../keys/key-parts.ts';
import { schemaVersionFor, type SpaceDefinition } from '../../keys/space.ts';
import type { OperationOptions } from '../../options.ts';
import { firstKeyIn } from '../../ranges/point-read.ts';
import type { Row } from '../../ranges/rows.ts';
import { entriesOfIndex } from '../spaces/scan.ts';
import { select, type Selector } from '../../ranges/selector.ts';
import { routerOf } from '../../router-of.ts';
import type { Transaction } from '../../transaction/transaction.ts';
import type { Handle } from '../handle.ts';

/** By the name of the index. */
export type States = ReadonlyMap<string, unknown>;

const statesOf = (rows: readonly Row[]): States => new Map(rows.map(({ key, value }) => [String(key[1]), value]));

export async function readStates(db: Handle<unknown>, space: string, calls: OperationOptions): Promise<States> {
  return statesOf(await db.list([featureFamily('index', space)], calls).toArray());
}

export async function statesIn(tx: Transaction, space: string): Promise<States> {
  return statesOf(await tx.list([featureFamily('index', space)]).toArray());
}

/** Makes lookups in these indexes reject. Returns whether readers may still trust one of them. */
export function closeIndexes(
  tx: Transaction,
  space: string,
  states: States,
  { names, version }: { readonly names: Iterable<string>; readonly version: number },
): boolean {
  let wasOpen = false;
  for (const name of names) {
    const state = states.get(name);
    wasOpen ||= state !== undefined && !isClosedState(state);
    const isNew = isClosedState(state) ? state.isNew : state === undefined;
    tx.set(stateKeyOf(space, name), { closedBy: version, ...(isNew && { isNew }) } satisfies ClosedState);
  }
  return wasOpen;
}

/** Selects the entries of all indexes of a space. Their names are strings, which come before numbers. */
const allEntriesOf = (space: string): Selector => ({
  start: [featureFamily('index', space, '')],
  end: [featureFamily('index', space, 0)],
});

export const hasIndex = ({ indexes }: SpaceDefinition, name: string): boolean =>
  indexes.some((index) => index.name === name);

/** The names of the indexes that have a state or entries, but that the definition lacks. */
export async function removedIndexes(
  db: Handle<unknown>,
  space: SpaceDefinition,
  calls: OperationOptions,
): Promise<string[]> {
  const router = routerOf(db);
  const { partitions } = router.view;
  const names = new Set((await readStates(db, space.name, calls)).keys());
  const { from, to } = select(allEntriesOf(space.name), partitions).range;
  for (let entry = await firstKeyIn(router, { from, to }, calls); entry !== undefined;) {
    const name = (decodeParts(entry)[0] as readonly unknown[])[3] as string;
    names.add(name);
    entry = await firstKeyIn(
      router,
      { from: select(entriesOfIndex(space.name, name), partitions).range.to, to },
      calls,
    );
  }
  // The gateway drops the indexes of a table itself.
  return [...names].filter((name) => !hasIndex(space, name) && space.deletedIndexes?.includes(name) !== true).sort();
}

/** Whether the definition's version is in force, with all of its rows and indexes. */
export async function isMigrated(
  db: Handle,
  space: SpaceDefinition,
  record: SpaceRecord,
  calls: OperationOptions,
): Promise<boolean> {
  if (record.version !== schemaVersionFor(space).version || record.migration !== null) return false;
  const indexes = space.indexes.filter((index) => !index.isOfTable);
  const states = await Promise.all(indexes.map((index) => db.get(index.stateKey, calls)));
  return indexes.every((index, i) => isConfirmed(states[i], { space, index }));
}
