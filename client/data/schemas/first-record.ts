/**
 * The first write puts a version into force, so that an application needs no `db.migrate`: any version if the space is empty, and from
 * feature level 7 on, version 1 over existing rows. It scans no rows. Built indexes go on answering, but may have stale entries.
 *
 * A plain write may commit between the check for emptiness and the record. So the record begins as an unfinished migration, and the
 * space is checked again once nodes refuse such writes. Every versioned writer completes these steps before it writes.
 */
import { isDeepStrictEqual } from 'node:util';
import { pause } from '../../connection/retry.ts';
import {
  claimFor,
  indexesAbsentParts,
  isGuardedTable,
  levelOfDefaultVersions,
  uncheckedRows,
  type SpaceRecord,
} from '../../formats/space-record.ts';
import { inspect } from '../../inspect.ts';
import { hasTableIndexes, isOfTable, schemaVersionFor, type SpaceDefinition } from '../../keys/space.ts';
import type { OperationOptions } from '../../options.ts';
import { present } from '../../ranges/instant.ts';
import { routerOf } from '../../router-of.ts';
import type { Transaction } from '../../transaction/transaction.ts';
import { DtpError } from '../../wire/errors.ts';
import type { Handle } from '../handle.ts';
import {
  absent,
  builtWithoutVersion,
  closed,
  describe,
  firstState,
  isBuiltWithoutVersion,
  peekStates,
  setState,
  stateIn,
  wasBuilt,
  type IndexState,
} from '../indexes/states.ts';
import { readTrust, trustWaitMs } from '../indexes/trust.ts';
import { tableError, underClaim } from '../spaces/claims.ts';
import { changeRecord, readRecord, recordFor } from '../spaces/records.ts';
import { contentOfSpace, entriesOfIndexes, rowsOfSpace } from '../spaces/scan.ts';
import { definitionKey, type TableDefinition } from '../spaces/table-definition.ts';
import { finished, indexesOfRecord, inForce, ownIndexesOf, recorded } from './compatibility.ts';
import { publishStates, reserveNames } from './tenant-records.ts';

const firstWrite = { phase: 'first write', rows: 0 };
const waiting = { phase: 'waiting for db.migrate', rows: 0 };

const isBeingRecorded = ({ migration }: SpaceRecord): boolean => migration?.phase === firstWrite.phase;

export const isRecorded = (record: SpaceRecord): boolean => record.version > 0 && !isBeingRecorded(record);

/** Resolves to the record that is in force afterwards. It has no version if this definition or this user cannot put one into force. */
export async function recordFirstVersion(
  db: Handle<unknown>,
  space: SpaceDefinition,
  record: SpaceRecord,
): Promise<SpaceRecord> {
  const router = routerOf(db);
  const { name } = space;
  const isImplicit = space.versioning?.isImplicit === true && space.tenant === undefined;
  const takesRows = (version: number): boolean => version === 1 && router.level >= levelOfDefaultVersions;
  const isEmpty = async (): Promise<boolean> => {
    // Nodes refuse the rows of tenants until their space has a version in force, so no row is without its entries.
    if (space.tenant !== undefined) return true;
    // The families come first, so that a user with rights only on the plain keys waits for no replica group.
    const content = await contentOfSpace(router, rowsOfSpace(space).toReversed(), present, {});
    if (content === 'forbidden') throw new DtpError('not-allowed', 'The user may not read the whole space.');
    return content === 'empty';
  };
  const mayBegin = async (): Promise<boolean> => {
    const hasRows = !(await isEmpty());
    if (hasRows && !takesRows(schemaVersionFor(space).version)) return false;
    const dropped = await droppedIndexes(db, space, hasRows);
    // With a stated version, only db.migrate drops an index.
    if (dropped.length > 0 && !isImplicit) return false;
    await changeStates(db, space, record, dropped, closingAt(1));
    return true;
  };
  if (record.version === 0 && isImplicit && !takesRows(1)) return record;
  if (record.version === 0) await reserveNames(router, space);
  try {
    // The rows may be those of another first writer.
    if (record.version === 0 && !(await mayBegin())) return await readRecord(router, name);
    const begun = await changeRecord(router, name, (now) => {
      if (now.version > 0) return undefined;
      // Nodes would refuse this write, and its version would lock out the gateways that lack the definition.
      if (isGuardedTable(now) && !isOfTable(space)) throw tableError(name);
      return inForce(space, now, firstWrite, router.level);
    });
    if (!isBeingRecorded(begun)) return begun;
    const hasRows = !(await isEmpty());
    const current = hasRows ? await readRecord(router, name) : begun;
    if (!isBeingRecorded(current)) return current;
    await markIndexes(db, space, current, !hasRows);
    if (current.indexes.length > 0) await publishStates(db, space);
    const migration = takesRows(current.version) ? uncheckedRows : waiting;
    const end = (now: SpaceRecord): SpaceRecord => (hasRows ? { ...now, migration } : finished(now));
    return await changeRecord(router, name, (now) => (isBeingRecorded(now) ? end(now) : undefined));
  } catch (error) {
    if (!(error instanceof DtpError) || error.details['reason'] === 'table') throw error;
    // `space-outdated` means that another process has changed the version meanwhile.
    if (error.code !== 'not-allowed' && error.code !== 'space-outdated') throw error;
    if (error.code === 'not-allowed' && space.tenant !== undefined) {
      const message = `Space ${inspect(name)} has no version in force yet, and this user may not put one into force. ${error.message}`;
      throw new DtpError(error.code, message, {
        space: name,
        advice: 'Run db.migrate(space) as a user with rights on all tenants.',
      });
    }
    return error.code === 'not-allowed' ? recordFor(router, space) : readRecord(router, name);
  }
}

