/** The stored form of runs. An unfinished run has one current message in its workflow's queue, unless it waits without a deadline. */
import assert from 'node:assert';
import { hash } from 'node:crypto';
import type { Router } from '../../connection/routing.ts';
import { encodeChecked } from '../../keys/carried-keys.ts';
import type { Key, KeyPart } from '../../keys/keys.ts';
import type { Validator } from '../../keys/schema.ts';
import type { Transaction } from '../../transaction/transaction.ts';
import { DtpError } from '../../wire/errors.ts';
import { featureMark } from '../../wire/placement/feature-range.ts';
import { encodeValue } from '../../wire/values/values.ts';
import { changeStatus, removeStatus, type StatusEntry } from '../status-index.ts';
import type { Handle } from '../../data/handle.ts';
import { putInLane } from '../queue/rows/place.ts';
import type { QueueName } from '../queue/queue.ts';
import { nextSerial, orderPrefixOf, placeOf, QueueKeys, shardOf, timeOf } from '../queue/rows/rows.ts';
import type { Envelope, LastFailure, Place, Rounds } from '../queue/rows/rows.ts';
import type { TraceContext } from '../queue/tracing.ts';

type Parts = readonly KeyPart[];
export type Reader = Pick<Handle<unknown>, 'get' | 'list'>;

export const runLimits = {
  valueBytes: 500 * 1_024,
  nameBytes: 128,
  logRows: 10_000,
  logBytes: 16 * 1_024 * 1_024,
  unreadSignals: 1_000,
  runningSteps: 100,
  waits: 1_000,
};

export const unfinishedStatuses = ['running', 'waiting', 'compensating', 'stuck'] as const;
export const runStatuses = [...unfinishedStatuses, 'completed', 'compensated', 'terminated'] as const;

export const defaultKeepResultMs = 7 * 86_400_000;
/** A run that has begun goes before those that have not. */
export const wakeUpPriority = 1;
/**
 * A worker of 0.4.0 claims the runs of newer versions too, and postpones them by 2 ** postponements seconds. From this count on, it
 * returns a run at once, until a newer worker has had many chances.
 */
const postponementsAtFirst = -30;
/**
 * What a run with rules has in place of its version. It is above that of any definition, so workers of 0.7.0 and earlier leave the run
 * alone. No other field would do, because their clients copy only this one into the job that wakes a run.
 */
export const fencedVersion = 2 ** 53;

/** The last three are events of the run, which the function does not request. */
export type StepKind =
  'step' | 'transaction' | 'sleep' | 'receive' | 'call' | 'cancel' | 'compensate' | 'invalid-signal';

export interface StepName {
  /**
   * Two more events: `stop` is a lasting cancellation, and `reuse` says that an earlier run has used the plain step ids. A worker of
   * 0.4.0 would get both wrong. It does not know these rows, so it leaves the run to another worker.
   */
  readonly kind: StepKind | 'stop' | 'reuse';
  readonly name: string;
  readonly isUndo?: true;
  /** In `wf.all`: what the step's id and idempotency key derive from, in place of `name`. */
  readonly keyName?: string | undefined;
}

export const labelOf = ({ kind, name, isUndo }: StepName): string => `${isUndo ? 'undo of ' : ''}${kind} "${name}"`;
/** A child's result is a signal on this channel, which users cannot name. */
export const childChannelOf = (label: string): string => `\0${label}`;
export const nameFields = ({ kind, name, isUndo, keyName }: StepName): StepName => ({
  kind,
  name,
  ...(isUndo && { isUndo }),
  ...(keyName !== undefined && { keyName }),
});

export interface RunName {
  /** The workflow's name. */
  readonly workflow: string;
  /** The run's id. */
  readonly id: string;
}

export interface Ending {
  readonly value?: Uint8Array;
  readonly channel?: string;
  readonly error?: string;
  readonly stack?: string | undefined;
  readonly code?: string;
  readonly isCancelled?: true;
  /** An effect of the failed step, or of the child, may stand unless an undo reverses it. Releases before 0.6.0 do not record it. */
  readonly isUnsettled?: boolean;
}

