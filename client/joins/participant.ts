/** The interface between a transaction and another system that takes part in it. */
import { boundedInteger, invalid } from '../options.ts';
import { DtpError, type ErrorCode } from '../wire/errors.ts';
import type { Trouble } from './driver-errors.ts';

export type Decision = 'commit' | 'rollback';

/** How a branch actually ended. A participant that cannot tell returns nothing. */
export type Ending = Decision | undefined | void;

export interface RecoveryOptions {
  /** How often recovery contacts the participant while the cluster has no record of an open branch. By default 11,000. */
  readonly recoveryIntervalMs?: number | undefined;
  /** How long a decision is remembered, for a restored database or cluster in which the branch is still open. By default one day. */
  readonly keepDecisionsMs?: number | undefined;
}

export const keepDecisionsMsDefault = 86_400_000;

export const recoveryOptionNames = { recoveryIntervalMs: true, keepDecisionsMs: true } as const;

/** Less than the 30 days for which a service remembers a branch. Otherwise a very late copy of a try could commit a second time. */
export const recoveryOptionMsMax = 28 * 86_400_000;

export function recoveryOptionsOf({ recoveryIntervalMs, keepDecisionsMs }: RecoveryOptions): RecoveryOptions {
  if (recoveryIntervalMs !== undefined) boundedInteger('recoveryIntervalMs', recoveryIntervalMs, recoveryOptionMsMax);
  if (keepDecisionsMs !== undefined) boundedInteger('keepDecisionsMs', keepDecisionsMs, recoveryOptionMsMax);
  return { recoveryIntervalMs, keepDecisionsMs };
}

/** A system that can prepare work, and later commit it or roll it back. `Handle` is what `tx.join` resolves to. */
export interface Participant<Handle = unknown> extends RecoveryOptions {
  /** 1 to 24 letters, digits, hyphens and underscores. Every program must use the same name for the same system. */
  readonly name: string;
  /**
   * The system cannot prepare, so its commit decides the transaction. `begin` must then lock a marker that commits with the work,
   * `prepare` only checks, and `finish` must commit durably. It needs `outcome`.
   */
  readonly decides?: boolean | undefined;
  /** With `false`, recovery rolls a branch back although it may have committed, and warns. By default it is left to an operator. */
  readonly isStrict?: boolean | undefined;
  /** @internal The same object for a participant and for the wrappers around it. */
  readonly unwrapped?: object;
  /**
   * How a deciding branch has ended, from any process. The answer must be durable and final: wait for a branch that can still commit,
   * abort it, or reject.
   */
  outcome?(branch: string, origin: BranchOrigin): Promise<Decision>;
  /** Starts a branch. If it rejects, it must hold no connection. */
  begin(branch: string, context: BranchContext): Promise<Branch<Handle>>;
  /**
   * Commits a prepared branch, from any process. It resolves only when the branch is durably finished, by this call or an earlier one.
   * In every other case it must reject: the decision is deleted once it resolves.
   */
  commit(branch: string): Promise<Ending>;
  /** As `commit`. It is also called for branches that were never prepared or are already committed, and must not change those. */
  rollback(branch: string): Promise<Ending>;
  /** The names of all prepared branches that start with the prefix. */
  pending(prefix: string): Promise<string[]>;
  /** A string that distinguishes this system from others. It is called after every `begin`, so cache it. */
  identity?(): Promise<string>;
  /** Further identities of the same system whose branches this participant can finish too. It is called after `pending`. */
  otherIdentities?(): readonly string[];
  /** Whether this system has the branch's identity only because it is a copy, such as a loaded dump. It is called after `pending`. */
  isCopy?(origin: BranchOrigin): boolean;
  /**
   * Whether a deciding branch is known to have committed, also for `keepDecisionsMs` after `forget`. False proves nothing.
   * With `keptUntilMs`, a time of day, the search may skip the commits that expire earlier.
   */
  remembersCommit?(branch: string, keptUntilMs?: number): Promise<boolean>;
  /** Deletes whatever the system keeps to report the ending of these committed branches. `keepMs` replaces `keepDecisionsMs`. */
  forget?(branches: readonly string[], keepMs?: number): Promise<void>;
}

/** What the record of a deciding branch says about it. */
export interface BranchOrigin {
  /** The identity of the system in which the branch began. */
  readonly identity?: string | undefined;
  /** The branch's `session`, which is needed to abort it. */
  readonly session?: string | undefined;
  /** The branch's `instance`, which tells that system from its copies. */
  readonly instance?: string | undefined;
}

