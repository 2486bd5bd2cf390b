/** The stored state of sagas, and the start of one. Each unfinished saga has exactly one message in the saga's queue. */
import type { KeyPart } from '../../keys/keys.ts';
import { invalid, refuseUnknown } from '../../options.ts';
import { routerOf } from '../../router-of.ts';
import type { Transaction } from '../../transaction/transaction.ts';
import { changeStatus, type StatusEntry } from '../status-index.ts';
import type { Handle } from '../../data/handle.ts';
import { editsOf } from '../queue/producer/edits.ts';
import { enqueue } from '../queue/producer/enqueue.ts';
import { handlerOriginOf, restoreMarkOf } from '../queue/rows/handler-origin.ts';
import { originOfStart, subjectOf } from '../queue/rows/origin.ts';
import { startIdentityOf, type StartIdentity } from '../queue/rows/repetition.ts';
import { checkName, encodeMessage, type Queue } from '../queue/queue.ts';
import { nextSerial, QueueKeys, shardOf } from '../queue/rows/rows.ts';
import { beside } from '../queue/rows/settings.ts';

/** The part of a saga's description that starting it needs. */
export interface SagaOutline<Input = unknown> extends Queue<unknown, Input> {
  /** The steps, in the order in which they run. */
  readonly steps: readonly { readonly name: string }[];
}

export interface StartSagaOptions {
  /** The saga is not started again if one with this id is unfinished or still has its result. By default a new id. */
  id?: string | undefined;
}

export interface SagaState {
  /** The id of the job for the current step. */
  readonly job: string;
  /** Tells this saga from others that have had its id. Absent if 0.3.0 started it. */
  readonly serial?: string;
  /** The identity of its origin, if a retried handler can cause this start again. See queue/rows/repetition.ts. */
  readonly startedAs?: string;
  readonly input: Uint8Array;
  readonly startedAt: Date;
  /** The names of the steps at the start. A later version of the program may have others. */
  readonly steps: readonly string[];
  /** The index of the step whose action or compensation is next. */
  readonly step: number;
  /** If the current action has a result, it has succeeded and only the move to the next step is missing. */
  readonly results: Readonly<Record<string, unknown>>;
  /** Set while the saga compensates. */
  readonly cause?: { readonly failedStep: string; readonly error: string };
  /** Of the current action or compensation. */
  readonly failures: number;
  readonly lastError: string | null;
  /** An action whose compensation needs its result has no default limit. Absent if a release before 0.8.0 began the saga. */
  readonly isStrict?: true;
  /** Equals `job` if the current action is retried without a limit. */
  readonly unlimitedJob?: string | undefined;
  /** The reason, if the saga was aborted. A worker then starts the compensation. */
  readonly aborted?: string | undefined;
  /** Equals `job` if the current compensation is to be taken as done. */
  readonly skippedJob?: string;
  /** It or what started it comes from a backup, and the original may have taken further steps. */
  readonly wasRestored?: true;
  /** The steps that may have taken effect, and that the compensation leaves out. */
  readonly possibleUndos?: readonly string[];
}

export type SagaResult =
  | { readonly status: 'completed'; readonly results: Readonly<Record<string, unknown>> }
  | {
      readonly status: 'compensated';
      readonly failedStep: string;
      readonly error: string;
      /** Set if the saga was restored from a backup. */
      readonly restored?: true;
      /** The steps that may have taken effect, and whose compensations have not run. Absent if there are none. */
      readonly possibleUndos?: readonly string[];
    };

/** A result has no times, and earlier releases would pass further fields in it on to the application. */
export interface SagaTimes {
  readonly startedAt: Date;
  readonly endedAt: Date;
}

export const sagaStatuses = ['running', 'compensating', 'stuck', 'completed', 'compensated'] as const;

const generatedIdLength = 26;
const stuckAfterFailures = 3;

/** Whether something that is retried without a limit keeps failing, so that the saga needs an operator. */
export const isStuck = ({ failures, cause, job, unlimitedJob }: SagaState): boolean =>
  failures >= stuckAfterFailures && (cause !== undefined || unlimitedJob === job);

const fence = ' (needs a worker of 0.8.0)';

/** Workers of earlier releases would give up the current action. They wait for another worker if they do not know a step's name. */
export const fenced = (state: SagaState): SagaState => ({
  ...state,
  steps: state.steps.with(state.step, `${state.steps[state.step]}${fence}`),
});

/** A stored state with the true names of its steps. An earlier release may have skipped a fenced one. */
export function unfenced(state: SagaState): SagaState {
  if (!state.steps.some((name) => name.endsWith(fence))) return state;
  const plain = (name: string): string => name.replace(fence, '');
  const results = Object.entries(state.results).map(([name, result]) => [plain(name), result] as const);
  return { ...state, steps: state.steps.map(plain), results: Object.fromEntries(results) };
}