export interface SignalRow extends Ending {
  /** The sender's schema has accepted the value. */
  readonly isChecked?: true;
}

interface StepRecord extends StepName {
  readonly startMs: number;
  readonly attempts?: number;
  readonly child?: RunName;
  /** Whether a compensation undoes the step. A termination reads it, as it has no code. 0.4.0 does not record it. */
  readonly hasUndo?: boolean;
}

export interface LogRow extends StepRecord, Ending {
  readonly endMs: number;
  /** In `cancel` and `stop`: the labels of the steps that may have been under way. */
  readonly begun?: readonly string[];
}

/** The end of a delay, or a date, as in a message's envelope. */
export type Due = { readonly dueAt: number } | { readonly runAt: number };

/** A wait that has begun, a child that was started, a step with an undo that is about to begin, or a step that will be tried again. */
export interface OpenStep extends StepRecord, Omit<Rounds, 'round'> {
  readonly due?: Due | undefined;
  /** The attempts that count towards `maxAttempts`. */
  readonly failures?: number;
  readonly lastFailure?: LastFailure | undefined;
  readonly error?: string;
  readonly stack?: string | undefined;
  readonly isStuck?: boolean;
  /** It is stuck because it has an undo, and is not given up without an outcome. */
  readonly awaitsOutcome?: boolean;
  /** The step took effect, but its result cannot be stored. */
  readonly awaitsOperator?: boolean;
  /** Unlike `awaitsOperator`, it outlasts a retry. */
  readonly tookEffect?: boolean;
  /** The `round` of `Rounds`. */
  readonly deferrals?: number;
  /** A worker was lost during an attempt, so `attempts` leaves it out. */
  readonly wasInterrupted?: true;
  /** The attempts since the run has failed. */
  readonly settlingAttempts?: number;
  readonly isChildCancelled?: boolean;
  /** Whoever cancels the run cancels this child in the same commit. That needs its permission, so only lasting runs ask for it. */
  readonly directCancel?: 'wanted' | 'done' | undefined;
}

export interface Run {
  /** Tells this run from others that have had its id. */
  readonly serial: string;
  /** Set if the keys and step ids derive from this instead of the serial. */
  readonly identity?: string;
  /** The identity of its origin, if a retried handler can cause this start again. See queue/rows/repetition.ts. */
  readonly startedAs?: string;
  /** A repetition with another id waits for the end of this run. See overlap.ts. */
  readonly hasVaryingId?: true;
  /** The number of restarts. */
  readonly round: number;
  /** Undefined for a run that was started by name, until a worker takes it. Read it with `versionOf`. */
  readonly version: number | undefined;
  /** Fixed by the first worker. See rules.ts. */
  readonly rules?: { readonly version: number; readonly cancellationLasts: boolean; readonly stopsBranches: boolean };
  readonly startMs: number;
  /** The id of the only job that may continue the run. */
  readonly turn: string | null;
  readonly length: number;
  /** By label. */
  readonly open: Readonly<Record<string, OpenStep>>;
  /** The number of signals so far, and those not yet received, in commit order. */
  readonly sent: number;
  readonly unread: readonly (readonly [number: number, channel: string])[];
  /** Set while no worker has the run. A signal on one of the channels wakes it. */
  readonly waiting?: { readonly channels: readonly string[]; readonly timer?: Place } | undefined;
  readonly parked?: { readonly error: string; readonly times: number } | undefined;
  /**
   * Written with each new job: only these steps may have begun. A worker removes it before it begins another. A process of 0.4.0 copies
   * it unchanged, so it holds only while `turn` and `length` are the run's.
   */
  readonly handover?:
    { readonly turn: string | null; readonly length: number; readonly begun: readonly string[] } | undefined;
  /** Names the last attempt at a job that has committed to the run. Undefined if only workers of 0.4.0 have. */
  readonly holder?: string;
  /** The length of the log when the run was found to crash its workers. */
  readonly crashedAt?: number | undefined;
  /** The row with the value that the function has received in this round. */
  readonly argument?: { readonly round: number; readonly row: 'input' | 'argument' };
  readonly isIdRemembered?: true;
  readonly keepResultMs?: number | undefined;
  readonly cancel?: 'requested' | 'logged';
  /** Nobody has asked for the cancellation: it comes from the failure of a run above this one. */
  readonly hasParentFailed?: boolean;
  /** A round before `wf.restart` had steps with undos. */
  readonly hadEffects?: true;
  readonly isCompensating?: true;
  /** It or what started it comes from a backup. Nothing shows how far the original got, so the mark stays. */
  readonly wasRestored?: true;
  readonly endMs?: number;
  readonly parent?: RunName & { readonly channel: string };
  readonly trace?: TraceContext;
  /** The branches of the joined transactions that wrote this row. See joins/held-messages.ts. */
  readonly heldBy?: readonly string[] | undefined;
}

