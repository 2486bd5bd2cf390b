/**
 * Runs the transactions that an application or its ORM starts inside a branch. Each becomes a savepoint, and either behaves as it
 * would on a pool, or makes the branch fail.
 *
 * A savepoint undoes all that followed it, whoever sent it. So the joined connection acts as a pool, and every statement arrives with
 * its borrower. The transaction object of an ORM is one borrower, whose nested transactions are the ORM's own: see orms/nesting.ts.
 */
import assert from 'node:assert';
import { callOf, ownOf, type Borrower, type Call, type Modes, type Nested } from './borrowers.ts';
import { FreshReads, hasSnapshot } from './fresh-reads.ts';
import { overlapAdvice, transactionFailed, type SavepointHost, type Statement } from './host.ts';
import { isRowWrite, OvertakingWrites } from './overtaking-writes.ts';
import { IndirectUse, shapeOf } from './indirect-use.ts';
import type { OrmNested } from '../lender.ts';
import { enclosingLevels, OrmNesting, runInLevel, type Enclosing, type Level } from '../orms/nesting.ts';
import { SessionLocks } from './session-locks.ts';
import { SpareReads, writesMax, type Sent } from './spare-reads.ts';
import type { Guard } from '../sql-driver.ts';
import { conflicts, harmless, isSavepointCommand, isUnaffected, isWriting } from './statement-traits.ts';
import {
  isLocalSetting,
  leavesNothing,
  setsOrNotifies,
  takesLock,
  traitsOf,
  withoutAssumedTables,
  type Traits,
} from './statement-traits.ts';
import { StatementTurns, type Access } from './statement-turns.ts';
import { commitBeside, hasSettings, imposesModes, isSuspended, noteIndirectSettings } from './suspension.ts';
import { resume, statementsIn, suspend, unlessAborted } from './suspension.ts';

const levels = ['read uncommitted', 'read committed', 'repeatable read', 'serializable'];
const modes = `(?: read (?:write|only),?)?(?: isolation level (${levels.join('|')}))?(?:,? read (?:write|only))?`;
const commandPattern = new RegExp(
  `^(begin|start|set(?= transaction)|commit|end|rollback|abort)(?: work| transaction)?${modes}$`,
);

const overlapProblem =
  'a statement overlaps with a nested transaction that stays open, and one connection cannot isolate them.';

/** As with a visible trigger, a write that has waited in vain counts as following the transaction, which then cannot roll back. */
const passesHiddenTrigger = ({ isOverdue, traits }: Call<unknown>): boolean =>
  isOverdue === true && isRowWrite(traits());

export class Savepoints<Result> {
  /** The joined connection itself. */
  readonly root: Borrower = { within: [], open: [], modes: {} };
  readonly #host: SavepointHost<Result>;
  readonly #guard: Guard;
  readonly #turns: StatementTurns<object>;
  /** The open transactions that have a savepoint, in the order of those. */
  readonly #started: Nested[] = [];
  #openCount = 0;
  #savepoints = 0;
  #sent = 0;
  readonly #spare: SpareReads;
  readonly #writes: OvertakingWrites;
  #level: string | undefined;
  readonly #indirect: IndirectUse;
  readonly #reads: FreshReads;
  readonly #locks: SessionLocks;
  readonly #orms = new OrmNesting();

