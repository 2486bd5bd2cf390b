/** What a run waits for: deadlines, signals and children. A child's result arrives as a signal on a channel that users cannot name. */
import { decodeValue } from '../../wire/values/values.ts';
import { errorText, shortened } from '../queue/error-text.ts';
import type { Transaction } from '../transaction.ts';
import type { Change, Log } from './log.ts';
import type { Pending, Replay } from './replay.ts';
import { createRun, encodeSignal, requestCancel } from './requests.ts';
import { labelOf, nameFields, RunRows, type Due, type Ending, type OpenStep, type Run } from './rows.ts';
import { cancelledEnd, dueAfter, isCancelled, tokenOf } from './steps.ts';
import type { Workflow } from './workflow.ts';

export interface Action {
  readonly step: Pending;
  readonly commit: () => Promise<void>;
}

export const channelsOf = ({ child, channels = [], label }: Pending): readonly string[] =>
  child === undefined ? channels : [`\0${label}`];

export class Waits {
  readonly #log: Log;
  readonly #replay: Replay;
  readonly #definition: Workflow;
  /** The deadlines that the queue has found to be over. It can tell that even while the cluster's time stands still. */
  readonly #elapsed = new Map<string, number>();

  constructor(log: Log, replay: Replay, definition: Workflow, jobDueAt = -Infinity) {
    this.#log = log;
    this.#replay = replay;
    this.#definition = definition;
    for (const [label, { due }] of Object.entries(log.run.open))
      if (due !== undefined && 'dueAt' in due && due.dueAt <= jobDueAt) this.#elapsed.set(label, due.dueAt);
  }

  /** The time until a wait ends or a step may be tried. */
  msUntil(step: Pending, run = this.#log.run): number {
    const { clock } = this.#log.consumer;
    const open = run.open[step.label];
    if (open?.due === undefined)
      return step.delayMs === 0 || (step.fn !== undefined && open?.awaitsOperator !== true) ? 0 : Infinity;
    if ('runAt' in open.due) return open.due.runAt - clock.calendarMs;
    return Math.min(open.due.dueAt - clock.nowMs, this.#elapsed.get(labelOf(open)) === open.due.dueAt ? 0 : Infinity);
  }

  earliest(steps: readonly Pending[], run = this.#log.run): { step?: Pending; ms: number } {
    const times = steps.map((step) => ({ step, ms: this.msUntil(step, run) }));
    return times.reduce<{ step?: Pending; ms: number }>((first, each) => (each.ms < first.ms ? each : first), {
      ms: Infinity,
    });
  }

  /** The records of waits that begin now. */
  async begun(steps: readonly Pending[]): Promise<OpenStep[]> {
    const records: OpenStep[] = [];
    for (const step of steps) {
      const { runAt, delayMs } = step;
      let due: Due | undefined = runAt === undefined ? undefined : { runAt };
      if (delayMs !== undefined) due = await dueAfter(this.#log.consumer, delayMs);
      records.push({ ...nameFields(step), startMs: this.#log.nowMs, due });
    }
    return records;
  }

  /** What can be done now for one of the steps that are not running. Signals precede deadlines, since the worker may be late. */
  next(idle: readonly Pending[]): Action | undefined {
    const { open, unread } = this.#log.run;
    const receivers = new Map<string, Pending>();
    for (const step of idle) {
      const record = open[step.label];
      const isUnwanted =
        step.cancelled !== undefined || (step.child !== undefined && this.#replay.outcome?.kind === 'failed');
      if (isUnwanted && record?.isChildCancelled !== true && record?.awaitsOperator !== true)
        return { step, commit: () => this.#cancel(step) };
      if (step.child !== undefined && record === undefined) return { step, commit: () => this.#startChild(step) };
      for (const channel of channelsOf(step)) if (!receivers.has(channel)) receivers.set(channel, step);
    }
    for (const [number, channel] of unread) {
      const step = receivers.get(channel);
      if (step !== undefined) return { step, commit: () => this.#receive(step, number, channel) };
    }
    const { step, ms } = this.earliest(idle.filter(({ fn }) => fn === undefined));
    return step === undefined || ms > 0 ? undefined : { step, commit: () => this.#expire(step) };
  }

  #cancel(step: Pending): Promise<void> {
    return this.#log.commit(step, async (tx, stored) => {
      const record = stored.open[step.label];
      if (record?.child === undefined) return cancelledEnd;
      const child = new RunRows(this.#log.rows.router, record.child);
      if (!record.isChildCancelled) requestCancel(tx, child, await child.read(tx));
      return { open: [{ ...record, isChildCancelled: true }] };
    });
  }

  #startChild(step: Pending): Promise<void> {
    const { rows } = this.#log;
    const { workflow, version, input } = step.child as NonNullable<Pending['child']>;
    return this.#log.commit(step, (tx, stored) => {
      if (stored.open[step.label] !== undefined) return {};
      if (isCancelled(step, stored)) return cancelledEnd;
      const serial = tokenOf(stored, step.label).slice(0, 24);
      const child = { workflow, id: `${shortened(rows.id, 64)}/${serial}` };
      const parent = { workflow: rows.workflow, id: rows.id, channel: channelsOf(step)[0] as string };
      createRun(tx, new RunRows(rows.router, child), input, { serial, version, parent });
      return { open: [{ ...nameFields(step), startMs: this.#log.nowMs, child }] };
    });
  }

  async #receive(step: Pending, number: number, channel: string): Promise<void> {
    const { rows, run, consumer } = this.#log;
    const key = rows.signal(run, number);
    // It is absent only if another worker has appended a row, which the commit detects.
    let content = (await consumer.db.get<Ending | undefined>(key)) ?? {};
    const take = (tx: Transaction, stored: Run, end: Ending): Change => {
      tx.delete(key);
      return { end, run: { unread: stored.unread.filter(([each]) => each !== number) } };
    };
    if (step.child !== undefined) {
      const wasCancelled = step.cancelled !== undefined && content.error !== undefined;
      return this.#log.commit(step, (tx, stored) =>
        take(tx, stored, wasCancelled ? { ...content, isCancelled: true } : content),
      );
    }
    try {
      if (content.value !== undefined) content = encodeSignal(this.#definition, channel, decodeValue(content.value));
    } catch (error) {
      // A sender without the definition could not check the schema. Its mistake must neither end the run nor block the channel.
      this.#replay.checkRoom();
      consumer.report(error, rows.id);
      return this.#log.commit({ kind: 'invalid-signal', name: channel }, (tx, stored) =>
        take(tx, stored, { ...content, error: errorText(error) }),
      );
    }
    return this.#log.commit(step, (tx, stored) =>
      isCancelled(step, stored) ? cancelledEnd : take(tx, stored, content),
    );
  }

  async #expire(step: Pending): Promise<void> {
    const { clock, db, keys, signal } = this.#log.consumer;
    if (step.delayMs !== 0 && !this.#elapsed.has(step.label)) {
      // The estimate of the cluster's time rests on local timers, which may run fast.
      await clock.read(keys, { signal });
      if (step.runAt !== undefined) await clock.confirm(db, keys);
      if (this.msUntil(step) > 0) return;
    }
    return this.#log.commit(step, (_tx, stored) => {
      if (isCancelled(step, stored)) return cancelledEnd;
      return stored.unread.some(([, channel]) => step.channels?.includes(channel)) ? {} : { end: {} };
    });
  }
}
