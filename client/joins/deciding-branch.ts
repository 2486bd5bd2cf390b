/**
 * The branch of a participant that cannot prepare. Its ordinary commit decides the transaction:
 *
 * 1. The transaction's commit only locks its keys (a hold), and writes this branch's record as `open`. The records of other branches
 *    are among the locked keys, so those follow the same decision.
 * 2. The branch commits. If that fails in any way, the database is asked for the outcome.
 * 3. The hold is released with that outcome.
 *
 * The branch has locked its marker before step 1. So whoever sees the record can ask the database, and gets a final answer.
 */
import assert from 'node:assert';
import { backoffMs, pause } from '../connection/retry.ts';
import type { Router } from '../connection/routing.ts';
import { encodeKey } from '../keys/keys.ts';
import { routerOf } from '../router-of.ts';
import type { Attempt, Outcome } from '../transaction/attempt.ts';
import type { Transaction } from '../transaction/transaction.ts';
import { TransactionOutcomeUnknown } from '../wire/errors.ts';
import { messageOf } from '../wire/message-of.ts';
import type { Handle } from '../data/handle.ts';
import { contextOf, hooksAfter } from './branch-context.ts';
import { newBranchName, parseBranchName } from './branch-name.ts';
import { keepDecisionsMsDefault, missingAwait, outcomeOf, participantError, usedTooLate } from './participant.ts';
import type { Branch, CommitHooks, Decision, Participant } from './participant.ts';
import { decisionOf, type BranchRecord } from './records.ts';
import { confirmIdentity, register, type Registration } from './registry.ts';
import { BranchNotes } from './trouble.ts';
import { within } from './within.ts';

interface Begun {
  readonly name: string;
  readonly branch: Branch;
  readonly record: BranchRecord;
}

const ignore = (): void => {};

export class DecidingBranch {
  readonly participant: Participant;
  readonly handle: Promise<unknown>;
  readonly #db: Handle;
  readonly #router: Router;
  readonly #attempt: Attempt<Transaction>;
  readonly #registration: Registration;
  readonly #notes: BranchNotes;
  #begun: Begun | null = null;
  #failure: { readonly error: unknown } | null = null;
  #stage: 'working' | 'holding' | 'deciding' = 'working';

