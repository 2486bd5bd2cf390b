/** Reads, checks and retries runs, from any process. */
import type { Key } from '../../keys/keys.ts';
import type { OperationOptions, TransactionOptions } from '../../options.ts';
import { routerOf } from '../../router-of.ts';
import { DtpError } from '../../wire/errors.ts';
import { decodeValue } from '../../wire/values/values.ts';
import { awaitResult, type ResultOptions } from '../await-result.ts';
import { peek, type StatusPage } from '../status-page.ts';
import type { Handle } from '../../data/handle.ts';
import { Queues } from '../queue/admin/admin.ts';
import { errorText } from '../queue/error-text.ts';
import { limited, splitOptions } from '../queue/limited.ts';
import type { QueueName } from '../queue/queue.ts';
import { namesOf, type QueueLimit } from '../queue/rows/rows.ts';
import { versionError } from './deployment.ts';
import { terminateWorkflow, type TerminateOptions } from './ending.ts';
import { argumentOf, readInput } from './input.ts';
import { withOpen } from './log.ts';
import { Replay } from './replay.ts';
import { outlineOf, rowsOf, unknownRun, type Named } from './requests.ts';
import { RunRows, versionOf, whyStuck, workflowKeys } from './rows.ts';
import type {
  LogRow,
  OpenStep,
  Reader,
  Run,
  RunName,
  StepKind,
  StoredResult,
  Termination,
  WorkflowResult,
} from './rows.ts';
import { rulesOf } from './rules.ts';
import { openOf, runPage, summaryOf, type ListedRun, type RunPageOptions, type RunSummary } from './summaries.ts';
import { checkWorkflow, type Workflow } from './workflow.ts';

export interface RunStep {
  /** Which method of `wf` made this entry. */
  readonly kind: StepKind;
  /** The name that the workflow's code gave it. */
  readonly name: string;
  /** Whether this is the step's undo. */
  readonly isUndo: boolean;
  /** `waiting` and `retrying` mean that it has not ended. */
  readonly status: 'completed' | 'failed' | 'cancelled' | 'timed-out' | 'waiting' | 'retrying';
  /** When the step or wait began. */
  readonly startedAt: Date;
  /** Null until it has ended. */
  readonly endedAt: Date | null;
  /** The deadline of a wait, or the time of the next attempt. */
  readonly dueAt: Date | null;
  /** The number of recorded attempts. */
  readonly attempts: number;
  /** The recorded result, which a replay gets. */
  readonly result: unknown;
  /** The message of its failure, or null. */
  readonly error: string | null;
  /** The stack trace of its failure, or null. */
  readonly stack: string | null;
  /** The run that `wf.call` started, or null. */
  readonly child: RunName | null;
}

export interface RunDetails extends RunSummary, Partial<Termination> {
  /** Null while the run is unfinished. */
  readonly endedAt: Date | null;
  /** How often the run has called `wf.restart`. */
  readonly restarts: number;
  /** The run that started this one with `wf.call`. */
  readonly parent: RunName | null;
  /** Signals that the run has not taken with `wf.receive`. */
  readonly unreadSignals: number;
  /** The input of the workflow's function. */
  readonly input: unknown;
  /** What the function returned, once the run has completed. */
  readonly result: unknown;
  /** The log, then the open waits and retries. A step's first attempt appears when it has ended. */
  readonly steps: readonly RunStep[];
}

export interface WorkflowCheck {
  /** The number of unfinished runs. */
  readonly runs: number;
  /** The versions of the unfinished runs. */
  readonly versions: readonly number[];
  /** The runs that the checked code could not continue. */
  readonly stuck: readonly { readonly id: string; readonly version: number; readonly error: string }[];
}

const pageSize = 100;
const dateOf = (ms: number | undefined): Date | null => (ms === undefined ? null : new Date(ms));

const queueOf = (workflow: Named): QueueName => ({ feature: 'workflow', name: outlineOf(workflow).name });

