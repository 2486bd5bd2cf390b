/**
 * A replay must take the same path as the first execution, even through `Promise.race`. So in both, the workflow's function gets one log
 * row at a time, and continues until it waits again: that is one `turn`. This module executes no steps.
 */
import assert from 'node:assert';
import { DtpError } from '../../wire/errors.ts';
import { decodeValue } from '../../wire/values/values.ts';
import { clockOf } from '../queue/clock.ts';
import { errorText } from '../queue/error-text.ts';
import { isA } from '../queue/worker/outage.ts';
import { follows, isAbandoned, isLoser, newBranch } from './branches.ts';
import { contextOf, type Request, type Requests } from './context.ts';
import { missingRows } from './input.ts';
import { StepNames } from './names.ts';
import { encodeLimited, labelOf, runLimits, versionOf, type LogRow, type Run, type RunRows } from './rows.ts';
import type { Rules } from './rules.ts';
import { afterMicrotasks, currentBranch, currentPart, inPart, inRun, type Branch } from './scope.ts';
import { cancelledText, codeField, isFailure, StepFailed, WorkflowCancelled, type Workflow } from './workflow.ts';

export interface Pending extends Request {
  readonly label: string;
  readonly resolve: (value: never) => void;
  readonly reject: (error: Error) => void;
  readonly turn: number;
  readonly branch?: Branch | undefined;
  /** An undo, or a request inside `wf.cleanup`. No cancellation or failure of the run ends it. */
  readonly isProtected?: boolean;
  /** Its branch has received a single cancellation, so it counts as that branch's cleanup. */
  readonly followsCancel?: boolean;
  /** Whether the cancellation came before the request or after it. */
  cancelled?: 'before' | 'during' | undefined;
  /** The row of the cancellation says that no attempt was under way. */
  wasIdle?: boolean;
  /** For a receive, once a request that was made with it has failed: the open steps that handle the failure. */
  handlers?: Set<string>;
}

export type Outcome =
  | { readonly kind: 'completed' | 'restarted'; readonly value: Uint8Array }
  | { readonly kind: 'failed' | 'compensating'; readonly error: string; readonly code?: string }
  | { readonly kind: 'bug'; readonly thrown: unknown };

interface Listener {
  /** An error that the run's outcome may never show. */
  readonly onError: (error: unknown) => void;
  /** Timing decides the order of the steps with this label. */
  readonly onRace: (label: string) => void;
}

/** A long replay lets the process renew its leases and serve requests this often. */
const busyMsMax = 20;
const never = (): Promise<never> => new Promise(() => {});
const ignore = (): void => {};
const misuse = (message: string): DtpError => new DtpError('invalid-argument', message);
const valueOf = ({ value }: LogRow): never => (value && decodeValue(value)) as never;
const awaitRule = 'The function must await only calls on wf; move other work into a step.';
const openReceiveError = (receive: Pending, what: string): DtpError =>
  misuse(
    `A branch ${what} while its ${receive.label} is still open. ` +
      'If that has lost a Promise.race, it would take the next signal and lose it. ' +
      'Use wf.race in place of Promise.race, and wf.all for work that goes on beside a receive.',
  );
const lacksUndoError = ({ name }: Request): DtpError =>
  misuse(
    `The child of call "${name}" has completed, so its undos cannot run. ` +
      'Give that wf.call an undo that reverses its work, or an empty one if the work may stand.',
  );
const cancellation: Outcome = { kind: 'failed', error: cancelledText };

/** The function may await the promise later, or never. */
function handled<T>(promise: Promise<T>): Promise<T> {
  promise.catch(ignore);
  return promise;
}

/** Whether the step's undo must run if the step ends like this. */
export function owesUndo(
  { undo, undoOnFailure, kind, cancelled }: Pending,
  { error, attempts }: Partial<LogRow>,
): boolean {
  const wasTried = kind === 'step' && cancelled !== 'before' && attempts !== 0;
  return undo !== undefined && (error === undefined || (undoOnFailure === true && wasTried));
}

/** Whether a step that is not undone may have taken effect. */
function isUnsettled({ kind, undo, cancelled }: Pending, row: LogRow): boolean {
  // A row of an older release does not tell a refusal from a lost answer.
  return row.isUnsettled ?? (kind === 'step' && undo !== undefined && cancelled !== 'before' && row.attempts !== 0);
}

/** Whether it is a `sleep` or `receive` in a branch that has lost. */
export const isLostWait = ({ fn, child, branch }: Pending): boolean => (fn ?? child) === undefined && isLoser(branch);

