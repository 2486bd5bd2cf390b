/**
 * Runs the transactions that an application or its ORM starts inside a branch. Each becomes a savepoint, and either behaves as it
 * would on a pool, or makes the branch fail.
 *
 * A savepoint undoes all that followed it, whoever sent it. So the joined connection acts as a pool, and every statement arrives with
 * its borrower.
 */
import assert from 'node:assert';
import { FreshReads, hasSnapshot, type SnapshotHost } from './fresh-reads.ts';
import { IndirectUse, shapeOf } from './indirect-use.ts';
import type { Guard } from './sql-driver.ts';
import { conflicts, traitsOf, type Traits } from './statement-traits.ts';
import { StatementTurns, type Access } from './statement-turns.ts';

const levels = ['read uncommitted', 'read committed', 'repeatable read', 'serializable'];
const modes = `(?: read (?:write|only),?)?(?: isolation level (${levels.join('|')}))?(?:,? read (?:write|only))?`;
const commandPattern = new RegExp(
  `^(begin|start|set(?= transaction)|commit|end|rollback|abort)(?: work| transaction)?${modes}$`,
);
/** PostgreSQL's error for every statement after a failed one. */
export const transactionFailed = '25P02';
const sessionUnlock = /\b(?:pg_advisory_unlock\w*|release_lock|release_all_locks)\s*\(/i;
const sessionLock = /\b(?:pg_(?:try_)?advisory_lock\w*|get_lock)\s*\(/i;
const writing = /^(?:insert|update|delete|replace|merge|call)\b/;

export interface Isolation extends Partial<Pick<SnapshotHost, 'sharedSnapshot' | 'restart'>> {
  /** Undefined for the connection's level. */
  readonly isolation: string | undefined;
}

export interface Statement<Result> {
  readonly text: string;
  readonly values?: unknown;
  /** In lower case with single spaces, or empty if it is no transaction command. */
  readonly command: string;
  send(text: string): Promise<Result>;
}

/** The savepoint of one nested transaction, with all else that must end with it. */
export interface Scope {
  /** It has changed settings, which would apply to the statements of others. */
  readonly hasSettings?: boolean;
  /** It sees each statement first. */
  prepareFor?(statement: Statement<unknown>): Promise<void>;
  /** False if an earlier statement has aborted it. `isLast`: no later savepoint is in use. `isAlone`: no other is. */
  commit(isLast: boolean, isAlone: boolean): Promise<boolean>;
  rollBack(): Promise<unknown>;
}

export interface SavepointHost<Result> extends SnapshotHost {
  /** Of the branch. */
  isolation(): Promise<string>;
  open(savepoint: string, isReadOnly: boolean): Promise<Scope>;
  /** What the driver returns for this command. */
  resultOf(command: string): Result;
  /** It sees each statement first, and may refuse it. */
  check?(text: string, isNested: boolean): void;
}

interface Modes {
  level?: string | undefined;
  isReadOnly?: boolean | undefined;
}

export interface Borrower {
  /** The transactions that its lender had open when it was borrowed. They include its statements. */
  readonly within: readonly Nested[];
  /** Its open transactions, the outermost first. */
  readonly open: Nested[];
  /** From a SET TRANSACTION outside a nested transaction. */
  modes: Modes;
  /** Its COMMIT has failed and rolled back. Some ORMs send ROLLBACK then. */
  hasFailedCommit?: boolean;
}

interface Nested extends Modes {
  /** One of each shape. */
  readonly statements: Map<string, Traits>;
  /** From its first statement on. */
  scope?: Scope;
  isOpen: boolean;
  /** A rollback would undo the work of others. */
  isMixed: boolean;
  /** The branch's snapshot is older than this transaction. */
  hasOldSnapshot?: boolean;
}

const overlapAdvice =
  'Run them one after another, and inside a transaction use only the object that its callback receives.';

export class Savepoints<Result> {
  /** The joined connection itself. */
  readonly root: Borrower = { within: [], open: [], modes: {} };
  readonly #host: SavepointHost<Result>;
  readonly #guard: Guard;
  readonly #turns: StatementTurns<Borrower>;
  /** The open transactions that have a savepoint, in the order of those. */
  readonly #started: Nested[] = [];
  #openCount = 0;
  #savepoints = 0;
  #level: string | undefined;
  readonly #indirect: IndirectUse;
  readonly #reads: FreshReads;
  /** `guards`: a write has followed it. */
  #sessionLock: 'none' | 'taken' | 'guards' = 'none';

  constructor(host: SavepointHost<Result>, guard: Guard) {
    this.#host = host;
    this.#guard = guard;
    this.#indirect = new IndirectUse(guard, (names) => host.definitions(names, 'overlap'));
    this.#reads = new FreshReads(host, guard);
    const problem =
      'a statement overlaps with a nested transaction that stays open, and one connection cannot isolate them.';
    this.#turns = new StatementTurns(guard, () => guard.refuse(problem, overlapAdvice));
    guard.checkEnd = () => {
      if (this.#openCount > 0)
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
    let known: Traits | undefined;
    const traits = (): Traits => (known ??= traitsOf(statement.text));
    const access = (): Access => (verb === undefined ? this.#accessOf(borrower, traits) : 'free');
    const inspect = async (): Promise<unknown> => access() === 'conflicting' && this.#inspect(traits());
    return this.#turns.run(borrower, { access, inspect }, async () => {
      // The branch may have ended while the statement waited.
      this.#guard.check();
      if (verb === undefined) return this.#send(borrower, statement, traits);
      if (!['begin', 'start', 'set'].includes(verb))
        return this.#end(borrower, verb === 'commit' || verb === 'end', statement);
      if (level !== undefined) await this.#requireLevel(level);
      const wanted = { ...(level && { level }), ...(statement.command.includes('read only') && { isReadOnly: true }) };
      if (verb === 'set') Object.assign(borrower.open.at(-1) ?? borrower.modes, wanted);
      else this.#begin(borrower, wanted, isConcurrent);
      return this.#host.resultOf(verb);
    });
  }

  #othersOf(borrower: Borrower): Nested[] {
    return this.#started.filter((nested) => !borrower.open.includes(nested) && !borrower.within.includes(nested));
  }

  #accessOf(borrower: Borrower, traits: () => Traits): Access {
    const others = this.#othersOf(borrower);
    if (others.length === 0) return 'free';
    const wanted = this.#indirect.known([traits()]);
    if (wanted === undefined) return 'conflicting';
    const isInTheWay = ({ scope, isReadOnly, statements, level = this.#level }: Nested): boolean => {
      const done = this.#indirect.known(statements.values());
      if (scope?.hasSettings === true || isReadOnly === true || done === undefined) return true;
      return done.some((own) => wanted.some((other) => conflicts(own, other, hasSnapshot(level))));
    };
    return others.some(isInTheWay) ? 'conflicting' : 'independent';
  }

  /** After a failure the statement counts as conflicting. */
  async #inspect(waiting: Traits): Promise<void> {
    try {
      await this.#indirect.load([waiting, ...this.#started.flatMap(({ statements }) => [...statements.values()])]);
    } catch (error) {
      // In PostgreSQL, the failure has aborted the savepoints, unless they were aborted already.
      if ((error as { code?: unknown }).code === transactionFailed) return;
      for (const nested of this.#started) nested.isMixed = true;
    }
  }

  async #requireLevel(level: string): Promise<void> {
    this.#level ??= await this.#host.isolation();
    if (levels.indexOf(level) <= levels.indexOf(this.#level)) return;
    const problem = `a nested transaction or an ORM cannot raise the isolation level, which is ${this.#level}.`;
    throw this.#guard.refuse(problem, `Create the participant with isolation: '${level}'.`);
  }

  /** `isConcurrent`: a statement of the same borrower was running, so this transaction is beside its others and not inside them. */
  #begin(borrower: Borrower, wanted: Modes, isConcurrent: boolean): void {
    borrower.open.push({ ...borrower.modes, ...wanted, statements: new Map(), isOpen: true, isMixed: false });
    if (isConcurrent && borrower.open.length > 1) for (const nested of borrower.open) nested.isMixed = true;
    borrower.modes = {};
    borrower.hasFailedCommit = false;
    this.#openCount++;
  }

  async #send(borrower: Borrower, statement: Statement<Result>, traits: () => Traits): Promise<Result> {
    const own = [...borrower.within.filter(({ isOpen }) => isOpen), ...borrower.open];
    const [innermost, others] = [own.at(-1), this.#othersOf(borrower)];
    borrower.hasFailedCommit = false;
    this.#host.check?.(statement.text, innermost !== undefined);
    for (const other of others)
      other.isMixed ||=
        this.#indirect.known([traits()])?.every(({ kind, tables }) => kind === 'read' || tables?.length === 0) !== true;
    try {
      for (const nested of own) await this.#enter(nested, traits());
      const wanted = innermost ?? borrower.modes;
      if (wanted.isReadOnly === true && writing.test(traits().words))
        throw this.#guard.refuse('a read-only transaction tried to write.', 'Remove the write, or the option.');
      const { level, hasOldSnapshot }: Partial<Nested> = own[0] ?? borrower.modes;
      const isStale = level === undefined || hasSnapshot(level) ? hasOldSnapshot : this.#reads.isOld(this.#level);
      const text = isStale === true ? await this.#reads.withoutSnapshot(statement.text, traits()) : statement.text;
      await innermost?.scope?.prepareFor?.(statement);
      this.#reads.note(text);
      const result = await statement.send(text);
      this.#followSessionLock(text, traits);
      return result;
    } catch (error) {
      // In PostgreSQL, it has aborted their savepoints too.
      for (const other of others) other.isMixed = true;
      throw error;
    }
  }

  async #enter(nested: Nested, traits: Traits): Promise<void> {
    if (nested.scope === undefined) {
      this.#level ??= await this.#host.isolation();
      if (this.#savepoints === 0) await this.#reads.renew(this.#level);
      nested.hasOldSnapshot = this.#reads.isOld(this.#level);
      nested.scope = await this.#host.open(`dtp_nested_${++this.#savepoints}`, nested.isReadOnly === true);
      this.#started.push(nested);
    }
    if (nested.isMixed && /\brollback\b/.test(traits.words)) throw this.#refuseRollback();
    nested.statements.set(shapeOf(traits), traits);
  }

  /** The next holder of such a lock would not see the writes. The unlock has run, or the lock would stay on a pooled connection. */
  #followSessionLock(text: string, traits: () => Traits): void {
    const calls = (pattern: RegExp): boolean => pattern.test(text) && pattern.test(traits().words);
    if (this.#sessionLock === 'none' && calls(sessionLock)) this.#sessionLock = 'taken';
    if (this.#sessionLock === 'none') return;
    if (['insert', 'write'].includes(traits().kind) && (traits().tables !== null || writing.test(traits().words)))
      this.#sessionLock = 'guards';
    if (this.#sessionLock === 'taken' || !calls(sessionUnlock)) return;
    throw this.#guard.refuse(
      'a session lock was released before the commit of the writes that it guards.',
      'Use a lock that ends with the transaction: SELECT … FOR UPDATE, or pg_advisory_xact_lock.',
    );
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
    const rollBack = async (): Promise<void> => {
      if (nested.isMixed || !isLast) throw this.#refuseRollback();
      await scope?.rollBack();
    };
    try {
      if (commits && (await scope?.commit(isLast, this.#started.length === 0)) !== false)
        return this.#host.resultOf('commit');
    } catch (error) {
      borrower.hasFailedCommit = true;
      await rollBack();
      throw error;
    }
    await rollBack();
    return this.#host.resultOf('rollback');
  }

  #refuseRollback(): Error {
    return this.#guard.refuse(
      'a nested transaction that overlaps with other statements rolled back, which would undo their work.',
      overlapAdvice,
    );
  }
}
