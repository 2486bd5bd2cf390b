/** The public transaction class: the core transaction, plus the methods that layers add. The core does not import this file. */
import { OperationChecks } from './data/schemas/operation-checks.ts';
import { routerOf } from './router-of.ts';
import { Transaction as CoreTransaction, type TransactionParts } from './transaction/transaction.ts';
import type { Entry } from './transaction/footprint.ts';
import type { Router } from './connection/routing.ts';
import { Ids } from './transaction/ids.ts';
import { Numbers } from './transaction/numbers.ts';
import type { TransactionSetup } from './transaction/transaction-setup.ts';
import { repairAfter } from './data/schemas/refusals.ts';
import type { Handle } from './data/handle.ts';
import { cancel } from './jobs/queue/producer/cancel.ts';
import { enqueue, tryEnqueue, type Enqueued, type EnqueueOptions } from './jobs/queue/producer/enqueue.ts';
import type { Queue } from './jobs/queue/queue.ts';
import { abortSaga, skipSagaStep, type AbortSagaOptions, type SkipStepOptions } from './jobs/saga/operate.ts';
import { startSaga, type SagaOutline, type StartSagaOptions } from './jobs/saga/state.ts';
import { join } from './joins/join.ts';
import type { Participant } from './joins/participant.ts';
import { expiring, expiryNames, renewalOf, valueExpiryNames, type Expiry, type ValueExpiry } from './keys/expiring.ts';
import type { Key } from './keys/keys.ts';
import {
  lookupOf,
  spaceOf,
  type InputOf,
  type NumericKey,
  type Parts,
  type TypedKey,
  type UntypedKey,
} from './keys/space.ts';
import { encodeFor } from './keys/stored.ts';
import { flagOf, refuseOptions, refuseUnknown } from './options.ts';
import { whereOf, type Filter, type Row, type RowOptions, type Rows } from './ranges/rows.ts';
import type { Selector, TypedSelector } from './ranges/selector.ts';
import { renew, writeKeepingExpiry } from './data/calls/expiry.ts';
import { newKey, type KeyOfId } from './data/calls/insert.ts';
import { updateIn, type Update } from './data/calls/update.ts';
import { resultAfterCommit, type OperationResult } from './data/calls/results.ts';
import { noteChange } from './data/schemas/row-writes.ts';
import { lookUp } from './data/indexes/transaction-lookup.ts';
import { terminateWorkflow, type TerminateOptions } from './jobs/workflow/ending.ts';
import type { Termination } from './jobs/workflow/rows.ts';
import { cancelWorkflow, encodeSignal, rowsOf, signal, startWorkflow } from './jobs/workflow/requests.ts';
import type {
  AnySignals,
  SignalOptions,
  StartedWorkflow,
  StartWorkflowOptions,
  WorkflowOutline,
} from './jobs/workflow/requests.ts';

/**
 * The argument of the function of `db.transaction`. It is valid until the function has returned or thrown.
 *
 * Reads see the transaction's own writes. Changes are collected, and committed together when the function has returned.
 */
export class Transaction extends CoreTransaction {
  /** For the calls that a layer makes outside the transaction. */
  protected readonly db: Handle<Transaction>;
  #operationChecks: OperationChecks | undefined;

  /** Created by `db.transaction`. */
  constructor(parts: TransactionParts, db: Handle<Transaction>) {
    super(parts);
    this.db = db;
  }

  /** The first row that `list` would give, or `undefined`. The cheapest way to find a row by a unique index. */
  first<V, S extends Parts>(
    selector: TypedSelector<V, S>,
    options?: NoInfer<Filter<V, S>>,
  ): Promise<Row<V, TypedKey<V, V, S>> | undefined>;
  first<T = unknown>(selector: Selector, options?: Filter<T> | number): Promise<Row<T> | undefined>;
  first(selector: Selector, options?: Filter | number): Promise<Row | undefined> {
    const where = whereOf(options, 'tx.first');
    const find = async (): Promise<Row | undefined> => (await this.list(selector, { limit: 1, where }).toArray())[0];
    return handled(find());
  }