/** `Promise.all` may have given the receive up, so it takes no signal until the function can be waiting for nothing else. */
export const isHeld = ({ handlers }: Pending): boolean => handlers !== undefined && handlers.size > 0;

/** A transaction's writes are lost with the original database. A child has steps of its own. */
const mayNeedUndo = ({ kind, undo }: Request): boolean => kind === 'call' || (kind === 'step' && undo !== undefined);

export class Replay implements Requests {
  /** The requests that have no row yet, by label. */
  readonly pending = new Map<string, Pending>();
  /** The names of the steps that may have taken effect although they cannot be undone, the latest first. */
  readonly unsettled: string[] = [];
  readonly names: StepNames;
  delivered = 0;
  /** The log has a `stop` row. From there on, only cleanup is accepted. */
  isStopped = false;
  readonly #rows: RunRows;
  readonly #rules: Rules;
  readonly #listener: Listener;
  /** The pending receives, if the rules are strict. */
  readonly #receives = new Set<Pending>();
  readonly #skipped = new Set<string>();
  /** One without a function stands for the undo that a call lacks. */
  readonly #undos: Request[] = [];
  /** The undos of steps that never began. A worker of 0.4.0 runs them, so the log may have their rows. */
  readonly #needlessUndos = new Set<string>();
  /** Rejects the requests that were made after the function had ended. */
  readonly #ignored: Pending['reject'][] = [];
  readonly #used = { rows: 0, bytes: 0, steps: 0, refusals: 0, cleanups: 0 };
  #ending: { readonly outcome: Outcome; readonly turn: number; readonly isByCancel: boolean } | undefined;
  /** No cancellation overrules it, or the cleanup would be skipped silently. */
  #cleanupBug: Outcome | undefined;
  /** A single cancellation has not reached the function yet. */
  #owesCancel = false;
  #isCleaningUp = false;
  /** The compensation has reached a call that lacks its undo. */
  #undoBug: Outcome | undefined;
  /** The records that the run had when it was loaded. */
  #open: Run['open'] = {};
  #pausedAtMs = 0;
  /** Set during a turn. `isOpen` is false once the function has ended, and `isCancel` says that the row is a cancelled step's. */
  #turn: { isOpen: boolean; readonly isCancel: boolean; readonly step: Pending | undefined } | undefined;

  constructor(rows: RunRows, rules: Rules, listener: Listener = { onError: ignore, onRace: ignore }) {
    this.#rows = rows;
    this.#rules = rules;
    this.#listener = listener;
    this.names = new StepNames(listener.onRace);
  }

