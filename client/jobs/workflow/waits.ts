/** What a run waits for: deadlines, signals and children. A child's result arrives as a signal on a channel that users cannot name. */
import { without } from '../../wire/without.ts';
import { decodeValue } from '../../wire/values/values.ts';
import { errorText, shortened } from '../queue/error-text.ts';
import { marksOf, startIdentityOf } from '../queue/rows/repetition.ts';
import { checkFields } from '../queue/unknown-fields.ts';
import type { Transaction } from '../../transaction-api.ts';
import type { Change, Log } from './log.ts';
import { isHeld, type Pending, type Replay } from './replay.ts';
import { cancelChild, createIfFree, createRun, encodeSignal, requestCancel, type NewRun } from './requests.ts';
import {
  childChannelOf,
  labelOf,
  nameFields,
  runLimits,
  RunRows,
  type Due,
  type Ending,
  type LogRow,
  type OpenStep,
  type Run,
  type RunName,
  type SignalRow,
} from './rows.ts';
import { cancelledEnd, endOf, isCancelled, isCancelledOnRequest, tokenOf } from './steps.ts';
import { dueAfter } from './time.ts';
import { cancelledText, type Workflow } from './workflow.ts';

export interface Action {
  readonly step: Pending;
  readonly commit: () => Promise<void>;
  /** No step may begin first, or a series of quick steps would keep the signal from ever being received. */
  readonly precedesSteps?: boolean;
}

export const channelsOf = (step: Pending): readonly string[] =>
  step.child !== undefined ? [childChannelOf(step.label)] : isHeld(step) ? [] : (step.channels ?? []);

interface Arrival {
  readonly step: Pending;
  readonly number: number;
}

interface ChildStart {
  readonly step: Pending;
  readonly call: NonNullable<Pending['child']>;
  readonly child: RunName;
  readonly childRows: RunRows;
  readonly fields: NewRun;
}

const childSerialLength = 24;
/** Each commit rewrites the run's row, which names all open children. So one commit starts or ends many of them. */
const childrenPerCommit = 50;

/** The first items, as far as they fit into one commit. */
function fitting<T>(items: readonly T[], bytesOf: (item: T) => Uint8Array | undefined): T[] {
  let bytes = 0;
  return items
    .slice(0, childrenPerCommit)
    .filter((item) => (bytes += bytesOf(item)?.length ?? 0) <= runLimits.valueBytes);
}