  constructor(host: SavepointHost<Result>, guard: Guard) {
    this.#host = host;
    this.#guard = guard;
    this.#indirect = new IndirectUse(guard, (names) => host.definitions(names, 'overlap'));
    this.#spare = new SpareReads(host.rows, guard, this.#indirect);
    this.#writes = new OvertakingWrites(host.rows, guard, this.#indirect);
    this.#reads = new FreshReads(host, guard);
    this.#locks = new SessionLocks(host, guard);
    this.#turns = new StatementTurns(guard, () => this.#refuseOverlap());
    guard.checkEnd = () => {
      if (this.#openCount > 0 || this.#orms.hasRunningCallback)
        throw guard.refuse(
          'a nested transaction was still open at the end.',
          'Await it, or end it with COMMIT or ROLLBACK.',
        );
    };
  }

  borrow(lender: Borrower): Borrower {
    return { within: [...lender.within, ...lender.open], open: [], modes: {} };
  }

  /** Whether a request to cancel the connection's statement would hit one of this borrower. */
  mayCancel(borrower: Borrower): boolean {
    if (this.#turns.current === borrower || !this.#turns.isWaiting(borrower)) return this.#turns.current === borrower;
    throw this.#guard.refuse('a statement timed out while it waited for a nested transaction.', overlapAdvice);
  }

  run(borrower: Borrower, statement: Statement<Result>): Promise<Result> {
    const [, verb, level] = commandPattern.exec(statement.command.replaceAll(/ ?, ?/g, ', ')) ?? [];
    const isConcurrent = this.#turns.current === borrower || this.#turns.isWaiting(borrower);
    const call = callOf(borrower, statement, enclosingLevels());
    const access = (): Access => (verb === undefined ? this.#accessOfCall(call) : 'free');
    const inspect = async (isFinal: boolean): Promise<unknown> =>
      access() === 'conflicting' && this.#inspect(call, isFinal);
    const confirm = (): Promise<boolean> | undefined => (verb === undefined ? this.#confirm(call) : undefined);
    return this.#turns.run(
      borrower,
      { access, inspect, confirm, isOfTransaction: borrower.open.length > 0 },
      async () => {
        // The branch may have ended while the statement waited.
        this.#guard.check();
        if (verb === undefined) return this.#send(call);
        if (!['begin', 'start', 'set'].includes(verb))
          return this.#end(borrower, verb === 'commit' || verb === 'end', statement);
        const isForBranch = verb === 'set' && this.#host.setsRunningTransaction;
        if (level !== undefined) await this.#requireLevel(level, isForBranch);
        const wanted = {
          ...(level && { level }),
          ...(statement.command.includes('read only') && { isReadOnly: true }),
        };
        if (verb === 'set') Object.assign(borrower.open.at(-1) ?? borrower.modes, wanted);
        else this.#begin(borrower, wanted, isConcurrent);
        return this.#host.resultOf(verb);
      },
    );
  }

  /** Gives the branch the isolation level of an ORM if that is still possible. Resolves to the borrower for the ORM's statements. */
  async borrowAt(lender: Borrower, isolation: string | null | undefined): Promise<Borrower> {
    if (!isolation) return lender;
    const level = isolation.toLowerCase();
    if (!levels.includes(level))
      throw this.#guard.refuse(`the isolation level ${level} is unknown.`, `Use one of ${levels.join(', ')}.`);
    return this.#inTurn(lender, async () => {
      await this.#requireLevel(level, true);
      return level === this.#level ? lender : { ...this.borrow(lender), modes: { level } };
    });
  }

  async nest<T>(borrower: Borrower, work: (nested: OrmNested) => Promise<T>, parent?: OrmNested): Promise<T> {
    const enclosing = enclosingLevels(parent as Level | undefined);
    const open = async (): Promise<Level> =>
      this.#orms.open(enclosing, this.#host.localSettings?.(), this.#othersOf(borrower).length > 0);
    // It waits in a queue of its own, so that the borrower's statements can pass it.
    const level = await this.#inTurn({}, open, () => this.#accessOfStart(borrower, enclosing, () => harmless));
    const nested = Object.assign(level, {
      commit: async () =>
        level.settings && this.#inTurn(borrower, async () => level.settings?.end().catch(unlessAborted)),
      detach: () => void (level.hasCallback = false),
    });
    try {
      return await runInLevel(level, () => work(nested));
    } finally {
      nested.detach();
      this.#orms.close(level);
      this.#turns.next();
    }
  }

  #inTurn<T>(queue: object, work: () => Promise<T>, access = (): Access => 'free'): Promise<T> {
    return this.#guard.run(() =>
      this.#turns.run(queue, { access, isOfTransaction: true }, () => (this.#guard.check(), work())),
    );
  }

  #confirm(call: Call<Result>): Promise<boolean> | undefined {
    const others = this.#host.rows.hiddenTriggers === undefined ? [] : this.#othersOf(call.borrower);
    if (others.length === 0 || passesHiddenTrigger(call)) return undefined;
    return this.#spare.seesHiddenTrigger(call.statement, call.traits(), others).then((sees) => {
      if (sees) call.waitsFor = others;
      return !sees;
    });
  }

  #accessOfCall(call: Call<Result>): Access {
    const { borrower, enclosing, traits, agreedAt, isOverdue } = call;
    if (call.waitsFor?.some(({ isOpen }) => isOpen) && !passesHiddenTrigger(call)) return 'conflicting';
    if (agreedAt === this.#sent) return 'independent';
    const others = this.#othersOf(borrower);
    if (!noteIndirectSettings(others, this.#indirect) && traits() !== harmless) return 'conflicting';
    const starts = borrower.open.some(({ scope }) => scope === undefined);
    const access = starts ? this.#accessOfStart(borrower, enclosing, traits) : this.#accessOf(borrower, traits);
    if (access === 'free') return access;
    if (this.#started.some(hasSettings) && !this.#maySuspend(call)) return 'conflicting';
    if (access !== 'conflicting' || !isRowWrite(traits()) || this.#orms.accessOf(enclosing) !== 'free') return access;
    if (others.some(imposesModes)) return access;
    return isOverdue === true || others.every(({ later }) => later !== undefined) ? 'independent' : access;
  }

  /** A rollback to a later savepoint would undo the suspension or its end. */
  #maySuspend({ borrower, statement }: Call<Result>): boolean {
    const others = this.#othersOf(borrower);
    if (!others.some(hasSettings) && !this.#started.some(isSuspended)) return true;
    const isOfOrm = statement.isOfOrm || this.#orms.innermost !== undefined;
    return !isOfOrm && others.every((nested, i) => nested === this.#started[i]);
  }

  #accessOfStart(borrower: Borrower, enclosing: Enclosing, traits: () => Traits): Access {
    const ofPool = this.#accessOf(borrower, traits);
    const ofOrms = this.#orms.accessOf(enclosing);
    return ofOrms === 'free' || ofPool === 'conflicting' ? ofPool : ofOrms;
  }

  #othersOf(borrower: Borrower): Nested[] {
    return this.#started.filter((nested) => !borrower.open.includes(nested) && !borrower.within.includes(nested));
  }

  #accessOf(borrower: Borrower, traits: () => Traits): Access {
    const accesses = this.#othersOf(borrower).map((nested) => {
      const access = this.#accessBeside(nested, traits());
      // A loop must not wait in each round.
      return access === 'overtaking' && nested.hidden !== undefined ? 'independent' : access;
    });
    return (['conflicting', 'overtaking', 'independent'] as const).find((each) => accesses.includes(each)) ?? 'free';
  }

  #accessBeside(nested: Nested, traits: Traits): Access {
    const { statements, level = this.#level } = nested;
    if (imposesModes(nested)) return 'conflicting';
    const holdsForAll = (
      test: (own: Traits, other: Traits) => boolean,
      as = (each: Traits): Traits => each,
    ): boolean => {
      const done = this.#indirect.known(traits === harmless ? [] : [...statements.values()].map(as));
      const wanted = this.#indirect.known([as(traits)]);
      return wanted !== undefined && done?.every((own) => wanted.every((other) => test(own, other))) === true;
    };
    const isIndependent = (own: Traits, other: Traits): boolean => !conflicts(own, other, hasSnapshot(level));
    if (!hasSettings(nested) && holdsForAll(isIndependent)) return 'independent';
    // The server finds no serialization anomaly within one connection.
    const mayOvertake = holdsForAll(level === 'serializable' ? isIndependent : isUnaffected, withoutAssumedTables);
    return mayOvertake ? 'overtaking' : 'conflicting';
  }

  /** Whether the statement conflicts with any of the earlier ones, also through views, functions and triggers. */
  async #conflicts(earlier: readonly Traits[], traits: Traits): Promise<boolean> {
    const done = await this.#indirect.load(earlier.map(withoutAssumedTables));
    const wanted = await this.#indirect.load([withoutAssumedTables(traits)]);
    return done.some((own) => wanted.some((other) => conflicts(own, other, true)));
  }

  /** A transaction that others have overtaken may go on only if their work cannot change its result. */
  async #checkOrder(call: Call<Result>, own: readonly Nested[]): Promise<void> {
    const { statement, enclosing, traits } = call;
    if (isSavepointCommand(statement.text)) return;
    const conflictsWith = (texts: readonly string[]): Promise<boolean> =>
      this.#conflicts(texts.map(traitsOf), traits());
    const hidden = own.flatMap((nested) => nested.hidden ?? []);
    const keepsOrder = await this.#orms.keepsOrder(enclosing, statement.text, own.length > 0, conflictsWith);
    const meets = async (earlier: Traits[]): Promise<boolean> =>
      earlier.length > 0 && this.#conflicts(earlier, traits());
    if (!keepsOrder || (await meets(own.flatMap(({ later }) => [...(later?.values() ?? [])]))))
      throw this.#refuseOverlap();
    if (!(await meets(hidden.map((each) => each.traits)))) return;
    if (!(await this.#writes.isUnaffected(await this.#record(call), hidden))) throw this.#refuseOverlap();
  }

  async #noteBeside(call: Call<Result>, others: readonly Nested[]): Promise<void> {
    const traits = call.traits();
    if (isRowWrite(traits)) await this.#indirect.load([traits, ...statementsIn(others)]);
    const effects = this.#indirect.known([traits]);
    const isReading = effects?.every(({ kind, tables }) => kind === 'read' || tables?.length === 0) === true;
    const leavesWork = !isReading || effects.some(setsOrNotifies);
    for (const nested of others) {
      const { level = this.#level, statements } = nested;
      const access = this.#accessBeside(nested, traits);
      // The end of a savepoint also ends all later ones.
      if (/\b(?:release|rollback)\b/.test(traits.words)) nested.depth = undefined;
      nested.isMixed ||= leavesWork;
      nested.keepsSavepoint ||= leavesWork && !isRowWrite(traits) && ownOf(call.borrower).length > 0;
      if (access === 'conflicting' && isRowWrite(traits)) {
        const order = await this.#writes.orderOf(await this.#record(call), nested);
        if (order === 'unknown') throw this.#refuseOverlap();
        nested.later ??= new Map();
        if (order === 'after') nested.later.set(shapeOf(traits), traits);
      }
      if (nested.later?.size) nested.later.set(shapeOf(traits), traits);
      if (access !== 'overtaking' && nested.later === undefined) continue;
      nested.hidden ??= [];
      const hasRead = [...statements.values()].some(({ words }) => this.#host.takesSnapshot(words));
      if (!isReading && hasRead && hasSnapshot(level)) nested.hidden.push(await this.#record(call));
    }
  }

  /** A loop may fill one array again for each statement. */
  async #record({ borrower, statement: { text, values }, traits }: Call<Result>): Promise<Sent> {
    const within = ownOf(borrower);
    const context = await this.#host.rows.contextOf?.(text);
    return { text, values: Array.isArray(values) ? values.slice() : values, traits: traits(), within, context };
  }

  /** After a failure the statement counts as conflicting. */
  async #inspect(call: Call<Result>, isFinal: boolean): Promise<void> {
    if ((this.#host.awaitsSnapshot === true && !isFinal) || !this.#maySuspend(call)) return;
    try {
      const { borrower, statement, traits } = call;
      if (this.#host.awaitsSnapshot === true) {
        await this.#host.takeSnapshot?.();
        this.#reads.note('SELECT');
        for (const nested of this.#started) nested.hasOldSnapshot = this.#reads.isOld(this.#level);
      }
      await this.#indirect.load([traits(), ...statementsIn(this.#started)]);
      noteIndirectSettings(this.#started, this.#indirect);
      if (!this.#maySuspend(call)) return;
      const own = ownOf(borrower);
      const others = this.#othersOf(borrower);
      await suspend(others.filter(hasSettings));
      call.isOverdue = isFinal;
      if (!others.some(hasSettings) && this.#accessOfCall(call) !== 'conflicting') return;
      // Waiting keeps the order, so a lock or a new transaction overtakes only as a last resort.
      const isDue = (isFinal || own.at(-1)?.scope !== undefined) && this.#orms.accessOf(call.enclosing) === 'free';
      const mayCheck = isDue && !own.some(isSuspended) && !others.some(imposesModes);
      const mayCompare = own.length === 0 || (mayCheck && traits().kind === 'read' && !hasSnapshot(this.#level));
      if (mayCompare) call.hasDiffered ||= !(await this.#spare.agree(statement, traits(), others));
      const hasAgreed = mayCompare && !call.hasDiffered;
      if (hasAgreed || (mayCheck && (await this.#writes.isDisjoint(await this.#record(call), others))))
        call.agreedAt = this.#sent;
    } catch (error) {
      // In PostgreSQL, the failure has aborted the savepoints, unless they were aborted already.
      if ((error as { code?: unknown }).code === transactionFailed) return;
      for (const nested of this.#started) nested.isMixed = true;
    }
  }

  /** The option `isolation` is a minimum, on which other code of the transaction may rely. */
  async #requireLevel(level: string, isForBranch: boolean): Promise<void> {
    const rise = levels.indexOf(level) - levels.indexOf(await this.#host.isolation());
    const isOutermost = this.#openCount === 0 && this.#orms.innermost === undefined;
    if (isForBranch && isOutermost && (rise > 0 || (rise < 0 && !this.#host.hasOwnIsolation)))
      await this.#host.trySetIsolation(level);
    this.#level = await this.#host.isolation();
    if (levels.indexOf(level) <= levels.indexOf(this.#level)) return;
    const problem = `the isolation level is ${this.#level}, and cannot be raised in a nested transaction or after a query.`;
    throw this.#guard.refuse(problem, `Create the participant with isolation: '${level}'.`);
  }

  /** `isConcurrent`: a statement of the same borrower was running, so this transaction is beside its others and not inside them. */
  #begin(borrower: Borrower, wanted: Modes, isConcurrent: boolean): void {
    borrower.open.push({
      ...borrower.modes,
      ...wanted,
      statements: new Map(),
      writes: [],
      locks: [],
      isOpen: true,
      isMixed: false,
    });
    if (isConcurrent && borrower.open.length > 1) for (const nested of borrower.open) nested.isMixed = true;
    borrower.modes = {};
    borrower.hasFailedCommit = false;
    this.#openCount++;
  }

  async #send(call: Call<Result>): Promise<Result> {
    const { borrower, statement, enclosing, traits } = call;
    const own = ownOf(borrower);
    const innermost = own.at(-1);
    const others = this.#othersOf(borrower);
    const isNested = innermost !== undefined || this.#orms.innermost !== undefined;
    borrower.hasFailedCommit = false;
    this.#sent++;
    if (this.#orms.note(enclosing) && /^\s*rollback\b/i.test(statement.text)) throw this.#refuseRollback();
    try {
      await resume(own);
      if (others.length > 0) await this.#noteBeside(call, others);
      let text = await this.#host.before(statement, innermost !== undefined);
      const lead = isNested ? this.#host.leadOf?.(text) : undefined;
      if (lead !== undefined) await this.#send(callOf(borrower, lead, enclosing));
      await this.#checkOrder(call, own);
      for (const nested of own) await this.#enter(nested, call);
      const wanted = innermost ?? borrower.modes;
      if (wanted.isReadOnly === true && isWriting(traits()))
        throw this.#guard.refuse('a read-only transaction tried to write.', 'Remove the write, or the option.');
      const [outermost] = own;
      const { level } = outermost ?? borrower.modes;
      const isStale =
        level === undefined || hasSnapshot(level) ? outermost?.hasOldSnapshot : this.#reads.isOld(this.#level);
      const onCurrent = (): void => void (outermost && (outermost.hasOldSnapshot = false));
      const isUnchanged = (): Promise<boolean> => this.#spare.agree(statement, traits());
      if (isStale === true)
        text = await this.#reads.withoutSnapshot({ text, values: statement.values }, traits(), onCurrent, isUnchanged);
      await innermost?.scope?.prepareFor?.(statement);
      await this.#orms.innermost?.settings?.prepareFor(statement);
      this.#reads.note(text);
      this.#spare.note(statement.text, outermost);
      const sendText = (): Promise<Result> =>
        (this.#started.length > 0
          ? this.#host.sendAs?.(outermost?.scope, statement, () => statement.send(text))
          : undefined) ?? statement.send(text);
      const overtakes = others.some(({ hidden }) => hidden !== undefined) && isRowWrite(traits());
      // Without a snapshot, a write passes a transaction that has only read, and its rows must not count as that one's.
      const writesBeside = overtakes || (others.length > 0 && !hasSnapshot(this.#level) && isRowWrite(traits()));
      const keepsUncommitted = others.some(({ later }) => later?.size) && /\bdo\s+update\b/.test(traits().words);
      const within = keepsUncommitted || this.#orms.innermost !== undefined ? undefined : own;
      const send = (): Promise<Result> =>
        (writesBeside ? this.#host.rows.sendOvertaking?.(sendText, within) : undefined) ?? sendText();
      // On a pool too, a transaction that releases a lock has not committed its own writes.
      const place = { isNested, mayRelease: outermost?.followsGuardedWrite === false };
      const result = await (statement.isOfOrm ? send() : this.#locks.around(statement, traits, place, send));
      for (const other of overtakes && this.#level === 'serializable' ? others : [])
        if (other.later?.size === 0 && !(await this.#writes.mayPrecede(await this.#record(call), other)))
          other.later.set(shapeOf(traits()), traits());
      // To be serializable, its whole transaction must follow the other.
      for (const { later } of this.#level === 'serializable' ? others : [])
        for (const each of later?.size ? statementsIn(own) : []) later?.set(shapeOf(each), each);
      return result;
    } catch (error) {
      this.#host.onError?.(statement.text, error);
      // In PostgreSQL, it has aborted their savepoints too.
      for (const other of others) other.isMixed = true;
      throw error;
    }
  }

  async #enter(nested: Nested, call: Call<Result>): Promise<void> {
    const traits = call.traits();
    if (nested.scope === undefined) {
      this.#orms.overtake(call.enclosing);
      this.#level = await this.#host.isolation();
      nested.hasOldSnapshot = this.#reads.isOld(this.#level);
      nested.followsGuardedWrite = this.#locks.isGuarding;
      nested.scope = await this.#host.open(`dtp_nested_${++this.#savepoints}`, nested.isReadOnly === true);
      if (this.#started.every(({ depth }) => depth !== undefined)) nested.depth = this.#started.length;
      this.#started.push(nested);
    }
    if (nested.isMixed && /\brollback\b/.test(traits.words)) throw this.#refuseRollback();
    nested.statements.set(shapeOf(traits), traits);
    const isWrite = traits.kind === 'write' && !isSavepointCommand(traits.words) && !isLocalSetting(traits);
    const isQuery = traits.kind === 'read' || traits.kind === 'lock';
    const locksRows = this.#level === 'serializable' ? isQuery : takesLock(traits) && traits.tables !== null;
    if (isWrite && nested.writes.length < writesMax) nested.writes.push(await this.#record(call));
    if (locksRows && nested.locks.length < writesMax) nested.locks.push(await this.#record(call));
  }

  async #end(borrower: Borrower, commits: boolean, statement: Statement<Result>): Promise<Result> {
    const nested = borrower.open.pop();
    if (borrower.hasFailedCommit === true && !commits) {
      borrower.hasFailedCommit = false;
      if (nested !== undefined) borrower.open.push(nested);
      return this.#host.resultOf('rollback');
    }
    // The driver refuses it.
    if (nested === undefined) return statement.send(statement.text);
    assert(nested.isOpen && this.#openCount > 0, 'a nested transaction ends twice');
    nested.isOpen = false;
    this.#openCount--;
    const { scope } = nested;
    const isLast = scope === undefined || this.#started.at(-1) === nested;
    if (scope !== undefined) this.#started.splice(this.#started.indexOf(nested), 1);
    const others = this.#othersOf(borrower);
    const enclosing = this.#started.filter((each) => !others.includes(each));
    // Its end brings back the values of its start, when the enclosing settings were in effect.
    if (scope !== undefined && enclosing.some(isSuspended)) {
      if (!isLast) throw this.#refuseOverlap();
      await resume([...enclosing, nested]).catch(unlessAborted);
    }
    const commit = async (): Promise<boolean> =>
      scope === undefined || commitBeside(others, this.#indirect, () => scope.commit(isLast && !nested.keepsSavepoint));
    const rollBack = async (): Promise<void> => {
      if (nested.isMixed || !isLast) throw this.#refuseRollback();
      await scope?.rollBack();
    };
    // With nothing of its own to undo, it can end without undoing the work of others.
    const keepsOthers = !commits && scope !== undefined && (nested.isMixed || !isLast) && borrower.open.length === 0;
    const effects = keepsOthers ? await this.#indirect.load(statementsIn([nested])).catch(() => undefined) : undefined;
    try {
      if ((commits || effects?.every(leavesNothing)) && (await commit()))
        return this.#host.resultOf(commits ? 'commit' : 'rollback');
    } catch (error) {
      borrower.hasFailedCommit = true;
      await rollBack();
      throw error;
    }
    await rollBack();
    return this.#host.resultOf('rollback');
  }

  #refuseOverlap(): Error {
    return this.#guard.refuse(overlapProblem, overlapAdvice);
  }

  #refuseRollback(): Error {
    return this.#guard.refuse(
      'a nested transaction that overlaps with other statements rolled back, which would undo their work.',
      overlapAdvice,
    );
  }
}
