/** What happens to a message whose handler failed or whose worker died: another attempt, or a dead letter. */
import { without } from '../../../wire/without.ts';
import type { Transaction } from '../../../transaction-api.ts';
import type { Claim } from './claims.ts';
import { isTransient, type Consumer } from './consumer.ts';
import { DeadLetterHook, type DeadLetterListener } from './dead-letters.ts';
import { errorKindOf, unrepeatableMs } from './error-kinds.ts';
import { errorText, stackOf } from '../error-text.ts';
import { interruptionBy, isTagged } from './lease.ts';
import { isA, verdictOn, type Verdict } from './outage.ts';
import { holdKey } from '../rows/held-keys.ts';
import { put, putInLane } from '../rows/place.ts';
import { PermanentError, RetryLater } from '../queue.ts';
import { release } from './release.ts';
import { advanceChain, retireId, unmarkStuck } from '../rows/remove.ts';
import { crashesOf, type AttemptError, type Envelope, type LastFailure, type Place } from '../rows/rows.ts';
import { readHeads } from '../rows/scan.ts';
import { claimedVersion, isSuccessor, startSuccessor } from '../rows/successors.ts';
import { doubledMs } from '../../../wire/backoff.ts';

export interface RetrySettings {
  readonly maxAttempts: number;
  readonly outageMs: number;
  readonly maxLostLeases: number;
  readonly backoffMs: number;
  readonly backoffMaxMs: number;
}

export interface Failure {
  /** Already counts this failure. */
  readonly envelope: Envelope;
  readonly error: AttemptError;
  /** The data has refused a write of a saga's step, which may have had other effects before. */
  readonly isOfData?: boolean;
  /**
   * `counted`: it counts towards `maxAttempts`. `final`: the error is permanent, or the job has crashed its process too often.
   * `postponed`: the job is not at fault. `lost`: its lease ended.
   */
  readonly kind: 'counted' | 'final' | 'postponed' | 'lost';
  /** The failure is the end of a lease. */
  readonly isCrash?: true;
}

export interface Fault {
  /** What a failed attempt is due to. `other` is for example a schema that refuses the message, or a saga's missing step. */
  readonly kind: NonNullable<Verdict['kind']> | 'other';
  readonly lastFailure: LastFailure;
}

/** Decides within the transaction that records the failure. Sagas have a policy of their own. */
export type FailurePolicy = (
  tx: Transaction,
  failure: Failure,
  settings: RetrySettings,
) => Promise<'retry' | 'dead' | 'drop'>;

export const isExhausted = ({ envelope, kind }: Failure, maxAttempts: number): boolean =>
  kind === 'final' || (kind === 'counted' && (envelope.failures ?? 0) >= maxAttempts);

export const retryThenDeadLetter: FailurePolicy = (_tx, failure, { maxAttempts }) =>
  Promise.resolve(isExhausted(failure, maxAttempts) ? 'dead' : 'retry');

const errorsKept = 10;
/** A postponed job waits for a repair or a deployment, and should run soon after it. */
export const postponeMsMax = 60_000;
/** Ends the marker of a stuck message if a worker that does not know such markers has finished it. */
const stuckMarkerMs = 3_600_000;

export class Failures {
  /** The leases and lanes whose release is under way. */
  readonly #recovering = new Set<string>();
  readonly #hook: DeadLetterHook;
  readonly #consumer: Consumer;
  readonly #settings: RetrySettings;
  readonly #policy: FailurePolicy;

  constructor(consumer: Consumer, settings: RetrySettings, policy: FailurePolicy, onDeadLetter?: DeadLetterListener) {
    this.#hook = new DeadLetterHook(consumer, settings.outageMs, onDeadLetter);
    this.#consumer = consumer;
    this.#settings = settings;
    this.#policy = policy;
  }

