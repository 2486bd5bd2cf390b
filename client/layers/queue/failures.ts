/** What happens to a message whose handler failed or whose worker died: another attempt, or a dead letter. */
import type { Transaction } from '../transaction.ts';
import { release, type Claim } from './claims.ts';
import { messageOf, type Consumer } from './consumer.ts';
import { putInLane } from './enqueue.ts';
import { PermanentError } from './queue.ts';
import { advanceChain } from './remove.ts';
import { idOf, readHeads, type AttemptError, type Envelope, type Place } from './rows.ts';

export interface RetrySettings {
  readonly maxAttempts: number;
  readonly maxLostLeases: number;
  readonly backoffMs: number;
  readonly backoffMaxMs: number;
}

export interface Failure {
  /** Already counts this failure. */
  readonly envelope: Envelope;
  readonly error: AttemptError;
  /** The error is permanent, or the message has reached `maxLostLeases`. */
  readonly isFinal: boolean;
}

/** Decides within the transaction that records the failure. Sagas have a policy of their own. */
export type FailurePolicy = (
  tx: Transaction,
  failure: Failure,
  settings: RetrySettings,
) => Promise<'retry' | 'dead' | 'drop'>;

export const retryThenDeadLetter: FailurePolicy = (_tx, { envelope, isFinal }, { maxAttempts }) =>
  Promise.resolve(isFinal || (envelope.failures ?? 0) >= maxAttempts ? 'dead' : 'retry');

const errorsKept = 10;
const messageLengthMax = 500;
const stackLengthMax = 1_500;

/** Cutting can split a surrogate pair, which a value cannot hold. */
const shortened = (text: string, length: number): string => Buffer.from(text.slice(0, length)).toString();

export const errorText = (error: unknown): string => shortened(messageOf(error), messageLengthMax);

export class Failures {
  readonly #consumer: Consumer;
  readonly #settings: RetrySettings;
  readonly #policy: FailurePolicy;

  constructor(consumer: Consumer, settings: RetrySettings, policy: FailurePolicy) {
    this.#consumer = consumer;
    this.#settings = settings;
    this.#policy = policy;
  }

  /** Does nothing if the claim has ended, so it can be repeated. */
  record(claim: Claim, thrown: unknown): Promise<void> {
    const { db, keys, router, clock } = this.#consumer;
    const key = keys.message(claim, claim.position);
    return db.transaction(async (tx) => {
      if ((await tx.entry(key))?.version !== claim.version) return;
      const failures = (claim.envelope.failures ?? 0) + 1;
      const failure = this.#failure({ ...claim.envelope, failures }, thrown, thrown instanceof PermanentError);
      if (await this.#gaveUp(tx, claim, failure)) return;
      const { backoffMs, backoffMaxMs } = this.#settings;
      const delayMs = Math.min(
        backoffMaxMs,
        backoffMs * 2 ** Math.min(failures - 1, 50) * (1 + this.#consumer.random() / 4),
      );
      const dueAt = (await clock.delayStartMs(keys)) + delayMs;
      tx.delete(key);
      // The backoff counts from this commit, not from the original one.
      const envelope = { ...failure.envelope, dueAt };
      delete envelope.committed;
      putInLane(tx, router, keys, envelope);
    });
  }

  /** Frees the messages of all leases that have ended. */
  async recover(): Promise<void> {
    const { db, keys } = this.#consumer;
    const heads = await readHeads(db, keys);
    for (const lease of new Set(heads.flatMap(({ claims }) => Object.keys(claims)))) {
      if ((await db.get(keys.control('lease', lease))) !== undefined) continue;
      // The lease may have claimed more before it ended. Now its claims are final.
      for (const head of await readHeads(db, keys)) {
        await release(this.#consumer, head, lease, head.claims[lease] ?? [], (tx, place, envelope) =>
          this.#recordLostLease(tx, place, envelope),
        );
      }
    }
  }

  async #recordLostLease(tx: Transaction, place: Place, envelope: Envelope): Promise<void> {
    const lostLeases = (envelope.lostLeases ?? 0) + 1;
    const reason = 'The worker’s lease expired: its process died, blocked its event loop, or lost the cluster.';
    const failure = this.#failure({ ...envelope, lostLeases }, reason, lostLeases >= this.#settings.maxLostLeases);
    if (await this.#gaveUp(tx, place, failure)) return;
    tx.set(this.#consumer.keys.message(place, place.position), failure.envelope);
  }

  #failure(envelope: Envelope, thrown: unknown, isFinal: boolean): Failure {
    const stack = (thrown as Error | undefined)?.stack;
    const error = {
      at: new Date(this.#consumer.clock.calendarMs),
      message: errorText(thrown),
      ...(typeof stack === 'string' && { stack: shortened(stack, stackLengthMax) }),
    };
    return {
      envelope: { ...envelope, errors: [...(envelope.errors ?? []), error].slice(-errorsKept) },
      error,
      isFinal,
    };
  }

  async #gaveUp(tx: Transaction, place: Place, failure: Failure): Promise<boolean> {
    const { keys, router } = this.#consumer;
    const { envelope } = failure;
    const verdict = await this.#policy(tx, failure, this.#settings);
    if (verdict === 'retry') return false;
    tx.delete(keys.message(place, place.position));
    if (verdict === 'dead') tx.set(keys.dead(idOf(envelope)), envelope);
    if (envelope.orderBy !== undefined) await advanceChain(tx, router, keys, envelope.orderBy);
    return true;
  }
}
