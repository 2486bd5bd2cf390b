/** Reads the progress and results of sagas, from any process. */
import { checkOperationOptions, invalid, refuseUnknown, type OperationOptions } from '../../options.ts';
import { routerOf } from '../../router-of.ts';
import { DtpError } from '../../wire/errors.ts';
import type { Handle } from '../handle.ts';
import { limited } from '../queue/limited.ts';
import { checkName } from '../queue/queue.ts';
import { namesOf } from '../queue/rows.ts';
import { limitOf } from '../queue/worker.ts';
import { isStuck, resultKey, sagaKeys, stateKey, type SagaOutline, type SagaResult, type SagaState } from './state.ts';

export interface SagaResultOptions {
  /** Ends the wait, but not the saga. By default there is no limit. */
  timeoutMs?: number | undefined;
  signal?: AbortSignal | undefined;
}

export interface UnfinishedSaga {
  readonly saga: string;
  readonly id: string;
  /** `stuck`: something that is retried without a limit, such as a compensation or a missing step, has failed three times. */
  readonly status: 'running' | 'compensating' | 'stuck';
  readonly step: string;
  readonly startedAt: Date;
  /** Of the current action or compensation. */
  readonly failures: number;
  readonly lastError: string | null;
  /** Why the saga compensates. */
  readonly cause: { readonly failedStep: string; readonly error: string } | null;
}

const nameOf = (saga: SagaOutline | string): string => checkName('saga', typeof saga === 'string' ? saga : saga?.name);

export async function sagaResult(
  db: Handle,
  saga: SagaOutline | string,
  id: string,
  options: SagaResultOptions = {},
): Promise<SagaResult> {
  refuseUnknown(options, { timeoutMs: true, signal: true }, 'the options of sagaResult');
  const name = nameOf(saga);
  const key = resultKey(name, checkName('id', id));
  const timeoutMs = limitOf('timeoutMs', options.timeoutMs ?? Infinity);
  const { signal: given } = options;
  if (given !== undefined && typeof given?.addEventListener !== 'function')
    throw invalid('signal', 'an AbortSignal', given);
  const timeout = new AbortController();
  const timer = timeoutMs === Infinity ? undefined : routerOf(db).later(timeoutMs, () => timeout.abort());
  const signal = given === undefined ? timeout.signal : AbortSignal.any([timeout.signal, given]);
  const wait = async (): Promise<SagaResult | undefined> => {
    const watch = db.watch<SagaResult>(key, { signal });
    await watch.ready;
    const [result, state] = await db.transaction((tx) => tx.getMany([key, stateKey(name, id)]), { signal });
    if (result !== undefined) return result as SagaResult;
    if (state === undefined)
      throw new DtpError('invalid-argument', `There is no saga ${name} with the id ${id}, or its result has expired.`, {
        id,
      });
    for await (const { changes } of watch) for (const { deleted, value } of changes) if (!deleted) return value;
    return undefined;
  };
  try {
    for (;;) {
      const result = await wait().catch((error: unknown) => {
        // Like a watch, the wait outlasts an outage.
        const passes =
          error instanceof DtpError &&
          ['history-gone', 'unreachable', 'unavailable', 'deadline-exceeded'].includes(error.code);
        if (signal.aborted || !passes) throw error;
      });
      if (result !== undefined) return result;
    }
  } catch (error) {
    if (!timeout.signal.aborted) throw error;
    throw new DtpError('deadline-exceeded', `Saga ${name} ${id} did not finish within ${timeoutMs} ms. It continues.`, {
      id,
    });
  } finally {
    timer?.cancel();
  }
}

export async function* unfinishedSagas(
  db: Handle,
  saga?: SagaOutline | string,
  options: OperationOptions = {},
): AsyncIterableIterator<UnfinishedSaga> {
  checkOperationOptions(options);
  const { signal, timeoutMs } = options;
  for (const name of saga === undefined ? await namesOf(limited(db, options), 'saga') : [nameOf(saga)]) {
    for await (const { key, value } of db.list<SagaState>(sagaKeys(name).under('state'), { signal, timeoutMs })) {
      const { startedAt, failures, lastError, cause = null } = value;
      const status = isStuck(value) ? 'stuck' : cause === null ? 'running' : 'compensating';
      const step = value.steps[value.step] as string;
      yield { saga: name, id: key[1] as string, status, step, startedAt, failures, lastError, cause };
    }
  }
}
