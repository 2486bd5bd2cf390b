/** One job's work on a run that has been replayed: it executes steps until the run ends or only waits. */
import { decodeValue } from '../../wire/values/values.ts';
import { Wakeup } from '../queue/consumer.ts';
import { leaseLost } from '../queue/lease.ts';
import type { Transaction } from '../transaction.ts';
import { cancelEvent, Superseded, withOpen, type Log } from './log.ts';
import type { Outcome, Pending, Replay } from './replay.ts';
import { addSignal } from './requests.ts';
import { RunRows, type Run, type WorkflowResult } from './rows.ts';
import { dueAfter, StepAttempt, type StepSettings } from './steps.ts';
import { channelsOf, Waits } from './waits.ts';
import type { Workflow } from './workflow.ts';

/** Runs in the transaction that completes the job, and returns the run's new row. */
export type Closing = (tx: Transaction, stored: Run) => Run | Promise<Run>;

/** What the activations of one worker share. */
export interface Host {
  readonly definition: Workflow;
  readonly settings: StepSettings;
  /** By parent, the last commit in line of its children. */
  readonly siblings: Map<string, Promise<void>>;
  isStopping: boolean;
}

/** A run watches for signals once a step has run this long beside a wait. The commits of shorter steps reveal them anyway. */
const watchAfterMs = 20;

export class Activation {
  readonly #host: Host;
  readonly #log: Log;
  readonly #replay: Replay;
  readonly #waits: Waits;
  readonly #wakeup: Wakeup;
  readonly #running = new Map<Pending, StepAttempt>();
  #fault: { readonly error: unknown } | undefined;
  #watching: AbortController | undefined;

  constructor(host: Host, log: Log, replay: Replay, jobDueAt: number | undefined) {
    this.#host = host;
    this.#log = log;
    this.#replay = replay;
    this.#waits = new Waits(log, replay, host.definition, jobDueAt);
    this.#wakeup = new Wakeup(log.consumer);
  }

  async run(signal: AbortSignal): Promise<Closing> {
    signal.addEventListener('abort', () => this.#fail(new Superseded()));
    if (signal.aborted) throw new Superseded();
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
    const { outcome, pending } = this.#replay;
    if (log.run.cancel === 'requested') return log.commit(cancelEvent, () => ({}));
    // Waits end with the function. Steps do not, because one may have taken effect on a worker that died.
    const open = [...pending.values()].filter(({ fn, child }) => outcome === undefined || (fn ?? child) !== undefined);
    if (outcome?.kind === 'bug' || (this.#host.isStopping && open.length > 0)) {
      if (this.#running.size > 0) return this.#wakeup.wait();
      if (outcome?.kind === 'bug') throw outcome.thrown;
      throw new Superseded();
    }
    if (outcome === undefined || open.length > 0) return this.#execute(open);
    if (outcome.kind !== 'failed') return (tx, run) => finish(tx, log, this.#host.definition, run, outcome);
    return log.commit({ kind: 'compensate', name: '' }, () => ({
      end: { error: outcome.error },
      run: { isCompensating: true },
    }));
  }

  async #execute(open: readonly Pending[]): Promise<Closing | void> {
    const log = this.#log;
    const waits = this.#waits;
    const ready = open.filter(
      (step) =>
        step.fn !== undefined && step.cancelled !== 'before' && !this.#running.has(step) && waits.msUntil(step) <= 0,
    );
    // While the row says that the run waits, a signal would start a second job beside the step.
    if (ready.length > 0 && (log.run.waiting !== undefined || log.run.version === undefined))
      return log.commit(null, () => ({}));
    for (const step of ready) this.#start(step);
    const idle = open.filter((step) => !this.#running.has(step));
    const action = waits.next(idle);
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

  #start(step: Pending): void {
    const attempt = new StepAttempt(this.#log, step, this.#host.settings);
    this.#running.set(step, attempt);
    attempt.run().then(
      () => {
        this.#running.delete(step);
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
      do {
        await this.#log.refresh().catch((error: unknown) => this.#fail(error));
        this.#wakeup.notify();
      } while ((await watch.next()).done !== true);
    };
    void consumer.persist(() =>
      follow().catch((error: unknown) => (signal.aborted ? undefined : Promise.reject(error as Error))),
    );
  }

  #close(tx: Transaction, stored: Run, closing: Closing): Run | Promise<Run> {
    const log = this.#log;
    const hasChanged = stored.length !== log.entries.length || stored.cancel === 'requested';
    return hasChanged ? log.rows.woken(tx, stored) : closing(tx, log.resumed(stored));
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
): Promise<Run> {
  const { rows, consumer } = log;
  const { version, keepResultMs } = definition;
  if (outcome.kind === 'restarted') {
    const next = { ...run, version, round: run.round + 1, length: 0, open: {} };
    tx.set(rows.input(next), outcome.value);
    return rows.woken(tx, next);
  }
  const result: WorkflowResult =
    'error' in outcome
      ? { status: 'compensated', error: outcome.error }
      : { status: 'completed', result: decodeValue(outcome.value) };
  tx.set(rows.listed('result'), result, { expireInMs: keepResultMs });
  tx.delete(rows.listed('state'));
  rows.enqueue(tx, { id: rows.id, purge: run.serial }, undefined, await dueAfter(consumer, keepResultMs));
  if (run.parent !== undefined) {
    const parentRows = new RunRows(rows.router, run.parent);
    const parent = await parentRows.read(tx);
    const ending = 'error' in outcome ? { error: outcome.error } : { value: outcome.value };
    if (parent !== undefined) addSignal(tx, parentRows, parent, run.parent.channel, ending);
  }
  return { ...run, turn: null, open: {}, endMs: log.nowMs };
}
