/**
 * Completes a transaction's writes through the definition of a space: names its schema version, keeps the fields that the program does
 * not know, and has the index entries updated.
 */
import type { Router } from '../../connection/routing.ts';
import { claimFor } from '../../formats/space-record.ts';
import { inspect } from '../../inspect.ts';
import type { TenantFamily } from '../../keys/indexes.ts';
import { decodeKey, encodeKey, type EncodedKey, type Key } from '../../keys/keys.ts';
import { schemaVersionFor, spaceOf, type SpaceDefinition } from '../../keys/space.ts';
import { present } from '../../ranges/instant.ts';
import { routerOf } from '../../router-of.ts';
import type { Entry } from '../../transaction/footprint.ts';
import type { Transaction } from '../../transaction/transaction.ts';
import { DtpError } from '../../wire/errors.ts';
import { messageOf } from '../../wire/message-of.ts';
import { schemaVersionOf } from '../../wire/values/schema-version.ts';
import type { Handle } from '../handle.ts';
import { entriesOf, knownEntriesOf, storedEntriesOf } from '../indexes/entries.ts';
import { changedRows, EntryChanges, isIndexed, type ChangedRow, type RowChange } from '../indexes/maintenance.ts';
import { readTrust } from '../indexes/trust.ts';
import { claimsOf } from '../spaces/claims.ts';
import { recordIfAny, recordFor } from '../spaces/records.ts';
import { admit, admitAgain, isExact, knownAdmission, writerOf, type Admission } from './admission.ts';
import { outdated } from './compatibility.ts';
import { withKeptFields, withNewerFields } from './kept-fields.ts';
import { omissionOf } from './omitted-fields.ts';

/** Call it for every change of a key that has a definition. */
export function noteChange(db: Handle<unknown>, tx: Transaction, key: Key, entry: Entry): void {
  if (!isIndexed(key) && claimAtOnce(routerOf(db), tx, key, entry)) return;
  const attempt = tx.attempt();
  let rows = changedRows.get(attempt);
  if (rows === undefined) {
    const changed = new Map<EncodedKey, Key>();
    attempt.beforeCommit('rows', async (closing) => {
      changedRows.delete(attempt);
      const entries = new EntryChanges(db, closing, changed.size);
      await Promise.all([...changed].map(([row, each]) => completeRow(db, closing, entries, row, each)));
      entries.write();
    });
    changedRows.set(attempt, (rows = changed));
  }
  rows.set(encodeKey(key), key);
}

function readsRows(router: Router, space: SpaceDefinition): boolean {
  const { outdatedVersion, readsRowsUntilMs } = writerOf(router, space);
  return (
    schemaVersionFor(space).version <= outdatedVersion ||
    (readsRowsUntilMs > -Infinity && router.nowMs() < readsRowsUntilMs)
  );
}

function claim(tx: Transaction, space: SpaceDefinition, { claim: stated, fields }: Admission): void {
  if (fields === undefined) return;
  claimsOf(tx.footprint).addForDefinition(space, stated);
  claimsOf(tx.footprint).addFields(space.name, fields);
}

/** Returns false if the change needs `completeRow` before the commit. */
function claimAtOnce(router: Router, tx: Transaction, key: Key, entry: Entry): boolean {
  const space = spaceOf(key) as SpaceDefinition;
  const value = entry.change?.kind === 'write' ? entry.change.value : null;
  const seen = entry.read === 'seen' ? entry.value : null;
  if (readsRows(router, space) || schemaVersionFor(space).version < schemaVersionOf(seen).version) return false;
  if (space.versioning === undefined) return true;
  const admission = knownAdmission(router, space);
  if (admission === undefined) return false;
  claim(tx, space, admission);
  if (value === null || !admission.keepsFields) return true;
  if (seen !== null) return omissionOf(key, seen, value) === undefined;
  claimsOf(tx.footprint).addBlindWrite(key);
  return true;
}

