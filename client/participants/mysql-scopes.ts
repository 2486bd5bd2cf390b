/** What nested transactions need of MySQL and MariaDB. */
import type { PoolConnection } from 'mysql2/promise';
import type { Definition } from './indirect-use.ts';
import { selectDefinitions, takesSnapshot, withoutComments, withLocks } from './mysql-reads.ts';
import type { SavepointHost, Scope, Statement } from './savepoints.ts';
import { traitsOf } from './statement-traits.ts';

export interface MysqlBranch {
  /** The participant's option. */
  readonly isolation: string | undefined;
  readonly sharedSnapshot: boolean;
  /** What the branches of one participant share. */
  readonly owner: object;
  /** Begins the branch again at another isolation level. */
  beginAgain(level: string): Promise<void>;
  /** Has the expression evaluated once when the connection returns to its pool. */
  atRelease(expression: string): void;
}

/** Arrays of text, whatever row format the application has configured for its pool. */
export async function rowsIn<Row = string[]>(connection: PoolConnection, sql: string): Promise<Row[]> {
  const [rows] = await connection.query({
    sql,
    rowsAsArray: true,
    nestTables: false,
    typeCast: (field) => field.string('utf8'),
  });
  return rows as Row[];
}

/** A statement that does nothing else. */
const loneRelease = /^(?:select|do)\s+release_lock\s*\((?:[^()]|\([^()]*\))*\)(?:\s+(?:as\s+)?\w+)?[\s;]*$/;
/** Reading the counter costs a round trip, so the branches of a participant do it only after one of them has needed it. */
const needsCounter = new WeakSet<object>();

export class MysqlScopes implements SavepointHost<unknown[]> {
  readonly owner: object;
  readonly sharedSnapshot: boolean;
  readonly hasOwnIsolation: boolean;
  readonly setsRunningTransaction = false;
  readonly takesSnapshot = takesSnapshot;
  readonly #connection: PoolConnection;
  readonly #branch: MysqlBranch;
  #isolation: string | undefined;
  #hasWork = false;
  #hasSnapshot = false;
  #counterAtSnapshot: string | undefined;

  constructor(connection: PoolConnection, branch: MysqlBranch) {
    this.owner = branch.owner;
    this.sharedSnapshot = branch.sharedSnapshot;
    this.hasOwnIsolation = branch.isolation !== undefined;
    this.#connection = connection;
    this.#branch = branch;
    this.#isolation = branch.isolation;
  }

  async before({ text }: Statement<unknown>): Promise<string> {
    this.#hasWork = true;
    if (this.#hasSnapshot || !takesSnapshot(text)) return text;
    this.#hasSnapshot = true;
    if (needsCounter.has(this.owner)) this.#counterAtSnapshot = await this.#readCounter();
    return text;
  }

  asCurrentRead(text: string): string | undefined {
    return withLocks(text, 'LOCK IN SHARE MODE');
  }

  async isSnapshotCurrent(): Promise<boolean | undefined> {
    const counter = await this.#readCounter();
    if (counter === undefined) return undefined;
    needsCounter.add(this.owner);
    return counter === this.#counterAtSnapshot;
  }

  async isolation(): Promise<string> {
    const sql = "SHOW SESSION VARIABLES WHERE Variable_name IN ('transaction_isolation', 'tx_isolation')";
    this.#isolation ??= String((await rowsIn(this.#connection, sql))[0]?.[1])
      .toLowerCase()
      .replace('-', ' ');
    return this.#isolation;
  }

  async trySetIsolation(level: string): Promise<void> {
    if (!this.#hasWork) await this.#branch.beginAgain((this.#isolation = level));
  }

  definitions(names: readonly string[], purpose: 'overlap' | 'snapshot'): Promise<Definition[]> {
    return rowsIn(this.#connection, selectDefinitions(this.#connection.escape(names), purpose === 'overlap'));
  }

  /** A session can hold a named lock several times, but cannot list its locks. */
  async keepLocks(text: string, values: unknown): Promise<boolean> {
    if (!loneRelease.test(traitsOf(text).words)) return false;
    const connection = this.#connection;
    const [, name] =
      /\brelease_lock\s*\((.*)\)/is.exec(withoutComments(connection.format(text, values as never))) ?? [];
    const [[value, isOwn] = []] = await rowsIn(connection, `SELECT ${name}, IS_USED_LOCK(${name}) = CONNECTION_ID()`);
    if (isOwn !== '1') return true;
    await connection.query(`DO GET_LOCK(${connection.escape(value)}, 0)`);
    this.#branch.atRelease(`RELEASE_LOCK(${connection.escape(value)})`);
    return true;
  }

  async open(savepoint: string): Promise<Scope> {
    const connection = this.#connection;
    await connection.query(`SAVEPOINT ${savepoint}`);
    return {
      commit: async (isLast) => !isLast || connection.query(`RELEASE SAVEPOINT ${savepoint}`).then(() => true),
      rollBack: () => connection.query(`ROLLBACK TO SAVEPOINT ${savepoint}`),
    };
  }

  warn(message: string): void {
    process.emitWarning(message, 'DtpWarning');
  }

  resultOf(): unknown[] {
    return [
      { fieldCount: 0, affectedRows: 0, insertId: 0, info: '', serverStatus: 3, warningStatus: 0, changedRows: 0 },
      undefined,
    ];
  }

  /** It rises whenever a transaction starts to write or commits. Only MariaDB shows it. */
  async #readCounter(): Promise<string | undefined> {
    return (await rowsIn(this.#connection, "SHOW GLOBAL STATUS LIKE 'Innodb_max_trx_id'"))[0]?.[1];
  }
}
