/** The last commit of a run, by its worker or by a termination. */
import assert from 'node:assert';
import { invalid, refuseUnknown } from '../../options.ts';
import type { Transaction } from '../../transaction/transaction.ts';
import { encodeWithKeys } from '../../keys/carried-keys.ts';
import { changeStatus } from '../status-index.ts';
import type { Handle } from '../../data/handle.ts';
import { clockOf } from '../queue/clock.ts';
import { applyEdits } from '../queue/producer/edits.ts';
import { shortened } from '../queue/error-text.ts';
import { noteUndone } from '../queue/rows/repetition.ts';
import { beside } from '../queue/rows/settings.ts';
import { addSignal, cancelChild, finishedRun, unknownRun } from './requests.ts';
import { childChannelOf, defaultKeepResultMs, labelOf, RunRows, versionOf } from './rows.ts';
import type { LogRow, OpenStep, Run, RunName, SignalRow, StoredResult, Termination } from './rows.ts';
import { dueAfter } from './time.ts';

export interface TerminateOptions {
  /** Becomes the `error` of the run's result. */
  reason?: string | undefined;
}

type Ended = OpenStep & Pick<LogRow, 'isUnsettled'>;

/** Each needs up to five keys of a transaction. */
const cancellationsPerCommit = 100;
/** Keeps a stored result below the size limit of a value. */
export const storedNamesMax = 1_000;

export const restoredField = ({ wasRestored }: Run): { restored?: true } => (wasRestored ? { restored: true } : {});

/** Returns the run's last row, which the caller writes. */
export async function endRun(
  tx: Transaction,
  rows: RunRows,
  run: Run,
  result: StoredResult,
  forParent: Pick<SignalRow, 'code' | 'isUnsettled'>,
): Promise<Run> {
  assert(run.endMs === undefined, 'a run ends twice');
  const { keepResultMs = defaultKeepResultMs } = run;
  const clock = clockOf(rows.router);
  tx.set(rows.listed('result'), result, { expireInMs: keepResultMs });
  tx.delete(rows.listed('state'));
  if (result.status !== 'completed') noteUndone(tx, rows.queue, run);
  if (run.hasVaryingId) tx.delete(rows.queue.unfinished(run.startedAs as string));
  const due = await dueAfter({ clock, keys: rows.queue, signal: tx.attempt().signal }, keepResultMs);
  rows.enqueue(tx, { id: rows.id, purge: run.serial }, due);
  if (run.parent !== undefined) {
    const parentRows = new RunRows(rows.router, run.parent);
    const parent = await parentRows.read(tx);
    const ending =
      result.status === 'completed'
        ? { value: encodeWithKeys(result.result) }
        : { error: result.error, ...(leavesEffects(result) && { isUnsettled: true }) };
    // A terminated parent ends before its children, and another run may have its id by now.
    const isAwaited = Object.values(parent?.open ?? {}).some(({ child }) => child?.id === rows.id);
    if (parent !== undefined && isAwaited)
      addSignal(tx, parentRows, parent, run.parent.channel, { ...ending, ...forParent });
  }
  const endMs = Math.round(clock.calendarMs);
  changeStatus(tx, rows.queue, rows.id, { after: { status: result.status, timeMs: endMs }, keepMs: keepResultMs });
  return { ...run, version: versionOf(run), turn: null, open: {}, waiting: undefined, parked: undefined, endMs };
}

/** The children of a terminated run end later, and their results reach nobody. */
const leavesEffects = ({ owedUndos = [], possibleUndos = [], children = [] }: Partial<Termination>): boolean =>
  owedUndos.length + possibleUndos.length + children.length > 0;

/** Like a signal, it writes when the transaction's function has returned. Awaiting it only reads. */
export function terminateWorkflow(
  tx: Transaction,
  db: Handle<unknown>,
  rows: RunRows,
  options: TerminateOptions = {},
): PromiseLike<Termination> {
  refuseUnknown(options, { reason: true }, 'the options of terminateWorkflow');
  const { reason = 'The run was terminated.' } = options;
  if (typeof reason !== 'string') throw invalid('reason', 'a string', reason);
  let committed: Termination | undefined;
  tx.attempt().beforeCommit('write', async (hookTx) => {
    const { run, report } = await inspect(hookTx, db, rows);
    committed = report;
    if (run.endMs === undefined) await terminate(hookTx, rows, run, report, shortened(reason, 500));
  });
  const read = async (): Promise<Termination> => committed ?? (await inspect(tx, db, rows)).report;
  return { then: (onResult, onError) => read().then(onResult, onError) };
}

