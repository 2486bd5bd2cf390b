/** A worker's commits to one run, one at a time. Each checks the run's turn and the log's length, so only one worker can write row n. */
import { without } from '../../wire/without.ts';
import { joinedAttempts } from '../../transaction/turn.ts';
import { isTransient, Wakeup, type Consumer } from '../queue/consumer.ts';
import { Holds } from '../queue/holds.ts';
import type { Envelope } from '../queue/rows.ts';
import type { Transaction } from '../transaction.ts';
import { labelOf, nameFields, type LogRow, type OpenStep, type Run, type RunRows, type StepName } from './rows.ts';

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
  readonly otherwise: (error: unknown) => Changer;
}

interface Committed {
  readonly run: Run;
  readonly added: readonly LogRow[];
  readonly hasJoined?: boolean;
}

export const cancelEvent: StepName = { kind: 'cancel', name: '' };

export const withOpen = ({ open }: Run, steps: readonly OpenStep[] = []): Record<string, OpenStep> => ({
  ...open,
  ...Object.fromEntries(steps.map((step) => [labelOf(step), step])),
});

export class Log {
  /** As last seen. Senders change the stored row too. */
  run: Run;
  readonly entries: LogRow[];
  readonly rows: RunRows;
  readonly consumer: Consumer;
  readonly #version: number;
  #released: readonly string[] = [];
  #last: Promise<void> = Promise.resolve();

  constructor(consumer: Consumer, rows: RunRows, loaded: { run: Run; entries: LogRow[]; version: number }) {
    this.consumer = consumer;
    this.rows = rows;
    this.run = loaded.run;
    this.entries = loaded.entries;
    this.#version = loaded.version;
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
            .catch((error: unknown) => {
              if (error instanceof Superseded) throw error;
              const instead = fallible.otherwise(error);
              return this.#persist(() => once(instead));
            }));
      await this.awaitBranches(hasJoined === true ? await this.#persist(() => this.rows.read(db)) : run);
      this.run = run;
      this.entries.push(...added);
    });
  }

  refresh(): Promise<void> {
    return this.#inOrder(async () => {
      const stored = await this.#persist(() => this.rows.read(this.consumer.db));
      if (stored?.turn !== this.run.turn || stored.length !== this.entries.length) throw new Superseded();
      this.run = stored;
    });
  }

  /** Joined databases commit after the cluster. A later step or an undo must not run before their rows are visible. */
  async awaitBranches(run: Run | undefined): Promise<void> {
    if (run?.heldBy === undefined) return;
    const held = { heldBy: run.heldBy } as Envelope;
    const wakeup = new Wakeup(this.consumer);
    const holds = new Holds(this.consumer, () => wakeup.notify());
    await this.#persist(() => holds.check([held]));
    while (holds.isHeld(held)) {
      if (this.consumer.hasEnded) throw new Superseded();
      await wakeup.wait();
    }
    this.#released = run.heldBy;
  }

  /** The stored row as it is once a worker has the run. */
  resumed(stored: Run): Run {
    const { heldBy = [], ...rest } = without(stored, 'waiting', 'parked');
    const left = heldBy.filter((branch) => !this.#released.includes(branch));
    if ((stored.version ?? this.#version) !== this.#version) throw new Superseded();
    return { ...rest, version: this.#version, ...(left.length > 0 && { heldBy: left }) };
  }

  async #apply(tx: Transaction, step: StepName | null, changer: Changer): Promise<Committed> {
    const stored = await this.rows.read(tx);
    if (stored?.turn !== this.run.turn) throw new Superseded();
    if (stored.length !== this.entries.length) return this.#adopt(tx, stored, step);
    const change = await changer(tx, stored);
    const open = withOpen(stored, change.open);
    const times = { startMs: this.nowMs, endMs: this.nowMs };
    const isCancelled = stored.cancel === 'requested';
    // It precedes the step's row, so that the step after this one is rejected.
    const added: LogRow[] = isCancelled ? [{ ...cancelEvent, ...times }] : [];
    for (const [ended, end] of step && change.end ? [[step, change.end] as const] : (change.ends ?? [])) {
      const { startMs = times.startMs, child, attempts } = open[labelOf(ended)] ?? {};
      added.push({
        ...nameFields(ended),
        ...times,
        startMs,
        ...(child && { child }),
        ...(attempts !== undefined && { attempts }),
        ...end,
      });
      delete open[labelOf(ended)];
    }
    const run: Run = {
      ...this.resumed(stored),
      ...change.run,
      ...(isCancelled && { cancel: 'logged' }),
      open,
      length: stored.length + added.length,
    };
    this.rows.write(tx, stored, run);
    added.forEach((row, i) => tx.set(this.rows.log(run, stored.length + i), row));
    return { run, added, hasJoined: step?.kind === 'transaction' && joinedAttempts.has(tx.attempt()) };
  }

  /** Uses the rows that an earlier try has written for this step alone: its own, and perhaps a cancellation. */
  async #adopt(tx: Transaction, run: Run, step: StepName | null): Promise<Committed> {
    const { length } = this.entries;
    const positions = [length, length + 1].filter((position) => position < run.length);
    const added = await tx.getMany<LogRow>(positions.map((position) => this.rows.log(run, position)));
    const last = added.at(-1);
    if (step === null || last === undefined || run.length > length + 2 || labelOf(last) !== labelOf(step))
      throw new Superseded();
    if (added.length === 2 && added[0]?.kind !== 'cancel') throw new Superseded();
    return { run, added };
  }

  /** After one failure, all later calls fail too, because the stored state is then unknown. */
  #inOrder(action: () => Promise<void>): Promise<void> {
    return (this.#last = this.#last.then(action));
  }

  async #persist<R>(action: () => Promise<R>): Promise<R> {
    for (let failures = 0; ; failures++) {
      try {
        return await action();
      } catch (error) {
        if (!isTransient(error) || this.consumer.hasEnded) throw error;
        this.consumer.report(error, this.rows.id);
        await this.consumer.backOff(failures);
      }
    }
  }
}
