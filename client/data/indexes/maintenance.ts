/** Updates the indexes of the rows that a transaction changes, just before its commit. */
import { isDeepStrictEqual } from 'node:util';
import { claimsOf } from '../spaces/claims.ts';
import { globalEntryOf } from '../../formats/tenant-keys.ts';
import { otherFormOf, type IndexEntry, type TenantFamily, type Index } from '../../keys/indexes.ts';
import { decodeParts } from '../../keys/key-parts.ts';
import { encodeKey, type EncodedKey, type Key } from '../../keys/keys.ts';
import { spaceOf, type SpaceDefinition } from '../../keys/space.ts';
import { inspect } from '../../inspect.ts';
import { present } from '../../ranges/instant.ts';
import { warnOfFunction, noteUse } from './warnings.ts';
import { routerOf } from '../../router-of.ts';
import type { Transaction } from '../../transaction/transaction.ts';
import { DtpError } from '../../wire/errors.ts';
import type { Handle } from '../handle.ts';
import { releaseGlobal, takeGlobal, takenElsewhere } from './global-entries.ts';
import { keepFields, prepareRow } from '../schemas/row-writes.ts';
import { warnOfErasedFields } from '../schemas/write-warnings.ts';
import { requireEntries, requireSamples } from './entry-check.ts';
import { entriesOf, entryValue, knownEntriesOf, type Entries } from './entries.ts';
import { Inserts } from './inserts.ts';
import { UnchangedEntries } from './unchanged-entries.ts';
import { Claims, holderOf, requireFree } from './unique.ts';
import { indexStateOf } from './handle-state.ts';
import { contentOfSpace, readTrust } from './trust.ts';
import { rowsOfSpace } from '../spaces/scan.ts';

type ChangedRows = Map<EncodedKey, Key>;

interface Plan {
  readonly row: EncodedKey;
  readonly entries: Entries;
  readonly renewed: ReadonlySet<EncodedKey>;
  readonly value: Uint8Array;
}

/** By attempt: the changed rows whose entries are not written yet. */
const changedRows = new WeakMap<object, ChangedRows>();

export function isIndexed(key: Key): boolean {
  const space = spaceOf(key);
  return space !== undefined && (space.indexes.length > 0 || space.beforeWrite !== undefined);
}

/** Call it for every change of an indexed key, and for any other that needs `prepareRow`. */
export function completeBeforeCommit(db: Handle<unknown>, tx: Transaction, key: Key): void {
  const attempt = tx.attempt();
  let rows = changedRows.get(attempt);
  if (rows === undefined) {
    const changed: ChangedRows = new Map();
    attempt.beforeCommit('rows', (closing) => {
      changedRows.delete(attempt);
      return writeEntries(db, closing, changed);
    });
    changedRows.set(attempt, (rows = changed));
  }
  rows.set(encodeKey(key), key);
}

/** Includes all indexed rows that the attempt has changed so far, or waits to change. */
export function rowsChangedBy(tx: Transaction): ReadonlyMap<EncodedKey, Key> {
  const rows = changedRows.get(tx.attempt()) ?? new Map<EncodedKey, Key>();
  const queued = tx.queuedKeys.filter(isIndexed).map((key) => [encodeKey(key), key] as const);
  return queued.length === 0 ? rows : new Map([...rows, ...queued]);
}

/** The coordinator checks the holder of a global entry. */
const needsHolder = ([, { index, isGlobal }]: [EncodedKey, IndexEntry]): boolean => index.isUnique && isGlobal !== true;

