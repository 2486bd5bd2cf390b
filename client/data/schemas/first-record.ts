/**
 * The first write to an empty space puts its version into force, so that a new application needs no `db.migrate`.
 *
 * A plain write may commit between the check for emptiness and the record. So the record begins as an unfinished migration, and the
 * space is checked again once nodes refuse such writes. Every versioned writer completes these steps before it writes.
 */
import { pause } from '../../connection/retry.ts';
import { claimsOf } from '../spaces/claims.ts';
import type { SpaceRecord } from '../../formats/space-record.ts';
import { inspect } from '../../inspect.ts';
import { droppingState, isBuiltState, isClosedState, type BuiltState, type ClosedState } from '../indexes/states.ts';
import { stateKeyOf } from '../../keys/indexes.ts';
import type { SpaceDefinition } from '../../keys/space.ts';
import { contentOfSpace, trustWaitMs } from '../indexes/trust.ts';
import { present } from '../../ranges/instant.ts';
import { entriesOfIndexes, rowsOfSpace } from '../spaces/scan.ts';
import { routerOf } from '../../router-of.ts';
import { finished, inForce } from './compatibility.ts';
import { changeRecord, readRecord } from '../spaces/records.ts';
import type { Transaction } from '../../transaction/transaction.ts';
import { DtpError } from '../../wire/errors.ts';
import type { Handle } from '../handle.ts';
import { publishStates, reserveNames } from './tenant-records.ts';
import { builtIndexes, readStates, wasBuilt } from '../indexes/built-indexes.ts';

const firstWrite = { phase: 'first write', rows: 0 };
const waiting = { phase: 'waiting for db.migrate', rows: 0 };

const isBeingRecorded = ({ migration }: SpaceRecord): boolean => migration?.phase === firstWrite.phase;

export const isRecorded = (record: SpaceRecord): boolean => record.version > 0 && !isBeingRecorded(record);

/** Resolves to the record that is in force afterwards. */
export async function recordIfEmpty(
  db: Handle<unknown>,
  space: SpaceDefinition,
  record: SpaceRecord,
): Promise<SpaceRecord> {
  const router = routerOf(db);
  const { name } = space;
  const isEmpty = async (): Promise<boolean> => {
    // Nodes refuse the rows of tenants until their space has a version in force, so no row is without its entries.
    if (space.tenant !== undefined) return true;
    const content = await contentOfSpace(router, rowsOfSpace(space), present, {});
    if (content === 'forbidden') throw new DtpError('not-allowed', 'The user may not read the whole space.');
    return content === 'empty';
  };
  const lacksBuiltIndex = async (): Promise<boolean> =>
    (await builtIndexes(router, name)).some((built) => !space.indexes.some((index) => index.name === built.name));
  if (record.version === 0) await reserveNames(router, space);
  try {
    // The rows may be those of another first writer. Only db.migrate drops an index.
    if (record.version === 0 && (!(await isEmpty()) || (await lacksBuiltIndex())))
      return await readRecord(router, name);
    const begun = await changeRecord(router, name, (now) =>
      now.version === 0 ? inForce(space, now, firstWrite) : undefined,
    );
    if (!isBeingRecorded(begun)) return begun;
    const hasRows = !(await isEmpty());
    const current = hasRows ? await readRecord(router, name) : begun;
    if (!isBeingRecorded(current)) return current;
    await markIndexes(db, space, current, !hasRows);
    if (current.indexes.length > 0) await publishStates(db, space);
    const end = (now: SpaceRecord): SpaceRecord => (hasRows ? { ...now, migration: waiting } : finished(now));
    return await changeRecord(router, name, (now) => (isBeingRecorded(now) ? end(now) : undefined));
  } catch (error) {
    // `space-outdated` means that db.migrate has raised the version meanwhile.
    if (!(error instanceof DtpError) || (error.code !== 'not-allowed' && error.code !== 'space-outdated')) throw error;
    if (error.code === 'not-allowed' && space.tenant !== undefined) {
      const message = `Space ${inspect(name)} has no version in force yet, and this user may not put one into force. ${error.message}`;
      throw new DtpError(error.code, message, {
        space: name,
        advice: 'Run db.migrate(space) as a user with rights on all tenants.',
      });
    }
    return readRecord(router, name);
  }
}

/** The indexes of an empty space are complete. A writer without a version may have marked others just before the record. */
async function markIndexes(
  db: Handle<unknown>,
  space: SpaceDefinition,
  record: SpaceRecord,
  isEmpty: boolean,
): Promise<void> {
  const { version, indexes } = record;
  const states = await readStates(routerOf(db), space.name);
  const others = states
    .filter(({ value }) => typeof value === 'boolean' || value === droppingState)
    .map(({ key }) => String(key[1]))
    .filter((name) => !space.indexes.some((index) => index.isOfTable && index.name === name));
  const changeStates = (names: readonly string[], change: (tx: Transaction, name: string) => Promise<void>) =>
    (db as Handle).transaction(
      async (tx) => {
        claimsOf(tx.footprint).addExplicit(space.name, version);
        await Promise.all(names.map((name) => change(tx, name)));
      },
      { maxAttempts: Number.MAX_SAFE_INTEGER },
    );
  const close = async (tx: Transaction, name: string): Promise<void> => {
    const key = stateKeyOf(space.name, name);
    if (typeof (await tx.get(key)) === 'boolean') tx.set(key, { closedBy: version } satisfies ClosedState);
  };
  // A later version may give the rows other entries, while readers without a version still trust the indexes.
  const closes = version > 1 && others.length > 0;
  if (closes) await changeStates(others, close);
  if (closes || states.some(({ value }) => wasBuilt(value))) await pause(routerOf(db).environment, trustWaitMs);
  const built = new Map<string, BuiltState>();
  const indexNames = indexes.map(({ name }) => name);
  // Rows that were deleted without the definition have left their entries behind.
  const entries = space.tenant === undefined && isEmpty ? entriesOfIndexes(space, indexNames) : [];
  const isClean = (await contentOfSpace(routerOf(db), entries, present, {})) === 'empty';
  for (const { name, ...index } of isEmpty ? indexes : [])
    built.set(name, { ...index, since: version, version, ...(isClean && { isClean }) });
  const names = new Set([...others, ...built.keys()]);
  if (names.size === 0) return;
  const mark = async (tx: Transaction, name: string): Promise<void> => {
    const key = stateKeyOf(space.name, name);
    const state = await tx.get(key);
    // Since this writer has read the record, another may have finished, and a migration may have closed the index.
    if (isBuiltState(state) ? state.version === version : isClosedState(state) && state.closedBy > version) return;
    if (built.has(name)) tx.set(key, built.get(name));
    else tx.delete(key);
  };
  await changeStates([...names], mark);
}