function statusOf({ kind, endMs, error, isCancelled, channel }: Partial<LogRow>): RunStep['status'] {
  if (endMs === undefined) return error === undefined ? 'waiting' : 'retrying';
  if (isCancelled || kind === 'cancel' || kind === 'stop') return 'cancelled';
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
    kind: kind === 'stop' ? 'cancel' : (kind as StepKind),
    name,
    isUndo,
    status: statusOf(step),
    ...times,
    attempts,
    result: value && decodeValue(value),
    error,
    stack: step.stack ?? null,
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
  const result: StoredResult<R> = await awaitResult(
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
  if (result.status !== 'terminated') return result;
  const { error: reason, owedUndos, possibleUndos, children, restored } = result;
  const advice = 'Its undos were not run. dtp workflow show lists those that are owed.';
  const details = {
    id,
    run: 'terminated',
    reason,
    owedUndos,
    possibleUndos,
    children,
    ...(restored && { restored }),
    advice,
  };
  throw new DtpError('invalid-argument', `${subject} was terminated, and has no result. Reason: ${reason}`, details);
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

  /** One page of the runs with a status, newest first. */
  page(options: RunPageOptions): Promise<StatusPage<ListedRun>> {
    return runPage(this.#db, options);
  }

  /** A run with its steps, or undefined if it is unknown or its result has expired. */
  async get(workflow: Named, id: string, options?: OperationOptions): Promise<RunDetails | undefined> {
    const db = limited(this.#db, options);
    const rows = rowsOf(routerOf(db), workflow, id);
    const loaded = await load(db, rows);
    if (loaded === undefined) return undefined;
    const { run, input, log, result } = loaded;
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
      steps: [...log.filter(({ kind }) => kind !== 'reuse'), ...openOf(run)].map(stepOf),
    };
  }

  /** Tries a stuck run or its failing steps again now. Resolves to false if nothing has failed. */
  async retry(workflow: Named, id: string, options?: OperationOptions): Promise<boolean> {
    const rows = rowsOf(routerOf(this.#db), workflow, id);
    return this.#db.transaction(async (tx) => {
      const run = await rows.read(tx);
      if (run === undefined) throw unknownRun(rows);
      const failing = Object.values(run.open).filter(({ error }) => error !== undefined);
      if (run.endMs !== undefined || (failing.length === 0 && run.parked === undefined)) return false;
      const next = {
        ...run,
        open: withOpen(
          run,
          failing.map((step) => ({
            ...step,
            due: undefined,
            awaitsOperator: false,
            ...(step.awaitsOperator && { tookEffect: true }),
          })),
        ),
      };
      rows.write(tx, run, run.waiting === undefined ? next : rows.woken(tx, next));
      return true;
    }, options);
  }

  /** `tx.terminateWorkflow` in a transaction of its own. */
  async terminate(
    workflow: Named,
    id: string,
    options: TerminateOptions & TransactionOptions = {},
  ): Promise<Termination> {
    const rows = rowsOf(routerOf(this.#db), workflow, id);
    const [common, own] = splitOptions(options);
    return this.#db.transaction((tx) => terminateWorkflow(tx, this.#db, rows, own), common);
  }

  /** Workers take no more runs. A run that a worker has continues until it waits or ends. Starts and signals are still stored. */
  async pause(workflow: Named, options?: TransactionOptions): Promise<void> {
    return new Queues(this.#db).pause(queueOf(workflow), options);
  }

  /** Ends a pause. */
  async resume(workflow: Named, options?: TransactionOptions): Promise<void> {
    return new Queues(this.#db).resume(queueOf(workflow), options);
  }

  /** Sets the limit for all workers together. Each start and each wake-up of a run counts as a job. `null` removes the limit. */
  async limit(workflow: Named, limit: QueueLimit | null, options?: TransactionOptions): Promise<void> {
    return new Queues(this.#db).limit(queueOf(workflow), limit, options);
  }

  /** Replays every unfinished run against this definition, without executing a step or writing anything. */
  async check(workflow: Workflow, options?: OperationOptions): Promise<WorkflowCheck> {
    checkWorkflow(workflow);
    const db = limited(this.#db, options);
    const versions = new Set<number>();
    const stuck: WorkflowCheck['stuck'][number][] = [];
    let runs = 0;
    for await (const { rows } of runsIn(db, [workflow.name], 'state')) {
      const loaded = await load(db, rows);
      if (loaded === undefined || loaded.run.endMs !== undefined) continue;
      const { run, input, log } = loaded;
      const version = versionOf(run) ?? workflow.version;
      runs++;
      versions.add(version);
      try {
        const tooNew = versionError(workflow, run);
        if (tooNew !== undefined) throw tooNew;
        const replay = new Replay(rows, rulesOf(workflow, run));
        await replay.start(workflow, run, argumentOf(workflow, rows, run, input).value, log);
        if (replay.outcome?.kind === 'bug') throw replay.outcome.thrown;
      } catch (error) {
        stuck.push({ id: rows.id, version, error: errorText(error) });
      }
    }
    return { runs, versions: [...versions].sort((a, b) => a - b), stuck };
  }
}

/** Reads at one timestamp. Such reads do not wait for the keys that a joined transaction holds. */
function readerAt(db: Handle, at: number | undefined): Reader {
  return {
    list: (selector, options) => db.list(selector, { ...options, at }),
    get: <T>(key: Key) => peek(db, key, at) as Promise<T>,
  };
}

interface Loaded {
  readonly run: Run;
  readonly input: Uint8Array | undefined;
  readonly log: readonly LogRow[];
  /** Null while the run is unfinished, and undefined once the result has expired. */
  readonly result: StoredResult | null | undefined;
}

async function load(db: Handle, rows: RunRows): Promise<Loaded | undefined> {
  const listing = db.list<Run>(rows.run, { at: 'now' });
  const run = (await listing.toArray())[0]?.value;
  if (run === undefined) return undefined;
  const reader = readerAt(db, listing.at);
  const [input, log, result] = await Promise.all([
    readInput(reader, rows, run),
    rows.readLog(reader, run),
    run.endMs === undefined ? null : db.get<StoredResult | undefined>(rows.listed('result')),
  ]);
  return { run, input, log, result };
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
      const page = await db.list({ startsWith, ...from }, { keysOnly: true, limit: pageSize, at: 'now' }).toArray();
      const all = page.map(({ key }) => new RunRows(routerOf(db), { workflow, id: key[1] as string }));
      // A run's row can be newer than the timestamp of the page.
      const runs = await Promise.all(all.map((rows) => rows.read(readerAt(db, undefined))));
      for (const [i, run] of runs.entries())
        if (run !== undefined && run.endMs === undefined) yield { rows: all[i] as RunRows, run };
      isFull = page.length === pageSize;
      from = { start: [page.at(-1)?.key[0], `${all.at(-1)?.id}\0`] };
    }
  }
}
