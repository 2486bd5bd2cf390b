/**
 * A handler or step can start work in transactions of its own. Those commit again with each attempt, so only an id that the handler
 * chooses shows that two starts are the same. `currentHandler` finds the calling handler in the async context.
 */
import { AsyncLocalStorage } from 'node:async_hooks';
import type { Router } from '../../../connection/routing.ts';
import { routerOf } from '../../../router-of.ts';
import type { Transaction } from '../../../transaction/transaction.ts';
import type { Handle } from '../../../data/handle.ts';
import { digest, hasOrigin, hasRestoredOrigin, resolveCause, type Cause, type Start } from './origin.ts';
import type { AttemptRounds } from './rounds.ts';
import type { QueueKeys } from './rows.ts';
import { seedFor } from './settings.ts';

export interface HandlerScope {
  /** The worker's own. */
  readonly router: Router;
  readonly wasRestored: boolean | undefined;
  readonly causeIn: (round: number) => Cause;
  /** Those of the job or step that is responsible for a start or message. Absent where `RetryLater` has no meaning. */
  readonly roundsOf?: (start: Start | undefined) => AttemptRounds;
}

/** `uses` counts the transactions that have committed a start, by database and subject. */
const scopes = new AsyncLocalStorage<HandlerScope & { uses?: Map<string, number> }>();

export async function withOrigin<R>(scope: HandlerScope, fn: () => R): Promise<Awaited<R>> {
  return await scopes.run(scope, fn);
}

/** Stands for the attempt at a job or step whose code is running. */
export const currentHandler = (): HandlerScope | undefined => scopes.getStore();

/** Whether a handler has made this transaction by itself. */
export const isInHandler = (tx: Transaction): boolean => scopes.getStore() !== undefined && !hasOrigin(tx);

/** What restored work starts inherits its mark, because the original may have started the same. */
export const restoreMarkOf = (tx: Transaction): { wasRestored?: true } =>
  (hasRestoredOrigin(tx) ?? scopes.getStore()?.wasRestored) === true ? { wasRestored: true } : {};

/** Its methods take the transaction that applies the edit. */
export interface HandlerOrigin {
  /** Only the first call reads, so make it while the edits are prepared together. */
  identity(within: Transaction): Promise<string>;
  /** As in `Origin`. */
  hasVaryingId(): boolean | undefined;
  /** Call it unless the start or message is dropped. */
  noteUse(within: Transaction): Promise<void>;
}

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
  const name = start === undefined ? 'messageRound' : 'round';
  const router = routerOf(db);
  const { clusterIdentity } = router;
  const uses = (scope.uses ??= new Map<string, number>());
  const counter = digest(clusterIdentity ?? '', subject);
  const use = uses.get(counter) ?? 0;
  tx.attempt().afterOutcome(({ kind }) => {
    if (kind === 'committed') uses.set(counter, use + 1);
  });
  const isOwnDatabase =
    router === scope.router || (clusterIdentity !== null && clusterIdentity === scope.router.clusterIdentity);
  const rounds = scope.roundsOf?.(start);
  // A handler can use one id in several databases. A restore changes a cluster's identity, but not the seed.
  const targetIn = async (within: Transaction): Promise<string[]> =>
    isOwnDatabase ? [] : [(await seedFor(within, db, keys)).value];
  const idIn = (target: readonly string[]): string => digest(subject, ...target).slice(0, 16);
  let round: number | undefined;
  const roundIn = async (within: Transaction, target: readonly string[]): Promise<number> =>
    (round ??= (await rounds?.roundOf(within, name, idIn(target), db)) ?? 0);
  return {
    async identity(within) {
      const target = await targetIn(within);
      const cause = scope.causeIn(await roundIn(within, target));
      return digest('handler', resolveCause(cause, subject, start).identity, use, ...target);
    },
    hasVaryingId: () => resolveCause(scope.causeIn(round ?? 0), subject, start).hasVaryingId,
    async noteUse(within) {
      if (rounds === undefined) return;
      const target = await targetIn(within);
      rounds.noteUse(within, [name, idIn(target), await roundIn(within, target)], { db, keys });
    },
  };
}