  /** Whether one more crash makes the message a dead letter. It must then run alone. One crash never proves a job guilty. */
  isOnLastChance(envelope: Envelope): boolean {
    return crashesOf(envelope) >= Math.max(1, this.#settings.maxLostLeases - 1);
  }

  verdictOn(error: unknown, { lastFailure }: Envelope): Verdict {
    return verdictOn(this.#consumer, error, lastFailure, this.#settings.outageMs);
  }

  /** Does nothing if the claim has ended, so it can be repeated. `forRetry` gives the fields that a `RetryLater` stores. */
  record(
    claim: Claim,
    thrown: unknown,
    fault: Fault,
    forRetry: (tx: Transaction) => Promise<Partial<Envelope>>,
  ): Promise<void> {
    const { db, keys, router } = this.#consumer;
    const key = keys.message(claim, claim.position);
    const { failures = 0, outages = 0 } = claim.envelope;
    // A workflow's message can start below 0, which shortens the backoff in workers of 0.4.0.
    const postponements = Math.max(0, claim.envelope.postponements ?? 0);
    const isUnrepeatable = errorKindOf(thrown) === 'unrepeatable';
    const isAtFault = fault.kind === 'job' && !(isUnrepeatable && keys.feature === 'saga');
    // An interrupted action runs again even if its saga is aborted, so an abort would wait for the end of an unclear failure.
    const isInterrupted =
      fault.kind === 'outage' || (fault.kind === 'other' && isA(thrown, Error) && isTransient(thrown));
    const counts = isAtFault
      ? { failures: failures + 1, postponements: 0 }
      : {
          postponements: postponements + 1,
          ...(fault.kind !== 'other' && { outages: outages + 1 }),
          ...(isInterrupted && interruptionBy(claim.lease)),
        };
    const isOfData = keys.feature === 'saga' && errorKindOf(thrown) === 'refusal';
    const isFinal = isOfData || isA(thrown, PermanentError) || isUnrepeatable;
    const kind = !isAtFault ? 'postponed' : isFinal ? 'final' : 'counted';
    return db.transaction(async (tx) => {
      const entry = await tx.entry<Envelope>(key);
      if (entry === undefined || claimedVersion(entry, claim) !== claim.version) return;
      if (isSuccessor(entry.value, claim)) return startSuccessor(tx, router, keys, claim, entry.value);
      unmarkStuck(tx, keys, claim.envelope);
      if (isA(thrown, RetryLater))
        return this.#retry(
          tx,
          claim,
          { ...without(claim.envelope, 'lastFailure'), ...(await forRetry(tx)) },
          thrown.delayMs,
        );
      if (claim.envelope.isGap === true) return this.#retry(tx, claim, claim.envelope, 0);
      const failure = this.#failure({ ...claim.envelope, ...counts, lastFailure: fault.lastFailure }, thrown, kind);
      if (await this.#gaveUp(tx, claim, { ...failure, isOfData })) return;
      if (!isAtFault) tx.set(keys.stuck(claim.envelope.serial), true, { expireInMs: stuckMarkerMs });
      const { backoffMs, backoffMaxMs } = this.#settings;
      const delayMs = doubledMs(
        backoffMs * (1 + this.#consumer.random() / 4),
        isAtFault ? failures : postponements,
        isAtFault ? backoffMaxMs : Math.min(backoffMaxMs, postponeMsMax),
      );
      await this.#retry(tx, claim, failure.envelope, isUnrepeatable ? unrepeatableMs : delayMs);
    });
  }

  async #retry(tx: Transaction, place: Place, failed: Envelope, delayMs: number): Promise<void> {
    const { keys, router, clock, signal } = this.#consumer;
    const envelope = { ...failed, dueAt: (await clock.delayStartMs(keys, { signal })) + delayMs };
    // The backoff counts from this commit, not from the original one.
    delete envelope.committed;
    tx.delete(keys.message(place, place.position));
    putInLane(tx, router, keys, envelope);
    this.#consumer.noteRetry(envelope.dueAt);
  }

  /** Frees the messages of all leases that have ended. Each lane continues in the background, because one may be blocked. */
  async recover(onFreed: () => void): Promise<void> {
    const { db, keys } = this.#consumer;
    const heads = await readHeads(db, keys);
    for (const lease of new Set(heads.flatMap(({ claims }) => Object.keys(claims)))) {
      if ((await db.get(keys.control('lease', lease))) !== undefined) continue;
      // The lease may have claimed more before it ended. Now its claims are final.
      for (const head of await readHeads(db, keys)) {
        const name = `${lease} ${head.priority} ${head.lane}`;
        const positions = head.claims[lease];
        if (positions === undefined || this.#recovering.has(name)) continue;
        this.#recovering.add(name);
        const free = (): Promise<void> =>
          release(this.#consumer, head, lease, positions, (tx, place, envelope) =>
            this.#recordLostLease(tx, place, envelope, lease),
          ).finally(onFreed);
        void this.#consumer.persist(free).then(() => this.#recovering.delete(name));
      }
    }
  }

  async #recordLostLease(tx: Transaction, place: Place, envelope: Envelope, lease: string): Promise<void> {
    const { lostLeases = 0, excusedLeases = 0 } = envelope;
    const leases = [...(envelope.lostBy ?? []), lease];
    const excuses = await tx.getMany(leases.map((each) => this.#consumer.keys.excuse(each)));
    const lostBy = leases.filter((_lease, i) => excuses[i] === undefined);
    const before = { ...envelope, excusedLeases: excusedLeases + leases.length - lostBy.length };
    const tagged = isTagged(lease) && { lostTaggedLeases: (envelope.lostTaggedLeases ?? 0) + 1 };
    const after = { ...before, ...tagged, lostLeases: lostLeases + 1, lostBy: lostBy.slice(-errorsKept) };
    const reason = 'The worker’s lease expired: its process died, blocked its event loop, or lost the cluster.';
    const failure = this.#failure(
      after,
      reason,
      lostBy.includes(lease) && this.isOnLastChance(before) ? 'final' : 'lost',
    );
    if (await this.#gaveUp(tx, place, { ...failure, isCrash: true })) return;
    tx.set(this.#consumer.keys.message(place, place.position), failure.envelope);
  }

  #failure(envelope: Envelope, thrown: unknown, kind: Failure['kind']): Failure {
    const stack = stackOf(thrown);
    const error = {
      at: new Date(this.#consumer.clock.calendarMs),
      message: errorText(thrown),
      ...(stack !== undefined && { stack }),
    };
    return { envelope: { ...envelope, errors: [...(envelope.errors ?? []), error].slice(-errorsKept) }, error, kind };
  }

  async #gaveUp(tx: Transaction, place: Place, failure: Failure): Promise<boolean> {
    const { keys, router } = this.#consumer;
    const { envelope } = failure;
    const verdict = envelope.isGap === true ? 'retry' : await this.#policy(tx, failure, this.#settings);
    if (verdict === 'retry') return false;
    tx.delete(keys.message(place, place.position));
    if (verdict === 'dead') put(tx, keys, 'dead', envelope);
    else retireId(tx, keys, envelope);
    const { orderBy, scheduledFor } = envelope;
    // A schedule's ordering key only prevents overlap, and one failure must not end the schedule.
    const holds = verdict === 'dead' && scheduledFor === undefined;
    if (orderBy !== undefined)
      await (holds ? holdKey(tx, keys, orderBy, envelope) : advanceChain(tx, router, keys, orderBy));
    const hookError = verdict === 'dead' ? await this.#hook.run(tx, envelope) : undefined;
    if (hookError !== undefined) put(tx, keys, 'dead', this.#failure(envelope, hookError, 'final').envelope);
    return true;
  }
}
