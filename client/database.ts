/** The database as a program sees it. */
import type { Key } from './keys/keys.ts';
import type { TenantSelector } from './keys/tenant.ts';
import { deleteTenant, erase, wholeTenantOf, type EraseOptions } from './data/tenants/deletion.ts';
import {
  refuseOptions, refuseUnknown,
  type OperationOptions, type ReadOptions, type TransactionOptions, type WriteOptions,
} from './options.ts';
import { deleteAll, type DeleteAllOptions } from './ranges/delete-all.ts';
import { count, Listing, type CountOptions, type ListOptions } from './ranges/list.ts';
import type { Row } from './ranges/rows.ts';
import type { Selector, TypedSelector } from './ranges/selector.ts';
import { openSnapshot, type Snapshot, type SnapshotOptions } from './ranges/snapshot.ts';
import { Watch, type WatchOptions } from './ranges/watch.ts';
import { registerRouter } from './router-of.ts';
import { nameConflicts, type Conflicts } from './transaction/conflicts.ts';
import type { ClientStats, Router } from './connection/routing.ts';
import { Access } from './admin/access.ts';
import { Administration } from './admin/administration.ts';
import { decodeOf } from './keys/stored.ts';
import { getDirectly } from './transaction/direct-get.ts';
import { GetCall, type SetOptions, type Written } from './transaction/single.ts';
import { lookupOf, type InputOf, type NumericKey, type Parts, type TypedKey, type UntypedKey, type ValuesOf } from './keys/space.ts';
import { AuditLog } from './audit/audit-log.ts';
import type {
  BackupInfo, BackupOptions, BackupSchedule, BackupScheduleOptions, ContinuousBackupOptions, RestoreOptions, RestoreResult,
} from './backup/api-types.ts';
import { backupApi, closeWithBackups } from './backup/calls.ts';
import { DtpError } from './wire/errors.ts';
import { Ledger } from './ledger/ledger.ts';
import { Participants } from './joins/participants.ts';
import { closeAfterCleanup } from './joins/registry.ts';
import { Queues } from './jobs/queue/admin/admin.ts';
import { workBatches, type BatchHandler, type BatchOptions } from './jobs/queue/worker/batches.ts';
import { enqueueAlone, type Enqueued, type EnqueueOptions } from './jobs/queue/producer/enqueue.ts';
import type { Handler } from './jobs/queue/worker/job.ts';
import type { Queue } from './jobs/queue/queue.ts';
import { Relay, type Publish, type RelayOptions } from './jobs/queue/relay/relay.ts';
import { removeSchedule, setSchedule, setSchedules, type Schedule, type ScheduleOptions } from './jobs/queue/producer/schedules.ts';
import type { QueueWorkOptions, SchemaWorkOptions, Worker, WorkOptions } from './jobs/queue/worker/work-options.ts';
import { work } from './jobs/queue/worker/worker.ts';
import { sagaPage, type ListedSaga, type SagaPageOptions } from './jobs/saga/page.ts';
import { sagaResult, unfinishedSagas, type SagaResultOptions, type UnfinishedSaga } from './jobs/saga/results.ts';
import { runSaga } from './jobs/saga/runner.ts';
import type { Saga } from './jobs/saga/saga.ts';
import type { SagaResult } from './jobs/saga/state.ts';
import { transactionSetupOf, type Transaction } from './transaction-api.ts';
import type { ResultOptions } from './jobs/await-result.ts';
import type { StatusPage } from './jobs/status-page.ts';
import { workflowResult, Workflows } from './jobs/workflow/admin.ts';
import type { WorkflowResult } from './jobs/workflow/rows.ts';
import { WorkflowWorker } from './jobs/workflow/runner.ts';
import type { Workflow } from './jobs/workflow/workflow.ts';
import { entryOf, type VersionedValue } from './transaction/transaction.ts';
import { TransactionRun } from './transaction/transaction-run.ts';
import type { TransactionSetup } from './transaction/transaction-setup.ts';
import { begin } from './connection/begin.ts';
import { sameInAllCopies } from './wire/same-class.ts';
import type { Expiry } from './keys/expiring.ts';
import { first, type FirstOptions } from './data/indexes/first-row.ts';
import { insert, type InsertOptions, type KeyOfId } from './data/calls/insert.ts';
import { updateAlone, type Update } from './data/calls/update.ts';
import { getMany } from './data/calls/get-many.ts';
import { Follower, type FollowOptions } from './data/calls/follow.ts';
import { page, type PageOptions, type RowPage } from './data/calls/page.ts';
import { add, type AddOptions, type OperationResult, type Widened } from './data/calls/results.ts';
import { setMany, type SetManyOptions, type SetManyRow } from './data/calls/set-many.ts';
import { skip } from './jobs/skip.ts';
import { callFor, checkVersion, deleting, expire, inTransaction, setting } from './data/calls/writes.ts';
import { lookups } from './data/indexes/lookup.ts';
import { deleteFound } from './data/indexes/delete-found.ts';
import { reindex, type AnySpace, type Reindexed, type ReindexOptions } from './data/passes/reindex.ts';
import { migrate } from './data/passes/migrate.ts';
import type { Migrated, MigrateOptions, MigrationCheck } from './data/passes/migration-types.ts';
import { present } from './ranges/instant.ts';
import { getLocally, getOneLocally, hasStaleMs, readOptionNames, staleMsOf } from './ranges/local-get.ts';
import { hasKey } from './ranges/point-read.ts';

