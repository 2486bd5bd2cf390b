/** Reads the progress and results of sagas, from any process. */
import { checkOperationOptions, type OperationOptions } from '../../options.ts';
import { DtpError } from '../../wire/errors.ts';
import { awaitResult, type ResultOptions } from '../await-result.ts';
import type { Handle } from '../../data/handle.ts';
import { limited } from '../queue/limited.ts';
import { checkName } from '../queue/queue.ts';
import { namesOf } from '../queue/rows/rows.ts';
import { abortOf, entryOf, possibleUndosField, resultKey, sagaKeys, stateKey, unfenced } from './state.ts';
import type { SagaOutline, SagaResult, SagaState } from './state.ts';

export type SagaResultOptions = ResultOptions;

export interface UnfinishedSaga {
  /** The saga's name. */
  readonly saga: string;
  /** The id that `startSaga` returned. */
  readonly id: string;
  /** `stuck`: something that is retried without a limit, such as a compensation or a missing step, has failed three times. */
  readonly status: 'running' | 'compensating' | 'stuck';
  /** The name of the current step. */
  readonly step: string;
  /** When the saga was started. */
  readonly startedAt: Date;
  /** Of the current action or compensation. */
  readonly failures: number;
  /** The message of the latest of those failures, or null. */
  readonly lastError: string | null;
  /** Why the saga compensates. */
  readonly cause: { readonly failedStep: string; readonly error: string } | null;
  /** The steps that may have taken effect, and that the compensation leaves out. Absent if there are none. */
  readonly possibleUndos?: readonly string[];
}

export const nameOf = (saga: SagaOutline | string): string =>
  checkName('saga', typeof saga === 'string' ? saga : saga?.name);

export async function sagaResult(
  db: Handle,
  saga: SagaOutline | string,
  id: string,
  options: SagaResultOptions = {},
): Promise<SagaResult> {
  const name = nameOf(saga);
  const key = resultKey(name, checkName('id', id));
  const unknown = (): DtpError =>
    new DtpError('invalid-argument', `There is no saga ${name} with the id ${id}, or its result has expired.`, { id });
  const subject = `Saga ${name} ${id}`;
  return awaitResult(db, { method: 'sagaResult', subject, id, key, stateKey: stateKey(name, id), unknown }, options);
}

export async function* unfinishedSagas(
  db: Handle,
  saga?: SagaOutline | string,
  options: OperationOptions = {},
): AsyncIterableIterator<UnfinishedSaga> {
  checkOperationOptions(options);
  const { signal, timeoutMs } = options;
  for (const name of saga === undefined ? await namesOf(limited(db, options), 'saga') : [nameOf(saga)]) {
    for await (const { key, value } of db.list<SagaState>(sagaKeys(name).under('state'), { signal, timeoutMs }))
      yield unfinishedSagaOf(name, key[1] as string, value);
  }
}

export function unfinishedSagaOf(saga: string, id: string, stored: SagaState): UnfinishedSaga {
  const state = unfenced(stored);
  const { startedAt, failures, lastError, cause = abortOf(state) ?? null } = state;
  const { status } = entryOf(state);
  const step = state.steps[state.step] as string;
  return { saga, id, status, step, startedAt, failures, lastError, cause, ...possibleUndosField(state) };
}
