/** A writer with changed index functions or a wrong `keepsIndexes` would corrupt an index. These checks compare with stored entries. */
import type { Router } from '../../connection/routing.ts';
import { inspect } from '../../inspect.ts';
import type { TenantFamily } from '../../keys/indexes.ts';
import { decodeKey, type EncodedKey } from '../../keys/keys.ts';
import type { SpaceDefinition } from '../../keys/space.ts';
import { requireSample } from './sample.ts';
import { readTrust } from './trust.ts';
import { outdated } from '../schemas/compatibility.ts';
import { recordFor } from '../spaces/records.ts';
import type { Transaction } from '../../transaction/transaction.ts';
import type { DtpError } from '../../wire/errors.ts';
import type { Value } from '../../wire/messages/transaction.ts';
import { hasExpiry } from '../../wire/values/expiry.ts';
import type { Admission } from '../schemas/writer.ts';
import { storedEntriesOf, type Entries } from './entries.ts';

/** @throws (rejects with) DtpError `space-outdated`. */
export async function requireSamples(
  router: Router,
  space: SpaceDefinition,
  { sampled, claim }: Pick<Admission, 'sampled' | 'claim'>,
  family?: TenantFamily,
): Promise<void> {
  const samples = sampled.flatMap((index) => requireSample(router, { space, index, family }, claim, readTrust) ?? []);
  if (samples.length === 0) return;
  await Promise.all(samples).catch(({ details: { index, key } }: DtpError) => {
    const problem = `the index ${inspect(index)} has other values for the row ${inspect(key)}`;
    const advice =
      claim < (space.versioning?.version ?? 0)
        ? 'Run db.migrate(space) first.'
        : 'Raise the version, and run db.migrate(space). If this function is the right one, db.reindex(space) repairs the index.';
    throw outdated(space, problem, advice, { inForce: claim, index, key });
  });
}

/** For the row that a writer replaces while it is newer than the version in force. @throws (rejects with) DtpError `space-outdated`. */
export async function requireEntries(
  router: Router,
  tx: Transaction,
  space: SpaceDefinition,
  { indexes, claim }: Admission,
  row: EncodedKey,
  value: Value,
): Promise<void> {
  // A row and its entries expire in separate commits.
  if (hasExpiry(value)) return;
  const checked = indexes.filter(({ isOfTable }) => !isOfTable);
  let entries: Entries;
  try {
    entries = storedEntriesOf(space, row, value, checked);
  } catch {
    // An invalid row proves nothing, and must stay replaceable.
    return;
  }
  const own = [...entries.values()].filter(({ isGlobal }) => isGlobal !== true);
  const stored = await Promise.all(own.map(({ key }) => tx.committedValue(key)));
  const position = stored.findIndex((entry) => entry.value === null);
  const index = own[position]?.index.name;
  if (index === undefined) return;
  const key = decodeKey(row);
  const problem = `version ${claim} is in force, whose index ${inspect(index)} has other values for the row ${inspect(key)}`;
  const error = outdated(space, problem, 'Run db.migrate(space) first.', { inForce: claim, index, key });
  // A migration that has begun since may be rebuilding the index.
  const record = await recordFor(router, space);
  if (record.version !== claim) tx.attempt().retry(error);
  else if (record.migration === null) throw error;
}