export class Waits {
  readonly #log: Log;
  readonly #replay: Replay;
  readonly #definition: Workflow;
  /** The deadlines that the queue has found to be over. It can tell that even while the cluster's time stands still. */
  readonly #elapsed = new Map<string, number>();
  /** The last receive that left its signal, because a step ended first. */
  #deferred: Pending | undefined;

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
    // A signal that has come in time is not overtaken by the deadline.
    if (isHeld(step) && run.unread.some(([, channel]) => step.channels?.includes(channel))) return Infinity;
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
      if (step.child !== undefined && open[step.label] === undefined) {
        const unstarted = idle.filter(({ child, label }) => child && !open[label]);
        return { step, commit: () => this.#startChildren(fitting(unstarted, ({ child }) => child?.input)) };
      }
      for (const channel of channelsOf(step)) if (!receivers.has(channel)) receivers.set(channel, step);
    }
    const results: Arrival[] = [];
    for (const [number, channel] of unread) {
      const step = receivers.get(channel);
      if (step?.child === undefined && results.length > 0) break;
      if (step === undefined) continue;
      const precedesSteps = step.branch !== undefined || step === this.#deferred;
      if (step.child === undefined) return { step, precedesSteps, commit: () => this.#receive(step, number, channel) };
      if (results.push({ step, number }) === childrenPerCommit) break;
    }
    if (results[0] !== undefined) return { step: results[0].step, commit: () => this.#endChildren(results) };
    const { step, ms } = this.earliest(idle.filter(({ fn }) => fn === undefined));
    return step === undefined || ms > 0 ? undefined : { step, commit: () => this.#expire(step) };
  }

  /** Ends the first of these steps, none of which is running. A child is only told, and its call ends with its result. */
  cancel(unwanted: readonly Pending[]): Promise<void> {
    const steps = unwanted.slice(0, childrenPerCommit);
    return this.#log.commit(steps[0] ?? null, async (tx, stored) => {
      const open: OpenStep[] = [];
      const ends: [Pending, Partial<LogRow>][] = [];
      const byFailure = !steps.some((step) => isCancelledOnRequest(step, stored));
      for (const step of steps) {
        const record = stored.open[step.label];
        if (record?.child === undefined) ends.push([step, this.#cancelledRow(step, record)]);
        else if (record.isChildCancelled !== true) open.push({ ...record, isChildCancelled: true });
      }
      const tell: typeof requestCancel = (within, rows, run) => requestCancel(within, rows, run, byFailure);
      await Promise.all(open.flatMap(({ child }) => (child ? [cancelChild(tx, this.#log.rows, child, tell)] : [])));
      return { open, ends };
    });
  }

  #cancelledRow(step: Pending, record: OpenStep | undefined): Partial<LogRow> {
    const { kind, label } = step;
    // A row without an error is undone.
    if (record?.tookEffect === true || record?.awaitsOperator === true) return endOf(step, { isCancelled: true });
    const wasTried = record?.error !== undefined || this.#log.begun?.has(label) === true;
    const error = record?.error ?? cancelledText;
    return endOf(step, { isCancelled: true, error, ...(kind === 'step' && !wasTried && { attempts: 0 }) }, wasTried);
  }

  #startChildren(steps: readonly Pending[]): Promise<void> {
    return this.#log.commit(null, async (tx, stored) => {
      const open: OpenStep[] = [];
      const ends: [Pending, Ending][] = [];
      const wanted = steps.filter((step) => stored.open[step.label] === undefined && !isCancelled(step, stored));
      // The reads of all children share their round trips.
      const starts = await Promise.all(wanted.map((step) => this.#prepareChild(tx, stored, step)));
      for (const { step, call, child, childRows, fields } of starts) {
        if (call.id === undefined && fields.startedAs === undefined) createRun(tx, childRows, call.input, fields);
        else if (!(await createIfFree(tx, childRows, call.input, fields))) {
          const error = `Workflow ${child.workflow} already has a run with the id ${child.id}. Give the child another id.`;
          ends.push([step, { error, code: 'duplicate-run' }]);
          continue;
        }
        const isDirect = this.#log.rules.cancellationLasts && step.isProtected !== true;
        open.push({
          ...nameFields(step),
          startMs: this.#log.nowMs,
          child,
          hasUndo: step.undo !== undefined,
          ...(isDirect && { directCancel: 'wanted' }),
        });
      }
      return { open, ends };
    });
  }

  async #prepareChild(tx: Transaction, stored: Run, step: Pending): Promise<ChildStart> {
    const { rows, consumer } = this.#log;
    const call = step.child as ChildStart['call'];
    const origin = { identity: tokenOf(stored, step), mayRepeat: marksOf(stored).mayRepeat };
    const serial = origin.identity.slice(0, childSerialLength);
    const child = { workflow: call.workflow, id: call.id ?? `${shortened(rows.id, 64)}/${serial}` };
    const childRows = new RunRows(rows.router, child);
    const fields = {
      serial,
      version: call.version,
      parent: { workflow: rows.workflow, id: rows.id, channel: channelsOf(step)[0] as string },
      ...(stored.wasRestored && { wasRestored: stored.wasRestored }),
    };
    const start = { step, call, child, childRows, fields };
    if (call.id === undefined && !origin.mayRepeat) return start;
    const target = { db: consumer.db, keys: childRows.queue };
    const derived = await startIdentityOf({ origin }, target, (within) => childRows.read(within))(tx);
    if (derived === undefined) return start;
    // A repeated parent generates the same id again, and the result of the earlier child must not make its call fail.
    if (call.id === undefined) tx.delete(childRows.listed('result'));
    const own = { serial: derived.identity.slice(0, childSerialLength), startedAs: derived.startedAs };
    return { ...start, fields: { ...fields, ...own } };
  }

  async #endChildren(arrivals: readonly Arrival[]): Promise<void> {
    const all = await Promise.all(arrivals.map(async (each) => ({ ...each, end: await this.#read(each.number) })));
    const results = fitting(all, ({ end }) => end.value);
    const ends = results.map(({ step, end }): [Pending, Ending] => [
      step,
      endOf(step, step.cancelled !== undefined && end.error !== undefined ? { ...end, isCancelled: true } : end),
    ]);
    const numbers = results.map(({ number }) => number);
    return this.#log.commit(arrivals[0]?.step ?? null, (tx, stored) => ({
      ends,
      ...this.#remove(tx, stored, numbers),
    }));
  }

  /** The row is absent only if another worker has appended to the log, which the commit detects. */
  async #read(number: number): Promise<SignalRow> {
    const { rows, run, consumer } = this.#log;
    return (await consumer.db.get<SignalRow | undefined>(rows.signal(run, number))) ?? {};
  }

  #remove(tx: Transaction, stored: Run, numbers: readonly number[]): Change {
    for (const number of numbers) tx.delete(this.#log.rows.signal(stored, number));
    return { run: { unread: stored.unread.filter(([each]) => !numbers.includes(each)) } };
  }

  async #receive(step: Pending, number: number, channel: string): Promise<void> {
    const { rows, consumer } = this.#log;
    let content = await this.#read(number);
    const sent = content.value;
    const take = (tx: Transaction, stored: Run, row: SignalRow): Change => ({
      end: without(row, 'isChecked'),
      ...this.#remove(tx, stored, [number]),
    });
    try {
      if (content.value !== undefined) content = encodeSignal(this.#definition, channel, decodeValue(content.value));
    } catch (error) {
      if (content.isChecked)
        throw new Error("A signal fits its sender's schema, but not this worker's. Start a worker that accepts it", {
          cause: error,
        });
      // A sender without the definition could not check the schema. Its mistake must neither end the run nor block the channel.
      this.#replay.checkRoom();
      consumer.report(error, rows.id);
      return this.#log.commit({ kind: 'invalid-signal', name: channel }, (tx, stored) =>
        take(tx, stored, { ...content, error: errorText(error) }),
      );
    }
    const validator = this.#definition.schemas.signals?.get(channel);
    if (validator !== undefined && sent !== undefined) {
      const subject = `the signal ${channel} to run ${rows.id} of workflow ${rows.workflow}`;
      checkFields(this.#definition, {
        validator,
        subject,
        stored: sent,
        output: content.value && decodeValue(content.value),
      });
    }
    return this.#log.commit(step, (tx, stored) => {
      if (isCancelled(step, stored)) return cancelledEnd;
      if (stored.length === this.#replay.delivered) return take(tx, stored, content);
      // A step has ended meanwhile. It may have won a race against this receive, or may lead to a restart.
      this.#deferred = step;
      return {};
    });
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
