/** Executes sagas. Each action or compensation is a job, whose completion stores the progress and enqueues the next one. */
import { hash } from 'node:crypto';
import { encodeWithKeys } from '../../keys/carried-keys.ts';
import type { Key } from '../../keys/keys.ts';
import { refuseUnknown } from '../../options.ts';
import { routerOf } from '../../router-of.ts';
import { DtpError } from '../../wire/errors.ts';
import { decodeValue } from '../../wire/values/values.ts';
import { withPredictedResults } from '../../data/calls/results.ts';
import { changeStatus, writeIfRoom } from '../status-index.ts';
import type { Handle } from '../../data/handle.ts';
import { clockOf } from '../queue/clock.ts';
import { isTransient } from '../queue/worker/consumer.ts';
import { applyEdits } from '../queue/producer/edits.ts';
import { errorText } from '../queue/error-text.ts';
import { isExhausted, type Failure, type FailurePolicy } from '../queue/worker/failures.ts';
import type { Job, JobRun, Unsuccessful } from '../queue/worker/job.ts';
import { asCancellation } from '../queue/worker/lease.ts';
import { marksOf, noteUndone } from '../queue/rows/repetition.ts';
import { setOrigin } from '../queue/rows/origin.ts';
import { isA } from '../queue/worker/outage.ts';
import { RetryLater } from '../queue/queue.ts';
import { attemptsOf, type Envelope } from '../queue/rows/rows.ts';
import { workOptionNames, type SchemaWorkOptions, type Worker } from '../queue/worker/work-options.ts';
import { QueueWorker } from '../queue/worker/worker.ts';
import type { Transaction } from '../../transaction-api.ts';
import { completedInput } from './input.ts';
import type { Saga, SagaStep, StepContext } from './saga.ts';
import {
  abortOf,
  checkSaga,
  entryOf,
  fenced,
  possibleUndosField,
  queueOf,
  resultKey,
  sagaKeys,
  stateKey,
  timesKey,
  unfenced,
  writeState,
  type SagaResult,
  type SagaState,
  type SagaTimes,
} from './state.ts';

type AnySaga = Saga<unknown, unknown>;
/** The results of actions that have succeeded in this worker and are not yet known to be stored, by job. */
type Unstored = Map<string, { readonly result: unknown }>;

/** A saga as it is stored before a commit. */
interface Current {
  readonly db: Handle;
  readonly saga: AnySaga;
  readonly id: string;
  readonly before: SagaState;
}

/** Leaves room in the state for error messages. */
const stateBytesMax = 500 * 1_024;
/** Shorter than for queues, so that a repaired compensation runs soon. */
const backoffMaxMsDefault = 300_000;

export function runSaga(db: Handle<Transaction>, saga: AnySaga, options: SchemaWorkOptions = {}): Worker {
  checkSaga(saga);
  refuseUnknown(options, { ...workOptionNames, invalidMessages: true }, 'the options of runSaga');
  const { invalidMessages, ...settings } = { ...options, backoffMaxMs: options.backoffMaxMs ?? backoffMaxMsDefault };
  const unstored: Unstored = new Map();
  return new QueueWorker(
    db,
    queueOf(saga.name),
    (job, run) => runStep(saga, job, run, unstored),
    settings,
    policyOf(db, saga, options),
    { invalidMessages },
  );
}

/** A saga that was aborted during its action does not wait for the retry that the action asks for. */
async function checkedForAbort(run: JobRun<string>, key: Key, outcome: Unsuccessful): Promise<Unsuccessful> {
  if (!isA(outcome.error, RetryLater)) return outcome;
  const state = await run.consumer.db.get<SagaState | undefined>(key);
  if (state?.aborted === undefined || state.cause !== undefined) return { ...outcome, kind: 'postponed' };
  return { kind: 'failed', error: asCancellation(new Error(state.aborted, { cause: outcome.error })) };
}

