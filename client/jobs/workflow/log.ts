/** Two workers must not both append to a run's log. So each commit checks the log's length, and that `Run.turn` names its own job. */
import assert from 'node:assert';
import { without } from '../../wire/without.ts';
import { joinedAttempts } from '../../transaction/turn.ts';
import { isTransient, type Consumer } from '../queue/worker/consumer.ts';
import { codeOf } from '../queue/worker/outage.ts';
import { nextSerial } from '../queue/rows/rows.ts';
import type { Transaction } from '../../transaction-api.ts';
import type { Argument } from './input.ts';
import { handedOver, labelOf, nameFields, versionOf } from './rows.ts';
import type { LogRow, OpenStep, Run, RunRows, StepName } from './rows.ts';
import { rulesOf, storedRules, type Rules } from './rules.ts';
import type { Slot } from './slots.ts';
import type { Workflow } from './workflow.ts';

/** Another worker has continued the run, or this one has lost its job. */
export class Superseded extends Error {}

export interface Change {
  /** Appends the row of the commit's step. */
  readonly end?: Partial<LogRow>;
  /** Appends the rows of these steps instead. */
  readonly ends?: readonly (readonly [StepName, Partial<LogRow>])[];
  readonly open?: readonly OpenStep[];
  readonly run?: Partial<Run>;
}

export type Changer = (tx: Transaction, stored: Run) => Change | Promise<Change>;

/** A transaction of the application. If it fails, or its outcome is unknown, `otherwise` gives the change to commit in its place. */
interface Fallible {
  readonly timeoutMs: number | undefined;
  readonly around: <R>(commit: () => Promise<R>) => Promise<R>;
  readonly otherwise: (error: unknown) => Promise<Changer>;
}

interface Committed {
  run: Run;
  readonly added: readonly LogRow[];
  readonly hasJoined?: boolean;
}

interface Loaded {
  readonly run: Run;
  readonly definition: Workflow;
  readonly slot: Slot;
  readonly begun: readonly string[] | undefined;
}

/** The pauses of a run that waits for a joined database in its worker. After them, it waits in the queue. */
const branchPausesMs = [2, 2, 4, 8, 16, 32, 64, 128];

/** Repeats a call on a run's rows until the cluster answers. */
export function persist<R>(consumer: Consumer, slot: Slot, id: string, action: () => Promise<R>): Promise<R> {
  const repeat = async (): Promise<R> => {
    for (let failures = 0; ; failures++) {
      try {
        return await action();
      } catch (error) {
        if (!mayPass(error) || consumer.hasEnded) throw error;
        consumer.report(error, id);
        await consumer.backOff(failures);
      }
    }
  };
  return slot.lendDuring(repeat());
}

export const mayPass = (error: unknown): boolean =>
  codeOf(error) !== undefined && (isTransient(error) || codeOf(error) === 'history-gone');

const openStacksMax = 3;

export function withOpen({ open }: Run, steps: readonly OpenStep[] = []): Record<string, OpenStep> {
  const all = { ...open, ...Object.fromEntries(steps.map((step) => [labelOf(step), step])) };
  // Hundreds of steps can fail at once, and their stack traces would not fit in the run's row.
  const traced = Object.entries(all).filter(([, { stack }]) => stack !== undefined);
  for (const [label, step] of traced.slice(openStacksMax)) all[label] = without(step, 'stack');
  return all;
}

export class Log {
  /** As last seen. Senders change the stored row too. */
  run: Run;
  /** The labels of the outside steps that may be under way, here or in a dead worker. After a crash, only the replay can tell. */
  begun: Set<string> | undefined;
  /** The first commit stores it. */
  argument: Argument | undefined;
  /** Whether the application has seen a step id that a later run with this id could repeat. */
  hasShownId = false;
  /** A commit that lists the begun steps in a cancellation's row is under way. No other step may begin. */
  isCancelling = false;
  /** A joined database has not committed its part of a transaction that wrote the run's row. */
  awaitsBranch = false;
  /** The worker only waits for its running steps. Each commit records a handover, in case it dies before they end. */
  isDraining = false;
  readonly entries: LogRow[] = [];
  readonly rows: RunRows;
  readonly consumer: Consumer;
  readonly slot: Slot;
  readonly cancelEvent: StepName;
  readonly rules: Rules;
  readonly #version: number;
  readonly #fields: Pick<Run, 'version' | 'rules'> & { readonly holder: string; readonly keepResultMs: number };
  #released: readonly string[] = [];
  #last: Promise<void> = Promise.resolve();

