/** The definition of a workflow, and what its function can call. It needs no connection. */
import { Validator, type Schema } from '../../keys/schema.ts';
import { checkRange, flagOf, invalid, refuseUnknown } from '../../options.ts';
import { sameInAllCopies } from '../../wire/same-class.ts';
import { shortened } from '../queue/error-text.ts';
import { isA } from '../queue/worker/outage.ts';
import { yearMs, checkName, PermanentError } from '../queue/queue.ts';
import { unknownFieldsOf, type UnknownFieldOptions } from '../queue/unknown-fields.ts';
import type { Transaction } from '../../transaction-api.ts';
import type { AnySignals, WorkflowOutline } from './requests.ts';
import { defaultKeepResultMs } from './rows.ts';

export interface WorkflowStep {
  /** The same in all attempts of the step and of its `undo`. A later run with the same run id has other step ids. */
  readonly id: string;
  /** For other services. It is the same in all attempts, and differs between the step and its `undo`. */
  readonly idempotencyKey: string;
  /** 1, plus the number of recorded failures. */
  readonly attempt: number;
  /** Aborted after `timeoutMs`, when this worker loses the run, or when the run is terminated. */
  readonly signal: AbortSignal;
}

export interface StepOptions<Argument, Result> {
  /** Runs if the run compensates, until it succeeds. `result` is undefined if the step failed. */
  undo?: ((argument: Argument, result: Result | undefined) => unknown) | undefined;
  /** Also undo the step if it failed, because it may have taken effect. A failed transaction has not, and is never undone. */
  undoOnFailure?: boolean | undefined;
  /** By default that of the worker. If that is not set either, a step whose undo needs its result has no limit. */
  maxAttempts?: number | undefined;
  /** For one attempt. By default that of the worker, or for a transaction that of the database handle. */
  timeoutMs?: number | undefined;
}

/** Without `undoOnFailure`, only a step that has returned is undone. */
interface UndoOnSuccess<Argument, Result> extends Omit<StepOptions<Argument, Result>, 'undo' | 'undoOnFailure'> {
  /** Runs if the run compensates, until it succeeds. */
  undo?: ((argument: Argument, result: Result) => unknown) | undefined;
  /** Also undo the step if it failed, because it may have taken effect. */
  undoOnFailure?: false | undefined;
}

export interface ChildOptions<Result> {
  /** The child's id. If a run has it, the call fails with the code `duplicate-run`. By default a new id. */
  id?: string | undefined;
  /**
   * Runs if the parent compensates after the child has completed. The child's own undos do not run then, so if it has any, the parent
   * is stuck without this.
   */
  undo?: ((step: WorkflowStep, result: Result) => unknown) | undefined;
}

export interface ReceiveOptions {
  /** The wait resolves to `undefined` after this long. By default there is no limit. */
  timeoutMs?: number | undefined;
}

type Channel<Signals> = keyof Signals & string;
type Received<Signals, C extends keyof Signals> = { [Each in C]: { channel: Each; value: Signals[Each] } }[C];
/** `T` is the type that the caller names, if any. */
type Either<T, Declared> = [T] extends [never] ? Declared : T;

