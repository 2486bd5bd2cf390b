/** Continues a run after its replay: one job executes steps until the run ends or only waits. */
import assert from 'node:assert';
import type { Timer } from '../../wire/environment.ts';
import { decodeValue } from '../../wire/values/values.ts';
import type { WarningCode } from '../../wire/warnings.ts';
import { Wakeup, type Consumer } from '../queue/worker/consumer.ts';
import { leaseLost } from '../queue/worker/lease.ts';
import type { Transaction } from '../../transaction-api.ts';
import { endRun, restoredField, storedNamesMax } from './ending.ts';
import { Superseded, withOpen, type Log } from './log.ts';
import { isLostWait, type Outcome, type Pending, type Replay } from './replay.ts';
import { nameFields, type Run } from './rows.ts';
import { storedRules } from './rules.ts';
import type { Slots } from './slots.ts';
import {
  isCancelled,
  isCancelledOnRequest,
  longestRetryMs,
  needsResult,
  outcomeAttempts,
  StepAttempt,
  type StepSettings,
} from './steps.ts';
import { channelsOf, Waits } from './waits.ts';
import { codeField, type Workflow } from './workflow.ts';

/** Runs in the transaction that completes the job, and returns the run's new row. */
export type Closing = (tx: Transaction, stored: Run) => Run | Promise<Run>;

/** What the activations of one worker share. */
export interface Host {
  readonly definition: Workflow;
  readonly settings: StepSettings;
  /** By parent, the last commit in line of its children. */
  readonly siblings: Map<string, Promise<void>>;
  readonly slots: Slots;
  readonly warnings: Set<string>;
  /** Resolves when the queue's settings name the priority of wake-ups. */
  registration?: Promise<void>;
  isStopping: boolean;
}

/** A run watches for signals once a step has run this long beside a wait. The commits of shorter steps reveal them anyway. */
const watchAfterMs = 20;
/** During a long step, the worker looks this often whether the run was terminated. */
const refreshMs = 1_000;

/** A worker warns once of each topic. */
export function warn({ definition, warnings }: Host, { router }: Consumer, text: string, code: WarningCode): void {
  if (warnings.has(text)) return;
  warnings.add(text);
  router.environment.warn?.(`Workflow ${definition.name}: ${text}`, code);
}

export const isOutside = ({ fn, kind }: Pending): boolean => fn !== undefined && kind !== 'transaction';

export class Activation {
  readonly #host: Host;
  readonly #log: Log;
  readonly #replay: Replay;
  readonly #waits: Waits;
  readonly #wakeup: Wakeup;
  readonly #running = new Map<Pending, StepAttempt>();
  readonly #begun: Set<string>;
  /** The run has crashed its workers too often, and no step has ended since. */
  readonly #crashes: boolean;
  #fault: { readonly error: unknown } | undefined;
  #refreshTimer: Timer | undefined;
  #watching: AbortController | undefined;