  constructor(consumer: Consumer, rows: RunRows, { run, definition, slot, begun }: Loaded) {
    this.consumer = consumer;
    this.rows = rows;
    this.run = run;
    this.slot = slot;
    this.begun = begun && new Set(begun);
    this.rules = rulesOf(definition, run);
    this.cancelEvent = { kind: this.rules.cancellationLasts ? 'stop' : 'cancel', name: '' };
    this.#version = versionOf(run) ?? definition.version;
    this.#fields = {
      ...storedRules(this.rules, this.#version),
      holder: nextSerial(rows.router),
      keepResultMs: definition.keepResultMs,
    };
  }

  /** Whether the stored run says that this worker may have begun steps. */
  get isHolder(): boolean {
    return this.run.holder === this.#fields.holder && this.run.handover === undefined;
  }

  /** The row is the first of the log, unless a cancellation came with it. */
  get isIdReused(): boolean {
    return this.entries.slice(0, 2).some(({ kind }) => kind === 'reuse');
  }

  get nowMs(): number {
    return Math.round(this.consumer.clock.calendarMs);
  }

  /** Outlasts outages. After an unknown outcome, the next try either finds the step's row, or keeps the earlier try from committing. */
  commit(step: StepName | null, changer: Changer, fallible?: Fallible): Promise<void> {
    const { db } = this.consumer;
    const once = (change: Changer, timeoutMs?: number): Promise<Committed> =>
      db.transaction((tx) => this.#apply(tx, step, change), { timeoutMs });
    return this.#inOrder(async () => {
      const { run, added, hasJoined } = await (fallible === undefined
        ? this.#persist(() => once(changer))
        : fallible
            .around(() => once(changer, fallible.timeoutMs))
            .catch(async (error: unknown) => {
              if (error instanceof Superseded) throw error;
              const instead = await fallible.otherwise(error);
              return this.#persist(() => once(instead));
            }));
      if (run.turn !== this.run.turn) throw new Superseded();
      await this.awaitBranches(hasJoined === true ? await this.#persist(() => this.rows.read(db)) : run);
      this.run = run;
      this.entries.push(...added);
      assert(run.length === this.entries.length, 'the stored log and its copy differ in length');
      for (const row of added) this.begun?.delete(labelOf(row));
      this.isCancelling = false;
    });
  }

