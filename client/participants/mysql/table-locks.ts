/**
 * Gives a detached branch of MariaDB its metadata locks back for the time of its commit. The server does not list a branch's tables, so
 * all InnoDB tables are locked. That takes a second connection, because XA COMMIT refuses to run inside a transaction.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import type { Rows } from './durability.ts';

/** How long the server keeps the locks of a process that has died during the commit, and of one that hangs. */
const lingerSeconds = 10;
export const lockIdleSeconds = 30;

const tablesPerStatement = 100;
const denied = [1142, 1143];
/** Missing or damaged tables, which no schema change can open either. */
const unusable = [1033, 1049, 1146, 1286, 1696, 1814, 1932];

const errnoOf = (error: unknown): number => (error as { errno?: number }).errno ?? 0;
const quoted = (identifier: string): string => `\`${identifier.replaceAll('`', '``')}\``;
export const tableName = (database: string, table: string): string => `${quoted(database)}.${quoted(table)}`;

/** Waiting would queue behind a change that may itself wait for the branch. */
export const withoutWaiting = (sql: string): string => `SET STATEMENT lock_wait_timeout = 0 FOR ${sql}`;

export interface LockSession {
  readonly rows: Rows;
  release(): void;
  destroy(): void;
}

export class TableLocks {
  readonly held = new Set<string>();
  /** The tables that another session has locked, or waits to lock. */
  readonly busy = new Set<string>();
  /** Those in which the user sees a table. */
  readonly databases = new Set<string>();
  readonly #listed = new Set<string>();
  readonly #session: LockSession;
  readonly #clause: string;
  #id = 0;
  #isAbandoned = false;
  #wait: { readonly queryId: number; readonly ended: Promise<unknown> } | undefined;

  /** A read lock stops a change in place. Only a write lock stops a copy from starting, which matters if that is online. */
  static async take(session: LockSession, stopsCopies: boolean): Promise<TableLocks> {
    const locks = new TableLocks(session, stopsCopies ? 'LIMIT 0 FOR UPDATE' : 'LIMIT 0');
    try {
      await locks.#take();
      return locks;
    } catch (error) {
      session.destroy();
      throw error;
    }
  }

  private constructor(session: LockSession, clause: string) {
    this.#session = session;
    this.#clause = clause;
  }

  get rows(): Rows {
    return this.#session.rows;
  }

  /**
   * If this process dies, its XA COMMIT may still be on its way. InnoDB does not notice a closed connection while it waits for a row,
   * so waiting for the branch's marker keeps the locks until that commit. Rejects if they are already lost.
   */
  async holdUntilCommit(selectMarker: string, observer: Rows): Promise<void> {
    const limits = `lock_wait_timeout = 0, max_statement_time = 0, innodb_lock_wait_timeout = ${lingerSeconds}`;
    let hasEnded = false;
    const end = (): boolean => (hasEnded = true);
    const ended = this.rows(`SET STATEMENT ${limits} FOR ${selectMarker} LOCK IN SHARE MODE`).then(end, end);
    const select = `SELECT QUERY_ID FROM information_schema.PROCESSLIST WHERE ID = ${this.#id} AND INFO LIKE '%SHARE MODE'`;
    for (;;) {
      const [[queryId] = []] = await observer(select);
      if (hasEnded) break;
      if (queryId !== undefined) return void (this.#wait = { queryId: Number(queryId), ended });
      await sleep(5);
    }
    if (!(await this.areHeld())) throw new Error('the transaction that held the locks has ended');
  }

  /** For a branch that is still prepared. */
  async stopWaiting(observer: Rows): Promise<void> {
    if (this.#wait !== undefined) await observer(`KILL QUERY ID ${this.#wait.queryId}`).catch(() => {});
  }

  async areHeld(): Promise<boolean> {
    if (this.#isAbandoned) return false;
    await this.#wait?.ended;
    this.#wait = undefined;
    const [[isOpen] = []] = await this.rows('SELECT @@in_transaction').catch(() => []);
    return isOpen === '1';
  }

  async release(): Promise<void> {
    if (this.#isAbandoned) return;
    await this.rows('ROLLBACK AND NO CHAIN NO RELEASE').then(
      () => this.#session.release(),
      () => this.#session.destroy(),
    );
  }

  /** Leaves the locks to the server, for a commit whose outcome is unknown. */
  abandon(): void {
    this.#isAbandoned = true;
    this.#session.destroy();
  }

  async lockBusy(): Promise<void> {
    await this.#lock([...this.busy]);
  }

  /** A branch that was prepared after the first locks can have rows in newer tables. */
  async lockNew(): Promise<void> {
    await this.#lock(await this.#listNew());
  }

  /** Leaves out views, and tables that are too busy to tell their engine. */
  async otherEngines(): Promise<string[]> {
    return (await this.#list("ENGINE <> 'InnoDB'")).map(([database = '', table = '']) => tableName(database, table));
  }

  async #take(): Promise<void> {
    const tables = await this.#listTables();
    // The wait for the marker must not lock a gap, into which other branches insert theirs.
    await this.rows('SET TRANSACTION ISOLATION LEVEL READ COMMITTED');
    await this.rows('START TRANSACTION');
    this.#id = Number((await this.rows('SELECT CONNECTION_ID()'))[0]?.[0]);
    await this.#lock(tables);
  }

  async #lock(tables: readonly string[]): Promise<void> {
    const touch = (table: string): string => `(SELECT 1 FROM ${table} ${this.#clause})`;
    for (let from = 0; from < tables.length; from += tablesPerStatement) {
      const batch = tables.slice(from, from + tablesPerStatement);
      const isLocked = (await this.#attempt(batch.map(touch).join(' UNION ALL '))) === undefined;
      for (const table of batch) {
        let errno = isLocked ? undefined : await this.#attempt(touch(table));
        // A user may add rows to a table without being allowed to read it.
        if (errno !== undefined && denied.includes(errno))
          errno = await this.#attempt(`EXPLAIN INSERT INTO ${table} VALUES ()`);
        this.busy.delete(table);
        if (errno === undefined) this.held.add(table);
        else if (!denied.includes(errno) && !unusable.includes(errno)) this.busy.add(table);
      }
    }
  }

  /** The server needs a lock to tell a table's engine, so only the list of bare names is complete. */
  async #listTables(): Promise<string[]> {
    const tables = new Set(await this.#listNew());
    for (const [database = '', table = ''] of await this.#list("TABLE_TYPE = 'VIEW' OR ENGINE <> 'InnoDB'"))
      tables.delete(tableName(database, table));
    return [...tables];
  }

  async #listNew(): Promise<string[]> {
    const tables: string[] = [];
    for (const [database = '', table = ''] of await this.#list('TRUE')) {
      const name = tableName(database, table);
      if (!this.#listed.has(name)) tables.push(name);
      this.#listed.add(name);
      this.databases.add(database);
    }
    return tables;
  }

  #list(condition: string): ReturnType<Rows> {
    return this.rows(
      withoutWaiting(`SELECT TABLE_SCHEMA, TABLE_NAME FROM information_schema.TABLES
        WHERE TABLE_SCHEMA NOT IN ('mysql', 'sys', 'information_schema', 'performance_schema') AND (${condition})`),
    );
  }

  /** Resolves to the number of the server's error, if there is one. */
  async #attempt(sql: string): Promise<number | undefined> {
    try {
      return void (await this.rows(withoutWaiting(sql)));
    } catch (error) {
      if ((error as { sqlState?: string }).sqlState === undefined) throw error;
      return errnoOf(error);
    }
  }
}
