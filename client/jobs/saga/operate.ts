/** Aborts a saga, or passes its current step. Both only record the request: what follows depends on the steps, which a worker has. */
import { invalid, refuseUnknown } from '../../options.ts';
import { routerOf } from '../../router-of.ts';
import type { Transaction } from '../../transaction/transaction.ts';
import { DtpError } from '../../wire/errors.ts';
import type { Handle } from '../../data/handle.ts';
import { beginEdit, cancelFound } from '../queue/producer/cancel.ts';
import { editsOf } from '../queue/producer/edits.ts';
import { enqueue } from '../queue/producer/enqueue.ts';
import { shortened } from '../queue/error-text.ts';
import { isOldSerial } from '../queue/rows/ids.ts';
import { Locator } from '../queue/rows/locate.ts';
import { putInLane } from '../queue/rows/place.ts';
import { beside } from '../queue/rows/settings.ts';
import { checkName } from '../queue/queue.ts';
import {
  checkSaga,
  queueOf,
  sagaKeys,
  stateKey,
  unfenced,
  writeState,
  type SagaOutline,
  type SagaState,
} from './state.ts';

export interface AbortSagaOptions {
  /** Becomes the `error` of the saga's result. */
  reason?: string | undefined;
}

export interface SkipStepOptions {
  /** What later steps get as the result of a skipped action. */
  result?: unknown;
}

type Target = [tx: Transaction, db: Handle, saga: SagaOutline | string, id: string];

/** `change` resolves to the new state, or to undefined if there is nothing to do. */
function edit(
  [tx, db, saga, id]: Target,
  change: (tx: Transaction, name: string, state: SagaState) => Promise<SagaState | undefined>,
): PromiseLike<boolean> {
  if (typeof saga !== 'string') checkSaga(saga);
  const name = checkName('saga', typeof saga === 'string' ? saga : saga.name);
  const key = stateKey(name, checkName('id', id));
  const apply = async (within: Transaction): Promise<boolean> => {
    const state = await within.get<SagaState | undefined>(key);
    if (state === undefined) return false;
    const changed = await change(within, name, unfenced(state));
    if (changed === undefined) return false;
    const leases = await beside(within, (options) =>
      db.list(sagaKeys(name).control('lease'), { ...options, keysOnly: true }).toArray(),
    );
    if (leases.some((lease) => isOldSerial(lease.key[2] as string))) {
      const message = `Saga ${name} has workers of 0.3.0, which cannot abort or skip.`;
      throw new DtpError('not-supported', message, { advice: 'Upgrade or stop those workers first.' });
    }
    writeState(within, name, id, { before: state, after: changed });
    return true;
  };
  return editsOf(tx, db).add(tx, { prepare: (within) => within.get(key), apply });
}

export function abortSaga(target: Target, options: AbortSagaOptions = {}): PromiseLike<boolean> {
  refuseUnknown(options, { reason: true }, 'the options of abortSaga');
  const { reason = 'The saga was aborted.' } = options;
  if (typeof reason !== 'string') throw invalid('reason', 'a string', reason);
  const [, db] = target;
  return edit(target, async (tx, name, state) => {
    if (state.cause !== undefined || state.aborted !== undefined) return undefined;
    const keys = sagaKeys(name);
    const found = await new Locator(db, keys, state.job).find(tx);
    // A step that waits for its next attempt is due at once.
    if (found?.value.dueAt !== undefined && (await beginEdit(tx, keys, found)) === undefined) {
      const envelope = { ...found.value, wasDeferred: true as const };
      delete envelope.dueAt;
      tx.delete(keys.at(found.address, state.job));
      putInLane(tx, routerOf(db), keys, envelope);
    }
    return { ...state, aborted: shortened(reason, 500) };
  });
}

export function skipSagaStep(target: Target, options: SkipStepOptions = {}): PromiseLike<boolean> {
  refuseUnknown(options, { result: true }, 'the options of skipSagaStep');
  const [, db, , id] = target;
  return edit(target, async (tx, name, state) => {
    const keys = sagaKeys(name);
    await cancelFound(tx, routerOf(db), keys, await new Locator(db, keys, state.job).find(tx));
    const next = { ...state, job: enqueue(tx, db, queueOf(name), id), failures: 0, lastError: null };
    if (state.cause !== undefined) return { ...next, skippedJob: next.job };
    return { ...next, results: { [state.steps[state.step] as string]: options.result, ...state.results } };
  });
}