/** Whether the job has had an attempt before its current one. */
const wasTried = ({ dueAt, wasDeferred, wasInterrupted, lostLeases }: Envelope): boolean =>
  (dueAt ?? wasDeferred ?? wasInterrupted ?? lostLeases) !== undefined;

/** A `PermanentError` proves only that its own attempt has had no effect. */
const isRefused = ({ kind, envelope, isOfData }: Failure): boolean =>
  kind === 'final' && isOfData !== true && envelope.errors?.length === 1 && !wasTried(envelope);

/** The state from which the saga compensates if its current action has no result. */
function givenUp(step: SagaStep<unknown>, state: SagaState, mayHaveEffect: boolean): SagaState {
  if (step.compensateOnFailure === true) return state;
  // For a restored saga, `store` names this step together with the later ones.
  const isNamed = mayHaveEffect && step.compensate !== undefined && state.wasRestored !== true;
  return { ...state, step: state.step - 1, ...(isNamed && { possibleUndos: [step.name] }) };
}

/** The first worker that executes a saga fixes its rules, with its first commit. */
function loaded(stored: SagaState): SagaState {
  const state = unfenced(stored);
  const hasBegun = state.step > 0 || state.lastError !== null || state.cause !== undefined;
  return hasBegun ? state : { ...state, isStrict: true };
}

function currentStep(saga: AnySaga, { steps, step }: SagaState): SagaStep<unknown> | undefined {
  return saga.steps.find(({ name }) => name === steps[step]);
}

/** Only the action or compensation itself can fail. A missing step, another schema or a failed commit postpones the saga. */
async function runStep(saga: AnySaga, job: Job<string>, run: JobRun<string>, unstored: Unstored): Promise<void> {
  const sagaId = job.message;
  const earlier = unstored.get(job.id);
  run.subject = sagaId;
  run.forRetry.wasDeferred = true;
  run.postponeOnError();
  const key = stateKey(saga.name, sagaId);
  const { value: stored, version = 0 } = (await run.consumer.db.entry<SagaState>(key)) ?? {};
  // A worker that lost its claim during a pause must not run a later step.
  if (stored?.job !== job.id) return;
  const state = loaded(stored);
  const { envelope } = run.claim;
  const name = state.steps[state.step] as string;
  const id = `${saga.name}/${sagaId}/${name}`;
  const idempotencyKey = idempotencyKeyOf(id, state);
  // A step's job gets another id after a restore. A saga without a serial shares its keys with others of its id.
  const origin = state.serial === undefined ? `${idempotencyKey} ${state.startedAt.getTime()}` : idempotencyKey;
  const isAction = state.cause === undefined;
  const current = { db: run.consumer.db, saga, id: sagaId, before: state };
  let completion: Promise<unknown> | undefined;
  let runs = 0;
  const done: StepContext<unknown>['done'] = (fn, options) => {
    const committed = job.done(async (tx) => {
      // An abort changes the state. The first run leaves that check to the commit.
      if (++runs === 1) {
        tx.deleteVersion(key, version);
        tx.set(key, state);
      }
      setOrigin(tx, origin, marksOf(state));
      const result = await fn(tx);
      await applyEdits(tx);
      const before = unfenced((await tx.get<SagaState | undefined>(key)) ?? state);
      const cause = isAction ? abortOf(before) : undefined;
      const next = isAction
        ? afterAction(state, await withPredictedResults(tx, result))
        : { ...state, step: state.step - 1 };
      store(tx, { ...current, before }, cause === undefined ? next : { ...next, step: state.step, cause });
      return result;
    }, options);
    completion = committed;
    // The action may have had effects before this call, so it must not be given up because the cluster did not commit.
    committed.catch((error: unknown) => {
      if (isA(error, DtpError) && isTransient(error)) run.postponeOnError(error.definite ? error : undefined);
    });
    return committed;
  };
  const success = Object.hasOwn(state.results, name) ? { result: state.results[name] } : earlier;
  if (isAction && success !== undefined) return void (await done(() => success.result));
  if (state.skippedJob === job.id) return done(() => {});
  const step = currentStep(saga, state);
  if (step === undefined) throw new Error(`This version of saga ${saga.name} has no step ${name}.`);
  const cause = isAction ? abortOf(state) : undefined;
  const { lostLeases, wasInterrupted, errors } = envelope;
  // An interrupted action may have taken effect. It runs again, so that its outcome is known.
  if (cause !== undefined && lostLeases === undefined && wasInterrupted !== true)
    return job.done((tx) =>
      store(tx, current, givenUp(step, { ...state, cause }, errors !== undefined || wasTried(envelope))),
    );
  const input = run.decode(saga, sagaId, state.input);
  const completed = completedInput(saga, state.input, input);
  if (completed !== undefined) {
    await run.consumer.db.transaction(async (tx) => {
      if ((await tx.entry(key))?.version === version) tx.set(key, { ...state, input: completed });
    });
    return runStep(saga, job, run, unstored);
  }
  const context: StepContext<unknown> = {
    sagaId,
    id,
    uniqueId: state.serial === undefined ? id : `${id}/${state.serial}`,
    idempotencyKey,
    input,
    results: decodeValue(encodeWithKeys(state.results)) as SagaState['results'],
    attempt: job.attempt,
    signal: job.signal,
    done,
  };
  job.signal.throwIfAborted();
  const outcome = await run.outcomeOf(async () => {
    const result = await run.withOrigin(origin, state.wasRestored, () =>
      isAction ? step.action(context) : step.compensate?.(context),
    );
    return completion ?? result;
  });
  if (outcome.kind !== 'succeeded') return run.endWith(await checkedForAbort(run, key, outcome));
  if (completion !== undefined) return;
  const { result } = outcome;
  // An action that returns because of its signal has not done the work.
  if (!isAction || job.signal.aborted) return void (await done(() => result));
  unstored.set(job.id, { result });
  const committed = done(() => result);
  const isCommitted = await new Promise<boolean>((resolve) => {
    job.signal.addEventListener('abort', () => resolve(false));
    committed.then(
      () => resolve(true),
      () => resolve(false),
    );
  });
  const { consumer } = run;
  if (!isCommitted) await consumer.persist(() => consumer.db.transaction((tx) => keepResult(tx, saga, job, result)));
  unstored.delete(job.id);
  await committed;
}

