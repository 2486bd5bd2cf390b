/** One attempt at a step, a transaction step or an undo, and what its failure means. */
import { AsyncResource } from 'node:async_hooks';
import { hash } from 'node:crypto';
import { tracingChannel } from 'node:diagnostics_channel';
import { routerOf } from '../../router-of.ts';
import { DtpError } from '../../wire/errors.ts';
import { withPredictedResults } from '../../data/calls/results.ts';
import { timeoutOf } from '../../joins/trouble.ts';
import { isTransient, type Consumer } from '../queue/worker/consumer.ts';
import { errorText, stackOf } from '../queue/error-text.ts';
import { withOrigin, type HandlerScope } from '../queue/rows/handler-origin.ts';
import { digest, setOrigin } from '../queue/rows/origin.ts';
import { marksOf } from '../queue/rows/repetition.ts';
import type { OwnerCheck } from '../queue/rows/round-owners.ts';
import { AttemptRounds } from '../queue/rows/rounds.ts';
import type { LastFailure } from '../queue/rows/rows.ts';
import { errorKindOf, unrepeatableMs } from '../queue/worker/error-kinds.ts';
import { postponeMsMax } from '../queue/worker/failures.ts';
import { isA, isClusterTimeout, verdictOn, type Verdict } from '../queue/worker/outage.ts';
import { PermanentError, RetryLater } from '../queue/queue.ts';
import { Superseded, type Change, type Changer, type Log } from './log.ts';
import { owesUndo, type Pending } from './replay.ts';
import { encodeLimited, identityOfRun, labelOf, nameFields, RunRows } from './rows.ts';
import type { Ending, LogRow, OpenStep, Run } from './rows.ts';
import type { Rules } from './rules.ts';
import { inPart } from './scope.ts';
import { dueAfter } from './time.ts';
import { cancelledText, codeField, type WorkflowStep } from './workflow.ts';
import { doubledMs } from '../../wire/backoff.ts';

export interface StepSettings {
  readonly maxAttempts: number;
  /** The program has set `maxAttempts`, so it also holds for steps that need a result. */
  readonly isLimitChosen: boolean;
  readonly outageMs: number;
  readonly timeoutMs: number;
  readonly backoffMs: number;
  readonly backoffMaxMs: number;
}

/** The object that all events of one attempt share on the tracing channel `dtp-cluster:step`. */
export interface StepEvent {
  /** The workflow's name. */
  readonly workflow: string;
  /** The run's id. */
  readonly id: string;
  /** The step's name. */
  readonly step: string;
  /** Whether this is the step's undo. */
  readonly isUndo: boolean;
  /** The attempt's number, from 1. */
  readonly attempt: number;
  /** A subscriber of `start` may set this to run the step in a context of its own. */
  wrap?: <R>(run: () => R) => R;
  /** What the step threw. */
  error?: unknown;
}

/**
 * `counted` counts towards `maxAttempts`, and `final` ends the step at once. The others never end it: `postponed` is an outage, and
 * after `unstorable` the step has taken effect.
 */
type FailureKind = 'counted' | 'final' | 'postponed' | 'bug' | 'unstorable';

const stepChannel = tracingChannel<StepEvent, StepEvent>('dtp-cluster:step');
export const backoffMaxMsDefault = 300_000;
const stuckAfterAttempts = 3;
/** A step that needs a result is stuck after this many attempts. Without strict rules, a failed run gives it up then. */
export const outcomeAttempts = 10;

export const cancelledEnd: Change = { end: { error: cancelledText, isCancelled: true } };

/** `mayHaveEffect` is for a step that has ended without a result. */
export function endOf(step: Pending, end: Partial<LogRow>, mayHaveEffect?: boolean): Partial<LogRow> {
  const hasUndo = owesUndo(step, end);
  const lacksUndo = step.kind === 'step' && step.undo !== undefined && !hasUndo;
  return { ...end, hasUndo, ...(lacksUndo && { isUnsettled: mayHaveEffect === true }) };
}

/** It depends only on stored fields, so it is the same after a restore. */
export function tokenOf(run: Run, step: Pending): string {
  const label = step.keyName === undefined ? step.label : labelOf({ ...step, name: step.keyName });
  return hash('sha256', `${identityOfRun(run)} ${run.round} ${label}`).slice(0, 32);
}

const serialOfStep = (run: Run, label: string): string => digest(run.serial, run.round, label);

