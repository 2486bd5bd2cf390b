/** Reads, checks and retries runs, from any process. */
import type { OperationOptions } from '../../options.ts';
import { routerOf } from '../../router-of.ts';
import { decodeValue } from '../../wire/values/values.ts';
import { awaitResult, type ResultOptions } from '../calls/await-result.ts';
import type { Handle } from '../handle.ts';
import { errorText } from '../queue/error-text.ts';
import { limited } from '../queue/limited.ts';
import { namesOf } from '../queue/rows.ts';
import { withOpen } from './log.ts';
import { checkVersion, Replay } from './replay.ts';
import { outlineOf, rowsOf, unknownRun, type Named } from './requests.ts';
import { labelOf, RunRows, whyStuck, workflowKeys } from './rows.ts';
import type { LogRow, OpenStep, Run, RunName, StepKind, WorkflowResult } from './rows.ts';
import { checkWorkflow, type Workflow } from './workflow.ts';

export interface RunSummary extends RunName {
  /** `running` includes a run that is in the queue for a worker. */
  readonly status: 'running' | 'waiting' | 'compensating' | 'stuck' | 'completed' | 'compensated';
  /** Null for a run that was started by name and has had no worker yet. */
  readonly version: number | null;
  readonly startedAt: Date;
  readonly waitsFor: readonly string[];
  /** Why the run is stuck or has compensated, or the last error of a step that will be tried again. */
  readonly error: string | null;
}

export interface RunStep {
  readonly kind: StepKind;
  readonly name: string;
  readonly isUndo: boolean;
  readonly status: 'completed' | 'failed' | 'cancelled' | 'timed-out' | 'waiting' | 'retrying';
  readonly startedAt: Date;
  readonly endedAt: Date | null;
  /** The deadline of a wait, or the time of the next attempt. */
  readonly dueAt: Date | null;
  readonly attempts: number;
  readonly result: unknown;
  readonly error: string | null;
  readonly child: RunName | null;
}

export interface RunDetails extends RunSummary {
  readonly endedAt: Date | null;
  readonly restarts: number;
  readonly parent: RunName | null;
  readonly unreadSignals: number;
  readonly input: unknown;
  readonly result: unknown;
  /** The log, then the open waits and retries. A step's first attempt appears when it has ended. */
  readonly steps: readonly RunStep[];
}

export interface WorkflowCheck {
  /** The number of unfinished runs. */
  readonly runs: number;
  readonly versions: readonly number[];
  readonly stuck: readonly { readonly id: string; readonly version: number; readonly error: string }[];
}

const pageSize = 100;
const dateOf = (ms: number | undefined): Date | null => (ms === undefined ? null : new Date(ms));

function summaryOf({ workflow, id }: RunName, run: Run): RunSummary {
  const stuck = whyStuck(run);
  const open = Object.values(run.open);
  const activity = run.isCompensating ? 'compensating' : run.waiting === undefined ? 'running' : 'waiting';
  return {
    workflow,
    id,
    status: stuck === undefined ? activity : 'stuck',
    version: run.version ?? null,
    startedAt: new Date(run.startMs),
    waitsFor: open.map(labelOf),
    error: stuck ?? open.find(({ error }) => error !== undefined)?.error ?? null,
  };
}

function statusOf({ kind, endMs, error, isCancelled, channel }: Partial<LogRow>): RunStep['status'] {
  if (endMs === undefined) return error === undefined ? 'waiting' : 'retrying';
  if (isCancelled || kind === 'cancel') return 'cancelled';
  if (error !== undefined) return 'failed';
  return kind === 'receive' && channel === undefined ? 'timed-out' : 'completed';
}

function stepOf(step: OpenStep & Partial<LogRow>): RunStep {
  const { kind, name, isUndo = false, due, attempts = 1, value, error = null, child = null } = step;
  const times = {
    startedAt: new Date(step.startMs),
    endedAt: dateOf(step.endMs),
    dueAt: dateOf(due && ('runAt' in due ? due.runAt : due.dueAt)),
  };
  return {
    kind,
    name,
    isUndo,
    status: statusOf(step),
    ...times,
    attempts,
    result: value && decodeValue(value),
    error,
    child,
  };
}

export async function workflowResult<R>(
  db: Handle,
  workflow: Named,
  id: string,
  options?: ResultOptions,
): Promise<WorkflowResult<R>> {
  const rows = rowsOf(routerOf(db), workflow, id);
  const subject = `Run ${id} of workflow ${rows.workflow}`;
  return awaitResult(
    db,
    {
      method: 'workflowResult',
      subject,
      id,
      key: rows.listed('result'),
      stateKey: rows.listed('state'),
      unknown: () => unknownRun(rows),
    },
    options,
  );
}

export class Workflows {
  readonly #db: Handle;

  /** Created by `db.workflows`. */
  constructor(db: Handle) {
    this.#db = db;
  }