/** For the final change of a row. */
async function completeRow(
  db: Handle<unknown>,
  tx: Transaction,
  entries: EntryChanges,
  row: EncodedKey,
  key: Key,
): Promise<void> {
  const router = routerOf(db);
  const given = spaceOf(key) as SpaceDefinition;
  const space = given.beforeWrite === undefined ? given : await given.beforeWrite(tx, key);
  const deadlineAtMs = router.nowMs() + tx.attempt().remainingMs;
  const admission =
    space.versioning && (await admit(db, space).catch((error: unknown) => admitAgain(db, space, error, deadlineAtMs)));
  if (admission !== undefined) claim(tx, space, admission);
  const written = tx.changeOf(key);
  if (written.kind === 'write' && written.value !== null) {
    if (readsRows(router, space) || tx.hasRead(key)) await keepFields(router, tx, key, admission);
    else if (admission?.keepsFields === true) claimsOf(tx.footprint).addBlindWrite(key);
  }
  const changed = { space, row, key, indexes: admission?.indexes ?? space.indexes, claim: admission?.claim ?? 0 };
  const hasUnbuilt =
    admission !== undefined && admission.unbuilt.size > 0 && !(await areBuilt(router, changed, admission));
  if (changed.indexes.length === 0 && !hasUnbuilt) return;
  let change = await entries.read(changed, hasUnbuilt);
  if (change.before.value !== null && claimsOf(tx.footprint).isBlindWrite(key)) {
    const blind = tx.changeOf(key);
    await keepFields(router, tx, key, admission);
    // A loose schema shows the kept fields to the index functions.
    if (tx.changeOf(key) !== blind) change = await entries.read(changed, true);
  }
  if (admission === undefined) return entries.plan(changed, change, false);
  const refusal = unbuiltValueOf(changed, change, admission) ?? unreadableRowOf(changed, change, admission);
  if (refusal !== undefined) {
    // No node has seen this write, so none has said whether a migration has overtaken the admission.
    const record = admission.version === 0 ? await recordIfAny(router, space.name) : await recordFor(router, space);
    if (record !== undefined && claimFor(record) !== admission.claim) tx.attempt().retry(refusal);
    throw refusal;
  }
  // A migration leaves a row in its older version if its value stays.
  const isOfVersion =
    change.before.value !== null &&
    schemaVersionOf(change.value).version === admission.version &&
    schemaVersionOf(change.before.value).version <= admission.version;
  await entries.plan(changed, change, isOfVersion && isExact(router, space, admission));
}

/** Removes the indexes that are built by now from `unbuilt`, and resolves to whether none is left. */
async function areBuilt(router: Router, { space, key, indexes }: ChangedRow, { unbuilt }: Admission): Promise<boolean> {
  let checking = checks.get(unbuilt);
  if (checking === undefined) {
    const family = space.tenant && (key[0] as TenantFamily);
    const each = [...unbuilt].map(async (index) => {
      if (indexes.includes(index) && (await readTrust(router, { space, index, family }, present, {})) !== null)
        unbuilt.delete(index);
    });
    checks.set(unbuilt, (checking = Promise.all(each).finally(() => checks.delete(unbuilt))));
  }
  await checking;
  return unbuilt.size === 0;
}

/** The rows of a transaction share one check. */
const checks = new WeakMap<object, Promise<unknown>>();

/** Only a complete index can tell that a value is free. */
function unbuiltValueOf({ space, row }: ChangedRow, change: RowChange, { unbuilt }: Admission): DtpError | undefined {
  if (unbuilt.size === 0) return undefined;
  const former = knownEntriesOf(space, row, change.before.value, [...unbuilt]);
  const entries = [...entriesOf(space, row, change.value, [...unbuilt])];
  const gained = entries.find(([encoded, { isUnique }]) => isUnique === true && !former.has(encoded))?.[1];
  if (gained === undefined) return undefined;
  const { index, value } = gained;
  const key = decodeKey(row);
  const advice =
    'Repeat the write when db.migrate(space) has built it. If that stops at this row, delete the row first.';
  const message = `Key ${inspect(key)}: the unique ${index.label} is not built yet, so another row may have ${inspect(value)}. ${advice}`;
  return new DtpError('index-not-built', message, { space: space.name, index: index.name, key, value, advice });
}

/** The entries of such a row are known only to the version in force, and would stay behind. */
function unreadableRowOf(
  { space, row }: ChangedRow,
  { before }: RowChange,
  admission: Admission,
): DtpError | undefined {
  if (admission.assumed.length === 0) return undefined;
  // A row that is not older got its entries from the value as it is stored.
  if (schemaVersionOf(before.value).version >= schemaVersionFor(space).version) return undefined;
  try {
    storedEntriesOf(space, row, before.value, admission.assumed);
    return undefined;
  } catch (error) {
    if (!(error instanceof DtpError) || error.details['reason'] === 'newer-row') throw error;
    const { version } = admission;
    const problem = `version ${version} is in force, and the entries of a row that it rejects are unknown to it. ${messageOf(error)}`;
    const advice = `Correct or delete the row through the definition of version ${version}.`;
    return outdated(space, problem, advice, { inForce: version, key: decodeKey(row) });
  }
}

/** Puts the fields that the program does not know into the pending write. */
async function keepFields(router: Router, tx: Transaction, key: Key, admission: Admission | undefined): Promise<void> {
  const space = spaceOf(key) as SpaceDefinition;
  const change = tx.changeOf(key);
  if (change.kind !== 'write' || change.value === null) return;
  const { value: stored } = await tx.committedValue(key);
  claimsOf(tx.footprint).removeBlindWrite(key);
  if (stored === null) return;
  let { value } = change;
  const { version } = schemaVersionOf(value);
  if (schemaVersionOf(stored).version > version) value = await withNewerFields(router, key, stored, value);
  // A change of the expiry alone leaves the row in its version.
  else if (admission?.keepsFields === true && version === schemaVersionFor(space).version)
    value = await withKeptFields(router, key, stored, value, admission.version);
  if (value !== change.value) tx.replaceChange(key, { kind: 'write', value });
}
