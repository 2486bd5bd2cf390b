/** Starts, signals and cancels runs as part of a transaction. A workflow's name is enough for each. */
import type { Router } from '../../connection/routing.ts';
import type { Validator } from '../../keys/schema.ts';
import { invalid, refuseUnknown } from '../../options.ts';
import { routerOf } from '../../router-of.ts';
import type { Transaction } from '../../transaction/transaction.ts';
import { DtpError } from '../../wire/errors.ts';
import type { Handle } from '../../data/handle.ts';
import { editsOf } from '../queue/producer/edits.ts';
import { handlerOriginOf, restoreMarkOf } from '../queue/rows/handler-origin.ts';
import { originOfStart, subjectOf } from '../queue/rows/origin.ts';
import { startIdentityOf } from '../queue/rows/repetition.ts';
import { checkName } from '../queue/queue.ts';
import { nextSerial } from '../queue/rows/rows.ts';
import { captureTrace } from '../queue/tracing.ts';
import { preventOverlap } from './overlap.ts';
import {
  encodeLimited,
  handedOver,
  identityOfRun,
  runLimits,
  RunRows,
  type Run,
  type RunName,
  type SignalRow,
} from './rows.ts';

/** Exists only in types. */
declare const carried: unique symbol;

export type AnySignals = Record<string, unknown>;

/** A workflow's definition without its function. */
export interface WorkflowOutline<Input = unknown, Result = unknown, Signals = unknown> {
  /** The name under which its runs are stored. */
  readonly name: string;
  /** The version that new runs get. */
  readonly version: number;
  /** How long a finished run is kept. */
  readonly keepResultMs?: number;
  /** @internal */
  readonly schemas: { readonly input?: Validator; readonly signals?: ReadonlyMap<string, Validator> };
  readonly [carried]?: { readonly input: Input; readonly result: Result; readonly signals: Signals };
}

export interface StartWorkflowOptions {
  /** Nothing starts if a run with this id is unfinished or still has its result. By default a new id. */
  id?: string | undefined;
}

export interface StartedWorkflow {
  /** The id that the caller chose, or a generated one. */
  readonly id: string;
  /** `dropped`: a run with this id is unfinished or still has its result. */
  readonly outcome: 'started' | 'dropped';
}

export interface SignalOptions {
  /** The signal is dropped if the run has had one with this id on this channel. */
  id?: string | undefined;
}

export type Named = WorkflowOutline | string;

export function outlineOf(workflow: Named): Omit<WorkflowOutline, 'version'> & { readonly version?: number } {
  if (typeof workflow === 'string') return { name: checkName('workflow', workflow), schemas: {} };
  if (typeof (workflow as { fn?: unknown } | null)?.fn !== 'function')
    throw invalid('workflow', 'the result of workflow(name, fn), or a name', workflow);
  return workflow;
}

export const rowsOf = (router: Router, workflow: Named, id: string): RunRows =>
  new RunRows(router, { workflow: outlineOf(workflow).name, id: checkName('id', id) });

export function encodeInput(workflow: Named, input: unknown): Uint8Array {
  const { name, schemas } = outlineOf(workflow);
  return encodeLimited(`input of workflow ${name}`, input, schemas.input);
}

export function checkChannel(workflow: Named, channel: string): string {
  const { signals } = outlineOf(workflow).schemas;
  if (signals?.has(channel) === false) throw invalid('channel', `one of ${[...signals.keys()].join(', ')}`, channel);
  return checkName('channel', channel, runLimits.nameBytes);
}

export function unknownRun({ workflow, id }: RunName): DtpError {
  const message = `There is no run ${id} of a workflow named ${workflow}. The name or the id is wrong, or the result has expired.`;
  return new DtpError('invalid-argument', message, { id, run: 'unknown', advice: 'Check the name and the id.' });
}

export function finishedRun({ workflow, id }: RunName, state = 'has already finished'): DtpError {
  return new DtpError('run-finished', `Run ${id} of workflow ${workflow} ${state}.`, { id, run: 'finished' });
}