async function writeEntries(db: Handle<unknown>, tx: Transaction, rows: ChangedRows): Promise<void> {
  const claims = new Claims();
  const inserts = new Inserts(routerOf(db), tx);
  const unchanged = new UnchangedEntries(routerOf(db), tx, inserts.mayPresume);
  const plans = await Promise.all(
    [...rows].map(async function planOf([row, key]): Promise<Plan | undefined> {
      const given = spaceOf(key) as SpaceDefinition;
      const space = given.beforeWrite === undefined ? given : await given.beforeWrite(tx, key);
      const admission = await prepareRow(db, tx, space, key);
      const indexes = admission?.indexes ?? space.indexes;
      if (indexes.length === 0) return undefined;
      const value = await tx.pendingValue(key);
      // A deletion hides no row, and it is the way to remove a duplicate before a repair.
      if (admission !== undefined && admission.sampled.length > 0 && value !== null)
        await requireSamples(routerOf(db), space, admission, space.tenant && (key[0] as TenantFamily));
      const oversized: DtpError[] = [];
      const entries = entriesOf(space, row, value, indexes, oversized);
      for (const index of indexes) warnOfFunction(routerOf(db), index);
      const unique = [...entries].filter(needsHolder);
      for (const entry of unique) claims.add(row, entry);
      // An error must not rest on a presumption, and that for an oversized value depends on the old row.
      const mayBeNew = value !== null && oversized.length === 0 && !tx.hasRead(key);
      const isNew = mayBeNew && inserts.presumesNew(space, key);
      const mayBeTaken = mayBeNew ? unique.filter(([, entry]) => !inserts.presumesNew(space, entry.key)) : [];
      const [before] = await Promise.all([
        isNew ? { version: 0, value: null } : tx.committedValue(key),
        admission === undefined && markIfEmpty(db, space),
        ...mayBeTaken.map((entry) => requireFree(tx, space, row, entry)),
      ]);
      if (before.value !== null && claimsOf(tx.footprint).isBlindWrite(key)) {
        const change = tx.changeOf(key);
        await keepFields(routerOf(db), tx, key, admission);
        // A loose schema shows the kept fields to the index functions.
        if (tx.changeOf(key) !== change) return planOf([row, key]);
      }
      const oversizedBefore: DtpError[] = [];
      const former = knownEntriesOf(space, row, before.value, indexes, oversizedBefore);
      const obsolete = [...former].filter(([encoded]) => !entries.has(encoded));
      if (unchanged.mayStay(space, admission, before, value))
        for (const [encoded, { index }] of former) if (!index.isOfTable) entries.delete(encoded);
      const unchecked = mayBeNew ? [] : unique.filter(([encoded]) => entries.has(encoded));
      const renewed = new Set(
        unchecked.map(([encoded]) => encoded).filter((each) => former.has(each) && unchanged.mayRenew),
      );
      await Promise.all([
        ...unchecked.filter(([encoded]) => !renewed.has(encoded)).map((entry) => requireFree(tx, space, row, entry)),
        // The holders are needed below, and share this round trip.
        ...obsolete.filter(needsHolder).map(([, entry]) => tx.committedValue(entry.key)),
      ]);
      if (before.value !== null && value !== null) warnOfErasedFields(routerOf(db), key, value, before.value);
      if (admission?.checksEntries === true)
        await requireEntries(routerOf(db), tx, space, admission, row, before.value);
      // A row may keep a value that the build of the index has left out, but no row may get a new one.
      for (const error of oversized)
        if (!oversizedBefore.some(({ details }) => isDeepStrictEqual(details, error.details))) throw error;
      await Promise.all(
        obsolete.map(async ([encoded, entry]) => {
          if (entry.isGlobal === true) return;
          if (!entry.index.isUnique || (await holderOf(tx, entry)) === row) {
            // Only with the local entry: a release renews the copy of another row, which a migration of 0.6.0 would then keep.
            if (entry.index.isGlobal) releaseGlobal(tx, globalEntryOf(encoded), entryValue(row, null));
            return tx.delete(entry.key);
          }
          // The row may have been written before the index became unique.
          const other = otherFormOf(encoded, row);
          if (other !== undefined) tx.delete(decodeParts(other));
        }),
      );
      return { row, entries, renewed, value: entryValue(row, value) };
    }),
  );
  // After all deletions, because one row may take the unique value that another gives up.
  for (const plan of plans)
    plan?.entries.forEach((entry, encoded) => {
      if (entry.isGlobal === true) takeGlobal(tx, encoded, plan.value, () => takenElsewhere(entry, plan.row));
      else if (plan.renewed.has(encoded)) tx.footprint.renew(entry.key, plan.value);
      else tx.writeValue(entry.key, plan.value);
    });
}

/** Before the first unversioned write. The indexes of an empty space are complete, so a new application needs no `reindex`. */
function markIfEmpty(db: Handle<unknown>, space: SpaceDefinition): Promise<void> {
  const router = routerOf(db);
  const checked = indexStateOf(router).firstWrites;
  const mark = async (): Promise<void> => {
    const indexes = space.indexes.filter((index) => !index.isOfTable);
    const built = await Promise.all(indexes.map((index) => readTrust(router, { space, index }, present, {})));
    const missing = indexes.filter((_, i) => built[i] === null);
    if (missing.length === 0) return;
    const content = await contentOfSpace(router, rowsOfSpace(space), present, {});
    if (content !== 'empty') return;
    const markOne = async (tx: Transaction, { stateKey, isUnique }: Index): Promise<void> => {
      // Any other state belongs to a version.
      if (typeof (await tx.get(stateKey)) !== 'object') tx.set(stateKey, isUnique);
    };
    await (db as Handle).transaction((tx) => Promise.all(missing.map((index) => markOne(tx, index))));
  };
  let check = checked.get(space);
  if (check === undefined) {
    for (const index of space.indexes) noteUse(router, index);
    check = mark().catch((error: unknown) => {
      checked.delete(space);
      // The caller's own transaction was not sent, so its outcome is not in doubt.
      if (!(error instanceof DtpError) || error.definite) throw error;
      const message = `The indexes of space ${inspect(space.name)} could not be marked as built in time.`;
      throw new DtpError('unavailable', message, { space: space.name }, { cause: error });
    });
    checked.set(space, check);
  }
  return check;
}
