/** The settings that producers add to a queue when they first use a feature. They are never removed. */
import type { Transaction } from '../../../transaction/transaction.ts';
import { DtpError } from '../../../wire/errors.ts';
import type { Handle } from '../../handle.ts';
import type { QueueKeys, Settings } from './rows.ts';
import { limits } from '../../../wire/limits.ts';

/** A priority, or cancelling and replacing. */
type Use = number | 'edits';

const outside = new WeakMap<object, { readonly db: Handle; readonly registered: Map<string, Promise<void>> }>();

/**
 * Makes `registerUse` commit separately. An application's transaction can hold its keys while another database is down, and every
 * claim reads the settings.
 */
export function registerOutside(tx: Transaction, db: Handle): void {
  outside.set(tx.attempt(), { db, registered: new Map() });
}

/** Undefined if the settings already have it. */
function withUse(settings: Settings | undefined, use: Use): Settings | undefined {
  const { isEdited, priorities = [] } = settings ?? {};
  if (use === 'edits') return isEdited === true ? undefined : { ...settings, isEdited: true };
  return priorities.includes(use) ? undefined : { ...settings, priorities: [...priorities, use] };
}

export async function registerUse(tx: Transaction, keys: QueueKeys, use: Use | undefined): Promise<void> {
  if (use === undefined) return;
  const key = keys.control('settings');
  const write = async (within: Transaction): Promise<void> => {
    const changed = withUse(await within.get<Settings | undefined>(key), use);
    if (changed !== undefined) within.set(key, changed);
  };
  const attempt = tx.attempt();
  const found = outside.get(attempt);
  if (found === undefined) return write(tx);
  const { db, registered } = found;
  const writeSeparately = async (): Promise<void> => {
    // The attempt's own deadline comes first, so that its caller never gets this transaction's unknown outcome.
    const timeoutMs = Math.min(limits.deadlineMsMax, Math.ceil(attempt.remainingMs) + 1_000);
    const options = { signal: attempt.signal, timeoutMs };
    try {
      if (withUse(await db.get<Settings | undefined>(key, options), use)) await db.transaction(write, options);
    } catch (error) {
      if (error instanceof DtpError && !error.definite) attempt.retry(error);
      throw error;
    }
  };
  const name = `${use} ${keys.feature} ${keys.name}`;
  if (!registered.has(name)) registered.set(name, writeSeparately());
  return registered.get(name);
}
