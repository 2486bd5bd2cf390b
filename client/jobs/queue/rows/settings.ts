/** The settings that producers add to a queue when they first use a feature. They are never removed. */
import type { OperationOptions } from '../../../options.ts';
import { isInstantLost } from '../../../ranges/page-call.ts';
import { routerOf } from '../../../router-of.ts';
import type { Transaction } from '../../../transaction/transaction.ts';
import { DtpError } from '../../../wire/errors.ts';
import type { Handle } from '../../../data/handle.ts';
import { clockOf } from '../clock.ts';
import type { QueueKeys, Seed, Settings } from './rows.ts';
import { limits } from '../../../wire/limits.ts';

/** A priority, cancelling and replacing, or the rows of round-owners.ts or held-keys.ts. */
type Use = number | 'edits' | 'rounds' | 'holds';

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
  const { isEdited, hasRounds, hasHolds, priorities = [] } = settings ?? {};
  if (use === 'edits') return isEdited === true ? undefined : { ...settings, isEdited: true };
  if (use === 'rounds') return hasRounds === true ? undefined : { ...settings, hasRounds: true };
  if (use === 'holds') return hasHolds === true ? undefined : { ...settings, hasHolds: true };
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
  const writeSeparately = async (options: OperationOptions): Promise<void> => {
    if (withUse(await db.get<Settings | undefined>(key, options), use)) await db.transaction(write, options);
  };
  const name = `${use} ${keys.feature} ${keys.name}`;
  if (!registered.has(name)) registered.set(name, beside(tx, writeSeparately));
  return registered.get(name);
}

/** For a separate call that `tx` waits for. The deadline of `tx` comes first, so its caller never gets this call's unknown outcome. */
export const deadlineOf = (tx: Transaction): OperationOptions => ({
  timeoutMs: Math.min(limits.deadlineMsMax, Math.ceil(tx.attempt().remainingMs) + 1_000),
});

/** Makes calls that belong to the attempt, but commit by themselves. */
export async function beside<R>(tx: Transaction, calls: (options: OperationOptions) => Promise<R>): Promise<R> {
  const attempt = tx.attempt();
  try {
    return await calls({ signal: attempt.signal, ...deadlineOf(tx) });
  } catch (error) {
    // The calls read the present, so the next attempt needs no history that has gone meanwhile.
    if (isInstantLost(error) || (error instanceof DtpError && !error.definite)) attempt.retry(error);
    throw error;
  }
}

/** Draws the queue's seed if it has none. */
export async function seedIn(tx: Transaction, db: Handle<unknown>, keys: QueueKeys): Promise<Seed> {
  const key = keys.control('settings');
  const settings = await tx.get<Settings | undefined>(key);
  if (settings?.seed !== undefined) return settings.seed;
  const router = routerOf(db);
  const schedules = await tx.list<{ wasRestored?: true } | null>(keys.control('schedule')).toArray();
  const seed = {
    value: Array.from({ length: 4 }, () => router.environment.randomUint32().toString(16).padStart(8, '0')).join(''),
    ...(schedules.some(({ value }) => value?.wasRestored) && { fromMs: clockOf(router).calendarMs }),
  };
  tx.set(key, { ...settings, seed });
  return seed;
}

/** By attempt and queue. */
const seeds = new WeakMap<object, Map<string, Promise<Seed>>>();

/** `seedIn` outside the application's transaction. */
export function seedFor(tx: Transaction, db: Handle, keys: QueueKeys): Promise<Seed> {
  const known = seeds.get(tx.attempt()) ?? new Map<string, Promise<Seed>>();
  const name = `${keys.feature} ${keys.name}`;
  const seed = known.get(name) ?? beside(tx, (options) => db.transaction((own) => seedIn(own, db, keys), options));
  seeds.set(tx.attempt(), known.set(name, seed));
  return seed;
}