/** The built indexes that the definition does not maintain. @throws (rejects with) DtpError `space-outdated` if one is a table's. */
async function droppedIndexes(db: Handle<unknown>, space: SpaceDefinition, hasRows: boolean): Promise<string[]> {
  const dropped = [...(await peekStates(routerOf(db), space.name))].flatMap(([name, state]) => {
    if (!isBuiltWithoutVersion(state) || space.deletedIndexes?.includes(name) === true) return [];
    const index = space.indexes.find((each) => each.name === name);
    return index === undefined || (hasRows && index.isUnique !== state.description.unique) ? name : [];
  });
  const table = dropped.length > 0 ? await db.get<TableDefinition | undefined>(definitionKey(space.name)) : undefined;
  if (table?.indexes.some(({ name }) => dropped.includes(name)) === true) throw tableError(space.name);
  return dropped;
}

type StateChange = (state: IndexState, name: string) => IndexState | undefined;

const closingAt =
  (version: number): StateChange =>
  (state) =>
    isBuiltWithoutVersion(state) ? closed(state, version) : undefined;

async function changeStates(
  db: Handle<unknown>,
  { name: space }: SpaceDefinition,
  record: SpaceRecord,
  names: readonly string[],
  change: StateChange,
  timeoutMs?: number,
): Promise<void> {
  if (names.length === 0) return;
  const changeOne = async (tx: Transaction, name: string): Promise<void> => {
    const state = change(await stateIn(tx, space, name), name);
    if (state !== undefined) setState(tx, space, name, state);
  };
  const changeAll = (tx: Transaction): Promise<unknown> => Promise.all(names.map((name) => changeOne(tx, name)));
  const options = { timeoutMs, maxAttempts: Number.MAX_SAFE_INTEGER };
  await underClaim(db, { name: space, claim: claimFor(record) }, changeAll, options);
}