  constructor(host: Host, log: Log, replay: Replay, jobDueAt: number | undefined) {
    this.#host = host;
    this.#log = log;
    this.#replay = replay;
    this.#waits = new Waits(log, replay, host.definition, jobDueAt);
    this.#wakeup = new Wakeup(log.consumer);
    assert(log.begun !== undefined, 'an activation does not know which steps may have begun');
    this.#begun = log.begun;
    // No worker tries a step before its time.
    for (const label of this.#begun) {
      const step = replay.pending.get(label);
      if (step !== undefined && this.#waits.msUntil(step) > 0) this.#begun.delete(label);
    }
    const { crashedAt } = log.run;
    this.#crashes =
      crashedAt !== undefined &&
      log.entries.slice(crashedAt).every((row) => row.isCancelled ?? ['cancel', 'stop'].includes(row.kind));
  }

  async run(signal: AbortSignal): Promise<Closing> {
    signal.addEventListener('abort', () => this.#fail(new Superseded()));
    if (signal.aborted) throw new Superseded();
    this.#refreshLater();
    try {
      for (;;) {
        if (this.#fault !== undefined) throw this.#fault.error;
        const row = this.#log.entries[this.#replay.delivered];
        const closing = await (row === undefined ? this.#advance() : this.#replay.deliver(row));
        if (closing) return (tx, stored) => this.#close(tx, stored, closing);
      }
    } catch (error) {
      this.#fail(error);
      throw error;
    } finally {
      this.#watching?.abort();
      this.#refreshTimer?.cancel();
      this.#refreshTimer = undefined;
    }
  }

  #fail(error: unknown): void {
    this.#fault ??= { error };
    for (const attempt of this.#running.values())
      attempt.abandon(leaseLost('its run will be continued by another job'));
    this.#wakeup.notify();
  }

  /** Does one thing. It decides without an await, because the log can grow during one. */
  async #advance(): Promise<Closing | void> {
    const log = this.#log;
    const { outcome, pending, isStopped } = this.#replay;
    if (log.run.cancel === 'requested') return log.commit(log.cancelEvent, () => ({}));
    if (log.isCancelling) return log.refresh();
    // Waits end with the function, unless their branches may clean up. Steps do not, because one may have taken effect.
    const keepsWaits = outcome === undefined || isStopped || log.rules.stopsBranches;
    const open = [...pending.values()].filter(
      (step) => keepsWaits || step.isProtected === true || (step.fn ?? step.child) !== undefined || isLostWait(step),
    );
    log.isDraining = outcome?.kind === 'bug' || log.awaitsBranch || (this.#host.isStopping && open.length > 0);
    if (outcome?.kind === 'bug') return this.#drain(outcome.thrown);
    if (log.isDraining) return this.#drain(new Superseded());
    if (outcome?.kind === 'failed' && log.cancelEvent.kind === 'stop' && this.#replay.hasBranchesToStop)
      return log.commit(log.cancelEvent, () => ({ end: { begun: [...this.#begun] } }));
    if (outcome === undefined || open.length > 0) return this.#execute(open);
    if (outcome.kind !== 'failed')
      return (tx, run) => finish(tx, log, this.#host.definition, run, outcome, this.#replay);
    return log.commit({ kind: 'compensate', name: '' }, () => ({
      end: { error: outcome.error, ...codeField(outcome) },
      run: { isCompensating: true },
    }));
  }

  /** Throws `reason` once no step is running. */
  #drain(reason: unknown): Promise<void> {
    if (this.#running.size === 0) throw reason;
    return this.#log.run.handover === undefined ? this.#log.commit(null, () => ({})) : this.#wakeup.wait();
  }

  /** Whether the run's cancellation or failure, or a lost race, ends the step now. */
  #isUnwanted(step: Pending): boolean {
    const { outcome, isStopped } = this.#replay;
    if (isLostWait(step)) return true;
    if (this.#running.has(step) || this.#replay.isCleanup(step)) return false;
    // Such a wait is open only if the run stops its branches.
    if (outcome !== undefined && !isStopped && (step.fn ?? step.child) === undefined) return true;
    if (step.cancelled === undefined && outcome?.kind !== 'failed') return false;
    // An interrupted attempt is repeated, because the undo needs its result.
    if (this.#begun.has(step.label)) return this.#crashes && !this.#insistsOn(step);
    const record = this.#log.run.open[step.label];
    if (step.child !== undefined) return record?.isChildCancelled !== true;
    if (this.#mustSettle(step)) return false;
    return step.cancelled !== undefined || record?.error !== undefined || this.#crashes;
  }

  /** Whether the run cannot end before the step has an outcome. */
  #insistsOn(step: Pending): boolean {
    return this.#log.rules.isStrict && needsResult(step) && !isCancelledOnRequest(step, this.#log.run);
  }

  /**
   * A failed attempt may have taken effect. If the run fails meanwhile, the step is tried until it has a result for its undo. A step that
   * is given up instead is named in the run's result. A cancellation asks for the end of all retries.
   */
  #mustSettle(step: Pending): boolean {
    const { run } = this.#log;
    const { error, isStuck, tookEffect, awaitsOperator, settlingAttempts = 0 } = run.open[step.label] ?? {};
    if (!needsResult(step) || error === undefined || tookEffect === true || awaitsOperator === true) return false;
    if (this.#insistsOn(step)) return true;
    if (this.#crashes || isCancelledOnRequest(step, run)) return false;
    const attemptsMax = isStuck === true ? 1 : outcomeAttempts;
    // The margin is for the cluster's clock, which this worker only estimates.
    return settlingAttempts < attemptsMax && this.#waits.msUntil(step) <= 2 * longestRetryMs(this.#host.settings);
  }

  /** The commit that must precede these steps, if there is one. */
  #announce(ready: readonly Pending[]): Promise<void> | undefined {
    const log = this.#log;
    const { waiting, version, open } = log.run;
    // While the row says that the run waits, a signal would start a second job beside the step.
    const needsHolder = ready.some((step) => isOutside(step) || waiting !== undefined || version === undefined);
    // A termination must be able to name them.
    const undoable = ready.filter(
      (step) => isOutside(step) && step.undo !== undefined && !open[step.label] && !step.cancelled,
    );
    if (undoable.length === 0 && (log.isHolder || !needsHolder)) return undefined;
    return log.commit(null, (_tx, stored) => ({
      open: undoable
        .filter((step) => !isCancelled(step, stored))
        .map((step) => ({ ...nameFields(step), startMs: log.nowMs, hasUndo: true })),
    }));
  }

  async #execute(open: readonly Pending[]): Promise<Closing | void> {
    const log = this.#log;
    const waits = this.#waits;
    const unwanted = open.filter((step) => this.#isUnwanted(step));
    if (unwanted.length > 0) return waits.cancel(unwanted);
    const ready = open.filter((step) => step.fn !== undefined && !this.#running.has(step) && waits.msUntil(step) <= 0);
    const announcement = this.#announce(ready);
    if (announcement !== undefined) return announcement;
    const action = waits.next(open.filter(({ fn }) => fn === undefined));
    if (action?.precedesSteps !== true) for (const step of ready) this.#start(step);
    const idle = open.filter((step) => !this.#running.has(step));
    const fresh = idle.filter(
      (step) => (step.fn ?? step.child ?? log.run.open[step.label]) === undefined && step !== action?.step,
    );
    if (action === undefined && this.#running.size === 0) return (tx, run) => this.#suspend(tx, run, open, fresh);
    if (fresh.length > 0) return log.commit(null, async () => ({ open: await waits.begun(fresh) }));
    if (action !== undefined) return action.commit();
    const timer = idle.length > 0 ? log.rows.router.later(watchAfterMs, () => this.#watch()) : undefined;
    await this.#wakeup.wait(waits.earliest(idle).ms);
    timer?.cancel();
  }

  #refreshLater(): void {
    const refresh = async (): Promise<void> => {
      await this.#refresh();
      if (this.#refreshTimer !== undefined) this.#refreshLater();
    };
    this.#refreshTimer = this.#log.rows.router.later(refreshMs, () => void refresh());
  }

  async #refresh(): Promise<void> {
    await this.#log.refresh().catch((error: unknown) => this.#fail(error));
    this.#wakeup.notify();
  }

  #start(step: Pending): void {
    const wasInterrupted = this.#begun.has(step.label);
    assert(
      step.cancelled === undefined || wasInterrupted || this.#mustSettle(step),
      'a step begins after its cancellation',
    );
    assert(step.isUndo === this.#log.run.isCompensating, 'a step runs during the compensation, or an undo outside it');
    assert(this.#log.isHolder || !isOutside(step), 'a step begins although the stored run says that none has');
    if (isOutside(step)) this.#begun.add(step.label);
    const isSettling = this.#replay.outcome?.kind === 'failed' || step.cancelled !== undefined;
    const attempt = new StepAttempt(this.#log, step, this.#host.settings, { wasInterrupted, isSettling });
    this.#running.set(step, attempt);
    attempt.run().then(
      () => {
        this.#running.delete(step);
        this.#begun.delete(step.label);
        this.#wakeup.notify();
      },
      (error: unknown) => this.#fail(error),
    );
  }

  #watch(): void {
    if (this.#watching !== undefined) return;
    const { signal } = (this.#watching = new AbortController());
    const { consumer, rows } = this.#log;
    const follow = async (): Promise<void> => {
      const watch = consumer.db.watch(rows.run, { signal, keysOnly: true });
      await watch.ready;
      do await this.#refresh();
      while ((await watch.next()).done !== true);
    };
    void consumer.persist(() =>
      follow().catch((error: unknown) => (signal.aborted ? undefined : Promise.reject(error as Error))),
    );
  }

  #close(tx: Transaction, stored: Run, closing: Closing): Run | Promise<Run> {
    const log = this.#log;
    const hasChanged = !log.isCurrent(stored) || stored.cancel === 'requested';
    return hasChanged ? log.rows.woken(tx, stored) : closing(tx, log.resumed(tx, stored));
  }

  async #suspend(tx: Transaction, stored: Run, steps: readonly Pending[], fresh: readonly Pending[]): Promise<Run> {
    const { rows } = this.#log;
    const labels = new Set(steps.map(({ label }) => label));
    const records = Object.entries(withOpen(stored, await this.#waits.begun(fresh)));
    const run = { ...stored, open: Object.fromEntries(records.filter(([label]) => labels.has(label))) };
    const channels = new Set(steps.flatMap(channelsOf));
    const { step, ms } = this.#waits.earliest(steps, run);
    // A sender writes the row that this transaction has read, so its signal is either seen here or finds the run waiting.
    const hasSignal = run.unread.some(([, channel]) => channels.has(channel));
    return hasSignal || ms <= 0
      ? rows.woken(tx, run)
      : rows.suspended(tx, run, [...channels], step && run.open[step.label]?.due);
  }
}

export async function finish(
  tx: Transaction,
  log: Log,
  definition: Workflow,
  run: Run,
  outcome: Exclude<Outcome, { kind: 'bug' }>,
  replay: Replay | undefined,
): Promise<Run> {
  const { rows } = log;
  if ('error' in outcome) {
    const unsettled = [...(replay?.unsettled ?? []), ...((run.wasRestored && replay?.skipped) ?? [])];
    const owed = unsettled.length > 0 && { possibleUndos: unsettled.slice(0, storedNamesMax) };
    return endRun(
      tx,
      rows,
      run,
      { status: 'compensated', error: outcome.error, ...owed, ...restoredField(run) },
      codeField(outcome),
    );
  }
  const hasEffects = replay?.hasEffects === true || run.hadEffects === true;
  if (outcome.kind === 'completed') {
    const result = decodeValue(outcome.value);
    // The undos of a completed child never run.
    const forParent = hasEffects ? { isUnsettled: true } : {};
    return endRun(tx, rows, run, { status: 'completed', result, ...(run.cancel && { cancelled: true }) }, forParent);
  }
  const next = {
    ...run,
    ...storedRules(log.rules, definition.version),
    ...(hasEffects && run.parent !== undefined && { hadEffects: true as const }),
    round: run.round + 1,
    length: 0,
    open: {},
    crashedAt: undefined,
  };
  tx.set(rows.input(next), outcome.value);
  return rows.woken(tx, next);
}