/** It does not depend on the job, so a step that runs again after a restore has its old key. */
function idempotencyKeyOf(id: string, { serial, cause }: SagaState): string {
  // An earlier attempt under 0.3.0 can only have used the id.
  if (serial === undefined && cause === undefined) return id;
  const direction = cause === undefined ? 'action' : 'compensation';
  return hash('sha256', `${serial} ${direction} ${id}`).slice(0, 32);
}

/** Records a success whose claim was lost. Otherwise the next attempt could fail, and the saga would not compensate this step. */
async function keepResult(tx: Transaction, saga: AnySaga, job: Job<string>, result: unknown): Promise<void> {
  const before = await tx.get<SagaState | undefined>(stateKey(saga.name, job.message));
  if (before?.job === job.id)
    writeState(tx, saga.name, job.message, {
      before,
      after: { ...afterAction(loaded(before), result), step: before.step },
    });
}

function afterAction(state: SagaState, result: unknown): SagaState {
  const name = state.steps[state.step] as string;
  const next = { ...state, step: state.step + 1, results: { ...state.results, [name]: result } };
  try {
    if (encodeWithKeys(next).length <= stateBytesMax) return next;
    throw new DtpError('value-too-large', `The input and results of a saga may have ${stateBytesMax} bytes together.`);
  } catch (error) {
    // The action has taken effect, so this step is compensated too.
    return { ...state, cause: { failedStep: name, error: `The result cannot be stored: ${errorText(error)}` } };
  }
}

