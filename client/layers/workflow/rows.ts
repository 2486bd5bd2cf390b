/** The stored form of runs. An unfinished run has one current message in its workflow's queue, unless it waits without a deadline. */
import type { Router } from '../../connection/routing.ts';
import type { Key, KeyPart } from '../../keys/keys.ts';
import type { Validator } from '../../keys/schema.ts';
import type { Transaction } from '../../transaction/transaction.ts';
import { DtpError } from '../../wire/errors.ts';
import { featureMark } from '../../wire/placement/feature-range.ts';
import { encodeValue } from '../../wire/values/values.ts';
import type { Handle } from '../handle.ts';
import { putInLane } from '../queue/place.ts';
import type { QueueName } from '../queue/queue.ts';
import { nextSerial, placeOf, QueueKeys, shardOf, timeOf, type Place } from '../queue/rows.ts';
import type { TraceContext } from '../queue/tracing.ts';

type Parts = readonly KeyPart[];

export const runLimits = {
  valueBytes: 500 * 1_024,
  nameBytes: 128,
  logRows: 10_000,
  logBytes: 16 * 1_024 * 1_024,
  unreadSignals: 1_000,
  runningSteps: 100,
  waits: 1_000,
};

/** The last three are events of the run, which the function does not request. */
export type StepKind =
  'step' | 'transaction' | 'sleep' | 'receive' | 'call' | 'cancel' | 'compensate' | 'invalid-signal';

export interface StepName {
  readonly kind: StepKind;
  readonly name: string;
  readonly isUndo?: true;
}

export const labelOf = ({ kind, name, isUndo }: StepName): string => `${isUndo ? 'undo of ' : ''}${kind} "${name}"`;
export const nameFields = ({ kind, name, isUndo }: StepName): StepName => ({ kind, name, ...(isUndo && { isUndo }) });

export interface RunName {
  readonly workflow: string;
  readonly id: string;
}

/** How a step ended. */
export interface Ending {
  readonly value?: Uint8Array;
  readonly channel?: string;
  readonly error?: string;
  readonly code?: string;
  readonly isCancelled?: true;
}

export interface SignalRow extends Ending {
  /** The sender's schema has accepted the value. */
  readonly isChecked?: true;
}

interface StepRecord extends StepName {
  readonly startMs: number;
  readonly attempts?: number;
  readonly child?: RunName;
}

export interface LogRow extends StepRecord, Ending {
  readonly endMs: number;
}

/** The end of a delay, or a date, as in a message's envelope. */
export type Due = { readonly dueAt: number } | { readonly runAt: number };

/** A wait that has begun, a child that was started, or a step that has failed and will be tried again. */
export interface OpenStep extends StepRecord {
  readonly due?: Due | undefined;
  /** The attempts that count towards `maxAttempts`. */
  readonly failures?: number;
  readonly error?: string;
  readonly isStuck?: boolean;
  /** The step took effect, but its result cannot be stored. */
  readonly awaitsOperator?: boolean;
  readonly isChildCancelled?: true;
}

export interface Run {
  /** Tells this run from others that have had its id. */
  readonly serial: string;
  /** The number of restarts. */
  readonly round: number;
  /** Undefined for a run that was started by name, until a worker takes it. */
  readonly version: number | undefined;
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
  readonly cancel?: 'requested' | 'logged';
  readonly isCompensating?: true;
  readonly endMs?: number;
  readonly parent?: RunName & { readonly channel: string };
  readonly trace?: TraceContext;
  /** The branches of the joined transactions that wrote this row. See join/held-messages.ts. */
  readonly heldBy?: readonly string[] | undefined;
}

/** With `purge`, the job deletes the finished run of that serial. */
export interface Message {
  readonly id: string;
  readonly purge?: string;
}

export type WorkflowResult<Result = unknown> =
  | { readonly status: 'completed'; readonly result: Result }
  | { readonly status: 'compensated'; readonly error: string };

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

export function whyStuck({ parked, open }: Run): string | undefined {
  const step = Object.values(open).find(({ isStuck }) => isStuck);
  return parked?.error ?? (step && `${labelOf(step)}: ${step.error}`);
}

export function encodeLimited(what: string, value: unknown, validator?: Validator): Uint8Array {
  const limit = runLimits.valueBytes;
  const advice = 'Store the data under keys of its own, and pass a reference to them.';
  try {
    const bytes = validator?.encode(what, value) ?? encodeValue(value);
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

  input({ serial, round }: Run): Key {
    return this.key(serial, 'round', round, 'input');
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
  async readLog(db: Handle<unknown>, run: Run): Promise<LogRow[]> {
    if (run.length === 0) return [];
    return (await db.list<LogRow>(this.log(run), { limit: run.length }).toArray()).map(({ value }) => value);
  }

  write(tx: Transaction, before: Run, after: Run): void {
    const [wasStuck, isStuck] = [whyStuck(before) !== undefined, whyStuck(after) !== undefined];
    if (isStuck && !wasStuck) tx.set(this.listed('parked'), true);
    if (wasStuck && !isStuck) tx.delete(this.listed('parked'));
    tx.set(this.run, after);
  }

  /** Enqueues a job that takes over the run. The caller writes the result. */
  woken(tx: Transaction, run: Run): Run {
    const timer = run.waiting?.timer;
    // A worker may have claimed a timer that is due. That job ends by itself.
    if (timer !== undefined && timeOf(timer.position) > this.router.environment.clock.wallMs())
      tx.delete(this.queue.message(timer, timer.position));
    return { ...run, waiting: undefined, turn: this.enqueue(tx, { id: this.id }, run.trace).serial };
  }

  suspended(tx: Transaction, run: Run, channels: readonly string[], due: Due | undefined): Run {
    if (due === undefined) return { ...run, turn: null, waiting: { channels } };
    const { serial, place } = this.enqueue(tx, { id: this.id }, run.trace, due);
    return { ...run, turn: serial, waiting: { channels, timer: place } };
  }

  enqueue(tx: Transaction, message: Message, trace?: TraceContext, due?: Due): { serial: string; place: Place } {
    const serial = nextSerial(this.router);
    const envelope = { serial, body: encodeValue(message), ...due, ...(trace && { trace }) };
    return { serial, place: placeOf(putInLane(tx, this.router, this.queue, envelope, serial) as Parts) };
  }
}