  /** Undefined while the function runs. */
  get outcome(): Outcome | undefined {
    const outcome = this.#ending?.outcome;
    if (outcome?.kind === 'compensating') return this.#undoBug ?? outcome;
    const isOverruled = (this.#owesCancel || this.isStopped) && outcome !== undefined && !('error' in outcome);
    return this.#cleanupBug ?? (isOverruled ? cancellation : outcome);
  }

  /** Whether a `stop` row would reject a request, so that its branch can clean up. */
  get hasBranchesToStop(): boolean {
    return (
      !this.isStopped && (this.#ignored.length > 0 || [...this.pending.values()].some((each) => !each.isProtected))
    );
  }

  /** The names of the requests that have not run here, and would need an undo if they had. */
  get skipped(): string[] {
    const pending = [...this.pending.values()].filter(mayNeedUndo).map(({ name }) => name);
    return [...this.#skipped, ...pending].filter((name) => !this.unsettled.includes(name));
  }

  /** Whether a compensation would have a step to undo or to name. */
  get hasEffects(): boolean {
    return this.#undos.length + this.unsettled.length > 0;
  }

  get nowMs(): number {
    return Math.round(clockOf(this.#rows.router).calendarMs);
  }

  /** Whether the step goes on although the function has failed. */
  isCleanup({ isProtected, followsCancel, cancelled, fn }: Pending): boolean {
    if (isProtected === true) return true;
    return followsCancel === true && cancelled === undefined && fn !== undefined && this.#ending?.isByCancel === true;
  }

  /** Whether the step was requested in the turn in which the function met this bug. */
  isBehindBug(step: Pending, error: string | undefined): boolean {
    const { outcome, turn } = this.#ending ?? {};
    return outcome?.kind === 'bug' && step.turn === turn && errorText(outcome.thrown) === error;
  }

  /** Replays the stored log. Rejects if the function does not fit it. */
  async start(definition: Workflow, run: Run, argument: unknown, log: readonly LogRow[]): Promise<void> {
    if (log.length < run.length) throw missingRows();
    const { id, router } = this.#rows;
    this.#open = run.open;
    const call = async (): Promise<void> => {
      const wf = contextOf(definition, id, versionOf(run) ?? definition.version, this);
      const result = await definition.fn(wf as never, argument as never);
      if (this.#ending === undefined)
        this.#end({ kind: 'completed', value: encodeLimited('result of the run', result) });
    };
    const onUnhandled = (reason: unknown): void => (isFailure(reason) ? undefined : this.#listener.onError(reason));
    // Every branch that is stopped gets this rejection, also one that nothing awaits.
    const isolates = (reason: unknown): boolean =>
      definition.isolateRejections === true || isA(reason, WorkflowCancelled);
    this.#turn = { isOpen: true, isCancel: false, step: undefined };
    inRun({ onUnhandled, isolates }, call).catch((thrown: unknown) => this.#threw(thrown));
    await this.#endTurn();
    this.#pausedAtMs = router.nowMs();
    for (const row of log) await this.deliverStored(row);
    if (run.isCompensating) return;
    // Under a new name, a step that was tried would get a new idempotency key, and a wait would begin again or miss its signal.
    for (const [label, { kind }] of Object.entries(run.open)) {
      const mayHaveEffect = kind === 'step' || kind === 'call';
      const isWanted = kind !== 'transaction' && run.cancel === undefined;
      if ((mayHaveEffect || isWanted) && !this.pending.has(label)) throw this.#diverged(label);
    }
  }

  async deliverStored(row: LogRow): Promise<void> {
    const { router } = this.#rows;
    await this.deliver(row);
    if (router.nowMs() - this.#pausedAtMs < busyMsMax) return;
    await this.#yield();
    this.#pausedAtMs = router.nowMs();
  }

  deliver(row: LogRow): Promise<void> {
    assert(this.#turn === undefined, 'a row is delivered during the turn of another');
    const step = this.pending.get(labelOf(row));
    this.delivered++;
    this.#used.bytes += row.value?.length ?? 0;
    // A step that outlasts the cancellation stops what follows it, but not the cleanup beside it.
    if (this.#isCleaningUp && this.#ending === undefined) this.#owesCancel = false;
    if (step !== undefined) this.#settle(step, row);
    else if (row.kind === 'cancel' || row.kind === 'stop') this.#cancel(row);
    else if (row.kind === 'compensate') {
      // The row decides, so that changed code cannot resume a run that is partly undone.
      this.#ending = undefined;
      this.#end({ kind: 'compensating', error: row.error as string, ...codeField(row) });
      this.pending.clear();
      this.#receives.clear();
    } else if (row.kind === 'invalid-signal') this.#used.rows++;
    else if (row.kind !== 'reuse' && !this.#needlessUndos.has(labelOf(row))) throw this.#diverged(labelOf(row));
    const undo = this.outcome?.kind === 'compensating' && this.pending.size === 0 && this.#undos.pop();
    if (undo && undo.fn === undefined) this.#undoBug = { kind: 'bug', thrown: lacksUndoError(undo) };
    else if (undo) void this.#add(undo, { isProtected: true });
    const isCancel = row.isCancelled === true && !(step && isLostWait(step));
    this.#turn = { isOpen: this.#ending === undefined, isCancel, step };
    return this.#endTurn();
  }

  /** The function cannot catch a wrong call: it would go on without the step, compensate, or repeat the call in an endless loop. */
  refuse(thrown: unknown): Promise<never> {
    if (currentPart() === 'step') throw thrown;
    // In the callback of a timer, an exception would end the process.
    if (this.#turn === undefined) return this.#ending === undefined ? Promise.reject(thrown as Error) : never();
    if (currentPart() === 'cleanup') this.#cleanupBug ??= { kind: 'bug', thrown };
    this.#end({ kind: 'bug', thrown });
    this.#turn.isOpen = false;
    return never();
  }

  request(request: Request): Promise<never> {
    const turn = this.#turn;
    if (turn === undefined || currentPart() === 'step')
      throw misuse(
        `The ${labelOf(request)} was requested inside a step or an undo, or after another await. ${awaitRule}`,
      );
    if (this.#ending?.outcome.kind === 'compensating') return never();
    const isCleanup = currentPart() === 'cleanup';
    if (isLoser(currentBranch()) || (this.isStopped && !isCleanup)) {
      this.#noteSkipped(request);
      return this.#rejectStopped();
    }
    if (isCleanup) return this.#add(this.#admitted(request), { isProtected: true });
    const followsCancel = turn.isCancel || turn.step?.followsCancel === true;
    if (!turn.isOpen) {
      // `Promise.all` rejects as soon as one branch has cleaned up. The others finish the cleanup that they have begun.
      if (turn.step?.followsCancel === true && this.isCleanup(turn.step))
        return this.#add(this.#admitted(request), { followsCancel });
      this.#noteSkipped(request);
      if (this.#rules.stopsBranches) return this.#rejectStopped();
      return handled(new Promise((_resolve, reject) => this.#ignored.push(reject)));
    }
    const admitted = this.#admitted(request);
    if (turn.isCancel) [this.#isCleaningUp, this.#owesCancel] = [true, false];
    return this.#add(admitted, { followsCancel, cancelled: this.#owesCancel ? 'before' : undefined });
  }

  async cleanup(fn: () => unknown): Promise<never> {
    if (currentPart() === 'step') throw misuse(`wf.cleanup was called inside a step or an undo. ${awaitRule}`);
    this.#used.cleanups++;
    const hasLost = this.isStopped || this.#turn?.isCancel === true || this.#ending !== undefined;
    const branch = newBranch(this.names.turn, { isCleanup: true, hasLost });
    try {
      return (await inPart('cleanup', fn, branch)) as never;
    } catch (thrown) {
      if (!isFailure(thrown)) this.#cleanupBug ??= { kind: 'bug', thrown };
      throw thrown;
    } finally {
      branch.hasEnded = true;
      this.#used.cleanups--;
    }
  }

  restart(value: Uint8Array): Promise<never> {
    if (this.isStopped || isLoser(currentBranch())) return this.#rejectStopped();
    this.#end({ kind: 'restarted', value });
    return never();
  }

  /** Undos are exempt, so a full run can still compensate. */
  checkRoom(): void {
    const { logRows, logBytes } = runLimits;
    if (this.#used.rows < logRows && this.#used.bytes <= logBytes) return;
    const limit = this.#used.bytes > logBytes ? `${logBytes / 2 ** 20} MiB` : `${logRows} steps`;
    throw misuse(`The run's log has reached its limit of ${limit}. Call wf.restart, or move work into children.`);
  }

  #noteSkipped(request: Request): void {
    if (mayNeedUndo(request)) this.#skipped.add(request.name);
  }

  #end(outcome: Outcome, isByCancel = false): void {
    this.#ending ??= { outcome, turn: this.names.turn, isByCancel };
  }

  #threw(thrown: unknown): void {
    if (!isFailure(thrown)) {
      if (this.isStopped) this.#listener.onError(thrown);
      this.#end({ kind: 'bug', thrown });
    } else if (this.#turn === undefined) this.#end({ kind: 'bug', thrown: misuse(awaitRule) });
    else this.#end({ kind: 'failed', error: errorText(thrown), ...codeField(thrown) }, isA(thrown, WorkflowCancelled));
  }

  /** A loop that catches every error would never give up the processor, so at some point it gets no answer. */
  #rejectStopped(): Promise<never> {
    if (++this.#used.refusals <= runLimits.logRows)
      return handled(Promise.reject(new WorkflowCancelled(cancelledText)));
    return never();
  }

  /** Checks the limits and the open receives, and numbers a repeated name. */
  #admitted(request: Request): Request {
    this.checkRoom();
    const { runningSteps, waits } = runLimits;
    if (request.fn === undefined ? this.pending.size - this.#used.steps >= waits : this.#used.steps >= runningSteps)
      throw misuse(
        `A run may have ${runningSteps} steps and ${waits} waits or children at once. Await them in smaller groups.`,
      );
    const branch = currentBranch();
    const passed = [...this.#receives].filter(
      (receive) => this.#mayTakeSignal(receive) && follows({ branch, turn: this.names.turn }, receive),
    );
    const open = passed.find(({ handlers }) => handlers === undefined || request.fn === undefined);
    if (open !== undefined) throw openReceiveError(open, `goes on to ${labelOf(request)}`);
    const named = { ...request, ...this.names.next(request, this.#rules.isStrict ? branch?.names : undefined) };
    for (const { handlers } of passed) handlers?.add(labelOf(named));
    // A step that has begun keeps its key, whatever code has begun it.
    const record = this.#open[labelOf(named)];
    return record === undefined || record.keyName === named.keyName ? named : { ...named, keyName: record.keyName };
  }

  #mayTakeSignal(receive: Pending): boolean {
    const isWanted = receive.isProtected === true || (receive.cancelled ?? this.#ending) === undefined;
    return isWanted && !isLostWait(receive);
  }

  /** The branch that has made such a receive can make no later request, but its parent can. */
  #refuseAbandonedReceives(): void {
    for (const receive of this.#receives) {
      if (!this.#mayTakeSignal(receive) || !isAbandoned(receive.branch)) continue;
      const bug = { kind: 'bug', thrown: openReceiveError(receive, 'has ended') } as const;
      if (receive.isProtected === true) this.#cleanupBug ??= bug;
      this.#end(bug);
    }
  }

  #add(request: Request, state: Pick<Pending, 'cancelled' | 'followsCancel' | 'isProtected'>): Promise<never> {
    const label = labelOf(request);
    const turn = this.names.turn;
    const branch = currentBranch();
    assert(!this.pending.has(label), 'two open steps have one label');
    this.#used.rows++;
    if (request.fn !== undefined) this.#used.steps++;
    return handled(
      new Promise((resolve, reject) => {
        // The spreads come last, because V8 is slow to add fields to an object that began as a copy.
        const step = { label, turn, branch, resolve, reject, ...request, ...state };
        this.pending.set(label, step);
        if (request.kind === 'receive' && this.#rules.isStrict) this.#receives.add(step);
      }),
    );
  }

  #cancel({ kind, begun }: LogRow): void {
    const affected = [...this.pending.values()].filter((step) => !step.isProtected && !isLostWait(step));
    for (const step of affected) {
      step.cancelled ??= 'during';
      step.wasIdle = begun?.includes(step.label) === false;
    }
    this.#isCleaningUp = false;
    this.#owesCancel ||= this.#ending !== undefined || affected.length === 0;
    if (kind !== 'stop') return;
    this.isStopped = true;
    for (const reject of this.#ignored.splice(0)) reject(new WorkflowCancelled(cancelledText));
  }

  #settle(step: Pending, row: LogRow): void {
    const { kind, name, undo, timeoutMs, cancelled, context } = step;
    this.pending.delete(step.label);
    this.#receives.delete(step);
    for (const receive of this.#receives) {
      receive.handlers?.delete(step.label);
      if (row.error !== undefined && receive.turn === step.turn && receive.branch === step.branch)
        receive.handlers ??= new Set();
    }
    if (row.keyName === undefined && step.branch?.names !== undefined) step.branch.names.call.isPlain = true;
    this.names.beginTurn(step.turn, this.pending.size === 0);
    if (step.fn !== undefined) this.#used.steps--;
    if (cancelled === 'before' && this.#ending === undefined) this.#owesCancel = false;
    if (cancelled === 'during' && !row.isCancelled) this.#owesCancel = true;
    if (owesUndo(step, row))
      this.#undos.push({
        kind,
        name,
        keyName: row.keyName,
        isUndo: true,
        timeoutMs,
        context,
        fn: (argument) => undo?.(argument, valueOf(row)),
      });
    else if (this.#rules.isStrict && kind === 'call' && row.error === undefined && row.isUnsettled === true)
      this.#undos.push({ kind, name });
    else if (isUnsettled(step, row)) this.unsettled.unshift(name);
    else if (row.attempts === 0) this.#needlessUndos.add(labelOf({ kind, name, isUndo: true }));
    if (row.isCancelled && row.child === undefined && !owesUndo(step, row)) this.#noteSkipped(step);
    if (row.isCancelled) step.reject(new WorkflowCancelled(cancelledText));
    else if (row.error !== undefined) step.reject(new StepFailed(row.error, name, row.code));
    else if (step.namesChannel && row.channel !== undefined)
      step.resolve({ channel: row.channel, value: valueOf(row) } as never);
    else step.resolve(valueOf(row));
  }

  async #endTurn(): Promise<void> {
    await afterMicrotasks();
    // Some libraries continue through `process.nextTick`.
    if (this.pending.size === 0 && this.#ending === undefined) await this.#yield();
    this.#turn = undefined;
    this.#refuseAbandonedReceives();
    if (this.pending.size > 0) return;
    if (this.#used.cleanups > 0 && this.#ignored.length === 0)
      this.#cleanupBug ??= { kind: 'bug', thrown: misuse(awaitRule) };
    if (this.#ending === undefined) this.#end({ kind: 'bug', thrown: misuse(awaitRule) });
  }

  #yield(): Promise<void> {
    return new Promise((resolve) => this.#rows.router.environment.defer(resolve));
  }

  #diverged(recorded: string): unknown {
    if (this.#ending?.outcome.kind === 'bug') return this.#ending.outcome.thrown;
    const instead =
      this.pending.size === 0 ? 'has ended' : `awaits ${[...this.pending.keys()].slice(0, 3).join(' and ')}`;
    return new Error(
      `The run has recorded ${recorded}, but the function ${instead}. ` +
        'Keep the old steps for old runs: raise version, and branch on wf.version.',
    );
  }
}