  /** Adds a message, which exists exactly if this transaction commits. Returns the id of its job. */
  enqueue<Input>(queue: Queue<unknown, Input>, message: NoInfer<Input>, options?: EnqueueOptions): string {
    return enqueue(this, this.db, queue, message, options);
  }

  /** Like `enqueue`, but resolves to the id and to whether the message was added, was dropped, or replaced another. */
  tryEnqueue<Input>(
    queue: Queue<unknown, Input>,
    message: NoInfer<Input>,
    options?: EnqueueOptions,
  ): PromiseLike<Enqueued> {
    return tryEnqueue(this, this.db, queue, message, options);
  }

  /**
   * Removes a waiting or running job if this transaction commits. A running job's signal is aborted, and its `done` cannot commit.
   * Await it only to learn whether there was such a job.
   */
  cancel(queue: Queue<unknown, unknown> | string, id: string, ...extra: []): PromiseLike<boolean> {
    refuseOptions(extra, 'tx.cancel');
    return cancel(this, this.db, queue, id);
  }

  /**
   * Makes a saga compensate, once its running action has ended. If awaited, gives false for one that is unknown,
   * finished or compensating.
   */
  abortSaga(saga: SagaOutline | string, id: string, options?: AbortSagaOptions): PromiseLike<boolean> {
    return abortSaga([this, this.db, saga, id], options);
  }

  /** Takes a saga's current action or compensation as done. If awaited, gives false for a saga that is unknown or finished. */
  skipSagaStep(saga: SagaOutline | string, id: string, options?: SkipStepOptions): PromiseLike<boolean> {
    return skipSagaStep([this, this.db, saga, id], options);
  }

  /** Starts a saga if this transaction commits. Returns its id, for `db.sagaResult`. */
  startSaga<Input>(saga: SagaOutline<Input>, input: NoInfer<Input>, options?: StartSagaOptions): string {
    return startSaga(this, this.db, saga, input, options);
  }

  /**
   * Makes another database or service part of this transaction: its changes commit if and only if the transaction does.
   * Resolves to a connection that is valid until the function returns. Joining the same participant again gives the same connection.
   */
  join<Connection>(participant: Participant<Connection>, ...extra: []): Promise<Connection> {
    refuseOptions(extra, 'tx.join');
    return join(this, this.db, participant);
  }

  /** Starts a run if this transaction commits. Returns its id. */
  startWorkflow<Input>(
    workflow: WorkflowOutline<Input> | string,
    input: NoInfer<Input>,
    options?: StartWorkflowOptions,
  ): string {
    return startWorkflow(this, this.db, workflow, input, options).id;
  }

  /** Like `startWorkflow`, but resolves to the id and to whether the run was started, or dropped as a duplicate. */
  tryStartWorkflow<Input>(
    workflow: WorkflowOutline<Input> | string,
    input: NoInfer<Input>,
    options?: StartWorkflowOptions,
  ): PromiseLike<StartedWorkflow> {
    return startWorkflow(this, this.db, workflow, input, options).started;
  }

  /** Sends a value to a run's `wf.receive` if this transaction commits. The transaction rejects if the run is unknown or finished. */
  signal<Signals = AnySignals, Channel extends keyof Signals & string = keyof Signals & string>(
    workflow: WorkflowOutline<unknown, unknown, Signals> | string,
    id: string,
    channel: Channel,
    value: NoInfer<Signals[Channel]>,
    options?: SignalOptions,
  ): void {
    signal(this, rowsOf(routerOf(this.db), workflow, id), encodeSignal(workflow, channel, value), options);
  }

  /** Cancels a run if this transaction commits. The transaction rejects if the run is unknown, or finished without a cancellation. */
  cancelWorkflow(workflow: WorkflowOutline | string, id: string, ...extra: []): void {
    refuseOptions(extra, 'tx.cancelWorkflow');
    cancelWorkflow(this, rowsOf(routerOf(this.db), workflow, id));
  }