/** A step's first attempt is neither among the open steps nor in the log. */
export const stepExists: OwnerCheck = async ({ db, keys }, { serial, id, label = '' }) => {
  const rows = new RunRows(routerOf(db), { workflow: keys.name, id });
  const run = await rows.read(db);
  if (run === undefined || run.endMs !== undefined || serialOfStep(run, label) !== serial) return false;
  return label in run.open || !(await rows.readLog(db, run)).some((row) => labelOf(row) === label);
};

export const isCancelled = (step: Pending, stored: Run): boolean =>
  !step.isProtected && (step.cancelled !== undefined || stored.cancel === 'requested');

/** A failure of the run, or of a run above it, also cancels steps. */
export const isCancelledOnRequest = (step: Pending, { cancel, hasParentFailed }: Run): boolean =>
  step.cancelled !== undefined && cancel !== undefined && hasParentFailed !== true;

/** Whether the step can be undone only once it has returned. */
export const needsResult = ({ kind, undo, undoOnFailure }: Pending): boolean =>
  kind === 'step' && undo !== undefined && undoOnFailure !== true;

export const backoffOf = (consumer: Consumer, { backoffMs, backoffMaxMs }: StepSettings, attempts: number): number =>
  doubledMs(backoffMs * (1 + consumer.random() / 4), attempts - 1, backoffMaxMs);

/** A step that asks for a longer delay is waiting, and not just being retried. */
export const longestRetryMs = ({ backoffMaxMs }: StepSettings): number => Math.max(backoffMaxMs, backoffMaxMsDefault);

/** The refusals that end a step also without strict rules. */
const isPlainRefusal = ({ code, details }: DtpError): boolean =>
  code === 'bound-crossed' || code === 'unique-violation' || details['run'] !== undefined;

function kindOf(error: unknown, step: Pending, verdict: Verdict['kind'], { isStrict }: Rules): FailureKind {
  if (isA(error, PermanentError)) return 'final';
  const kind = errorKindOf(error);
  // A participant's refusal of the program's settings needs a correction, however long that takes.
  if (kind === 'mistake' || kind === 'unrepeatable' || kind === 'outdated') return 'bug';
  if (kind === 'unready') return 'postponed';
  if (verdict !== undefined) return verdict === 'job' ? 'counted' : 'postponed';
  if (isA(error, DtpError)) {
    if (kind === 'refusal') return isStrict || isPlainRefusal(error) ? 'final' : 'counted';
    if (kind === 'access') return 'bug';
    const isOwnTimeout = error.code === 'deadline-exceeded' && step.timeoutMs !== undefined;
    return step.kind === 'transaction' && isTransient(error) && !isOwnTimeout ? 'postponed' : 'counted';
  }
  // `fetch` reports a network failure as a TypeError with a cause.
  return isA(error, ReferenceError) || (isA(error, TypeError) && error.cause === undefined) ? 'bug' : 'counted';
}

/** What the activation knows of a step when it begins an attempt. */
export interface Circumstances {
  /** An earlier attempt may have been under way in a worker that was lost. */
  readonly wasInterrupted: boolean;
  /** The run has failed, and the attempt is made only to learn the step's outcome. */
  readonly isSettling: boolean;
}

export class StepAttempt {
  readonly #log: Log;
  readonly #step: Pending;
  readonly #settings: StepSettings;
  readonly #circumstances: Circumstances;
  readonly #earlier: OpenStep | undefined;
  #knownRounds: AttemptRounds | undefined;
  #willRepeat = false;
  /** The step's function may go on after the attempt was abandoned. */
  #hasReturned = false;
  readonly #record: { readonly startMs: number; readonly attempts: number };
  /** Node.js creates its signal on first use, which is the costly part. */
  readonly #controller = new AbortController();
  #interrupt: ((reason: unknown) => void) | undefined;
  #isAbandoned = false;

  constructor(log: Log, step: Pending, settings: StepSettings, circumstances: Circumstances) {
    this.#circumstances = circumstances;
    this.#log = log;
    this.#step = step;
    this.#settings = settings;
    this.#earlier = log.run.open[step.label];
    this.#record = { startMs: this.#earlier?.startMs ?? log.nowMs, attempts: (this.#earlier?.attempts ?? 0) + 1 };
  }

  /** Resolves when the result or the failure is recorded. */
  run(): Promise<void> {
    return this.#step.kind === 'transaction' ? this.#transaction() : this.#outside();
  }

  /** A result that the step has already returned is still recorded if possible, so that it can be undone. */
  abandon(reason: unknown): void {
    this.#isAbandoned = true;
    this.#interrupt?.(reason);
  }

