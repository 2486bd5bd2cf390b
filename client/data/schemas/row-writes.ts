/** Prepares a transaction's write to a versioned space: names its schema version, and keeps the fields that the program does not know. */
import type { Router } from '../../connection/routing.ts';
import { writerOf } from './handle-state.ts';
import { keepsFields, omissionOf } from './omitted-fields.ts';
import { claimsOf } from '../spaces/claims.ts';
import type { Key } from '../../keys/keys.ts';
import { schemaVersionFor, spaceOf, type SpaceDefinition } from '../../keys/space.ts';
import { routerOf } from '../../router-of.ts';
import type { Transaction } from '../../transaction/transaction.ts';
import type { Value } from '../../wire/messages/transaction.ts';
import { schemaVersionOf } from '../../wire/values/schema-version.ts';
import type { Handle } from '../handle.ts';
import { admit, admitAgain, knownAdmission } from './admission.ts';
import { withKeptFields, withNewerFields } from './kept-fields.ts';
import type { Admission } from './writer.ts';

function readsRows(router: Router, space: SpaceDefinition): boolean {
  const { outdatedVersion, readsRowsUntilMs } = writerOf(router, space);
  return (
    schemaVersionFor(space).version <= outdatedVersion ||
    (readsRowsUntilMs > -Infinity && router.nowMs() < readsRowsUntilMs)
  );
}

function claim(tx: Transaction, space: SpaceDefinition, admission: Admission): void {
  claimsOf(tx.footprint).addForDefinition(space, admission.claim);
  claimsOf(tx.footprint).addFields(space.name, admission.fields);
}

/** Returns false if the change needs `prepareRow` before the commit. `seen` is the stored value, if the attempt has read one. */
export function claimAtOnce(router: Router, tx: Transaction, key: Key, value: Value, seen: Value): boolean {
  const space = spaceOf(key) as SpaceDefinition;
  if (readsRows(router, space) || schemaVersionFor(space).version < schemaVersionOf(seen).version) return false;
  if (space.versioning === undefined) return true;
  const admission = knownAdmission(router, space);
  if (admission === undefined) return false;
  claim(tx, space, admission);
  if (value === null || !keepsFields(space)) return true;
  if (seen !== null) return omissionOf(key, seen, value) === undefined;
  claimsOf(tx.footprint).addBlindWrite(key);
  return true;
}

/** Call it before the commit, for the final change of the row. It resolves to undefined for a definition without a version. */
export async function prepareRow(
  db: Handle<unknown>,
  tx: Transaction,
  space: SpaceDefinition,
  key: Key,
): Promise<Admission | undefined> {
  const deadlineAtMs = routerOf(db).nowMs() + tx.attempt().remainingMs;
  const admission =
    space.versioning && (await admit(db, space).catch((error: unknown) => admitAgain(db, space, error, deadlineAtMs)));
  if (admission !== undefined) claim(tx, space, admission);
  const change = tx.changeOf(key);
  if (change.kind !== 'write' || change.value === null) return admission;
  if (readsRows(routerOf(db), space) || tx.hasRead(key)) await keepFields(routerOf(db), tx, key, admission);
  else if (keepsFields(space)) claimsOf(tx.footprint).addBlindWrite(key);
  return admission;
}

/** Puts the fields that the program does not know into the pending write. */
export async function keepFields(
  router: Router,
  tx: Transaction,
  key: Key,
  admission: Admission | undefined,
): Promise<void> {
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
  else if (admission !== undefined && keepsFields(space) && version === schemaVersionFor(space).version)
    value = await withKeptFields(router, key, stored, value, admission.claim);
  if (value !== change.value) tx.replaceChange(key, { kind: 'write', value });
}
