/** Makes the changes of a transaction obey schema versions: the claim, and the rows of newer programs. */
import type { Router } from '../../connection/routing.ts';
import type { Key } from '../../keys/keys.ts';
import { schemaVersionFor, type SpaceDefinition } from '../../keys/space.ts';
import { withUnknownFields } from '../../keys/unknown-fields.ts';
import { routerOf } from '../../router-of.ts';
import type { Transaction } from '../../transaction/transaction.ts';
import type { Value } from '../../wire/messages/transaction.ts';
import { schemaVersionOf } from '../../wire/values/schema-version.ts';
import type { Handle } from '../handle.ts';
import { admit, admitAgain, knownAdmission } from './admission.ts';
import { writerOf, type Admission } from './writer.ts';

/** Returns false if the change needs `prepareRow` before the commit. `seen` is the stored value, if the attempt has read one. */
export function claimAtOnce(router: Router, tx: Transaction, space: SpaceDefinition, seen: Value): boolean {
  const { version } = schemaVersionFor(space);
  if (version <= writerOf(router, space).outdatedVersion || version < schemaVersionOf(seen).version) return false;
  if (space.versioning === undefined) return true;
  const admission = knownAdmission(router, space);
  if (admission === undefined) return false;
  tx.claimForDefinition(space, admission.claim);
  return true;
}

/** Call it before the commit, for the final change of the row. It resolves to undefined for a definition without a version. */
export async function prepareRow(
  db: Handle<unknown>,
  tx: Transaction,
  space: SpaceDefinition,
  key: Key,
): Promise<Admission | undefined> {
  const writer = writerOf(routerOf(db), space);
  const deadlineAtMs = routerOf(db).nowMs() + tx.attempt().remainingMs;
  const admission =
    space.versioning && (await admit(db, space).catch((error: unknown) => admitAgain(db, space, error, deadlineAtMs)));
  if (admission !== undefined) tx.claimForDefinition(space, admission.claim);
  const change = tx.changeOf(key);
  const mayBeNewer = schemaVersionFor(space).version <= writer.outdatedVersion || tx.hasRead(key);
  if (change.kind !== 'write' || change.value === null || !mayBeNewer) return admission;
  const { value: stored } = await tx.committedValue(key);
  if (stored !== null && schemaVersionOf(stored).version > schemaVersionOf(change.value).version) {
    const value = withUnknownFields(key, stored, change.value, (text) => writer.warnOnce('kept field', text));
    tx.replaceChange(key, { kind: 'write', value });
  }
  return admission;
}