  constructor(db: Handle, tx: Transaction, participant: Participant, hasOtherBranches: () => boolean) {
    const attempt = tx.attempt();
    this.participant = participant;
    this.#db = db;
    this.#router = routerOf(db);
    this.#attempt = attempt;
    this.#registration = register(db, participant);
    this.#notes = new BranchNotes(tx, this.#router, participant);
    const hooks = hooksAfter(attempt, this.#router.environment, (outcome) => this.#abandon(outcome));
    this.handle = this.#begin(hasOtherBranches, hooks);
    this.handle.catch((error: unknown) => this.fail(error));
  }

  /** The transaction cannot commit any more, even if its function catches the error. */
  fail(error: unknown): void {
    this.#failure ??= { error };
  }

  endWork(): void {
    if (this.#failure !== null) throw this.#failure.error;
    if (this.#begun === null) throw missingAwait(this.participant.name, 'tx.join');
    this.#begun.branch.endWork?.();
  }

  /** Turns the attempt's commit into a hold. `followers`: the other branches, which are prepared. */
  async hold(tx: Transaction, followers: readonly string[]): Promise<void> {
    const begun = this.#begun;
    assert(begun !== null && this.#stage === 'working', 'a hold without a running branch');
    const { records } = this.#registration;
    if ((await records.knownTimeline()) !== parseBranchName(begun.name)?.timeline) {
      const error = participantError('conflict', this.participant.name, 'the cluster was restored.', 'Try again.');
      return this.#attempt.retry(error);
    }
    await begun.branch.prepare();
    const key = records.keyOf(begun.name);
    tx.set(key, { ...begun.record, ...(followers.length > 0 && { followers }) } satisfies BranchRecord);
    this.#attempt.holding = { names: { hold: encodeKey(key) }, decide: () => this.#decide(begun) };
    this.#stage = 'holding';
  }

  async #begin(hasOtherBranches: () => boolean, hooks: CommitHooks): Promise<unknown> {
    const { participant } = this;
    const attempt = this.#attempt;
    const { environment } = this.#router;
    const name = newBranchName(participant.name, await this.#registration.records.knownTimeline(), environment);
    if (attempt.signal.aborted) throw usedTooLate(participant.name);
    const context = contextOf(attempt, environment, { hasOtherBranches, hooks, recorded: () => Promise.resolve() });
    const branch = await this.#notes.joining(() => participant.begin(name, context));
    try {
      const identity = await participant.identity?.();
      confirmIdentity(this.#db, participant, identity);
      if (attempt.signal.aborted) throw usedTooLate(participant.name);
      if (branch.finish === undefined)
        throw participantError('invalid-argument', participant.name, 'its branch cannot commit.', 'Add finish.');
      const { session, instance } = branch;
      const keepMs = participant.keepDecisionsMs ?? keepDecisionsMsDefault;
      this.#begun = {
        name,
        branch,
        record: {
          state: 'open',
          decides: true,
          identity,
          keepMs,
          ...(session && { session }),
          ...(instance && { instance }),
        },
      };
      attempt.isTransient = (error) => this.#isTransientIn(branch, error);
      return branch.handle;
    } catch (error) {
      await branch.release();
      throw error;
    }
  }

  /** It continues after the caller's deadline, so that the keys are released as early as possible. */
  async #decide(begun: Begun): Promise<Outcome> {
    this.#stage = 'deciding';
    const failure = await this.#finish(begun.branch, 'commit');
    if (failure === null) this.#notes.committed();
    let decision: Decision | undefined;
    try {
      decision = failure === null ? 'commit' : await this.#ask(begun);
      const version = await this.#release(begun, decision);
      if (failure === null || decision === 'commit') return { kind: 'committed', version };
      const { error } = failure;
      return this.#isTransientIn(begun.branch, error) ? { kind: 'retry', cause: error } : { kind: 'failed', error };
    } catch (cause) {
      this.#registration.recovery.takeOver(begun.name);
      const participant = this.participant.name;
      const known = decision === 'commit' ? 'has committed, but the rest is not confirmed' : 'may have committed';
      const message = `Participant "${participant}": branch ${begun.name} ${known} (${messageOf(cause)}). See dtp participants.`;
      return { kind: 'unknown', error: new TransactionOutcomeUnknown(message, { participant }, { cause }) };
    }
  }

  #isTransientIn(branch: Branch, error: unknown): boolean {
    const isTransient = branch.isTransient?.(error) === true;
    if (isTransient) this.#notes.retrying(error);
    return isTransient;
  }

  async #ask({ name, record }: Begun): Promise<Decision> {
    const { environment } = this.#router;
    for (let failures = 1; ; failures++) {
      try {
        return await this.#within(outcomeOf(this.participant, name, record));
      } catch (error) {
        const pauseMs = backoffMs(environment, failures);
        // The error must arrive before the transaction's own deadline, which would not name the cause.
        if (this.#attempt.remainingMs < 2 * pauseMs || this.#attempt.signal.aborted) throw error;
        await pause(environment, pauseMs);
      }
    }
  }

  /** Resolves to the version of the writes, unless another client was first. Rejects unless that one is known to have decided alike. */
  async #release({ name, record: open }: Begun, decision: Decision): Promise<number | undefined> {
    const { records, cleanup } = this.#registration;
    const version = await records.release(name, decision, this.#attempt.remainingMs);
    if (version !== undefined) {
      cleanup.addReleased(name, decision);
      return version;
    }
    const record = (await this.#db.get<BranchRecord | undefined>(records.keyOf(name))) ?? (await records.kept(name));
    if ((await records.timeline()) !== parseBranchName(name)?.timeline) throw new Error('the cluster was restored');
    if (decision === 'commit' && decisionOf(record) !== 'commit' && (await records.markDiscarded(name, open))) {
      const who = record?.byHand === true ? 'an operator decided otherwise' : 'another client has discarded its keys';
      throw new Error(`${who}; complete it with dtp participants --commit`);
    }
    // A missing record proves nothing. Nor does a missing marker, which recovery deletes after a commit.
    if (record === undefined || record.state === 'open' || decisionOf(record) !== decision)
      throw new Error(record?.byHand === true ? 'an operator decided otherwise' : 'recovery has finished it');
    return undefined;
  }

  async #abandon(outcome: Outcome): Promise<void> {
    this.#notes.ended(outcome);
    if (this.#begun === null || this.#stage === 'deciding') return;
    await this.#finish(this.#begun.branch, 'rollback');
    // The answer to the hold may have been lost.
    if (this.#stage === 'holding' && this.#attempt.wasCutShort) this.#registration.recovery.takeOver(this.#begun.name);
  }

  async #finish(branch: Branch, decision: Decision): Promise<{ readonly error: unknown } | null> {
    try {
      const ending = await this.#within(branch.finish?.(decision) as Promise<unknown>);
      if (ending !== undefined && ending !== decision) throw new Error(`the ${decision} of the branch did not succeed`);
      return null;
    } catch (error) {
      return { error };
    } finally {
      // The outcome does not depend on the connection.
      void (async () => branch.release())().catch(ignore);
    }
  }

  #within<T>(call: Promise<T>): Promise<T> {
    return within(this.#router, this.participant.name, call);
  }
}