  /** The unfinished runs of one workflow or of all, stuck ones first. */
  async *list(workflow?: Named, options?: OperationOptions): AsyncIterableIterator<RunSummary> {
    const db = limited(this.#db, options);
    const names = workflow === undefined ? await namesOf(db, 'workflow') : [outlineOf(workflow).name];
    const stuck = new Set<string>();
    for (const list of ['parked', 'state'] as const) {
      for await (const { rows, run } of runsIn(db, names, list)) {
        if (stuck.has(run.serial) || (list === 'parked' && whyStuck(run) === undefined)) continue;
        if (list === 'parked') stuck.add(run.serial);
        yield summaryOf(rows, run);
      }
    }
  }

  /** A run with its steps, or undefined if it is unknown or its result has expired. */
  async get(workflow: Named, id: string, options?: OperationOptions): Promise<RunDetails | undefined> {
    const db = limited(this.#db, options);
    const rows = rowsOf(routerOf(db), workflow, id);
    const loaded = await load(db, rows, await rows.read(db));
    if (loaded === undefined) return undefined;
    const { run, input, log } = loaded;
    const result = run.endMs === undefined ? null : await db.get<WorkflowResult | undefined>(rows.listed('result'));
    if (result === undefined) return undefined;
    return {
      ...summaryOf(rows, run),
      endedAt: dateOf(run.endMs),
      restarts: run.round,
      parent: run.parent === undefined ? null : { workflow: run.parent.workflow, id: run.parent.id },
      unreadSignals: run.unread.length,
      input: input && decodeValue(input),
      result: undefined,
      ...result,
      steps: [...log, ...Object.values(run.open)].map(stepOf),
    };
  }

  /** Tries a stuck run or its failing steps again now. Resolves to false if nothing has failed. */
  async retry(workflow: Named, id: string, options?: OperationOptions): Promise<boolean> {
    const rows = rowsOf(routerOf(this.#db), workflow, id);
    return this.#db.transaction(async (tx) => {
      const run = await rows.read(tx);
      if (run === undefined) throw unknownRun(rows);
      const failing = Object.values(run.open).filter(({ error }) => error !== undefined);
      if (failing.length === 0 && run.parked === undefined) return false;
      const next = {
        ...run,
        open: withOpen(
          run,
          failing.map((step) => ({ ...step, due: undefined, awaitsOperator: false })),
        ),
      };
      rows.write(tx, run, run.waiting === undefined ? next : rows.woken(tx, next));
      return true;
    }, options);
  }

  /** Replays every unfinished run against this definition, without executing a step or writing anything. */
  async check(workflow: Workflow, options?: OperationOptions): Promise<WorkflowCheck> {
    checkWorkflow(workflow);
    const db = limited(this.#db, options);
    const versions = new Set<number>();
    const stuck: WorkflowCheck['stuck'][number][] = [];
    let runs = 0;
    for await (const { rows, run: listed } of runsIn(db, [workflow.name], 'state')) {
      const loaded = await load(db, rows, listed);
      if (loaded === undefined || loaded.run.endMs !== undefined) continue;
      const { run, input, log } = loaded;
      const { version = workflow.version } = run;
      runs++;
      versions.add(version);
      try {
        checkVersion(workflow, run);
        const replay = new Replay(rows);
        await replay.start(workflow, run, input, log);
        if (replay.outcome?.kind === 'bug') throw replay.outcome.thrown;
      } catch (error) {
        stuck.push({ id: rows.id, version, error: errorText(error) });
      }
    }
    return { runs, versions: [...versions].sort((a, b) => a - b), stuck };
  }
}

/** Reads again if a restart has deleted the log meanwhile. */
async function load(
  db: Handle,
  rows: RunRows,
  run: Run | undefined,
): Promise<{ run: Run; input: Uint8Array | undefined; log: LogRow[] } | undefined> {
  if (run === undefined) return undefined;
  const [input, log] = await Promise.all([db.get<Uint8Array | undefined>(rows.input(run)), rows.readLog(db, run)]);
  if (input !== undefined && log.length === run.length) return { run, input, log };
  const now = await rows.read(db);
  return now?.turn === run.turn ? { run, input, log } : load(db, rows, now);
}

/** Each page is a list of its own, so a slow reader does not outlast the history. */
async function* runsIn(
  db: Handle,
  names: readonly string[],
  list: 'state' | 'parked',
): AsyncGenerator<{ rows: RunRows; run: Run }> {
  for (const workflow of names) {
    const startsWith = [workflowKeys(workflow).family(list)];
    for (let from = {}, isFull = true; isFull;) {
      const page = await db.list({ startsWith, ...from }, { keysOnly: true, limit: pageSize }).toArray();
      const all = page.map(({ key }) => new RunRows(routerOf(db), { workflow, id: key[1] as string }));
      const runs = await Promise.all(all.map((rows) => rows.read(db)));
      for (const [i, run] of runs.entries())
        if (run !== undefined && run.endMs === undefined) yield { rows: all[i] as RunRows, run };
      isFull = page.length === pageSize;
      from = { start: [page.at(-1)?.key[0], `${all.at(-1)?.id}\0`] };
    }
  }
}