/** The function must await only these calls, and take time, randomness and data from steps. */
export interface WorkflowContext<Signals = AnySignals, Input = unknown> {
  /** The run's id. */
  readonly id: string;
  /** The version of the definition that started the run. */
  readonly version: number;
  /** Runs an outside effect at least once, and records one result. Rejects with `StepFailed`. */
  step<R>(
    name: string,
    fn: (step: WorkflowStep) => R | PromiseLike<R>,
    options?: UndoOnSuccess<WorkflowStep, R>,
  ): Promise<R>;
  /** With `undoOnFailure`, the undo may get no result. */
  step<R>(
    name: string,
    fn: (step: WorkflowStep) => R | PromiseLike<R>,
    options?: StepOptions<WorkflowStep, R>,
  ): Promise<R>;
  /** Commits a transaction exactly once, with its jobs and joined databases. Rejects with `StepFailed`. */
  transaction<R>(
    name: string,
    fn: (tx: Transaction) => R | PromiseLike<R>,
    options?: Omit<StepOptions<Transaction, R>, 'undo'> & Pick<UndoOnSuccess<Transaction, R>, 'undo'>,
  ): Promise<R>;
  /** The cluster's time in milliseconds since 1970. It is recorded as a step, so a replay gets the same time. */
  now(): Promise<number>;
  /** The calls on `wf` inside `fn` go on although the run is cancelled or has failed. Only a termination ends them. */
  cleanup<R>(fn: () => R | PromiseLike<R>): Promise<R>;
  /**
   * Runs the functions side by side, and resolves to their results. Each numbers its own steps, so their idempotency keys do not depend
   * on timing. If one fails, it rejects, and the others are stopped like the losers of `race`.
   */
  all<const Branches extends readonly (() => unknown)[]>(
    branches: Branches,
  ): Promise<{ -readonly [I in keyof Branches]: Awaited<ReturnType<Branches[I]>> }>;
  /**
   * Runs the functions side by side, and settles like the first that ends. The waits and later calls of the others reject with
   * `WorkflowCancelled`, so they take no further signal and can clean up.
   */
  race<Branches extends readonly (() => unknown)[]>(branches: Branches): Promise<Awaited<ReturnType<Branches[number]>>>;
  /** Waits without holding a worker. */
  sleep(name: string, msOrDate: number | Date): Promise<void>;
  /** The next signal of the channel, or undefined after `timeoutMs`. */
  receive<T = never, C extends Channel<Signals> = Channel<Signals>>(
    channel: C,
  ): Promise<Either<NoInfer<T>, Signals[C]>>;
  receive<T = never, C extends Channel<Signals> = Channel<Signals>>(
    channel: C,
    options: ReceiveOptions,
  ): Promise<Either<NoInfer<T>, Signals[C]> | undefined>;
  /** The oldest signal of any of the channels, as `{ channel, value }`. */
  receive<C extends Channel<Signals>>(channels: readonly C[]): Promise<Received<Signals, C>>;
  receive<C extends Channel<Signals>>(
    channels: readonly C[],
    options: ReceiveOptions,
  ): Promise<Received<Signals, C> | undefined>;
  /** Starts a child and awaits its result. Rejects with `StepFailed` if the child compensates. */
  call<I, R>(
    name: string,
    child: WorkflowOutline<I, R> | string,
    input: NoInfer<I>,
    options?: ChildOptions<R>,
  ): Promise<R>;
  /** Runs the function again with an empty log. Unread signals stay, and earlier steps can no longer be undone. */
  restart(input: Input): Promise<never>;
}

export interface WorkflowOptions<Input = unknown, Output = Input, Signals = AnySignals> extends UnknownFieldOptions {
  /** Raise it when you add, remove or rename a step that runs have reached. By default 1. */
  version?: number | undefined;
  /** Validates the input. */
  schema?: Schema<Input, Output> | undefined;
  /** The channels, each with a schema. */
  signals?: { readonly [C in keyof Signals]: Schema<unknown, Signals[C]> } | undefined;
  /** How long the result and the log of a finished run are kept. By default seven days. */
  keepResultMs?: number | undefined;
  /**
   * With `lasting`, the default, a cancelled run always compensates, and all its calls outside `wf.cleanup` reject. With `once`,
   * a cancellation is one rejection, and a function that catches it continues. A run that has begun never changes to `once`.
   */
  cancellation?: 'lasting' | 'once' | undefined;
  /** Keeps the rejections of runs from your `unhandledRejection` listener. Set it if that listener ends the process. */
  isolateRejections?: boolean | undefined;
  /**
   * When the function ends, the waits and later calls of its other branches reject with `WorkflowCancelled`, so that they can clean up.
   * By default true. With false, such a branch never continues.
   */
  stopBranches?: boolean | undefined;
}

export interface Workflow<Input = unknown, Result = unknown, Signals = unknown> extends WorkflowOutline<
  Input,
  Result,
  Signals
