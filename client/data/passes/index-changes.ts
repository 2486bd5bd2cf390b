/** Finds the indexes that a migration must build or drop, and changes their states. */
import type { SpaceRecord } from '../../formats/space-record.ts';
import { featureFamily } from '../../keys/feature-keys.ts';
import {
  absent,
  builtState,
  closed,
  isConfirmed,
  readStates,
  setState,
  statesIn,
  type States,
} from '../indexes/states.ts';
import { decodeParts } from '../../keys/key-parts.ts';
import { schemaVersionFor, type SpaceDefinition } from '../../keys/space.ts';
import type { OperationOptions } from '../../options.ts';
import { firstKeyIn } from '../../ranges/point-read.ts';
import { entriesOfIndex } from '../spaces/scan.ts';
import { select, type Selector } from '../../ranges/selector.ts';
import { routerOf } from '../../router-of.ts';
import type { Transaction } from '../../transaction/transaction.ts';
import type { Handle } from '../handle.ts';
import { ownIndexesOf } from '../schemas/compatibility.ts';

/** Makes lookups in these indexes reject. Returns whether readers may still trust one of them. */
export function closeIndexes(
  tx: Transaction,
  space: string,
  states: States,
  { names, version }: { readonly names: Iterable<string>; readonly version: number },
): boolean {
  let wasOpen = false;
  for (const name of names) {
    const state = states.get(name) ?? absent;
    wasOpen ||= state.kind !== 'absent' && state.kind !== 'closed';
    setState(tx, space, name, closed(state, version));
  }
  return wasOpen;
}

/** For indexes that a pass has made exact. `before` has their states at its start: a later write of one means new stale entries. */
export async function markExact(tx: Transaction, space: SpaceDefinition, before: States): Promise<void> {
  const states = await statesIn(tx, space.name);
  for (const index of ownIndexesOf(space)) {
    const state = states.get(index.name);
    const built = builtState({ space, index }, state ?? absent);
    const isClean = built.isClean || state?.storedAt === before.get(index.name)?.storedAt;
    setState(tx, space.name, index.name, { ...built, isClean });
  }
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
  const indexes = ownIndexesOf(space);
  const states = indexes.length === 0 ? undefined : await readStates(db, space.name, calls);
  return indexes.every((index) => isConfirmed(states?.get(index.name) ?? absent, { space, index }));
}