export function startWorkflow(
  tx: Transaction,
  db: Handle,
  workflow: Named,
  input: unknown,
  options: StartWorkflowOptions = {},
): { id: string; started: PromiseLike<StartedWorkflow> } {
  refuseUnknown(options, { id: true }, 'the options of startWorkflow');
  const router = routerOf(db);
  const { name, version, keepResultMs } = outlineOf(workflow);
  const chosenId = options.id === undefined ? undefined : checkName('id', options.id);
  const bytes = encodeInput(workflow, input);
  const fresh = nextSerial(router);
  // The keys of a run's steps derive from its serial. So a job that repeats the start after a restore must give it the same one.
  const start = { feature: 'workflow', name, id: chosenId, input: bytes } as const;
  const origin = originOfStart(tx, start);
  const { identity = fresh, order = '' } = origin ?? {};
  const serial = identity.slice(0, fresh.length);
  const id = chosenId ?? order + serial.slice(order.length);
  const rows = rowsOf(router, workflow, id);
  const common = { version, keepResultMs, ...restoreMarkOf(tx) };
  if (id === fresh) {
    createRun(tx, rows, bytes, { serial, ...common });
    return { id, started: Promise.resolve({ id, outcome: 'started' }) };
  }
  const handlerOrigin = handlerOriginOf(tx, db, rows.queue, subjectOf(start), start);
  const prepare = startIdentityOf({ origin, handlerOrigin }, { db, keys: rows.queue }, (within) => rows.read(within));
  const apply = async (within: Transaction): Promise<StartedWorkflow> => {
    const derived = await prepare(within);
    const own = derived && { serial: derived.identity.slice(0, fresh.length), startedAs: derived.startedAs };
    const hasVaryingId = derived !== undefined && (origin?.hasVaryingId ?? handlerOrigin?.hasVaryingId()) === true;
    const fields = { serial, ...own, ...common, ...(hasVaryingId && { hasVaryingId }) };
    if (!(await createIfFree(within, rows, bytes, fields))) return { id, outcome: 'dropped' };
    if (hasVaryingId) preventOverlap(within, db, { ...derived, rows });
    await handlerOrigin?.noteUse(within);
    return { id, outcome: 'started' };
  };
  return { id, started: editsOf(tx, db).add(tx, { prepare, apply }) };
}

export type NewRun = Pick<
  Run,
  'serial' | 'identity' | 'startedAs' | 'hasVaryingId' | 'version' | 'parent' | 'keepResultMs' | 'wasRestored'
>;

/** Resolves to false if a run with the id is unfinished or still has its result. */
export async function createIfFree(
  tx: Transaction,
  rows: RunRows,
  input: Uint8Array,
  fields: NewRun,
): Promise<boolean> {
  const run = await rows.read(tx);
  const isFree = run === undefined || (run.endMs !== undefined && (await tx.get(rows.listed('result'))) === undefined);
  if (!isFree) return false;
  if (run !== undefined && run.holder === undefined) rows.rememberId(tx, run);
  // A retried job repeats its start. The run keeps its keys, but not the serial, because the expired run's rows are about to be deleted.
  const isRepeated = run !== undefined && identityOfRun(run) === fields.serial;
  createRun(
    tx,
    rows,
    input,
    isRepeated ? { ...fields, serial: nextSerial(rows.router), identity: fields.serial } : fields,
  );
  return true;
}

export function createRun(tx: Transaction, rows: RunRows, input: Uint8Array, fields: NewRun): void {
  const startMs = rows.router.environment.clock.wallMs();
  const run = {
    ...fields,
    ...captureTrace(rows.workflow),
    startMs,
    round: 0,
    turn: null,
    length: 0,
    open: {},
    sent: 0,
    unread: [],
  };
  rows.store(tx, undefined, handedOver(rows.woken(tx, run), []));
  tx.set(rows.input(run), input);
  tx.set(rows.listed('state'), true);
}

export function encodeSignal(workflow: Named, channel: string, value: unknown): SignalRow & { channel: string } {
  const validator = outlineOf(workflow).schemas.signals?.get(channel);
  return {
    channel,
    value: encodeLimited(`signal ${checkChannel(workflow, channel)}`, value, validator),
    ...(validator && { isChecked: true }),
  };
}

