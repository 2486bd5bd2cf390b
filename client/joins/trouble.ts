/**
 * A worker must not give up a job because a joined system has failed. The application gets the driver's own error, and the same error
 * from another service is an ordinary failure. So each branch notes here which errors came from its participant.
 */
import type { Router } from '../connection/routing.ts';
import type { Outcome } from '../transaction/attempt.ts';
import type { Transaction } from '../transaction/transaction.ts';
import { DtpError } from '../wire/errors.ts';
import { clockOf } from '../jobs/queue/clock.ts';
import { currentHandler, type HandlerScope } from '../jobs/queue/rows/handler-origin.ts';
import { hasOrigin } from '../jobs/queue/rows/origin.ts';
import { troubleOfJoin, troubleOfRetry, withCauses, type Trouble } from './driver-errors.ts';
import type { Branch, Participant } from './participant.ts';

export interface Note {
  /** `timeout`: the transaction's deadline passed while the participant owed an answer. */
  readonly trouble: Trouble | 'timeout';
  /** When another job of this process had last committed through the participant, in the cluster's time. */
  readonly othersCommittedAtMs?: number | undefined;
}

/** A handler can commit and then fail, and its own commit says nothing about other jobs. */
interface Commits {
  readonly lastJob: object;
  readonly lastAtMs: number;
  /** The last one of any other job. */
  readonly previousAtMs: number | undefined;
}

/** The joined transactions of one attempt at a job or step. */
interface Joins {
  readonly open: Set<BranchNotes>;
  /** Why the last one that has ended did not commit. */
  failure?: unknown;
}

const notes = new WeakMap<object, Note>();
const joins = new WeakMap<HandlerScope, Joins>();
const commits = new WeakMap<object, Commits>();

/** The note on this error, or on one that it wraps. */
export function noteOn(error: unknown): Note | undefined {
  return withCauses(error)
    .map((each) => notes.get(each))
    .find((found) => found !== undefined);
}

/** The first note stands, because it was made closest to the cause. */
export function note(error: unknown, found: Note): void {
  if (typeof error === 'object' && error !== null && noteOn(error) === undefined) notes.set(error, found);
}

const isDeadline = (error: unknown): boolean => error instanceof DtpError && error.code === 'deadline-exceeded';

/** A handler's `timeoutMs` can end while it still repeats a transaction, or waits in one. That counts like the transaction's deadline. */
export function timeoutOf(handler: HandlerScope | undefined, message: string): DtpError {
  const { open = [], failure } = (handler && joins.get(handler)) ?? {};
  const error = new DtpError('deadline-exceeded', message, {}, noteOn(failure) && { cause: failure });
  for (const branch of open) branch.timedOut(error);
  return error;
}

/** Records how one branch has ended. Create it in the async context of `tx.join`. */
export class BranchNotes {
  readonly #participant: object;
  readonly #handler = currentHandler();
  /** Undefined unless the transaction is that of a job or step. */
  readonly #job: { readonly router: Router } | undefined;
  readonly #joins: Joins | undefined;
  #isJoining = false;
  #branch: Branch | undefined;

  constructor(tx: Transaction, router: Router, participant: Participant) {
    this.#participant = participant.unwrapped ?? participant;
    this.#job = hasOrigin(tx) ? { router } : this.#handler;
    if (this.#handler === undefined) return;
    this.#joins = joins.get(this.#handler) ?? { open: new Set() };
    this.#joins.open.add(this);
    joins.set(this.#handler, this.#joins);
  }

  /** The job has sent nothing yet, so no failure here rejects its request. */
  async joining(begin: () => Promise<Branch>): Promise<Branch> {
    this.#isJoining = true;
    try {
      return (this.#branch = await begin());
    } catch (error) {
      this.#note(error, troubleOfJoin(error));
      throw error;
    } finally {
      this.#isJoining = false;
    }
  }

  /** Call it as soon as the attempt has its outcome. */
  ended(outcome: Outcome): void {
    if (this.#joins !== undefined) {
      this.#joins.open.delete(this);
      this.#joins.failure =
        outcome.kind === 'retry' ? outcome.cause : outcome.kind === 'failed' ? outcome.error : undefined;
    }
    if (outcome.kind !== 'failed') return;
    const { error } = outcome;
    if (isDeadline(error)) this.timedOut(error);
    this.#note(error, this.#branch?.troubleOf?.(error));
  }

  /** If the transaction then runs out of time or attempts, its error has this one as its cause. */
  retrying(error: unknown): void {
    this.#note(error, troubleOfRetry(error));
  }

  timedOut(error: unknown): void {
    if (this.#isJoining) this.#note(error, 'outage');
    else if (this.#branch?.isAwaited === true) this.#note(error, 'timeout');
  }

  committed(): void {
    const job = this.#job;
    if (job === undefined) return;
    const lastAtMs = clockOf(job.router).stampMs();
    commits.set(this.#participant, { lastJob: job, lastAtMs, previousAtMs: this.#lastCommitBeside(job) });
  }

  #lastCommitBeside(job: object | undefined): number | undefined {
    const known = commits.get(this.#participant);
    return known?.lastJob === job ? known?.previousAtMs : known?.lastAtMs;
  }

  #note(error: unknown, trouble: Note['trouble'] | undefined): void {
    if (trouble !== undefined) note(error, { trouble, othersCommittedAtMs: this.#lastCommitBeside(this.#handler) });
  }
}