/** The indexes of an empty space are complete. A writer without a version may have marked others just before the record. */
async function markIndexes(
  db: Handle<unknown>,
  space: SpaceDefinition,
  record: SpaceRecord,
  isEmpty: boolean,
): Promise<void> {
  const router = routerOf(db);
  const { version } = record;
  const indexes = indexesOfRecord(record);
  // Only version 1 is known to give the rows the entries that they got without a version.
  const isKept = (state: IndexState, name: string): boolean =>
    version === 1 && isBuiltWithoutVersion(state) && state.description.unique === indexes.get(name)?.description.unique;
  const mayBeOfTable = (name: string): boolean =>
    hasTableIndexes(space)
      ? space.indexes.some((index) => index.isOfTable && index.name === name)
      : record.hasTableIndexes === true && !indexes.has(name);
  const others = [...(await peekStates(router, space.name))].filter(([name, state]) =>
    isBuiltWithoutVersion(state) ? !isKept(state, name) && !mayBeOfTable(name) : wasBuilt(state),
  );
  const open = others.filter(([, state]) => state.kind === 'built').map(([name]) => name);
  await changeStates(db, space, record, open, closingAt(version));
  if (others.length > 0) await pause(router.environment, trustWaitMs);
  // Rows that were deleted without the definition have left their entries behind.
  const entries = space.tenant === undefined && isEmpty ? entriesOfIndexes(space, [...indexes.keys()]) : [];
  const isClean = (await contentOfSpace(router, entries, present, {})) === 'empty';
  const names = new Set([...others.map(([name]) => name), ...indexes.keys()]);
  await changeStates(db, space, record, [...names], (state, name) => {
    // Since this writer has read the record, another may have finished, and a migration may have closed the index.
    const isDone =
      state.kind === 'closed'
        ? state.closedBy > version
        : state.kind === 'built' && state.isVersioned && state.version === version;
    if (isDone) return undefined;
    const description = indexes.get(name)?.description;
    if (description === undefined || !(isEmpty || isKept(state, name)))
      return state.kind === 'absent' ? undefined : absent;
    const first = firstState(description, version);
    return isEmpty ? { ...first, isClean, hasAbsentParts: indexesAbsentParts(record) } : first;
  });
}

/** While no version is in force, the first write to an empty space marks its indexes as built in the form that 0.7.0 shares. */
export async function markIfEmpty(db: Handle<unknown>, space: SpaceDefinition, record: SpaceRecord): Promise<void> {
  const router = routerOf(db);
  const indexes = ownIndexesOf(space);
  const trusts = await Promise.all(indexes.map((index) => readTrust(router, { space, index }, present, {})));
  const missing = new Map(indexes.filter((_, i) => trusts[i] === null).map((index) => [index.name, index.isUnique]));
  if (missing.size === 0 || (await contentOfSpace(router, rowsOfSpace(space), present, {})) !== 'empty') return;
  await changeStates(db, space, record, [...missing.keys()], (state, name) =>
    state.kind === 'closed' || (state.kind === 'built' && state.isVersioned)
      ? undefined
      : builtWithoutVersion(missing.get(name) as boolean),
  );
}

export const lacksTraits = ({ indexes, migration }: SpaceRecord): boolean =>
  migration === null && indexes.some(({ isTransformed }) => isTransformed === undefined);

/** Adds the defaults and transformations, which 0.7.0 does not store, from a definition of the version in force. */
export async function addTraits(
  db: Handle<unknown>,
  space: SpaceDefinition,
  record: SpaceRecord,
  timeoutMs?: number,
): Promise<void> {
  const { version } = record;
  const indexes = new Map(ownIndexesOf(space).map((index) => [index.name, index]));
  const described: StateChange = (state, name) => {
    const index = indexes.get(name);
    const lacks = state.kind === 'built' && state.version === version && state.description.isTransformed === undefined;
    return lacks && index !== undefined ? { ...state, description: describe(index) } : undefined;
  };
  await changeStates(db, space, record, [...indexes.keys()], described, timeoutMs);
  await publishStates(db, space, { timeoutMs });
  await recordTraits(db, space, { timeoutMs });
}

/** Describes the indexes in the record as this definition of the version in force has them. */
export async function recordTraits(
  db: Handle<unknown>,
  space: SpaceDefinition,
  calls: OperationOptions,
): Promise<void> {
  const indexes = ownIndexesOf(space).map(recorded);
  const described = (now: SpaceRecord): SpaceRecord | undefined =>
    now.version === schemaVersionFor(space).version && !isDeepStrictEqual(now.indexes, indexes)
      ? { ...now, indexes }
      : undefined;
  await changeRecord(routerOf(db), space.name, described, calls);
}
