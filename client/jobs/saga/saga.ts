/** The description of a saga: its name and its steps. It needs no connection. */
import { Validator, type Schema } from '../../keys/schema.ts';
import { checkRange, flagOf, invalid, refuseUnknown, type TransactionOptions } from '../../options.ts';
import { checkName, limitOf, yearMs } from '../queue/queue.ts';
import { unknownFieldsOf, type UnknownFieldOptions } from '../queue/unknown-fields.ts';
import type { Transaction } from '../../transaction-api.ts';
import type { SagaOutline } from './state.ts';

export interface StepContext<Input> {
  /** The id that `startSaga` returned. */
  readonly sagaId: string;
  /** Identifies this step of this saga, in all attempts of its action and its compensation. */
  readonly id: string;
  /** Like `id`, but different in a later saga that reuses the saga's id. */
  readonly uniqueId: string;
  /** For other services. It is the same in all attempts, and differs between the action and the compensation. */
  readonly idempotencyKey: string;
  /** The input that the saga was started with. */
  readonly input: Input;
  /** The results of the finished actions, by step name. */
  readonly results: Readonly<Record<string, unknown>>;
  /** The attempt's number, from 1. */
  readonly attempt: number;
  /** Aborted when the attempt should stop, for example after a timeout or a lost lease. */
  readonly signal: AbortSignal;
  /** Finishes the action or compensation. The writes of `fn` commit exactly once. In an action, `fn` returns the step's result. */
  done<R>(fn: (tx: Transaction) => R | PromiseLike<R>, options?: TransactionOptions): Promise<R>;
}

export interface SagaStep<Input> {
  /** Identifies the step within its saga, also in `results`. */
  readonly name: string;
  /** Runs at least once. Its return value is stored as the step's result. Throw `PermanentError` to compensate at once. */
  action(step: StepContext<Input>): unknown;
  /** Undoes the action. It is retried until it succeeds. */
  compensate?(step: StepContext<Input>): unknown;
  /**
   * The saga compensates after this many failures of the action. By default the worker's `maxAttempts`. If that is not set either, an
   * action with a compensation has no limit, unless it has `compensateOnFailure`.
   */
  readonly maxAttempts?: number | undefined;
  /** Also compensate this step if its own action fails. For calls that may have taken effect although they failed. */
  readonly compensateOnFailure?: boolean | undefined;
}

export interface SagaOptions<Input, Output> extends UnknownFieldOptions {
  /** Validates the input. */
  schema?: Schema<Input, Output> | undefined;
  /** How long the result of a finished saga is kept. By default seven days. */
  keepResultMs?: number | undefined;
}

export interface Saga<Output = unknown, Input = Output> extends SagaOutline<Input> {
  /** The steps, in the order in which they run. */
  readonly steps: readonly SagaStep<Output>[];
  /** How long the result of a finished saga is kept. */
  readonly keepResultMs: number;
}

const stepFields: Record<keyof SagaStep<unknown>, true> = {
  name: true,
  action: true,
  compensate: true,
  maxAttempts: true,
  compensateOnFailure: true,
};
const stepsMax = 100;

/** Describes a saga. `tx.startSaga` starts one, `db.runSaga` executes the steps, and `db.sagaResult` waits for the end. */
export function saga<Output, Input = Output>(
  name: string,
  steps: readonly SagaStep<Output>[],
  options: SagaOptions<Input, Output> = {},
): Saga<Output, Input> {
  checkName('name', name);
  refuseUnknown(options, { schema: true, keepResultMs: true, unknownFields: true }, 'the options of saga');
  if (!(steps?.length >= 1 && steps.length <= stepsMax))
    throw invalid('steps', `an array of 1 to ${stepsMax} steps`, steps);
  const names = new Set<string>(['__proto__']);
  for (const step of steps) {
    refuseUnknown(step, stepFields, 'a step');
    if (names.has(checkName('the name of a step', step.name))) throw invalid('steps', 'distinct names', step.name);
    names.add(step.name);
    if (typeof step.action !== 'function') throw invalid(`the action of ${step.name}`, 'a function', step.action);
    const isRequired = flagOf('compensateOnFailure', step.compensateOnFailure) || step.compensate !== undefined;
    if (isRequired && typeof step.compensate !== 'function')
      throw invalid(`the compensation of ${step.name}`, 'a function', step.compensate);
    if (step.maxAttempts !== undefined) limitOf('maxAttempts', step.maxAttempts);
  }
  return {
    feature: 'saga',
    name,
    steps: [...steps],
    validator: options.schema === undefined ? undefined : new Validator(name, options.schema),
    ...unknownFieldsOf(options),
    keepResultMs: checkRange('keepResultMs', options.keepResultMs ?? 7 * 86_400_000, 1_000, 10 * yearMs),
  };
}