/**
 * A connected cluster. One is enough for a whole process: it holds one session with every node and may be used by any
 * number of callers at once.
 *
 * Every method rejects with a DtpError, whose `code` is one of `errorCodes`. Where `error.definite` is true, nothing was
 * written. After `outcome-unknown` a write may have committed, and after `result-unknown` it has committed, so do not
 * simply repeat the call. Common to all: `key-unsupported` and `key-too-large` before anything is sent;
 * `deadline-exceeded`, `unreachable` (no replica is connected) and `unavailable` (no majority is) when the time is up; `overloaded`
 * when more requests are under way than the bounds allow; `cancelled` by the signal; `closed` after `close`.
 */
export class Database extends Administration {
  static {
    sameInAllCopies(this, 'Database');
  }

  readonly #router: Router;
  readonly #transactions: TransactionSetup<Transaction>;

  /** Made by `connect`. */
  constructor(router: Router) {
    super(router);
    this.#router = router;
    registerRouter(this, router);
    this.#transactions = transactionSetupOf(this, router);
  }

  /**
   * The value of a key, linearizable: it is at least as new as whatever anybody was told before the call. `undefined` if
   * the key is absent, or if `undefined` is what was stored (`entry` tells which); a stored `null` is `null`. `T` is the
   * caller's word, nothing checks it: say `get<Account | undefined>` where the key may be absent.
   */
  get<Value>(key: TypedKey<Value, unknown>, options?: ReadOptions): Promise<Value | undefined>;
  get<T = unknown>(key: Key, options?: ReadOptions): Promise<T>;
  get(key: Key, options?: ReadOptions): Promise<unknown> {
    if (hasStaleMs(options)) return getOneLocally(this.#router, key, options, (_key, _version, value) => decodeOf(key, value));
    const view = (_version: number, value: Uint8Array | null): unknown => decodeOf(key, value);
    return (options === undefined && getDirectly(this.#router, key, view)) || begin(() => new GetCall(this.#router, key, options, view));
  }

  /** The values of any number of keys, in the order asked, as they were together at one timestamp. */
  getMany<const K extends readonly TypedKey<unknown, unknown>[]>(
    keys: K, options?: TransactionOptions & ReadOptions,
  ): Promise<ValuesOf<K>>;
  getMany<T = unknown>(keys: readonly Key[], options?: TransactionOptions & ReadOptions): Promise<T[]>;
  getMany(keys: readonly Key[], options?: TransactionOptions & ReadOptions): Promise<unknown[]> {
    if (!hasStaleMs(options)) return getMany(this, keys, options);
    const own = Array.isArray(keys as unknown) ? [...keys] : keys;
    const fromMajority = (others: TransactionOptions): Promise<unknown[]> => getMany(this, own, others);
    return getLocally(this.#router, keys, options, (key, _version, value) => decodeOf(key, value), fromMajority);
  }

  /** The value of a key with the version at which it was committed, linearizable; `undefined` if the key is absent. */
  entry<Value>(key: TypedKey<Value, unknown>, options?: ReadOptions): Promise<VersionedValue<Value> | undefined>;
  entry<T = unknown>(key: Key, options?: ReadOptions): Promise<VersionedValue<T> | undefined>;
  entry(key: Key, options?: ReadOptions): Promise<VersionedValue<unknown> | undefined> {
    if (hasStaleMs(options)) return getOneLocally(this.#router, key, options, entryOf);
    const view = (version: number, value: Uint8Array | null): VersionedValue<unknown> | undefined => entryOf(key, version, value);
    return (options === undefined && getDirectly(this.#router, key, view)) || begin(() => new GetCall(this.#router, key, options, view));
  }

  /**
   * Sets a key, whatever value and expiry it had. Durable on a majority of its replicas when it resolves, to the version it has got.
   * Rejects also with `value-unsupported` and `value-too-large`, before anything is sent, and with TransactionOutcomeUnknown.
   */
  set<K extends Key>(key: K, value: InputOf<K>, options?: SetOptions): Promise<Written> {
    return begin(() => callFor(this, setting(key, value, options))) as Promise<Written>;
  }

  /** Sets a row under a new id that sorts by time, and resolves to its key. It never replaces a row. */
  insert<K extends Key>(space: KeyOfId<K>, value: InputOf<K>, options?: InsertOptions): Promise<K> {
    return insert(this, space, value, options);
  }

  /** Changes a row by a patch or a function, keeps its expiry, and resolves to the new row. Rejects with `row-absent` if there is none. */
  update<T = Record<string, unknown>>(key: UntypedKey, update: NoInfer<Update<T>>, options?: WriteOptions): Promise<T>;
  // The compiler explains only why the last overload does not fit.
  update<Value, Input>(key: TypedKey<Value, Input>, update: NoInfer<Update<Value, Input>>, options?: WriteOptions): Promise<Value>;
  update(key: Key, update: unknown, options?: WriteOptions): Promise<unknown> {
    return updateAlone(this, key, update, options);
  }

  /**
   * Sets any number of rows in order, in as many transactions as they need, and resolves to their number. It is not atomic: after an error,
   * even a `definite` one, the first `details.written` rows are written, and the next `details.uncertain` may be.
   */
  setMany<K extends Key>(rows: Iterable<SetManyRow<K>> | AsyncIterable<SetManyRow<K>>, options?: SetManyOptions): Promise<number> {
    return setMany(this, rows, options);
  }

  /** Deletes a key, whether it is there or not. Otherwise as `set`. */
  delete(key: Key, options?: WriteOptions): Promise<Written> {
    return begin(() => callFor(this, deleting(key, options))) as Promise<Written>;
  }

  /** Whether the key exists. The value is not transferred. */
  async has(key: Key, options?: ReadOptions): Promise<boolean> {
    if (!hasStaleMs(options)) return hasKey(this.#router, key, present, options);
    refuseUnknown(options, readOptionNames, 'the options of the operation');
    const { staleMs, ...others } = options;
    return hasKey(this.#router, key, { ...present, staleMs: staleMsOf(this.#router, { staleMs }) }, others);
  }

  /** Sets the key only if it is absent. Resolves to undefined if it exists. */
  async setIfAbsent<K extends Key>(key: K, value: InputOf<K>, options?: SetOptions): Promise<Written | undefined> {
    return inTransaction(this, 'absent', setting(key, value, options));
  }

  /** Sets the key only if it has this version, or is absent if the version is undefined. Resolves to undefined otherwise. */
  async setIfVersion<K extends Key>(key: K, version: number | undefined, value: InputOf<K>, options?: SetOptions): Promise<Written | undefined> {
    return inTransaction(this, version === undefined ? 'absent' : checkVersion(version), setting(key, value, options));
  }

  /** Deletes the key, and resolves to whether it existed. */
  async deleteIfPresent(key: Key, options?: WriteOptions): Promise<boolean> {
    return (await inTransaction(this, 'present', deleting(key, options))) !== undefined;
  }

  /** Deletes the key only if it has this version, and resolves to whether it did. */
  async deleteIfVersion(key: Key, version: number, options?: WriteOptions): Promise<boolean> {
    return (await inTransaction(this, checkVersion(version), deleting(key, options))) !== undefined;
  }

  /** Gives the key a new expiry, or none with `null`. Resolves to false if the key is absent. */
  expire(key: Key, expiry: Expiry | null, options?: WriteOptions): Promise<boolean> {
    return expire(this, key, expiry, options);
  }

  /** `tx.add` on one key, with its result. Concurrent calls do not conflict, unless an index or a schema needs the value. */
  add<N extends number | bigint>(key: NumericKey<N>, delta: N, options?: AddOptions<Widened<N>>): Promise<OperationResult<Widened<N>>> {
    return add(this, key, delta as number | bigint, options) as Promise<OperationResult<Widened<N>>>;
  }

  /**
   * Runs the function as a transaction and resolves to what it returns: all of its changes take effect at one instant,
   * at which everything that it read was current, or none does. They are durable when it resolves.
   *
   * The function is run again, from the start, when another transaction got in the way. So it must do nothing to the
   * outside world, and everything that it starts with `tx` it must await. What it reads, while it runs, may not have been
   * current all at once; that is checked at its end.
   *
   * If it throws, nothing is written and the transaction rejects with what it threw - once it is sure that what it
   * read was current, else it runs again.
   *
   * Rejects also with `conflict` after `maxAttempts`; BoundCrossed (`bound-crossed`) and `operand-unsupported` by `tx.add` and its like;
   * `transaction-too-large`; TransactionOutcomeUnknown.
   */
  transaction<R>(fn: (tx: Transaction) => R | PromiseLike<R>, options?: TransactionOptions): Promise<R> {
    return begin(() => new TransactionRun(this.#router, fn, options, this.#transactions));
  }

  /**
   * The rows of a range in the order of their keys, all as they were at one instant. Fastest inside a family. What is wrong with selector
   * or cursor is thrown at once; the rows reject also with `history-gone`.
   */
  list<S extends Parts, V = unknown>(
    selector: TypedSelector<V, S>, options: NoInfer<ListOptions<V, S>> & { keysOnly: true },
  ): Listing<Row<undefined, S>>;
  list(selector: Selector, options: ListOptions & { keysOnly: true }): Listing<Row<undefined>>;
  list<V, S extends Parts = Parts>(selector: TypedSelector<V, S>, options?: NoInfer<ListOptions<V, S>>): Listing<Row<V, TypedKey<V, V, S>>>;
  list<T = unknown>(selector: Selector, options?: ListOptions<T>): Listing<Row<T>>;
  list(selector: Selector, options?: ListOptions): Listing {
    return new Listing(this.#router, selector, options, { lookups });
  }

  /** The first row that `list` would give, or `undefined`. The cheapest way to find a row by a unique index. */
  first<V, S extends Parts>(
    selector: TypedSelector<V, S>, options?: NoInfer<FirstOptions<V, S>>,
  ): Promise<Row<V, TypedKey<V, V, S>> | undefined>;
  first<T = unknown>(selector: Selector, options?: FirstOptions<T>): Promise<Row<T> | undefined>;
  first(selector: Selector, options?: FirstOptions): Promise<Row | undefined> {
    return first(this, selector, options);
  }

  /** One page of a list, with cursors for the next and the previous page. */
  page<Shape extends Parts = Parts, V = unknown>(
    selector: Selector | TypedSelector<V, Shape>, options: NoInfer<PageOptions<V, Shape>> & { keysOnly: true },
  ): Promise<RowPage<Row<undefined, Shape>>>;
  page<V, S extends Parts = Parts>(
    selector: TypedSelector<V, S>, options: NoInfer<PageOptions<V, S>>,
  ): Promise<RowPage<Row<V, TypedKey<V, V, S>>>>;
  page<T = unknown>(selector: Selector, options: PageOptions<T>): Promise<RowPage<Row<T>>>;
  page(selector: Selector, options: PageOptions): Promise<RowPage> {
    return page(this, selector, options);
  }

  /** How many rows `list` would give. Nodes go through all of them. */
  count<V = unknown, S extends Parts = Parts>(
    selector: Selector | TypedSelector<V, S>, options?: NoInfer<CountOptions<V, S>>,
  ): Promise<number>;
  count(selector: Selector, options?: CountOptions): Promise<number> {
    return count(this.#router, selector, options, { lookups });
  }

  /** The database as it is now, or was within `history.windowMs`, until the snapshot is closed. Rejects also with `history-gone`. */
  snapshot(options?: SnapshotOptions): Promise<Snapshot> {
    return openSnapshot(this.#router, lookups, options);
  }

  /** Deletes the keys of a range, and resolves to their number. Not atomic: if it fails some may be gone, and the same call goes on. */
  deleteAll(selector: Selector, options?: DeleteAllOptions): Promise<number> {
    if (lookupOf(selector) !== undefined) return deleteFound(this, selector, options);
    const family = wholeTenantOf(selector);
    if (family !== undefined) return deleteTenant(this, family, options);
    return deleteAll(this.#router, (fn, each) => this.transaction(fn, each), selector, options);
  }

  /** Deletes a tenant for good: later writes there reject with `tenant-erased`. Resolves to the number of rows. Repeat it if it fails. */
  erase(tenant: TenantSelector, options?: EraseOptions): Promise<number> {
    return erase(this, tenant, options);
  }

  /** Every commit in a range, in order and once, whichever nodes fail. Who falls behind by `history.windowMs` gets `history-gone`. */
  watch(selector: Selector, options: WatchOptions & { keysOnly: true }): Watch<undefined>;
  watch<V, S extends Parts = Parts>(selector: TypedSelector<V, S>, options?: WatchOptions): Watch<V, TypedKey<V, V, S>>;
  watch<T = unknown>(selector: Selector, options?: WatchOptions): Watch<T>;
  watch(selector: Selector, options?: WatchOptions): Watch {
    return new Watch(this.#router, selector, options);
  }

  /** Yields all rows of a range, then its changes. If the history is gone, it yields all rows again. */
  follow(selector: Selector, options: FollowOptions & { keysOnly: true }): Follower<undefined>;
  follow<V, S extends Parts = Parts>(selector: TypedSelector<V, S>, options?: FollowOptions): Follower<V, TypedKey<V, V, S>>;
  follow<T = unknown>(selector: Selector, options?: FollowOptions): Follower<T>;
  follow(selector: Selector, options?: FollowOptions): Follower {
    return new Follower(this, selector, options);
  }

  /** Checks the rows of all these spaces, and then migrates them in order. */
  migrate(spaces: readonly AnySpace[], options: MigrateOptions & { dryRun: true }): Promise<MigrationCheck[]>;
  migrate(spaces: readonly AnySpace[], options?: MigrateOptions): Promise<Migrated[]>;
  /** Puts the version of a space into force, rewrites its rows and changes its indexes, while the application writes. */
  migrate(space: AnySpace, options: MigrateOptions & { dryRun: true }): Promise<MigrationCheck>;
  migrate(space: AnySpace, options?: MigrateOptions): Promise<Migrated>;
  migrate(space: AnySpace | readonly AnySpace[], options?: MigrateOptions): Promise<Migrated | Migrated[]> {
    return migrate(this, space, options);
  }

  /** Builds, verifies and repairs the indexes of a space while the application writes. Rejects also with `unique-violation`. */
  reindex(space: AnySpace, options?: ReindexOptions): Promise<Reindexed> {
    return reindex(this, space, options);
  }

  /** `tx.enqueue` in a transaction of its own. Resolves to the id of the job. */
  enqueue<Input>(queue: Queue<unknown, Input>, message: NoInfer<Input>, options?: EnqueueOptions & TransactionOptions): Promise<string> {
    return enqueueAlone(this, queue, message, options).then(({ id }) => id);
  }

  /** `tx.tryEnqueue` in a transaction of its own. */
  tryEnqueue<Input>(queue: Queue<unknown, Input>, message: NoInfer<Input>, options?: EnqueueOptions & TransactionOptions): Promise<Enqueued> {
    return enqueueAlone(this, queue, message, options);
  }

  /** Runs the handler for each message of the queue, until `stop`. A job is complete when the handler returns or calls `job.done`. */
  work<Message>(queue: Queue<Message, unknown>, handler: Handler<Message>, options?: QueueWorkOptions): Worker {
    return work(this, queue, handler, options);
  }

  /** Like `work`, but the handler gets up to `size` jobs at once. `concurrency` counts batches. */
  workBatches<Message>(queue: Queue<Message, unknown>, handler: BatchHandler<Message>, options?: BatchOptions): Worker {
    return workBatches(this, queue, handler, options);
  }

  /** Declares all schedules of the queue by name, and removes its others. Resolves to their next occurrences. */
  schedules<Input>(
    queue: Queue<unknown, Input>, schedules: Readonly<Record<string, Schedule<NoInfer<Input>>>>, options?: TransactionOptions,
  ): Promise<Record<string, Date>> {
    return setSchedules(this, queue, schedules, options);
  }

  /** Creates or changes a recurring job, and resolves to its next occurrence. The queue's workers enqueue each occurrence once. */
  schedule<Input>(queue: Queue<unknown, Input>, name: string, options: ScheduleOptions<NoInfer<Input>>): Promise<Date> {
    return setSchedule(this, queue, name, options);
  }

  /** Removes a schedule, and resolves to whether it existed. Jobs that it has enqueued stay. */
  unschedule(queue: Queue<unknown, unknown>, name: string, options?: TransactionOptions): Promise<boolean> {
    return removeSchedule(this, queue, name, options);
  }

  /** Forwards the queue to a broker, in commit order and at least once, until `stop`. */
  relay<Message>(queue: Queue<Message, unknown>, publish: Publish<NoInfer<Message>>, options?: RelayOptions): Worker {
    return new Relay(this, queue, publish, options);
  }

  /** The state of queues and their jobs, and the controls for both. */
  get queues(): Queues {
    return new Queues(this);
  }

  /** Executes the actions and compensations of all sagas of this name, until `stop`. */
  runSaga(saga: Saga<unknown, unknown>, options?: SchemaWorkOptions): Worker {
    return runSaga(this, saga, options);
  }

  /** Waits until the saga has completed or is fully compensated. Rejects with `invalid-argument` if the id is unknown. */
  sagaResult(saga: Saga<unknown, unknown> | string, id: string, options?: SagaResultOptions): Promise<SagaResult> {
    return sagaResult(this, saga, id, options);
  }

  /** The sagas that are running or compensating: all, or those of one name. */
  unfinishedSagas(saga?: Saga<unknown, unknown> | string, options?: OperationOptions): AsyncIterableIterator<UnfinishedSaga> {
    return unfinishedSagas(this, saga, options);
  }

  /** One page of the sagas with a status, newest first. */
  sagaPage(options: SagaPageOptions): Promise<StatusPage<ListedSaga>> {
    return sagaPage(this, options);
  }

  /** Executes the runs of this workflow, until `stop`. `timeoutMs`, `maxAttempts` and the backoff apply to each step. */
  runWorkflow(workflow: Workflow, options?: WorkOptions): Worker {
    return new WorkflowWorker(this, workflow, options);
  }

  /** Waits until the run has completed or is fully compensated. Rejects with `invalid-argument` if the id is unknown. */
  workflowResult<R>(workflow: Workflow<unknown, R> | string, id: string, options?: ResultOptions): Promise<WorkflowResult<R>> {
    return workflowResult(this, workflow, id, options);
  }

  /** Lists, shows and retries runs, and checks them against new code. */
  get workflows(): Workflows {
    return new Workflows(this);
  }

  /** Writes a consistent backup to a directory or to `s3://bucket/prefix`. With `everyMs` or `continuous`, it keeps adding to a series. */
  backup(target: string | URL, options: BackupScheduleOptions | ContinuousBackupOptions): Promise<BackupSchedule>;
  backup(target: string | URL, options?: BackupOptions): Promise<BackupInfo>;
  async backup(target: string | URL, options: BackupOptions | BackupScheduleOptions = {}): Promise<BackupInfo | BackupSchedule> {
    return (await backupApi()).backup(this.#router, target, options);
  }

  /** Resolves when the continuous backup has stored every write that was acknowledged before the call, in any process. */
  async flushBackup(options?: OperationOptions): Promise<void> {
    return (await backupApi()).flushBackup(this.#router, options);
  }

  /** Restores a backup, or the newest of a series, into this database, which must be empty. Call it again after an interruption. */
  async restore(source: string | URL, options: RestoreOptions = {}): Promise<RestoreResult> {
    return (await backupApi()).restore(this.#router, source, options);
  }

  /** An independent copy of a `':memory:'` database. The two share the memory of the rows that neither changes. */
  async clone(...extra: []): Promise<Database> {
    refuseOptions(extra, 'clone');
    const { closed, settings } = this.#router;
    if (closed) throw new DtpError('closed', 'The database was closed.');
    if (settings.clone !== undefined) return settings.clone() as Promise<Database>;
    throw new DtpError('not-supported', "Only a ':memory:' database can be cloned.", { advice: 'Use db.backup and db.restore.' });
  }

  /** Moves the time of a `':memory:'` database forward, so that expiries, delays, schedules and the timers of workflows come due. */
  async skip(ms: number): Promise<void> {
    skip(this.#router, ms);
  }

  /** The permanent history of chosen keys, with proofs. */
  get ledger(): Ledger {
    return new Ledger(this.#router);
  }

  /** Logins, refusals, administrative actions and audited writes. */
  get auditLog(): AuditLog {
    return new AuditLog(this.#router);
  }

  /** Users and roles. */
  get access(): Access {
    return new Access(this.#router);
  }

  /** Lists and recovers the branches that `tx.join` has opened in other systems. */
  get participants(): Participants {
    return new Participants(this);
  }

  /** Counts of all writes and transactions through this handle so far, and the keys that caused most of their reruns. */
  get stats(): ClientStats & { readonly conflicts: Conflicts } {
    return { ...this.#router.stats, conflicts: nameConflicts(this.#router.conflicts.all) };
  }

  /** Ends everything under way - calls reject with `closed`, commits already sent with TransactionOutcomeUnknown - and all connections. May be called again. */
  close(): Promise<void> {
    return closeAfterCleanup(this, () => closeWithBackups(this.#router));
  }

  /** For `await using`. */
  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }
}