  refresh(): Promise<void> {
    return this.#inOrder(async () => {
      const stored = await this.#persist(() => this.rows.read(this.consumer.db));
      if (stored?.turn !== this.run.turn || !this.isCurrent(stored)) throw new Superseded();
      await this.awaitBranches(stored);
      this.run = stored;
      this.isCancelling = false;
    });
  }

  /** Joined databases commit after the cluster. A later step or an undo must not run before their rows are visible. */
  async awaitBranches(run: Run | undefined): Promise<void> {
    const { db, keys } = this.consumer;
    const branches = run?.heldBy ?? [];
    if (branches.every((branch) => this.#released.includes(branch))) return;
    for (const pauseMs of branchPausesMs) {
      const holds = await this.#persist(() => Promise.all(branches.map((branch) => db.get(keys.hold(branch)))));
      if (holds.every((hold) => hold === undefined)) {
        this.#released = branches;
        this.awaitsBranch = false;
        return;
      }
      await this.consumer.sleep(pauseMs);
    }
    this.awaitsBranch = true;
  }

  /** Whether the stored run has had no worker's commit that this log does not know. */
  isCurrent({ length, holder, handover }: Run): boolean {
    const isAsLoaded = holder === this.run.holder && (handover !== undefined || this.run.handover === undefined);
    return length === this.run.length && (holder === this.#fields.holder || isAsLoaded);
  }

  /** Records which steps may have begun, for the next worker. */
  handOver(stored: Run, next: Run): Run {
    return handedOver(next, this.begun !== undefined && this.isCurrent(stored) ? [...this.begun] : undefined);
  }

  /** The stored row as it is once this worker has the run. The caller writes it. */
  resumed(tx: Transaction, stored: Run): Run {
    const { heldBy = [], ...rest } = without(stored, 'waiting', 'parked', 'handover');
    const left = heldBy.filter((branch) => !this.#released.includes(branch));
    const { row, bytes } = this.argument ?? {};
    const { round } = stored;
    if ((versionOf(stored) ?? this.#version) !== this.#version) throw new Superseded();
    if (bytes !== undefined && stored.argument?.round !== round) tx.set(this.rows.input(stored, row), bytes);
    const remembersId = this.hasShownId && !this.isIdReused && stored.isIdRemembered !== true;
    if (remembersId) this.rows.rememberId(tx, stored);
    return {
      ...rest,
      ...this.#fields,
      ...(row && { argument: { round, row } }),
      ...(remembersId && { isIdRemembered: true }),
      ...(left.length > 0 && { heldBy: left }),
    };
  }

  async #apply(tx: Transaction, step: StepName | null, changer: Changer): Promise<Committed> {
    const stored = await this.rows.read(tx);
    if (stored?.turn !== this.run.turn) throw new Superseded();
    if (!this.isCurrent(stored)) return this.#adopt(tx, stored, step);
    const isCancelled = stored.cancel === 'requested';
    this.isCancelling ||= isCancelled;
    const change = await changer(tx, stored);
    const open = withOpen(stored, change.open);
    const times = { startMs: this.nowMs, endMs: this.nowMs };
    // It precedes the step's row, so that the step after this one is rejected.
    const added: LogRow[] = isCancelled ? [{ ...this.cancelEvent, ...times, begun: [...(this.begun ?? [])] }] : [];
    // Each cancellation is passed on to the children, which may have caught the last one.
    for (const [label, each] of isCancelled ? Object.entries(open) : [])
      if (each.isChildCancelled === true)
        open[label] = { ...each, isChildCancelled: each.directCancel === 'done', directCancel: undefined };
    for (const [ended, end] of step && change.end ? [[step, change.end] as const] : (change.ends ?? [])) {
      added.push({ ...nameFields(ended), ...times, ...keptOf(open[labelOf(ended)]), ...end });
      delete open[labelOf(ended)];
    }
    const next: Run = {
      ...this.resumed(tx, stored),
      ...change.run,
      ...(isCancelled && { cancel: 'logged' }),
      open,
      length: stored.length + added.length,
    };
    const run = this.isDraining ? this.handOver(stored, next) : next;
    this.rows.write(tx, stored, run);
    added.forEach((row, i) => tx.set(this.rows.log(run, stored.length + i), row));
    if (step?.kind !== 'transaction') return { run, added };
    const committed: Committed = { run, added, hasJoined: joinedAttempts.has(tx.attempt()) };
    // The step may cancel or terminate its own run.
    tx.attempt().beforeCommit('write', async (hookTx) => void (committed.run = (await this.rows.read(hookTx)) as Run));
    return committed;
  }

  /** Uses the rows that an earlier try has written for this step alone: its own, and perhaps a cancellation. */
  async #adopt(tx: Transaction, run: Run, step: StepName | null): Promise<Committed> {
    if (run.holder !== this.#fields.holder) throw new Superseded();
    const { length } = this.entries;
    const positions = [length, length + 1].filter((position) => position < run.length);
    const added = await tx.getMany<LogRow>(positions.map((position) => this.rows.log(run, position)));
    const last = added.at(-1);
    if (step === null || last === undefined || run.length > length + 2 || labelOf(last) !== labelOf(step))
      throw new Superseded();
    if (added.length === 2 && added[0]?.kind !== this.cancelEvent.kind) throw new Superseded();
    return { run, added };
  }

  /** After one failure, all later calls fail too, because the stored state is then unknown. */
  #inOrder(action: () => Promise<void>): Promise<void> {
    return (this.#last = this.#last.then(action));
  }

  #persist<R>(action: () => Promise<R>): Promise<R> {
    return persist(this.consumer, this.slot, this.rows.id, action);
  }
}

/** What a step's row takes over from its open record. */
function keptOf(record: OpenStep | undefined): Partial<LogRow> {
  if (record === undefined) return {};
  const { startMs, child, attempts = 0 } = record;
  return { startMs, ...(child && { child }), ...(attempts > 0 && { attempts }) };
}