export interface Message {
  readonly id: string;
  /** The run's version, if it is above 1. */
  readonly version?: number;
  /** The run's own version, if `version` is `fencedVersion`. Earlier releases do not write it. */
  readonly ownVersion?: number;
  /** With `version`: the run is already reported as stuck. */
  readonly isParked?: boolean;
  /** The job deletes the finished run of this serial. */
  readonly purge?: string;
  /** The job cancels these children of a terminated run. */
  readonly cancel?: readonly RunName[];
}

/** What a terminated run has left undone. */
export interface Termination {
  /** The names of the steps whose undos have not finished, in the order in which they would run. */
  readonly owedUndos: readonly string[];
  /** Steps that may need their undos too: they had not ended, or 0.4.0 recorded them. */
  readonly possibleUndos: readonly string[];
  /** The unfinished children. They are cancelled, and undo their own steps. */
  readonly children: readonly RunName[];
  /** Set if the run was restored from a backup. The original may have taken steps that no list here names. */
  readonly restored?: true;
}

export type WorkflowResult<Result = unknown> =
  | {
      readonly status: 'completed';
      readonly result: Result;
      /** Set if the run was cancelled, and its function caught that and continued. */
      readonly cancelled?: true;
    }
  | {
      readonly status: 'compensated';
      readonly error: string;
      /** The steps that may have taken effect, and were not undone. Absent if there are none. */
      readonly possibleUndos?: readonly string[];
      /** Set if the run was restored from a backup. The original may have taken steps that no list here names. */
      readonly restored?: true;
    };

/** `workflowResult` rejects for a termination. A caller that tells two statuses apart would take it for a success, or for undone. */
export type StoredResult<Result = unknown> =
  WorkflowResult<Result> | (Termination & { readonly status: 'terminated'; readonly error: string });

/** The labels of the steps that may have begun and not ended, or undefined if a worker may have begun any. */
export function begunSteps({ handover, turn, length, waiting, parked }: Run): readonly string[] | undefined {
  if (waiting !== undefined && parked === undefined) return [];
  return handover?.turn === turn && handover.length === length ? handover.begun : undefined;
}

export const versionOf = ({ rules, version }: Run): number | undefined => rules?.version ?? version;

export const identityOfRun = ({ identity, serial }: Run): string => identity ?? serial;

/** Whether an earlier run with the same origin was compensated or terminated. */
export const followsUndoneRun = (run: Run): boolean => run.startedAs?.startsWith(identityOfRun(run)) === false;

export const handedOver = (run: Run, begun: readonly string[] | undefined): Run => ({
  ...run,
  handover: begun && { turn: run.turn, length: run.length, begun },
});

export const workflowKeys = (name: string): QueueKeys => new QueueKeys({ feature: 'workflow', name });