export function signal(
  tx: Transaction,
  rows: RunRows,
  { channel, ...content }: ReturnType<typeof encodeSignal>,
  options: SignalOptions = {},
): void {
  refuseUnknown(options, { id: true }, 'the options of signal');
  const id = options.id === undefined ? undefined : checkName('the id of a signal', options.id);
  tx.attempt().beforeCommit('write', async (hookTx) => {
    const run = await rows.read(hookTx);
    if (run === undefined) throw unknownRun(rows);
    if (id !== undefined) {
      const used = rows.key(run.serial, 'sent', channel, id);
      if ((await hookTx.get(used)) !== undefined) return;
      hookTx.set(used, true);
    }
    if (run.endMs !== undefined) throw finishedRun(rows);
    if (run.isCompensating) throw finishedRun(rows, 'is compensating, and receives no more signals');
    const limit = runLimits.unreadSignals;
    // Signals that nobody reads must not keep out the one that the run waits for.
    if (run.unread.length >= limit && run.waiting?.channels.includes(channel) !== true) {
      const advice = 'Send again when it has received some, and check that a worker runs.';
      throw new DtpError(
        'overloaded',
        `Run ${rows.id} of workflow ${rows.workflow} has ${limit} unread signals. ${advice}`,
        { limit, advice, outage: false },
      );
    }
    addSignal(hookTx, rows, run, channel, content);
  });
}

export function addSignal(tx: Transaction, rows: RunRows, run: Run, channel: string, content: SignalRow): void {
  const next: Run = { ...run, sent: run.sent + 1, unread: [...run.unread, [run.sent, channel]] };
  rows.store(tx, run, run.waiting?.channels.includes(channel) === true ? rows.woken(tx, next) : next);
  tx.set(rows.signal(run, run.sent), content);
}

export function cancelWorkflow(tx: Transaction, rows: RunRows): void {
  tx.attempt().beforeCommit('write', async (hookTx) => {
    const run = await rows.read(hookTx);
    if (run === undefined) throw unknownRun(rows);
    // A caller may repeat a cancellation whose outcome was unknown.
    if (run.endMs !== undefined && run.cancel === undefined) throw finishedRun(rows);
    await cancelWithChildren(hookTx, rows, run);
  });
}

/** Each needs up to five keys. The parents' workers cancel the other children. */
const directCancelsMax = 100;
/** By attempt. */
const directCancels = new WeakMap<object, number>();

/** A role for the parent alone leaves the children to the parent's worker. */
async function mayRead(tx: Transaction, rows: RunRows): Promise<boolean> {
  try {
    await rows.read(tx);
    return true;
  } catch (error) {
    if (error instanceof DtpError && error.code === 'not-allowed') return false;
    throw error;
  }
}

/** The parent's worker may be busy or absent, and its children would begin further steps meanwhile. */
async function cancelWithChildren(tx: Transaction, rows: RunRows, run: Run): Promise<void> {
  const used = directCancels.get(tx.attempt()) ?? 0;
  const wanted = Object.entries(run.open)
    .filter(([, { directCancel, isChildCancelled }]) => directCancel === 'wanted' && isChildCancelled !== true)
    .slice(0, directCancelsMax - used);
  directCancels.set(tx.attempt(), used + wanted.length);
  const allowed = await Promise.all(
    wanted.map(([, { child }]) => mayRead(tx, new RunRows(rows.router, child as RunName))),
  );
  const calls = wanted.filter((_, i) => allowed[i]);
  const open = { ...run.open };
  for (const [label, call] of calls) open[label] = { ...call, isChildCancelled: true, directCancel: 'done' };
  requestCancel(tx, rows, { ...run, open });
  await Promise.all(calls.map(([, { child }]) => cancelChild(tx, rows, child as RunName, cancelWithChildren)));
}

export async function cancelChild(
  tx: Transaction,
  parent: RunRows,
  child: RunName,
  cancel: (tx: Transaction, rows: RunRows, run: Run) => void | Promise<void> = requestCancel,
): Promise<void> {
  const rows = new RunRows(parent.router, child);
  const run = await rows.read(tx);
  // Another run may have taken a chosen id since the child ended.
  if (run?.parent?.id === parent.id && run.parent.workflow === parent.workflow) await cancel(tx, rows, run);
}

export function requestCancel(tx: Transaction, rows: RunRows, run: Run, byFailure = false): void {
  if (run.endMs !== undefined) return;
  const hasParentFailed = byFailure && (run.cancel === undefined || run.hasParentFailed === true);
  const next: Run = { ...run, cancel: 'requested', hasParentFailed };
  rows.store(tx, run, run.waiting === undefined ? next : rows.woken(tx, next));
}