/** Ends the saga, or enqueues the job for `state.step`. */
function store(tx: Transaction, { db, saga, id, before }: Current, state: SagaState): void {
  const { cause, results, step, steps } = state;
  const mayNeedUndo = (name: string): boolean =>
    !saga.steps.some((each) => each.name === name && each.compensate === undefined);
  const possibleUndos =
    state.possibleUndos ?? (cause && state.wasRestored && steps.slice(step + 1).filter(mayNeedUndo));
  if (step >= 0 && step < steps.length) {
    const job = tx.enqueue(queueOf(saga.name), id);
    const after = { ...state, ...(possibleUndos && { possibleUndos }), job, failures: 0, lastError: null };
    const next = currentStep(saga, after);
    return writeState(tx, saga.name, id, { before, after: next && needsResult(next, after) ? fenced(after) : after });
  }
  const doubts = {
    ...(state.wasRestored && { restored: true as const }),
    ...(possibleUndos && possibleUndosField({ possibleUndos })),
  };
  const result: SagaResult =
    cause === undefined ? { status: 'completed', results } : { status: 'compensated', ...cause, ...doubts };
  tx.delete(stateKey(saga.name, id));
  if (cause !== undefined) noteUndone(tx, sagaKeys(saga.name), state);
  const keepMs = saga.keepResultMs;
  tx.set(resultKey(saga.name, id), result, { expireInMs: keepMs });
  const timeMs = Math.round(clockOf(routerOf(db)).calendarMs);
  const times: SagaTimes = { startedAt: state.startedAt, endedAt: new Date(timeMs) };
  writeIfRoom(tx, (closing) => closing.set(timesKey(saga.name, id), times, { expireInMs: keepMs }));
  changeStatus(tx, sagaKeys(saga.name), id, {
    before: entryOf(before),
    after: { status: result.status, timeMs },
    keepMs,
  });
}

/** Whether the current action can be compensated only once it has returned. An abort asks for the end of its retries. */
const needsResult = (step: SagaStep<unknown>, { isStrict, cause, aborted }: SagaState): boolean =>
  isStrict === true &&
  (cause ?? aborted) === undefined &&
  step.compensate !== undefined &&
  step.compensateOnFailure !== true;

/** An action that has run out of attempts starts the compensation, unless that needs its outcome. A compensation is retried forever. */
function policyOf(db: Handle, saga: AnySaga, chosen: SchemaWorkOptions): FailurePolicy {
  return async (tx, given, settings) => {
    const { envelope, error } = given;
    const id = decodeValue(envelope.body) as string;
    const stored = await tx.get<SagaState | undefined>(stateKey(saga.name, id));
    if (stored === undefined) return 'drop';
    const state = loaded(stored);
    const failure: Failure =
      given.isOfData === true && given.kind === 'final' && state.isStrict !== true
        ? { ...given, kind: 'counted' }
        : given;
    const { kind } = failure;
    const step = currentStep(saga, state);
    const maxAttempts = step?.maxAttempts ?? settings.maxAttempts;
    const mustCompensate =
      isExhausted(failure, state.aborted === undefined ? maxAttempts : 1) &&
      !Object.hasOwn(state.results, state.steps[state.step] as string);
    const mustReturn =
      step !== undefined &&
      needsResult(step, state) &&
      (step.maxAttempts ?? chosen.maxAttempts ?? Infinity) === Infinity;
    const isFinal = kind === 'final' && (failure.isCrash !== true || chosen.maxLostLeases !== undefined);
    if (state.cause === undefined && step !== undefined && mustCompensate && (isFinal || !mustReturn)) {
      const cause = abortOf(state) ?? { failedStep: step.name, error: error.message };
      store(tx, { db, saga, id, before: state }, givenUp(step, { ...state, cause }, !isRefused(failure)));
      return 'drop';
    }
    const failures = attemptsOf({ ...envelope, outages: 0 }) + (envelope.postponements ?? 0);
    const isUnlimited =
      kind === 'postponed' || maxAttempts === Infinity || (mustReturn && (mustCompensate || failures >= maxAttempts));
    const after = { ...state, failures, lastError: error.message, unlimitedJob: isUnlimited ? state.job : undefined };
    writeState(tx, saga.name, id, { before: state, after: mustReturn ? fenced(after) : after });
    return 'retry';
  };
}
