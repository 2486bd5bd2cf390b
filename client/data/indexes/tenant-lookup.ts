/**
 * A transaction's lookup is right only if the index is still maintained when the transaction commits. Outside tenants, the commit
 * validates the index's state key. That key is on another replica group than a tenant, so these checks take its place.
 */
import type { Router } from '../../connection/routing.ts';
import { claimsOf } from '../spaces/claims.ts';
import { absent, serves, stateIn, type BuiltState } from './states.ts';
import { encodeKey, type EncodedKey } from '../../keys/keys.ts';
import type { LookupDefinition, Parts } from '../../keys/space.ts';
import { isStillTrusted, notBuilt, readTrust, type Trust } from './trust.ts';
import { present } from '../../ranges/instant.ts';
import type { Transaction } from '../../transaction/transaction.ts';
import { joinedAttempts } from '../../transaction/turn.ts';
import { NEWEST } from '../../wire/messages/range-messages.ts';

/** `trust` is null if the index is not built, and the tenant had no rows in the space. */
export async function validateLookup(
  router: Router,
  tx: Transaction,
  lookup: LookupDefinition,
  trust: Trust | null,
): Promise<void> {
  const { space, index, family = [] } = lookup;
  const attempt = tx.attempt();
  const runAgain = (): void => attempt.retry(notBuilt(lookup, absent, present));
  if (trust === null) {
    if (await hasRows(tx, [family, space.tenant?.space as string])) runAgain();
    return;
  }
  // The nodes refuse a commit that writes if another version is in force by then.
  claimsOf(tx.footprint).addForDefinition(space, trust.claim ?? (trust.state as BuiltState).version);
  if (tx.moment.at !== NEWEST) return;
  // A transaction that only reads, or that throws, takes effect after its last read.
  const isCurrent = async (): Promise<boolean> =>
    isStillTrusted(router, trust) ||
    (await readTrust(router, lookup, present, { signal: attempt.signal }))?.version === trust.version;
  attempt.beforeFailure(async () => {
    if (!(await isCurrent())) runAgain();
  });
  attempt.beforeCommit('rows', async (closing) => {
    if (!(await isCurrent())) return runAgain();
    if (!joinedAttempts.has(attempt)) return;
    // A hold can outlast the version that it has claimed, so it holds the state too.
    const state = await stateIn(closing, space.name, index.name);
    if (!serves(state, lookup)) runAgain();
  });
}

/** By attempt, which may have only so many lists. */
const checkedPrefixes = new WeakMap<object, Map<EncodedKey, Promise<boolean>>>();

/** Whether there are committed rows. The commit validates the answer. */
function hasRows(tx: Transaction, prefix: Parts): Promise<boolean> {
  const check = async (): Promise<boolean> =>
    (await tx.lists.list(prefix, { keysOnly: true }).toArray()).some(({ version }) => version > 0);
  const checked = checkedPrefixes.get(tx.attempt()) ?? new Map<EncodedKey, Promise<boolean>>();
  const encoded = encodeKey(prefix);
  const answer = checked.get(encoded) ?? check();
  checkedPrefixes.set(tx.attempt(), checked.set(encoded, answer));
  return answer;
}