/** The cause of the compensation, if the saga was aborted at its current step. */
export const abortOf = ({ aborted, steps, step }: SagaState): SagaState['cause'] =>
  aborted === undefined ? undefined : { failedStep: steps[step] as string, error: aborted };

export function entryOf(state: SagaState): StatusEntry<'running' | 'compensating' | 'stuck'> {
  const activity = (state.cause ?? state.aborted) === undefined ? 'running' : 'compensating';
  return { status: isStuck(state) ? 'stuck' : activity, timeMs: state.startedAt.getTime() };
}

type Doubts = Pick<SagaState, 'possibleUndos'>;
export const possibleUndosField = ({ possibleUndos = [] }: Doubts): Doubts =>
  possibleUndos.length > 0 ? { possibleUndos } : {};

export const sagaKeys = (name: string): QueueKeys => new QueueKeys({ feature: 'saga', name });
export const stateKey = (name: string, id: string): readonly KeyPart[] => [
  sagaKeys(name).family('state', shardOf(id)),
  id,
];
export const resultKey = (name: string, id: string): readonly KeyPart[] => [
  sagaKeys(name).family('result', shardOf(id)),
  id,
];
export const timesKey = (name: string, id: string): readonly KeyPart[] => [
  sagaKeys(name).family('times', shardOf(id)),
  id,
];

export function writeState(
  tx: Transaction,
  name: string,
  id: string,
  { before, after }: { before?: SagaState; after: SagaState },
): void {
  tx.set(stateKey(name, id), after);
  changeStatus(tx, sagaKeys(name), id, { before: before && entryOf(before), after: entryOf(after) });
}

/** Its messages are saga ids. */
export const queueOf = (name: string): Queue<string> => ({ feature: 'saga', name, validator: undefined });

export function checkSaga(saga: SagaOutline): void {
  if (saga?.feature !== 'saga') throw invalid('saga', 'the result of saga(name, steps)', saga);
}

/**
 * Reads the rows that show whether an id is free. A start with a generated id has always taken two of a transaction's keys, so it reads
 * the result outside. A result appears only together with the deletion of the state, which the commit validates.
 */
function rowReader(
  db: Handle,
  name: string,
  id: string,
  isGenerated: boolean,
): (tx: Transaction) => Promise<unknown[]> {
  if (!isGenerated) return (tx) => tx.getMany([stateKey(name, id), resultKey(name, id)]);
  let result: Promise<unknown> | undefined;
  return async (tx) => {
    const state = await tx.get(stateKey(name, id));
    result ??= beside(tx, (options) => db.get(resultKey(name, id), options));
    return [state, await result];
  };
}

/** Returns the saga's id. */
export function startSaga(
  tx: Transaction,
  db: Handle,
  saga: SagaOutline,
  input: unknown,
  options: StartSagaOptions = {},
): string {
  checkSaga(saga);
  refuseUnknown(options, { id: true }, 'the options of startSaga');
  const { name } = saga;
  const router = routerOf(db);
  const chosenId = options.id === undefined ? undefined : checkName('id', options.id);
  const encoded = encodeMessage(saga, input);
  const given = { feature: 'saga', name, id: chosenId, input: encoded } as const;
  const origin = originOfStart(tx, given);
  const id = chosenId ?? origin?.identity.slice(0, generatedIdLength) ?? nextSerial(router);
  const state: Omit<SagaState, 'job'> = {
    serial: origin?.identity ?? nextSerial(router),
    input: encoded,
    startedAt: new Date(router.environment.clock.wallMs()),
    steps: saga.steps.map((step) => step.name),
    step: 0,
    results: {},
    failures: 0,
    lastError: null,
    ...restoreMarkOf(tx),
  };
  const start = (within: Transaction, derived?: StartIdentity): void => {
    const own = derived && { serial: derived.identity, startedAs: derived.startedAs };
    writeState(within, name, id, { after: { ...state, ...own, job: enqueue(within, db, queueOf(name), id) } });
  };
  // A repeated start generates the same id again, so that id may not be free.
  if (chosenId === undefined && origin?.mayRepeat !== true) start(tx);
  else {
    const handlerOrigin = handlerOriginOf(tx, db, sagaKeys(name), subjectOf(given), given);
    const read = rowReader(db, name, id, chosenId === undefined);
    const prepare = startIdentityOf({ origin, handlerOrigin }, { db, keys: sagaKeys(name) }, read);
    const apply = async (within: Transaction): Promise<void> => {
      const derived = await prepare(within);
      if ((await read(within)).some((row) => row !== undefined)) return;
      start(within, derived);
      await handlerOrigin?.noteUse(within);
    };
    void editsOf(tx, db).add(tx, { prepare, apply });
  }
  return id;
}
