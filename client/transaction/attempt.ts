/**
 * The extension points of a transaction: hooks before the commit and after the outcome. Indexes, queues and participants are built on
 * them. An `Attempt` is created only when a layer asks for it, and its hooks belong to that one run of the transaction's function.
 */
import type { Router } from '../connection/routing.ts';
import type { Offer } from '../connection/write-queues.ts';
import { inspect } from '../inspect.ts';
import { DtpError } from '../wire/errors.ts';
import type { Results } from '../wire/messages/results.ts';
import type { Order } from './footprint.ts';
import type { DrawnNumbers } from './numbers.ts';

/**
 * The stages run in this order. A `write` hook completes the attempt's changes. A `rows` hook adds what the final value of a row
 * needs (unknown fields, index entries). A `prepare` hook acts on the final changes (participants), and writes only rows of its own.
 */
export type Stage = 'write' | 'rows' | 'prepare';

export type Outcome =
  /** `version` is undefined if the attempt neither read nor wrote a key, or if recovery has released its hold. */
  | { readonly kind: 'committed'; readonly version: number | undefined; readonly results?: Results }
  /** Not committed. The function runs again, unless the deadline passes first. */
  | { readonly kind: 'retry'; readonly cause?: unknown }
  /** Not committed. The transaction rejects with `error`. */
  | { readonly kind: 'failed'; readonly error: unknown }
  /** The commit was sent and may take effect, even later. The transaction rejects with `error`. */
  | { readonly kind: 'unknown'; readonly error: unknown };

export type BeforeCommit<Tx> = (tx: Tx) => void | PromiseLike<void>;
export type AfterOutcome = (outcome: Outcome) => void | PromiseLike<void>;

/** The attempt's commit takes or releases a hold. See joins/deciding-branch.ts. */
export interface Holding {
  readonly names: NonNullable<Order['hold']>;
  /** Called when the keys are held. Nothing can commit before that. It never rejects. */
  readonly decide?: () => Promise<Outcome>;
}

export interface AttemptOwner {
  readonly router: Router;
  readonly deadlineAtMs: number;
  readonly maxAttempts: number;
  readonly drawn: DrawnNumbers;
  retryAttempt(cause: unknown): void;
}

export class Attempt<Tx> {
  /** 1 for the first run of the function. */
  readonly number: number;
  /** @internal */
  holding: Holding | undefined;
  /** The commit was refused because of a hold that has lasted too long. @internal */
  metHold = false;
  /** The call has its own position among the writes of its key (connection/write-queues.ts). @internal */
  isQueued = false;
  /** Set if another commit may make the call's change. @internal */
  offer: Offer | undefined;
  /** The deadline or the caller ended the attempt. @internal */
  wasCutShort = false;
  /** Whether an error of the function is a conflict in another system, after which it runs again. @internal */
  isTransient: ((error: unknown) => boolean) | undefined;
  readonly #owner: AttemptOwner;
  /** Not typed by `Tx`: a subclass of the transaction must stay assignable to it. */
  readonly #before: Record<Stage, BeforeCommit<never>[]> = { write: [], rows: [], prepare: [] };
  readonly #after: AfterOutcome[] = [];
  #beforeFailure: (() => Promise<void>)[] | undefined;
  #state: 'open' | 'preparing' | 'sealed' | 'over' = 'open';
  #ending: AbortController | undefined;
  #idsUsed = 0;

  constructor(owner: AttemptOwner, number: number) {
    this.#owner = owner;
    this.number = number;
  }

  get router(): Router {
    return this.#owner.router;
  }

  /** The time until the deadline of the whole transaction, which includes time spent in hooks. */
  get remainingMs(): number {
    return Math.max(0, this.#owner.deadlineAtMs - this.#owner.router.nowMs());
  }

  /** How often the function may run after this attempt. */
  get attemptsLeft(): number {
    return this.#owner.maxAttempts - this.number;
  }

  /** Aborted when the attempt has an outcome. A hook that is still running then should stop. */
  get signal(): AbortSignal {
    this.#ending ??= new AbortController();
    if (this.#state === 'over') this.#ending.abort();
    return this.#ending.signal;
  }

  /**
   * Runs the hook after the function has returned. Hooks of one stage run one at a time, in the order of registration, and may register
   * more. A hook that throws fails the attempt exactly as if the function had thrown.
   */
  beforeCommit(stage: Stage, hook: BeforeCommit<Tx>): void {
    if (this.#state !== 'open' && !(this.#state === 'preparing' && stage === 'prepare'))
      throw tooLate(`a hook of the ${stage} stage`);
    this.#before[stage].push(hook);
  }

  /**
   * Calls the hook exactly once, however the attempt ends. The caller's promise and the next attempt wait for all these hooks, but not
   * beyond the deadline. They run concurrently and cannot change the outcome: an error becomes a process warning.
   */
  afterOutcome(hook: AfterOutcome): void {
    if (this.#state === 'over') throw tooLate('an outcome hook');
    this.#after.push(hook);
  }

  /**
   * Ends the attempt now, and runs the function again as after a conflict. After `maxAttempts` the transaction rejects with `conflict`
   * and this cause. Has no effect once the attempt is being committed or has an outcome.
   */
  retry(cause: unknown): void {
    if (this.#state === 'open' || this.#state === 'preparing') this.#owner.retryAttempt(cause);
  }

  /** A new id. Later attempts get the same ones, in the same order. @internal */
  nextId(): string {
    return this.#owner.drawn.idAt(this.#idsUsed++);
  }

  /** Later attempts get other ids. @internal */
  discardIds(): void {
    this.#owner.drawn.discardIds();
  }

  /** Runs the hook if the function has thrown. It calls `retry` if a read that the nodes cannot validate is stale. @internal */
  beforeFailure(hook: () => Promise<void>): void {
    (this.#beforeFailure ??= []).push(hook);
  }

  /** Undefined if there are none. @internal */
  runFailureHooks(): Promise<unknown> | undefined {
    return this.#beforeFailure && Promise.all(this.#beforeFailure.map((hook) => hook()));
  }

  /** Whether a hook may write. @internal */
  get hasBeforeHooks(): boolean {
    return this.#before.write.length + this.#before.rows.length + this.#before.prepare.length > 0;
  }

  /** @internal */
  async runBeforeHooks(tx: Tx): Promise<void> {
    const { write, rows } = this.#before;
    while (this.#state === 'open' && write.length + rows.length > 0)
      await (write.shift() ?? rows.shift())?.(tx as never);
    if (this.#state === 'open') this.#state = 'preparing';
    for (const hook of this.#before.prepare) if (this.#state === 'preparing') await hook(tx as never);
  }

  /** Called when the attempt is sent to the cluster and can no longer change. @internal */
  seal(): void {
    this.#state = 'sealed';
  }

  /** Never rejects. @internal */
  async runAfterHooks(outcome: Outcome): Promise<void> {
    this.#state = 'over';
    this.#ending?.abort();
    const run = async (hook: AfterOutcome): Promise<void> => {
      try {
        await hook(outcome);
      } catch (error) {
        const reason = error instanceof Error ? error.message : inspect(error);
        this.#owner.router.environment.warn?.(
          `A hook failed after a transaction's outcome (${outcome.kind}): ${reason}`,
          'DTP_UNHANDLED_ERROR',
        );
      }
    };
    await Promise.all(this.#after.map(run));
  }
}

function tooLate(what: string): DtpError {
  return new DtpError('invalid-argument', `It is too late to add ${what} to this attempt of the transaction.`);
}