  #transaction(): Promise<void> {
    const step = this.#step;
    const change: Changer = async (tx, stored) => {
      if (this.#isAbandoned) throw new Superseded();
      if (isCancelled(step, stored)) return cancelledEnd;
      setOrigin(tx, tokenOf(stored, step), marksOf(stored));
      return this.#success(await withPredictedResults(tx, await inPart('step', () => step.fn?.(tx as never))));
    };
    return this.#log.commit(step, change, {
      timeoutMs: step.timeoutMs,
      around: (commit) => this.#inContext(commit),
      otherwise: (error) => this.#thrown(error),
    });
  }

  async #thrown(error: unknown): Promise<Changer> {
    const { consumer } = this.#log;
    const verdict = verdictOn(consumer, error, this.#earlier?.lastFailure, this.#settings.outageMs);
    const isClusterDown = this.#step.kind !== 'transaction' && (await isClusterTimeout(consumer, error));
    return this.#failure(
      error,
      kindOf(error, this.#step, isClusterDown ? 'outage' : verdict.kind, this.#log.rules),
      verdict.lastFailure,
    );
  }

  async #outside(): Promise<void> {
    const recordResult = (result: unknown): Changer => {
      try {
        const change = this.#success(result);
        return () => change;
      } catch (cause) {
        const problem = 'The step ran, but its result cannot be stored. Correct the step, then run dtp workflow retry';
        return this.#failure(new Error(problem, { cause }), 'unstorable');
      }
    };
    const changer = await this.#inContext(() => this.#call()).then(recordResult, (error: unknown) =>
      this.#thrown(error),
    );
    await this.#log.commit(this.#step, changer);
    if (!this.#willRepeat && (this.#knownRounds ?? this.#earlier?.idRounds) !== undefined) await this.#rounds.finish();
  }

  async #call(): Promise<unknown> {
    const log = this.#log;
    const { run, rows, slot, isIdReused } = log;
    const { name, keyName = name, label, fn, timeoutMs = this.#settings.timeoutMs } = this.#step;
    const controller = this.#controller;
    const context: WorkflowStep = {
      // A getter, so that only the runs that use step ids leave a row behind.
      get id() {
        log.hasShownId = true;
        return [rows.workflow, rows.id, isIdReused && identityOfRun(run), run.round, keyName].filter(Boolean).join('/');
      },
      idempotencyKey: tokenOf(run, this.#step),
      attempt: this.#record.attempts,
      get signal() {
        return controller.signal;
      },
    };
    const origin: HandlerScope = {
      router: rows.router,
      wasRestored: run.wasRestored,
      causeIn: (round) => `${context.idempotencyKey} ${round}`,
      roundsOf: () => this.#rounds,
    };
    const expire = (): void =>
      this.#interrupt?.(timeoutOf(origin, `The ${label} did not finish within timeoutMs (${timeoutMs}).`));
    const timer = timeoutMs === Infinity ? undefined : rows.router.later(timeoutMs, expire);
    slot.calls++;
    try {
      return await new Promise((resolve, reject) => {
        // It rejects first, because a step that returns on its signal has not done the work.
        this.#interrupt = (reason) => {
          reject(reason as Error);
          controller.abort(reason);
        };
        void inPart('step', () => withOrigin(origin, () => fn?.(context as never)))
          .then(resolve, reject)
          .then(() => (this.#hasReturned = true));
      });
    } finally {
      slot.calls--;
      this.#interrupt = undefined;
      timer?.cancel();
    }
  }

  get #rounds(): AttemptRounds {
    const { consumer, run, rows } = this.#log;
    const { label } = this.#step;
    const stored = { ...this.#earlier, round: this.#earlier?.deferrals ?? 0 };
    return (this.#knownRounds ??= new AttemptRounds(
      consumer,
      { serial: serialOfStep(run, label), id: rows.id, label },
      stored,
      () => !this.#hasReturned,
    ));
  }

  #success(result: unknown): Change {
    const { isUndo, label } = this.#step;
    const ending: Ending = isUndo || result === undefined ? {} : { value: encodeLimited(`result of ${label}`, result) };
    return { end: endOf(this.#step, { ...this.#record, ...ending }) };
  }

  #failure(thrown: unknown, kind: FailureKind, lastFailure?: LastFailure): Changer {
    if (this.#isAbandoned) throw new Superseded();
    const { consumer, rows } = this.#log;
    const step = this.#step;
    if (isA(thrown, RetryLater)) return this.#later(thrown);
    consumer.report(thrown, rows.id);
    const record = { ...this.#record, error: errorText(thrown), stack: stackOf(thrown) };
    const failures = (this.#earlier?.failures ?? 0) + Number(kind === 'counted');
    const maxAttempts = step.isUndo ? Infinity : (step.maxAttempts ?? this.#settings.maxAttempts);
    const isExhausted = kind === 'counted' && failures >= maxAttempts;
    const awaitsOutcome =
      isExhausted && this.#mustReturn && step.maxAttempts === undefined && !this.#settings.isLimitChosen;
    if (!step.isUndo && (kind === 'final' || (isExhausted && !awaitsOutcome))) {
      // A refusal proves only that its own attempt has had no effect.
      const mayHaveEffect = !isA(thrown, PermanentError) || this.#earlier?.error !== undefined || this.#wasInterrupted;
      return () => ({ end: endOf(step, { ...record, ...codeField(thrown) }, mayHaveEffect) });
    }
    const awaitsOperator = kind === 'unstorable';
    const isUnlimited = kind === 'postponed' || maxAttempts === Infinity;
    const isStuck = awaitsOperator || kind === 'bug' || (isUnlimited && record.attempts >= stuckAfterAttempts);
    const backoffMs = Math.min(
      backoffOf(consumer, this.#settings, record.attempts),
      kind === 'postponed' ? postponeMsMax : Infinity,
    );
    const delayMs = awaitsOperator ? undefined : errorKindOf(thrown) === 'unrepeatable' ? unrepeatableMs : backoffMs;
    return this.#retry(
      {
        ...record,
        failures,
        lastFailure,
        isStuck,
        awaitsOperator,
        awaitsOutcome,
        ...(awaitsOperator && { tookEffect: true }),
      },
      delayMs,
    );
  }

  /** Counts no attempt. */
  #later({ delayMs, message }: RetryLater): Changer {
    return this.#retry(
      {
        attempts: this.#record.attempts - 1,
        error: message,
        stack: undefined,
        isStuck: false,
        awaitsOutcome: false,
        lastFailure: undefined,
      },
      delayMs,
      true,
    );
  }

  get #mustReturn(): boolean {
    return this.#log.rules.isStrict && needsResult(this.#step);
  }

  get #wasInterrupted(): boolean {
    return this.#circumstances.wasInterrupted || this.#earlier?.wasInterrupted === true;
  }

  /** If the run is cancelled or has failed, the activation then ends the step. */
  #retry(fields: Partial<OpenStep>, delayMs: number | undefined, isRetryLater = false): Changer {
    const { consumer } = this.#log;
    const step = this.#step;
    const isOutside = step.kind !== 'transaction';
    this.#willRepeat = true;
    const record = {
      ...this.#earlier,
      ...nameFields(step),
      ...this.#record,
      hasUndo: step.undo !== undefined,
      ...(this.#wasInterrupted && { wasInterrupted: true as const }),
      ...(this.#circumstances.isSettling && { settlingAttempts: (this.#earlier?.settlingAttempts ?? 0) + 1 }),
      ...fields,
    };
    if (this.#mustReturn && (record.settlingAttempts ?? 0) >= outcomeAttempts) record.awaitsOutcome = true;
    if (record.awaitsOutcome === true) record.isStuck = true;
    // A stuck step is retried without end, and a delay beyond any backoff is like a sleep. `worker.idle()` waits for neither.
    const isAwaited = record.isStuck !== true && (delayMs ?? 0) <= longestRetryMs(this.#settings);
    return async (tx) => {
      const { round, ...rounds } = isRetryLater && isOutside ? await this.#rounds.end(tx) : {};
      const due = delayMs === undefined ? undefined : await dueAfter(consumer, delayMs);
      if (due !== undefined && isAwaited) consumer.noteRetry(due.dueAt);
      return { open: [{ ...record, ...rounds, ...(round !== undefined && { deferrals: round }), due }] };
    };
  }

  /** Each attempt gets a fresh copy of the context of the step's call, so that `enterWith` cannot leak. */
  #inContext<R>(run: () => Promise<R>): Promise<R> {
    const copy = this.#step.context?.runInAsyncScope(() => new AsyncResource('DTP_STEP'));
    return copy === undefined ? run() : copy.runInAsyncScope(() => this.#traced(run));
  }

  #traced<R>(run: () => Promise<R>): Promise<R> {
    if (!stepChannel.hasSubscribers) return run();
    const { workflow, id } = this.#log.rows;
    const event: StepEvent = {
      workflow,
      id,
      step: this.#step.name,
      isUndo: this.#step.isUndo === true,
      attempt: this.#record.attempts,
    };
    return stepChannel.tracePromise(
      () => (event.wrap === undefined ? run() : event.wrap(run)),
      event,
    ) as unknown as Promise<R>;
  }
}
