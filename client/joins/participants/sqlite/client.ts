/** What `tx.join` returns for SQLite: the driver's own interface, for as long as the branch is open. */
import { participantError } from '../../participant.ts';
import type { BranchGuard } from '../sql-driver.ts';
import { refuseEnding } from '../unprepared.ts';

/** What the participant needs of a `better-sqlite3` database or a `DatabaseSync` of `node:sqlite`. */
export interface SqliteDatabase {
  /** Runs statements that return no rows. */
  exec(sql: string): unknown;
  /** Compiles a statement. */
  prepare(sql: string): { get(...parameters: never[]): unknown };
  /** Closes the connection. */
  close(): unknown;
}

type Method = (...parameters: unknown[]) => unknown;

/** The first column of the first row. */
export function valueOf(database: SqliteDatabase, sql: string): unknown {
  return Object.values(database.prepare(sql).get() ?? {})[0];
}

/** Empty for a database in memory. */
export function pathOf(database: SqliteDatabase): string {
  return (Object.values(database.prepare('PRAGMA database_list').get() as object)[2] as string | null) ?? '';
}

/** Undefined for an object that neither driver has made. */
export function isInTransaction(database: SqliteDatabase): boolean | undefined {
  const { inTransaction, isTransaction } = database as { inTransaction?: boolean; isTransaction?: boolean };
  return inTransaction ?? isTransaction;
}

/** After that, every statement would commit on its own. */
export function refuseIfRolledBack(database: SqliteDatabase, participant: string): void {
  if (isInTransaction(database) === true) return;
  const problem = 'a statement failed and its error was caught, but SQLite has rolled back the whole transaction.';
  throw participantError('invalid-argument', participant, problem, 'Let the error propagate.');
}

const commentsAndQuotes = /--[^\n]*|\/\*.*?(?:\*\/|$)|'[^']*'|"[^"]*"|`[^`]*`|\[[^\]]*\]/gs;

/** The first command that starts or ends a transaction, in upper case. Savepoint commands are allowed. */
export function transactionCommandIn(text: string): string | undefined {
  let isInTrigger = false;
  for (const statement of text.replaceAll(commentsAndQuotes, ' ').split(';')) {
    const command = /^\s*(begin|commit|end|rollback(?!.*\sto(?![\w$])))\b/is.exec(statement)?.[1]?.toUpperCase();
    if (command === undefined) isInTrigger ||= /^\s*create\s+(temp\w*\s+)?trigger\b/i.test(statement);
    else if (isInTrigger && command === 'END') isInTrigger = false;
    else return command;
  }
  return undefined;
}

const loneCommand =
  /^\s*(?:begin(?:\s+(?:deferred|immediate|exclusive))?|commit|end|rollback)(?:\s+transaction)?[\s;]*$/i;
/** It changes nothing and returns no rows, so its result is that of a transaction command. */
const noOperation = 'PRAGMA dtp_nested';

export class JoinedSqlite<Database extends SqliteDatabase> {
  readonly handle: Database;
  readonly #database: Database;
  readonly #participant: string;
  readonly #guard: BranchGuard;
  readonly #iterators: Iterator<unknown>[] = [];
  #isNested = false;

  constructor(database: Database, participant: string, guard: BranchGuard) {
    this.#database = database;
    this.#participant = participant;
    this.#guard = guard;
    this.handle = this.#guarded(database);
    guard.checkEnd = () => {
      if (this.#isNested)
        throw guard.refuse(
          'a nested transaction was still open at the end.',
          'Await it, or end it with COMMIT or ROLLBACK.',
        );
    };
  }

  /** An unfinished iterator keeps the connection from ending its transaction. */
  closeIterators(): void {
    for (const iterator of this.#iterators.splice(0)) iterator.return?.();
  }

  /** The proxy has a blank target, because it must replace properties that the drivers define as constants. */
  #guarded<T extends object>(real: T, command?: string): T {
    const proxy: T = new Proxy((typeof real === 'function' ? () => {} : {}) as T, {
      getPrototypeOf: () => Object.getPrototypeOf(real) as object,
      has: (_blank, name) => name in real,
      apply: (_blank, self, parameters) => this.#call(real as Method, self, '', parameters),
      get: (_blank, name) => {
        const value: unknown = Reflect.get(real, name);
        if (value === this.#database) return this.handle;
        if (typeof value !== 'function' || name === 'constructor') return value;
        return (...parameters: unknown[]) => {
          const result = this.#call(value as Method, real, name, parameters);
          if (command !== undefined && ['run', 'get', 'all', 'iterate'].includes(name as string)) this.#nest(command);
          return result === real ? proxy : result;
        };
      },
    });
    return proxy;
  }

  #translate(method: string | symbol, text: string, command: string): unknown {
    const isLone = loneCommand.test(text.replaceAll(commentsAndQuotes, ' '));
    if (isLone && method === 'prepare') return this.#guarded(this.#database.prepare(noOperation), command);
    if (!isLone || method !== 'exec') throw refuseEnding(this.#guard, command);
    this.#nest(command);
    return this.#database.exec(noOperation);
  }

  /** A transaction of the application becomes a savepoint. As on any SQLite connection, only one can be open. */
  #nest(command: string): void {
    const begins = command === 'BEGIN';
    if (begins && this.#isNested)
      throw this.#guard.refuse('two nested transactions overlap.', 'Run them one after another.');
    if (!begins && !this.#isNested) throw refuseEnding(this.#guard, command);
    if (command === 'ROLLBACK') this.#database.exec('ROLLBACK TO dtp_nested');
    this.#database.exec(begins ? 'SAVEPOINT dtp_nested' : 'RELEASE dtp_nested');
    this.#isNested = begins;
  }

  #call(method: Method, self: unknown, name: string | symbol, parameters: unknown[]): unknown {
    this.#guard.check();
    refuseIfRolledBack(this.#database, this.#participant);
    if (self === this.#database && (name === 'close' || name === Symbol.dispose))
      throw refuseEnding(this.#guard, 'close');
    const [first] = parameters;
    const isTemplate = Array.isArray(first) && 'raw' in first;
    const text: unknown = isTemplate ? first.join('?') : (name === 'exec' || name === 'prepare') && first;
    const command = typeof text === 'string' ? transactionCommandIn(text) : undefined;
    if (command !== undefined) return this.#translate(name, text as string, command);
    const result = method.apply(self, parameters);
    if (name === 'iterate') this.#iterators.push(result as Iterator<unknown>);
    const runsStatements = name === 'prepare' || name === 'transaction' || name === 'createTagStore';
    return runsStatements ? this.#guarded(result as object) : result;
  }
}
