/**
 * A transaction from the call to its end: a function that reads and writes, run until it fits between everybody else's.
 *
 * An attempt reads the latest committed values, each from one replica, and collects its changes; then it is sent as a
 * whole, with the versions that it read. If one of them is not current any more, nothing is written and the function
 * runs again. A function that runs long and often loses would lose for ever; therefore an attempt that was turned down
 * may be given a reservation: the coordinator holds the others back for a moment and sends fresh values along, and the next
 * attempt, which finds them here without asking, commits.
 */
import { types } from 'node:util';
import { isInDefinedTenant, tenantOf, type SelectedTenant } from '../keys/tenant-selector.ts';
import { FunctionContext, isAnyWatched, newPoolUse, reportWrite, unwatch, type PoolUse, type Watched } from './function-context.ts';
import { Attempt, type AttemptOwner, type Outcome } from './attempt.ts';
import { Call, type Delay, type Obstacle } from '../connection/call.ts';
import type { CallSubject } from '../connection/call-trace.ts';
import { Commit, pauseMs, type Committer } from './commit.ts';
import type { Reservation } from './reservation.ts';
import { keepStack } from '../failure.ts';
import { nothingCarried, withoutReads, type Carried } from './carried.ts';
import { Footprint, type Entry, type Order } from './footprint.ts';
import { conflictsInHaste, isWorthKeeping, Losses, mayKeepReads } from './losses.ts';
import { lateWrite, warnOfUnusedRead, warnOfLateCall, whenDrained } from './missing-await.ts';
import type { EncodedKey, Key } from '../keys/keys.ts';
import { DrawnNumbers } from './numbers.ts';
import { flagOf, invalid, maxAttemptsOf, protocolOf, transactionOptionNames, type TransactionOptions } from '../options.ts';
import type { Phase } from './phase.ts';
import { AttemptLists, type Lister } from '../ranges/attempt-lists.ts';
import { inSlices } from '../ranges/steps.ts';
import { limits } from '../wire/limits.ts';
import { Reading, type Reader } from './reading.ts';
import type { Router } from '../connection/routing.ts';
import type { Transaction, TransactionParts } from './transaction.ts';
import type { TransactionSetup } from './transaction-setup.ts';
import { joinedAttempts, TurnRequest } from './turn.ts';
import {
  attemptWasAbandoned, boundCrossed, errorOverValue, functionHasEnded, selfConflict, tooManyConflicts, wrongOperand,
} from './run-errors.ts';
import { DtpError } from '../wire/errors.ts';
import { levelOfHolds } from '../wire/placement/hold-range.ts';
import { fieldsOf } from '../wire/messages/fields.ts';
import { AbortReason, Tag, type Aborted } from '../wire/messages/messages.ts';
import type { Value, Version } from '../wire/messages/transaction.ts';
import type { Results } from '../wire/messages/results.ts';

/** What is chained to it runs behind all that is due already. */
const nextMicrotask = Promise.resolve();

/** A transaction from the call to its end, over all its attempts. */
export class TransactionRun<R, Tx extends Transaction> extends Call<R> implements Committer, Reader<Entry>, Watched, Lister, AttemptOwner {
  readonly namedProtocol: Lister['namedProtocol'];
  readonly #run: (tx: Tx) => R | PromiseLike<R>;
  readonly #setup: TransactionSetup<Tx>;
  /** The context (AsyncLocalStorage) of who called: what has the function run again is a message, and those arrive in another one. */
  #caller!: FunctionContext;
  readonly maxAttempts: number;
  readonly #protocol: number | null;
  readonly #readsSnapshot: boolean;
  readonly #tenant: SelectedTenant | undefined;
  #drawn: DrawnNumbers | undefined;
  #attempts = 0;
  #attemptAtMs = 0;
  #phase: Phase = { at: 'over' };
  #footprint!: Footprint;
  #lists: AttemptLists | null = null;
  /** The function's object. */
  #transaction!: Tx;
  /** The object that accepts calls now: the function's, then that of the hooks. */
  #active!: Tx;
  #draw!: TransactionParts['draw'];
  /** Null unless a layer has asked for the hooks of this attempt. */
  #hooks: Attempt<Tx> | null = null;
  #result: R | undefined;
  #reservation: Reservation | null = null;
  readonly #losses = new Losses();
  /** Whether the function, in its last run, has given a promise, and not its result at once. */
  #hasPromised = false;
  readonly #readings: Reading<Entry>[] = [];