> {
  /** @internal */
  readonly fn: (wf: never, input: never) => unknown;
  /** How long a finished run is kept. */
  readonly keepResultMs: number;
  /** The option of this name that `workflow` was given. */
  readonly cancellation?: 'lasting' | 'once';
  /** The option of this name that `workflow` was given. */
  readonly isolateRejections?: boolean;
  /** The option of this name that `workflow` was given. */
  readonly stopBranches?: boolean;
  /** @internal */
  readonly unknownFields?: UnknownFieldOptions['unknownFields'];
}

/** A step has failed for good. It has the message and `code` of the last error. Uncaught, it makes the run compensate. */
export class StepFailed extends Error {
  static {
    sameInAllCopies(this, 'StepFailed');
  }

  /** Identifies the error's class. */
  override readonly name = 'StepFailed';
  /** The name of the step that failed. */
  readonly step: string;
  /** The `code` of the original error, if it had one. */
  readonly code: string | undefined;

  constructor(message: string, step: string, code?: string) {
    super(message);
    this.step = step;
    this.code = code;
  }
}

export const cancelledText = 'The run was cancelled.';

/** Rejects the waits and later calls of a cancelled run, or of a branch that was stopped. Uncaught, it makes the run compensate. */
export class WorkflowCancelled extends Error {
  static {
    sameInAllCopies(this, 'WorkflowCancelled');
  }

  /** Identifies the error's class. */
  override readonly name = 'WorkflowCancelled';
}

/** Whether the error makes a run compensate. `Promise.any` rejects with an `AggregateError` of its steps' errors. */
export function isFailure(thrown: unknown): boolean {
  if (isA(thrown, AggregateError)) return thrown.errors.length > 0 && thrown.errors.every(isFailure);
  return [StepFailed, PermanentError, WorkflowCancelled].some((type) => isA<Error>(thrown, type));
}

/** The `code` of an error, to be stored with its text. */
export function codeField(thrown: unknown): { code?: string } {
  try {
    const { code } = thrown as { code?: unknown };
    return typeof code === 'string' ? { code: shortened(code, 100) } : {};
  } catch {
    // Any value can be thrown, also null or one whose getter throws.
    return {};
  }
}

/** Defines a workflow. `tx.startWorkflow` starts a run, `db.runWorkflow` executes runs, and `db.workflowResult` waits for one. */
export function workflow<Output, Result, Signals = AnySignals, Input = Output>(
  name: string,
  fn: (wf: WorkflowContext<Signals, NoInfer<Output>>, input: Output) => Result | PromiseLike<Result>,
  options: WorkflowOptions<Input, Output, Signals> = {},
): Workflow<Input, Result, Signals> {
  checkName('name', name);
  if (typeof fn !== 'function') throw invalid('fn', 'a function', fn);
  refuseUnknown(
    options,
    {
      version: true,
      schema: true,
      signals: true,
      keepResultMs: true,
      cancellation: true,
      isolateRejections: true,
      stopBranches: true,
      unknownFields: true,
    },
    'the options of workflow',
  );
  const { schema, signals, cancellation } = options;
  if (cancellation !== undefined && cancellation !== 'lasting' && cancellation !== 'once')
    throw invalid('cancellation', 'lasting or once', cancellation);
  const channels = Object.entries<Schema>(signals ?? {}).map(
    ([channel, each]) => [channel, new Validator(channel, each)] as const,
  );
  return {
    name,
    fn,
    ...(cancellation && { cancellation }),
    isolateRejections: flagOf('isolateRejections', options.isolateRejections),
    ...(options.stopBranches !== undefined && { stopBranches: flagOf('stopBranches', options.stopBranches) }),
    ...unknownFieldsOf(options),
    version: checkRange('version', options.version ?? 1, 1, Number.MAX_SAFE_INTEGER),
    schemas: {
      ...(schema !== undefined && { input: new Validator(name, schema) }),
      ...(signals !== undefined && { signals: new Map(channels) }),
    },
    keepResultMs: checkRange('keepResultMs', options.keepResultMs ?? defaultKeepResultMs, 1_000, 10 * yearMs),
  };
}

export function checkWorkflow(given: Workflow): void {
  if (typeof given?.fn !== 'function') throw invalid('workflow', 'the result of workflow(name, fn)', given);
}
