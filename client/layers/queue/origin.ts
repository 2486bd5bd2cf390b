/**
 * Identifies what a job's transaction starts. After a restore the job runs again, and the sagas, runs and messages that it starts must
 * get the idempotency keys that other systems have already seen.
 */
import { AsyncLocalStorage } from 'node:async_hooks';
import { hash } from 'node:crypto';
import type { Transaction } from '../../transaction/transaction.ts';
import { idOf, type Envelope } from './rows.ts';

/** By attempt. `uses` counts the calls of `originOf` for each subject. */
const causes = new WeakMap<object, { readonly cause: string; readonly uses: Map<string, number> }>();

const digest = (...parts: readonly (string | number)[]): string => hash('sha256', JSON.stringify(parts)).slice(0, 32);

/** Unique to a message or batch. Unlike a serial, it is the same if a job or schedule enqueues the message again after a restore. */
export function identityOf(queue: string, ...envelopes: readonly Envelope[]): string {
  const identities = envelopes.map((each) =>
    each.scheduledFor === undefined ? (each.origin ?? each.serial) : digest(queue, idOf(each)),
  );
  return identities.length === 1 ? (identities[0] as string) : digest(...identities.sort());
}

/** `cause` must come from stored data, and at most one transaction with it may commit. */
export function setOrigin(tx: Transaction, cause: string): void {
  causes.set(tx.attempt(), { cause, uses: new Map() });
}

export const hasOrigin = (tx: Transaction): boolean => causes.has(tx.attempt());

/**
 * 32 hexadecimal digits, or undefined if the transaction is not that of a job. `subject` names what is started. Only calls with the
 * same subject depend on their order, so without a chosen id the subject should include `contentOf` the input.
 */
export function originOf(tx: Transaction, subject: string): string | undefined {
  const found = causes.get(tx.attempt());
  if (found === undefined) return undefined;
  const use = found.uses.get(subject) ?? 0;
  found.uses.set(subject, use + 1);
  return digest(found.cause, subject, use);
}

export const contentOf = (encoded: Uint8Array): string => hash('sha256', encoded);

/** The running handler or step. `uses` counts the transactions that have committed a start, by subject. */
const scopes = new AsyncLocalStorage<{
  readonly cause: string;
  readonly onUse: (() => void) | undefined;
  uses?: Map<string, number>;
}>();
let isTracking = false;

/** Enables `withOrigin`. Async contexts slow down all promises on older Node.js, so programs with plain queues go without. */
export function trackOrigins(): void {
  isTracking = true;
}

/** Gives an origin to the transactions that a handler makes by itself. `onUse` is called when one has committed a start. */
export function withOrigin<R>(cause: string, fn: () => R, onUse?: () => void): R {
  return isTracking ? scopes.run({ cause, onUse }, fn) : fn();
}

/** Also works outside `done`. Such a transaction commits again with each attempt, so only a chosen id makes it the same start. */
export function originOfChosenId(tx: Transaction, subject: string): string | undefined {
  const scope = scopes.getStore();
  if (hasOrigin(tx) || scope === undefined) return originOf(tx, subject);
  const uses = (scope.uses ??= new Map<string, number>());
  const use = uses.get(subject) ?? 0;
  tx.attempt().afterOutcome(({ kind }) => {
    if (kind !== 'committed') return;
    uses.set(subject, use + 1);
    scope.onUse?.();
  });
  return digest('handler', scope.cause, subject, use);
}