  constructor(router: Router, run: (tx: Tx) => R | PromiseLike<R>, options: TransactionOptions | undefined, setup: TransactionSetup<Tx>) {
    super(router, options, transactionOptionNames);
    this.#setup = setup;
    if (typeof run !== 'function') throw invalid('fn', 'a function', run);
    this.#run = run;
    this.maxAttempts = maxAttemptsOf(options?.maxAttempts, router.settings.maxAttempts);
    this.#tenant = tenantOf(options?.snapshot);
    this.#readsSnapshot = this.#tenant !== undefined || flagOf('snapshot', options?.snapshot);
    this.namedProtocol = options?.protocol;
    this.#protocol = protocolOf(options?.protocol, router.settings.protocol);
  }

  protected start(): void {
    // Captured here, so that it includes the context that subscribers of the diagnostics channel have entered.
    this.#caller = new FunctionContext();
    this.#attempt(null);
  }

  protected override get traceSubject(): CallSubject {
    return { operation: 'transaction' };
  }

  protected get inFlight(): boolean {
    if (this.#hooks?.offer?.carrier !== undefined) return true;
    if (this.#hooks?.holding?.decide !== undefined) return this.#phase.at === 'deciding';
    return this.#phase.at === 'committing' && this.#phase.commit.inFlight && this.#footprint.hasChanges;
  }

  protected get obstacle(): Obstacle | null {
    if (this.#phase.at === 'committing') return this.#phase.commit.obstacle;
    for (const { obstacle } of this.#readings) if (obstacle !== null) return obstacle;
    return this.#lists?.obstacle ?? null;
  }

  protected details(): Record<string, unknown> {
    // The ID of a hold would make dtp explain report a commit, whatever the deciding database did.
    const transaction = this.#attempts === 0 || this.#hooks?.holding?.decide !== undefined
      ? undefined : (this.#hooks?.offer?.carrier ?? this.#transaction).name;
    return {
      attempts: this.#attempts, ...(this.#losses.key !== undefined && { key: this.#losses.key }),
      ...(transaction !== undefined && { transaction }),
    };
  }

  protected override stopped(error: DtpError): void {
    const phase = this.#phase;
    // The outcome is known, and slow hooks must not change it.
    if (phase.at === 'concluding' && phase.settle !== null) return phase.settle();
    // Only whether the function's own error may be shown was still being asked: better shown than replaced.
    const reason = phase.at === 'checking' ? phase.thrown : error;
    const kind = this.inFlight ? 'unknown' : 'failed';
    if (this.#hooks !== null) this.#hooks.wasCutShort = true;
    if (this.#isOpen) this.#active.end(() => error);
    this.fail(reason);
    void this.#runAfterHooks({ kind, error: reason });
  }

  get #isOpen(): boolean {
    const { at } = this.#phase;
    return at === 'opening' || at === 'running' || at === 'draining' || at === 'completing';
  }

  get #runMs(): number {
    return Math.ceil(this.router.nowMs() - this.#attemptAtMs);
  }

  get drawn(): DrawnNumbers {
    return (this.#drawn ??= new DrawnNumbers(this.#setup.numbers, this.#setup.ids));
  }

  currentAttempt(): Attempt<Tx> {
    return (this.#hooks ??= new Attempt(this, this.#attempts));
  }

  retryAttempt(cause: unknown): void {
    this.#endAttempt(attemptWasAbandoned);
    this.#giveUpReservation();
    this.#retryAfter(cause);
  }

  #retryAfter(cause: unknown): void {
    this.#losses.cause = cause;
    this.#tryAgain(AbortReason.conflict, nothingCarried, { cause });
  }

  writing(key: Key): void {
    if (this.#phase.at === 'draining') this.#phase.lateKey ??= key;
  }

  #runAfterHooks(outcome: Outcome): Promise<void> | undefined {
    const hooks = this.#hooks;
    this.#hooks = null;
    return hooks === null ? undefined : this.#caller.runInAsyncScope(() => hooks.runAfterHooks(outcome));
  }

  /** Runs the hooks after the outcome, then `next`. */
  #conclude(outcome: Outcome, next: () => void): void {
    const phase: Phase = { at: 'concluding', settle: outcome.kind === 'retry' ? null : next };
    if (outcome.kind !== 'retry') this.#giveUpReservation();
    this.#phase = phase;
    void this.#runAfterHooks(outcome)?.then(() => {
      if (this.#phase === phase) next();
    });
  }

  #resolve(version: Version | undefined, results?: Results): void {
    if (this.#hooks === null) this.succeed(this.#result as R);
    else this.#conclude({ kind: 'committed', version, ...(results && { results }) }, () => this.succeed(this.#result as R));
  }

  #reject(error: unknown): void {
    if (this.#hooks === null) this.fail(error);
    else this.#conclude({ kind: 'failed', error }, () => this.fail(error));
  }

  protected override get delay(): Delay {
    return { remark: this.#losses.remark(this.#attempts), cause: this.#losses.cause };
  }

  protected release(): void {
    unwatch(this);
    this.#abandonReadings();
    if (this.#phase.at === 'committing' || this.#phase.at === 'checking') this.#phase.commit.abandon();
    if (this.#phase.at === 'pausing') this.#phase.timer.cancel();
    this.#phase = { at: 'over' };
    this.#giveUpReservation();
  }

  /** `carried` is null in the first attempt, which uses the cache. */
  #attempt(carried: Carried | null): void {
    this.#attempts++;
    this.#attemptAtMs = this.router.nowMs();
    this.router.countAttempt(this.#attempts);
    this.#losses.streak?.attemptStarts();
    this.#footprint = new Footprint(this.router.partitionOf, this.router.cache, this.#readsSnapshot ? withoutReads(carried) : carried);
    this.#footprint.defersLimits = this.#readsSnapshot;
    let draw: TransactionParts['draw'] | undefined;
    this.#draw = (key, minimum) => (draw ??= this.drawn.forRun())(key, minimum);
    this.#transaction = this.#open();
    if (!this.#readsSnapshot) return this.#callFunction();
    this.#phase = { at: 'opening' };
    this.#lists?.openSnapshot(this.#tenant).then(() => this.settled || this.#callFunction(), (error: unknown) => this.fail(error));
  }

  #callFunction(): void {
    const transaction = this.#transaction;
    this.#phase = { at: 'running' };
    const isCurrent = (): boolean => this.#phase.at === 'running' && this.#transaction === transaction;
    // An async function that awaits nothing is done before this is true.
    let hasWaited = false;
    const pools = newPoolUse();
    this.#runFunction(transaction, pools).then(
      (result) => {
        const refusal = pools?.end();
        if (!isCurrent()) return;
        if (refusal !== undefined) return this.#threw(refusal);
        const key = transaction.unheardKey(hasWaited || (this.#hasPromised && !types.isAsyncFunction(this.#run)));
        if (key !== undefined) warnOfUnusedRead(this.router.environment, key);
        this.#result = result;
        this.#drain();
      },
      (error: unknown) => {
        pools?.end();
        if (isCurrent()) this.#threw(error);
      },
    );
    void nextMicrotask.then(() => (hasWaited = true));
  }

  #open(): Tx {
    const fetch = (entries: readonly Entry[]): void => {
      if (entries.length <= limits.transactionKeysMax) return Reading.start(this.router, Tag.read, this, entries);
      for (const some of inSlices(entries, limits.transactionKeysMax)) Reading.start(this.router, Tag.read, this, some);
    };
    this.#lists = new AttemptLists(this, this.#footprint, this.#lists);
    this.#active = this.#setup.create({ footprint: this.#footprint, lists: this.#lists, fetch, draw: this.#draw, run: this });
    return this.#active;
  }

  #runFunction(transaction: Tx, pools: PoolUse | undefined): Promise<R> {
    try {
      const run = (): Promise<R> => {
        const result = this.#run(transaction);
        this.#hasPromised = typeof (result as PromiseLike<R> | undefined)?.then === 'function';
        return Promise.resolve(result);
      };
      return this.#caller.run(run, pools, this.#losses.streak?.isSuspect === true ? this : undefined);
    } catch (error) {
      return Promise.reject(error as Error); // A function that isn't async.
    }
  }

  /** Code that the function did not await may still be about to write. A commit without those writes would lose them silently. */
  #drain(): void {
    const phase: Phase = { at: 'draining', lateKey: undefined };
    const transaction = this.#transaction;
    this.#phase = phase;
    const isWaiting = (): boolean => this.#readings.length > 0 || this.#lists?.isWaiting === true || transaction.isDrawing;
    whenDrained(this.router, transaction, () => this.#phase === phase && isWaiting(), () => {
      if (this.#phase !== phase) return;
      this.#endAttempt(() => {
        warnOfLateCall(this.router.environment);
        return functionHasEnded();
      });
      if (phase.lateKey !== undefined) return this.#reject(lateWrite(phase.lateKey));
      if (this.#onlyReadsSnapshot) return this.#resolve(undefined);
      if (this.#footprint.excess !== null) return this.#reject(this.#footprint.excess);
      this.#footprint.defersLimits = false;
      this.#afterExpiry(() => (this.#hooks?.hasBeforeHooks === true ? this.#complete(this.#hooks) : this.#send()));
    });
  }

  #afterExpiry(next: () => void, checks?: Promise<unknown>): void {
    const snapshot = this.#lists?.snapshot;
    if (snapshot?.hasExpiredKeys !== true && checks === undefined) return next();
    const phase: Phase = { at: 'completing' };
    this.#phase = phase;
    const done = Promise.all([checks, snapshot?.hasExpiredKeys === true && snapshot.deleteExpiredKeys(this.currentAttempt().signal)]);
    done.then(() => this.#phase === phase && next(), (error: unknown) => this.#phase === phase && this.#reject(error));
  }

  /** Such an attempt needs no validation. A hook before the commit counts as a write, because it may make one. */
  get #onlyReadsSnapshot(): boolean {
    return this.#readsSnapshot && !this.#footprint.hasChanges && this.#hooks?.hasBeforeHooks !== true;
  }

  /**
   * The hooks get an object of their own, so that the application cannot change the attempt behind their backs. It reads the present:
   * a snapshot would lack the records that joined branches have written meanwhile.
   */
  #complete(hooks: Attempt<Tx>): void {
    const phase: Phase = { at: 'completing' };
    this.#phase = phase;
    this.#footprint.beginHooks();
    const transaction = this.#open();
    this.#caller.runInAsyncScope(() => hooks.runBeforeHooks(transaction)).then(
      () => {
        if (this.#phase !== phase) return;
        const { tooManyKeys } = this.#footprint;
        if (tooManyKeys !== undefined) return this.#threw(tooManyKeys);
        this.#endAttempt();
        this.#send();
      },
      (error: unknown) => {
        if (this.#phase === phase) this.#threw(error);
      },
    );
  }

  #send(): void {
    if (this.#footprint.onlyRead === 'confirmed') return this.#resolve(undefined);
    if (!this.#footprint.hasChanges && !this.#footprint.hasReads) return this.#resolve(undefined);
    const commit = this.#commit('all');
    this.#phase = { at: 'committing', commit };
    commit.start(this.#hooks?.isQueued !== true);
  }

  /**
   * The function gave up. Perhaps because of what it read, and what it read may never have been true at any one instant:
   * so that is asked first, and if it wasn't, the function gets another try.
   */
  #threw(thrown: unknown): void {
    if (this.#hooks?.isTransient?.(thrown) === true) return this.retryAttempt(thrown);
    this.#endAttempt();
    keepStack(thrown);
    if (this.#onlyReadsSnapshot || this.#footprint.excess !== null) return this.#reject(thrown);
    // What may succeed unchanged comes from nodes that could not answer, and not from what was read.
    if (thrown instanceof DtpError && thrown.retryable) return this.#reject(thrown);
    if (this.#lists?.hasLostInstant !== true) return this.#afterExpiry(() => this.#failIfTrue(thrown), this.#hooks?.runFailureHooks());
    this.#giveUpReservation();
    this.#tryAgain(AbortReason.stale, nothingCarried, { cause: thrown });
  }

  #failIfTrue(thrown: unknown): void {
    if (!this.#footprint.hasReads) return this.#reject(thrown);
    if (!this.#footprint.hasFewReads) return this.#reject(this.#footprint.tooManyKeys);
    const commit = this.#commit('reads');
    this.#phase = { at: 'checking', commit, thrown };
    commit.start();
  }

  #commit(what: 'all' | 'reads'): Commit {
    this.#hooks?.seal();
    // The last attempt waits in line, because it cannot run again.
    const mayYield = this.#hooks !== null && joinedAttempts.has(this.#hooks) && this.#attempts < this.maxAttempts;
    let order = this.#footprint.order(what);
    if (mayYield && order.writes.length > 0) order = { ...order, joinedRunMs: this.#runMs };
    if (this.#readsSnapshot) order = { rerunMs: this.#runMs, ...order };
    const holding = what === 'all' ? this.#hooks?.holding : undefined;
    // An older coordinator would ignore the extension, and commit the writes.
    if (holding !== undefined) order = { ...order, hold: holding.names, level: levelOfHolds };
    const reservation = this.#reservation?.serves(order) === true ? this.#reservation : null;
    if (reservation === null) this.#giveUpReservation();
    this.#reservation = null;
    // Nodes commit what has listed by DTP, whatever the default of the cluster or of this handle.
    const hasListed = order.ranges.length > 0;
    if (mayKeepReads(this.#attempts, this.maxAttempts) && isWorthKeeping(order, this.#footprint))
      order = { wantsChanges: true, ...order };
    const commit =
      new Commit(this.router, this, order, hasListed ? null : this.#protocol, hasListed || order.reads.length > 0, reservation);
    if (this.#transaction.name === undefined) this.#transaction.sentBy(commit);
    if (what === 'all') this.#footprint.forgetChanged();
    if (what === 'all' && isAnyWatched()) this.#caller.runInAsyncScope(() => this.#footprint.changedKeys.forEach(reportWrite));
    return commit;
  }

  committed(version: Version, isLast: boolean, results?: Results): void {
    const decide = this.#phase.at === 'committing' ? this.#hooks?.holding?.decide : undefined;
    if (decide !== undefined) return this.#awaitDecision(decide);
    if (isLast && this.#phase.at === 'committing') this.#footprint.learnWritten(version);
    if (this.#phase.at === 'checking') this.#reject(this.#phase.thrown);
    else this.#resolve(version, results);
  }

  #awaitDecision(decide: () => Promise<Outcome>): void {
    const phase: Phase = { at: 'deciding' };
    this.#phase = phase;
    void this.#caller.runInAsyncScope(decide).then((outcome) => {
      if (this.#phase !== phase) return;
      if (outcome.kind === 'retry') return this.#retryAfter(outcome.cause);
      if (outcome.kind !== 'committed') return this.#conclude(outcome, () => this.fail(outcome.error));
      if (outcome.version !== undefined) this.#footprint.learnWritten(outcome.version);
      // The release has written another value to the record.
      this.router.cache.forget(this.#hooks?.holding?.names.hold as EncodedKey);
      this.#resolve(outcome.version);
    });
  }

  wroteOutside(key: EncodedKey): void {
    if (this.#phase.at === 'running' && this.#footprint.hasRead(key)) this.#losses.streak?.wroteOutside(key);
  }

  aborted(answer: Aborted, reservation: Reservation | null, { ranges }: Order): void {
    const { reason, key, value } = fieldsOf(answer);
    const phase = this.#phase;
    this.#reservation = reservation;
    this.router.conflicts.aborted(answer, ranges, isInDefinedTenant);
    this.#losses.aborted(answer, this.#footprint);
    if (this.#hooks !== null) this.#hooks.metHold = this.#losses.held !== undefined;
    if (this.#losses.streak?.isSelfInflicted === true) return this.#reject(selfConflict(this.#losses.key, this.details()));
    const carried = this.#footprint.carriedAfter(answer, ranges);
    if (reason === AbortReason.stale) this.#footprint.unlearn(key, carried.rows);
    if (reason === AbortReason.boundMin || reason === AbortReason.boundMax) {
      return this.#failOverValue(value, (found) => {
        this.#transaction.explainBound?.(key, found);
        this.#active.explainBound?.(key, found);
        return boundCrossed(this.#losses.key, found, reason === AbortReason.boundMin ? 'min' : 'max');
      });
    }
    if (reason === AbortReason.operand && !this.#footprint.isRenewed(key))
      return this.#failOverValue(value, (found) => this.#footprint.refusalOf(key) ?? wrongOperand(this.#losses.key, found));
    // What the function threw, if it did, may be due to what it read, and that is not known to be true.
    this.#tryAgain(reason, carried, phase.at === 'checking' ? { cause: phase.thrown } : undefined);
  }

  #tryAgain(reason: AbortReason, carried: Carried, options: ErrorOptions | undefined): void {
    if (this.#attempts >= this.maxAttempts)
      return this.#reject(tooManyConflicts(this.#attempts, this.#losses.key, this.details(), options));
    if (this.#hooks === null) this.#startOver(reason, carried);
    else this.#conclude({ kind: 'retry', cause: options?.cause }, () => this.#startOver(reason, carried));
  }

  #startOver(reason: AbortReason, carried: Carried): void {
    this.#losses.startsOver(reason);
    if (this.#reservation?.lease === 0 && this.#awaitsTurn(this.#reservation)) return;
    const failures = this.#reservation === null ? this.#attempts : this.#losses.failuresInLine;
    if (failures <= 0) return this.#attempt(carried);
    this.#phase = { at: 'pausing', timer: this.router.later(pauseMs(this, reason, failures), () => this.#attempt(carried)) };
  }

  /** Blind writers of the key try without a reservation first, because reservations would make them run one at a time. */
  #awaitsTurn(refusal: Reservation): boolean {
    const key = this.#losses.streak?.key ?? null;
    this.#reservation = null;
    if (key === null || (!this.#footprint.hasRead(key) && this.#attempts < conflictsInHaste)) return false;
    const request = new TurnRequest(this, refusal, { key, runMs: this.#runMs }, (reservation, carried) => {
      this.#reservation = reservation;
      this.#attempt(carried);
    });
    this.#phase = { at: 'pausing', timer: request };
    request.start();
    return true;
  }

  commitFails(error: DtpError): void {
    if (this.#phase.at === 'checking') return this.#reject(this.#phase.thrown);
    // An older node has returned since the attempt chose them. A rerun has none.
    if (error.code === 'not-supported' && this.#footprint.hasRenewals) return this.#retryAfter(error);
    const repair = this.#setup.repair(error, this.#footprint);
    if (repair === undefined) return this.#reject(error);
    const phase: Phase = { at: 'completing' };
    this.#phase = phase;
    repair.then(() => this.#phase === phase && this.#retryAfter(error), (cause: unknown) => this.#phase === phase && this.#reject(cause));
  }

  /** A rerun commits as usual, because it may have a reservation to use. */
  isOnlyRead(keyCount: number): boolean {
    return this.#footprint.onlyRead === 'expected' && this.#attempts === 1 && keyCount === this.#footprint.keyCount;
  }

  readingBegins(reading: Reading<Entry>): void {
    this.#readings.push(reading);
  }

  readingArrives(reading: Reading<Entry>, versionsAndValues: readonly (Version | Value)[]): void {
    this.#drop(reading);
    if (reading.isConfirmed) this.#footprint.onlyRead = 'confirmed';
    this.#active.arrived(reading.items, versionsAndValues);
  }

  readingFails(reading: Reading<Entry>, error: DtpError): void {
    this.#drop(reading);
    this.#active.failed(reading.items, error);
  }

  #endAttempt(why = functionHasEnded): void {
    this.#active.end(why);
    this.#abandonReadings();
  }

  #abandonReadings(): void {
    for (const reading of this.#readings.splice(0)) reading.abandon();
  }

  #drop(reading: Reading<Entry>): void {
    this.#readings.splice(this.#readings.indexOf(reading), 1);
  }

  #giveUpReservation(): void {
    this.#reservation?.giveUp();
    this.#reservation = null;
  }

  /** The value is true, but what it was to be changed by may come from reads that were not. */
  #failOverValue(value: Value, errorFor: (found: unknown) => DtpError): void {
    this.#failIfTrue(errorOverValue(this.#losses.key, value, errorFor));
  }
}
