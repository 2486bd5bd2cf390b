/**
 * Identifies what a handler or step starts in transactions of its own. Those commit again with each attempt, so only a chosen id makes
 * a start the same one. The async context tells which handler is calling.
 */
import { AsyncLocalStorage } from 'node:async_hooks';
import type { Router } from '../../../connection/routing.ts';
import { routerOf } from '../../../router-of.ts';
import type { Transaction } from '../../../transaction/transaction.ts';
import type { Handle } from '../../handle.ts';
import { digest, hasOrigin, resolveCause, warnOnce, type Cause, type Start, type Worker } from './origin.ts';
import { allRounds, type QueueKeys, type RoundName, type Rounds } from './rows.ts';
import { seedFor } from './settings.ts';

export interface HandlerScope {
  /** The worker's own. */
  readonly router: Router;
  readonly causeIn: (round: RoundName) => Cause;
  /** Called when a transaction may have committed something of that round. */
  readonly onUse?: (round: RoundName) => void;
}

/** `uses` counts the transactions that have committed a start, by database and subject. */
const scopes = new AsyncLocalStorage<HandlerScope & { uses?: Map<string, number> }>();
let openScopes = 0;

/** On Node.js 20 and 22, an enabled storage slows every promise of the process. So it is enabled only while jobs are running. */
export async function keepingScopes<R>(fn: () => R): Promise<Awaited<R>> {
  openScopes++;
  try {
    return await fn();
  } finally {
    if (--openScopes === 0) scopes.disable();
  }
}

export function withOrigin<R>(scope: HandlerScope, fn: () => R): Promise<Awaited<R>> {
  return keepingScopes(() => scopes.run(scope, fn));
}

/** The fields to store after an attempt. `RetryLater` ends the rounds that were used, and leaves the others as a restore finds them. */
export function roundsAfter(stored: Rounds, attempt: Rounds, isRetryLater: boolean): Rounds {
  const isUsed = (name: RoundName): boolean => [stored, attempt].some((each) => each.usedRounds?.includes(name));
  const usedRounds = allRounds.filter(isUsed);
  const wasCutOff = stored.wasCutOff === true || attempt.wasCutOff === true;
  if (usedRounds.length === 0 && !wasCutOff) return {};
  if (!isRetryLater) return { usedRounds, wasCutOff };
  return {
    usedRounds: [],
    wasCutOff: false,
    assumedRounds: allRounds.filter((name) => stored.assumedRounds?.includes(name) || (wasCutOff && !isUsed(name))),
    ...Object.fromEntries((wasCutOff ? allRounds : usedRounds).map((name) => [name, (stored[name] ?? 0) + 1])),
  };
}

/** Call it when a handler or step has used the round. */
export function warnIfAssumed(worker: Worker, { assumedRounds }: Rounds, round: RoundName): void {
  if (assumedRounds?.includes(round) !== true) return;
  warnOnce(
    worker,
    `A job or step of ${worker.keys.feature} ${worker.keys.name} has crashed or timed out, and then thrown RetryLater. ` +
      'What it now starts can get other idempotency keys after a restore. Start that in done, or in a transaction step.',
  );
}

/** Whether a handler has made this transaction by itself. */
export const isInHandler = (tx: Transaction): boolean => scopes.getStore() !== undefined && !hasOrigin(tx);

/** Gives the identity. It is called with the transaction that applies the edit. */
export type HandlerOrigin = (within: Transaction) => Promise<string>;

/** Undefined unless a handler has made this transaction. Without `start`, the subject is a message. */
export function handlerOriginOf(
  tx: Transaction,
  db: Handle,
  keys: QueueKeys,
  subject: string,
  start?: Start,
): HandlerOrigin | undefined {
  const scope = scopes.getStore();
  if (scope === undefined || hasOrigin(tx)) return undefined;
  const round = start === undefined ? 'messageRound' : 'round';
  const router = routerOf(db);
  const { clusterIdentity } = router;
  const uses = (scope.uses ??= new Map<string, number>());
  const counter = digest(clusterIdentity ?? '', subject);
  const use = uses.get(counter) ?? 0;
  tx.attempt().afterOutcome(({ kind }) => {
    if (kind === 'committed') uses.set(counter, use + 1);
    if (kind === 'committed' || kind === 'unknown') scope.onUse?.(round);
  });
  const parts = ['handler', resolveCause(scope.causeIn(round), subject, start).identity, use];
  const isOwnDatabase =
    router === scope.router || (clusterIdentity !== null && clusterIdentity === scope.router.clusterIdentity);
  if (isOwnDatabase) return () => Promise.resolve(digest(...parts));
  // A handler can use one id in several databases. A restore changes a cluster's identity, but not the seed.
  return async (within) => digest(...parts, (await seedFor(within, db, keys)).value);
}
