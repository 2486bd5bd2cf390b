/** Changes a value without its expiry, or an expiry without the caller supplying the value. */
import { expiringLike } from '../../keys/expiring.ts';
import type { Key } from '../../keys/keys.ts';
import type { Entry } from '../../transaction/footprint.ts';
import type { Transaction } from '../../transaction/transaction.ts';
import type { Value } from '../../wire/messages/transaction.ts';
import { hasExpiry } from '../../wire/values/expiry.ts';

/** The attempts whose hook is still to run. */
const keepingAttempts = new WeakSet<object>();

/** For a hook of the stage `rows`: whether a call or an option has decided the expiry of this pending value, so that no default applies. */
export function hasChosenExpiry(tx: Transaction, key: Key, value: Uint8Array): boolean {
  const change = tx.changeOf(key);
  return hasExpiry(value) || (change.kind === 'write' && change.expiry === 'given');
}

/** The committed expiry is read before the commit, because `tx.set` does not wait. */
export function writeKeepingExpiry(tx: Transaction, key: Key, value: Uint8Array): void {
  const attempt = tx.attempt();
  tx.writeValue(key, value, 'kept');
  if (keepingAttempts.has(attempt)) return;
  keepingAttempts.add(attempt);
  attempt.beforeCommit('write', async (closing) => {
    keepingAttempts.delete(attempt);
    const kept = [...closing.footprint.entries].filter(keepsExpiry).map(({ changedAs }) => changedAs as Key);
    await Promise.all(kept.map((each) => takeCommittedExpiry(closing, each)));
  });
}

const keepsExpiry = ({ change }: Entry): boolean => change?.kind === 'write' && change.expiry === 'kept';

async function takeCommittedExpiry(tx: Transaction, key: Key): Promise<void> {
  const [value, before] = await Promise.all([tx.pendingValue(key), tx.committedValue(key)]);
  if (before.value !== null) tx.writeValue(key, value as Uint8Array, 'given');
}

/** `renewal` comes from `renewalOf`. Resolves to false if the key is absent. */
export function renew(tx: Transaction, given: Key, renewal: Value): Promise<boolean> {
  return tx.withValue(given, (value, key) => {
    if (value !== null) tx.writeValue(key, expiringLike(key, value, renewal), 'given');
    return value !== null;
  });
}