async function inspect(
  tx: Transaction,
  db: Handle<unknown>,
  rows: RunRows,
): Promise<{ run: Run; report: Termination }> {
  await applyEdits(tx);
  const run = await rows.read(tx);
  if (run === undefined) throw unknownRun(rows);
  if (run.endMs !== undefined) {
    // A caller may repeat a termination whose outcome was unknown.
    const result = await tx.get<StoredResult | undefined>(rows.listed('result'));
    if (result?.status !== 'terminated') throw finishedRun(rows);
    const { owedUndos, possibleUndos, children } = result;
    return { run, report: { owedUndos, possibleUndos, children, ...restoredField(run) } };
  }
  // Log rows never change, so the run's row validates them.
  const log = await beside(tx, () => rows.readLog(db, run));
  // A step that terminates its own run has its row in this transaction.
  const own = log.length < run.length && (await tx.get<LogRow | undefined>(rows.log(run, run.length - 1)));
  const calls = await endedCalls(db, rows, run);
  const ended = new Set(calls.map(labelOf));
  const open = Object.values(run.open).filter((step) => !ended.has(labelOf(step)));
  return { run, report: { ...reportOf([...log, ...(own ? [own] : []), ...calls], open), ...restoredField(run) } };
}

/** The calls whose children have ended while no worker could continue the run. Those children undo nothing more. */
async function endedCalls(db: Handle<unknown>, rows: RunRows, run: Run): Promise<Ended[]> {
  const byChannel = new Map(Object.entries(run.open).map(([label, step]) => [childChannelOf(label), step]));
  const calls = run.unread.map(async ([number, channel]): Promise<Ended[]> => {
    const step = byChannel.get(channel);
    const ending = step && (await db.get<SignalRow | undefined>(rows.signal(run, number)));
    if (step === undefined || ending === undefined) return [];
    return [
      { ...step, ...(ending.error !== undefined && { hasUndo: false }), isUnsettled: ending.isUnsettled === true },
    ];
  });
  return (await Promise.all(calls)).flat();
}

function reportOf(log: readonly Ended[], open: readonly OpenStep[]): Termination {
  const undosOf = (steps: readonly OpenStep[]): Set<string> =>
    new Set(steps.filter(({ isUndo }) => isUndo).map(labelOf));
  const finished = undosOf(log);
  const failing = undosOf(open);
  const owedUndos: string[] = [];
  const possibleUndos = open
    .filter(({ kind, isUndo, hasUndo }) => (kind === 'step' || kind === 'call') && !isUndo && hasUndo !== false)
    .map(({ name }) => name);
  for (const { kind, name, isUndo, hasUndo, error, isUnsettled } of [...log].reverse()) {
    const undo = labelOf({ kind, name, isUndo: true });
    if (isUndo || finished.has(undo)) continue;
    const mayStand = isUnsettled === true && hasUndo !== true;
    if (mayStand) possibleUndos.push(name);
    if (mayStand || hasUndo === false) continue;
    if (hasUndo === true || failing.has(undo)) owedUndos.push(name);
    else if (kind === 'step' || ((kind === 'transaction' || kind === 'call') && error === undefined))
      possibleUndos.push(name);
  }
  return { owedUndos, possibleUndos, children: open.flatMap(({ child }) => child ?? []) };
}

async function terminate(tx: Transaction, rows: RunRows, run: Run, report: Termination, error: string): Promise<void> {
  // A second cancellation could interrupt a child's cleanup.
  const children = Object.values(run.open).flatMap(({ child, isChildCancelled }) =>
    isChildCancelled ? [] : (child ?? []),
  );
  await cancelChildren(tx, rows, children.splice(0, cancellationsPerCommit));
  while (children.length > 0) rows.enqueue(tx, { id: rows.id, cancel: children.splice(0, cancellationsPerCommit) });
  const result: StoredResult = {
    status: 'terminated',
    error,
    owedUndos: report.owedUndos.slice(0, storedNamesMax),
    possibleUndos: report.possibleUndos.slice(0, storedNamesMax),
    children: report.children.slice(0, cancellationsPerCommit),
    ...restoredField(run),
  };
  rows.deleteTimer(tx, run);
  // A running step may have used its id.
  rows.rememberId(tx, run);
  rows.write(tx, run, await endRun(tx, rows, run, result, { code: 'terminated' }));
}

export async function cancelChildren(tx: Transaction, parent: RunRows, children: readonly RunName[]): Promise<void> {
  await Promise.all(children.map((child) => cancelChild(tx, parent, child)));
}