/** The work of one attempt of a transaction in one participant. */
export interface Branch<Handle = unknown> {
  /** What `tx.join` resolves to. */
  readonly handle: Handle;
  /** Of a deciding branch: what `outcome` needs to abort it. */
  readonly session?: string | undefined;
  /** What `isCopy` and `outcome` need to tell the system in which the branch began from its copies. */
  readonly instance?: string | undefined;
  /** @internal Whether the participant owes the branch an answer. */
  readonly isAwaited?: boolean;
  /** @internal Takes the error of the failed transaction. Undefined unless that is due to the participant, and is no rejection. */
  troubleOf?(error: unknown): Trouble | undefined;
  /** Of a deciding branch: whether the transaction should run again after this error of its function or of `finish`. */
  isTransient?(error: unknown): boolean;
  /** Called when the transaction's function has returned. Refuse further work, and throw if some is still running. */
  endWork?(): void;
  /** Makes the work durable without committing it. `'unused'` rolls this branch back and lets the transaction commit without it. */
  prepare(): Promise<void | 'unused'>;
  /** Finishes the branch on its own connection. Without it, `release` is followed by the participant's `commit` or `rollback`. */
  finish?(decision: Decision): Promise<Ending>;
  /** Called once, possibly while another call is running. Frees the connection and discards unprepared work. Prepared work must survive. */
  release(): void | Promise<void>;
}

export interface BranchContext {
  /** Aborted when the attempt has ended. */
  readonly signal: AbortSignal;
  /** @internal The number of the attempt, from 1. */
  readonly attempt?: number;
  /** The time until the transaction's deadline. */
  remainingMs(): number;
  /** Ends the attempt and runs the transaction's function again, as after a conflict. */
  retry(cause: unknown): void;
  /** Resolves when the branch's record is durable. Await it, after `begin`, before anything that `pending` would list. */
  recorded(): Promise<void>;
  /** Whether the attempt has joined other participants, whose locks and connections it holds while it waits. */
  hasOtherBranches(): boolean;
  /** A timer on the client's clock, which is virtual in a simulation. */
  after(delayMs: number, action: () => void): { cancel(): void };
  /** A number in [0, 1) from the client's generator, which is seeded in a simulation. */
  random(): number;
  /** Absent where the branch's process does not learn the outcome, as in `xaService`. */
  readonly hooks?: CommitHooks | undefined;
}

export interface CommitHooks {
  /** Runs after the transaction's function has returned, while the branch still takes work. An error fails the transaction. */
  before(hook: () => unknown): void;
  /** Runs when the attempt has ended and the branch has followed. An error becomes a warning. */
  after(hook: (ending: Decision | 'unknown') => unknown): void;
}

export function checkName(name: unknown): string {
  if (typeof name === 'string' && /^[\w-]{1,24}$/.test(name)) return name;
  throw invalid('the name of a participant', '1 to 24 letters, digits, hyphens and underscores', name);
}

export function isParticipant(value: unknown): value is Participant {
  const methods = ['begin', 'commit', 'rollback', 'pending'];
  return methods.every((method) => typeof (value as Record<string, unknown> | null)?.[method] === 'function');
}

export function checkParticipant(participant: Participant): void {
  // The value is not shown: a pool passed by mistake contains its password.
  if (!isParticipant(participant)) {
    const message = 'A participant is expected, such as postgres(pool, { name }), not a pool or a connection.';
    throw new DtpError('invalid-argument', message, { argument: 'participant' });
  }
  checkName(participant.name);
  recoveryOptionsOf(participant);
  if (participant.decides === true && participant.outcome === undefined) throw lacksOutcome(participant);
}

function lacksOutcome({ name }: Participant): DtpError {
  const advice = 'A participant that decides needs a method outcome that resolves to "commit" or "rollback".';
  return participantError('invalid-argument', name, 'it cannot report the outcome of a branch.', advice);
}

export async function outcomeOf(
  participant: Participant,
  branch: string,
  { identity, session, instance }: BranchOrigin,
): Promise<Decision> {
  const outcome = await participant.outcome?.(branch, {
    identity,
    session,
    ...(instance !== undefined && { instance }),
  });
  if (outcome === 'commit' || outcome === 'rollback') return outcome;
  throw lacksOutcome(participant);
}

/** The advice is part of the message, because most programs log only that. */
export function participantError(
  code: ErrorCode,
  participant: string,
  problem: string,
  advice: string,
  cause?: unknown,
): DtpError {
  const options = cause === undefined ? undefined : { cause };
  return new DtpError(code, `Participant "${participant}": ${problem} ${advice}`, { participant, advice }, options);
}

export function missingAwait(participant: string, what: string): DtpError {
  const problem = `${what} was still running when the transaction's function returned, so nothing was committed.`;
  return participantError('invalid-argument', participant, problem, 'Add the missing await.');
}

export function usedTooLate(participant: string): DtpError {
  const advice = 'Use the result of tx.join only inside the function that called tx.join, and await every call.';
  return participantError('closed', participant, 'the connection was used after its transaction had ended.', advice);
}