  /** Ends a run if this transaction commits, without a worker, cleanup or undos. Await it to learn which undos are owed. */
  terminateWorkflow(
    workflow: WorkflowOutline | string,
    id: string,
    options?: TerminateOptions,
  ): PromiseLike<Termination> {
    return terminateWorkflow(this, this.db, rowsOf(routerOf(this.db), workflow, id), options);
  }

  /** Sets a key. The value is encoded at once, so later changes to the object have no effect. */
  override set<K extends Key>(key: K, value: InputOf<K>, expiry?: ValueExpiry): void {
    if (expiry === undefined) return super.set(key, value);
    refuseUnknown(expiry, valueExpiryNames, 'the options of tx.set');
    if (flagOf('keepExpiry', expiry.keepExpiry))
      writeKeepingExpiry(this, key, expiring(key, encodeFor(key, value), expiry));
    else super.set(key, value, { expireInMs: expiry.expireInMs, expireAt: expiry.expireAt });
  }

  /** Sets a row under a new id that sorts by time, and returns its key. A function that runs again gets the same ids. */
  insert<K extends Key>(space: KeyOfId<K>, value: InputOf<K>, expiry?: Expiry): K {
    if (expiry !== undefined) refuseUnknown(expiry, expiryNames, 'the options of tx.insert');
    const key = newKey(this, space);
    this.set(key, value, expiry);
    return key;
  }

  /** Changes a row by a patch or a function, keeps its expiry, and resolves to the new row. Rejects with `row-absent` if there is none. */
  update<T = Record<string, unknown>>(key: UntypedKey, update: NoInfer<Update<T>>): Promise<T>;
  // The compiler explains only why the last overload does not fit.
  update<Value, Input>(key: TypedKey<Value, Input>, update: NoInfer<Update<Value, Input>>): Promise<Value>;
  update(key: Key, update: unknown, ...extra: []): Promise<unknown> {
    refuseOptions(extra, 'tx.update');
    return updateIn(this, key, update);
  }

  /** Whether the key exists. Its value is not validated. */
  has(key: Key, ...extra: []): Promise<boolean> {
    refuseOptions(extra, 'tx.has');
    return handled(this.pendingValue(key).then((value) => value !== null));
  }

  /** Gives the key a new expiry, or none with `null`. Resolves to false if the key is absent. */
  expire(key: Key, expiry: Expiry | null, ...extra: []): Promise<boolean> {
    refuseOptions(extra, 'tx.expire');
    return handled(renew(this, key, renewalOf(key, expiry)));
  }

  /** What this transaction's `add`, `min` and `max` will leave in the key. Return it from the function, and read it after the commit. */
  result<N extends number | bigint = number>(key: NumericKey<N>): OperationResult<N> {
    return resultAfterCommit(routerOf(this.db), this, key);
  }

  /** @internal */
  protected override changed(key: Key, entry: Entry): void {
    const space = spaceOf(key);
    if (space === undefined) return;
    noteChange(this.db, this, key, entry);
    if (entry.change?.kind === 'operate' && space.validator !== undefined)
      (this.#operationChecks ??= new OperationChecks()).add(this, entry, key);
  }

  /** @internal */
  override explainBound(encoded: string | null, found: unknown): void {
    this.#operationChecks?.blameSchema(encoded, found);
  }

  /** @internal */
  protected override rowsOf(selector: Selector, options: RowOptions | undefined): Rows<Row> {
    const lookup = lookupOf(selector);
    if (lookup === undefined) return super.rowsOf(selector, options);
    return lookUp(this.db, this, lookup, selector, options);
  }
}

/** Makes what the transactions of one handle share. @internal */
export function transactionSetupOf(db: Handle<Transaction>, router: Router): TransactionSetup<Transaction> {
  return {
    numbers: new Numbers(
      (fn) => db.transaction(fn),
      () => router.nowMs(),
    ),
    ids: new Ids(router.environment),
    create: (parts) => new Transaction(parts, db),
    repair: (refusal, footprint) => repairAfter(db, refusal, footprint),
  };
}

/** The function may throw before it awaits this promise, which must not end the process. */
function handled<T>(promise: Promise<T>): Promise<T> {
  promise.catch(() => {});
  return promise;
}
