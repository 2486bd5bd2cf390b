/** What `tx.join` returns for SQLite: the driver's own interface, for as long as the branch is open. */
import { participantError } from '../layers/join/participant.ts';
import type { BranchGuard } from './sql-driver.ts';
import { refuseEnding } from './unprepared.ts';

/** What the participant needs of a `better-sqlite3` database or a `DatabaseSync` of `node:sqlite`. */
export interface SqliteDatabase {
  exec(sql: string): unknown;
  prepare(sql: string): { get(...parameters: never[]): unknown };
  close(): unknown;
}

type Method = (...parameters: unknown[]) => unknown;

/** Undefined before Node.js 22.16. */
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

export class JoinedSqlite<Database extends SqliteDatabase> {
  readonly handle: Database;
  readonly #database: Database;
  readonly #participant: string;
  readonly #guard: BranchGuard;
  readonly #iterators: Iterator<unknown>[] = [];

  constructor(database: Database, participant: string, guard: BranchGuard) {
    this.#database = database;
    this.#participant = participant;
    this.#guard = guard;
    this.handle = this.#guarded(database);
  }

  /** An unfinished iterator keeps the connection from ending its transaction. */
  closeIterators(): void {
    for (const iterator of this.#iterators.splice(0)) iterator.return?.();
  }

  /** The proxy has a blank target, because it must replace properties that the drivers define as constants. */
  #guarded<T extends object>(real: T): T {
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
          return result === real ? proxy : result;
        };
      },
    });
    return proxy;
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
    if (command !== undefined) throw refuseEnding(this.#guard, command);
    const result = method.apply(self, parameters);
    if (name === 'iterate') this.#iterators.push(result as Iterator<unknown>);
    const runsStatements = name === 'prepare' || name === 'transaction' || name === 'createTagStore';
    return runsStatements ? this.#guarded(result as object) : result;
  }
}