/** Undefined unless this is the key of a `Run`, which a joined transaction holds like a message. */
export function queueOfRun([family, part]: Key): QueueName | undefined {
  const isRun =
    Array.isArray(family) &&
    family[0] === featureMark &&
    family[1] === 'workflow' &&
    family[3] === 'run' &&
    part === 'run';
  return isRun ? { feature: 'workflow', name: family[2] as string } : undefined;
}

const outcomeAdvice =
  ' (It has an undo and may have taken effect, so it is not given up. Throw PermanentError for a refusal.)';

export function whyStuck({ parked, open }: Run): string | undefined {
  const step = Object.values(open).find(({ isStuck }) => isStuck);
  return (
    parked?.error ?? (step && `${labelOf(step)}: ${step.error}${step.awaitsOutcome === true ? outcomeAdvice : ''}`)
  );
}

export function entryOf(run: Run): StatusEntry<(typeof unfinishedStatuses)[number]> {
  const activity = run.isCompensating ? 'compensating' : run.waiting === undefined ? 'running' : 'waiting';
  return { status: whyStuck(run) === undefined ? activity : 'stuck', timeMs: run.startMs };
}

export function encodeLimited(what: string, value: unknown, validator?: Validator): Uint8Array {
  const limit = runLimits.valueBytes;
  const advice = 'Store the data under keys of its own, and pass a reference to them.';
  try {
    const bytes = encodeChecked(what, value, validator);
    if (bytes.length <= limit) return bytes;
  } catch (error) {
    if (!(error instanceof DtpError && error.code === 'value-too-large')) throw error;
  }
  throw new DtpError('value-too-large', `The ${what} has more than ${limit} bytes. ${advice}`, { limit, advice });
}

/** The keys of one run, and the changes that must keep several of them consistent. */
export class RunRows implements RunName {
  readonly router: Router;
  readonly workflow: string;
  readonly id: string;
  readonly queue: QueueKeys;
  readonly run: Parts;

  constructor(router: Router, { workflow, id }: RunName) {
    this.router = router;
    this.workflow = workflow;
    this.id = id;
    this.queue = workflowKeys(workflow);
    this.run = this.key('run');
  }

  key(...parts: KeyPart[]): Parts {
    return [this.queue.family('run', this.id), ...parts];
  }

  /** The run's row in the list of unfinished runs, stuck runs or results. */
  listed(list: 'state' | 'parked' | 'result'): Parts {
    return [this.queue.family(list, shardOf(this.id)), this.id];
  }

  input({ serial, round }: Run, row: 'input' | 'argument' = 'input'): Key {
    return this.key(serial, 'round', round, row);
  }

  /** Only such an id can be used again. */
  hasChosenId({ serial }: Run): boolean {
    // A serial that a job has derived is a hash. The generated id then has a time in place of its first characters.
    const isDerived = /^[0-9a-f]+$/.test(serial);
    return !this.id.endsWith(isDerived ? serial.slice(orderPrefixOf(serial).length) : serial);
  }

  /** Names the run whose steps have used the plain step ids. It outlasts the run, so it holds only a hash of the id. */
  get idUse(): Parts {
    return [this.queue.family('used', shardOf(this.id)), hash('sha256', this.id).slice(0, 24)];
  }

  /** Other services may remember the ids of this run's steps for ever, so this row is never deleted. */
  rememberId(tx: Transaction, run: Run): void {
    if (this.hasChosenId(run)) tx.set(this.idUse, identityOfRun(run));
  }

  log({ serial, round }: Run, ...position: [number] | []): Parts {
    return this.key(serial, 'round', round, 'log', ...position);
  }

  signal({ serial }: Run, number: number): Key {
    return this.key(serial, 'signal', number);
  }

  read(source: { get<T>(key: Key): Promise<T> }): Promise<Run | undefined> {
    return source.get<Run | undefined>(this.run);
  }

  /** The result is shorter than `run.length` if the run has since restarted or been deleted. */
  async readLog(db: Reader, run: Run): Promise<LogRow[]> {
    if (run.length === 0) return [];
    return (await db.list<LogRow>(this.log(run), { limit: run.length }).toArray()).map(({ value }) => value);
  }

  write(tx: Transaction, before: Run, after: Run): void {
    assert(
      before.serial === after.serial && before.endMs === undefined,
      'a commit changes a finished run, or another one',
    );
    assert(after.length >= before.length || after.round > before.round, 'a log becomes shorter');
    assert(after.isCompensating === true || !before.isCompensating, 'a compensating run goes forward again');
    assert(after.turn !== null || (after.waiting ?? after.endMs) !== undefined, 'nothing can wake an unfinished run');
    const wasStuck = whyStuck(before) !== undefined;
    const isStuck = whyStuck(after) !== undefined;
    if (isStuck && !wasStuck) tx.set(this.listed('parked'), true);
    if (wasStuck && !isStuck) tx.delete(this.listed('parked'));
    this.store(tx, before, after);
  }

  /** Sets the run's row, and keeps the index by status. `endRun` adds the entry of a finished run. */
  store(tx: Transaction, before: Run | undefined, after: Run): void {
    tx.set(this.run, after);
    const old = before && entryOf(before);
    if (after.endMs === undefined) return changeStatus(tx, this.queue, this.id, { before: old, after: entryOf(after) });
    assert(old !== undefined, 'a run ends before its start');
    removeStatus(tx, this.queue, this.id, old);
    // A signal or cancellation leaves the entry of the wait behind if it comes from an earlier release or a full transaction.
    if (after.sent > 0 || after.cancel !== undefined)
      removeStatus(tx, this.queue, this.id, { ...old, status: 'waiting' });
  }

  /** Enqueues a job that takes over the run. The caller writes the result. */
  woken(tx: Transaction, run: Run): Run {
    this.deleteTimer(tx, run);
    return handedOver({ ...run, waiting: undefined, turn: this.#enqueueTurn(tx, run).serial }, begunSteps(run));
  }

  suspended(tx: Transaction, run: Run, channels: readonly string[], due: Due | undefined): Run {
    if (due === undefined) return { ...run, turn: null, waiting: { channels } };
    const { serial, place } = this.#enqueueTurn(tx, run, due);
    return { ...run, turn: serial, waiting: { channels, timer: place } };
  }

  deleteTimer(tx: Transaction, run: Run): void {
    const timer = run.waiting?.timer;
    // A worker may have claimed a timer that is due. That job ends by itself.
    if (timer !== undefined && timeOf(timer.position) > this.router.environment.clock.wallMs())
      tx.delete(this.queue.message(timer, timer.position));
  }

  enqueue(tx: Transaction, message: Message, fields?: Partial<Envelope>): { serial: string; place: Place } {
    const serial = nextSerial(this.router);
    const envelope = { serial, body: encodeValue(message), ...fields };
    return { serial, place: placeOf(putInLane(tx, this.router, this.queue, envelope, serial) as Parts) };
  }

  #enqueueTurn(tx: Transaction, run: Run, due?: Due): { serial: string; place: Place } {
    const { version = 1, rules, trace, heldBy, parked } = run;
    const hasBegun = run.length > 0 || Object.keys(run.open).length > 0;
    // Workers search only registered priorities, and a holder has registered this one. Stuck runs must not displace starts.
    const isUrgent = hasBegun && run.holder !== undefined && (due === undefined || whyStuck(run) === undefined);
    const message = {
      id: this.id,
      ...(version > 1 && { version, isParked: parked !== undefined }),
      ...(rules && { ownVersion: rules.version }),
    };
    return this.enqueue(tx, message, {
      ...due,
      ...(trace && { trace }),
      ...(heldBy && { heldBy }),
      ...(isUrgent && { priority: wakeUpPriority }),
      ...(version > 1 && parked === undefined && { postponements: postponementsAtFirst }),
    });
  }
}
