/** What nested transactions need of MySQL and MariaDB. */
import type { PoolConnection } from 'mysql2/promise';
import type { Definition } from './indirect-use.ts';
import { selectDefinitions, takesSnapshot, withoutComments, withLocks } from './mysql-reads.ts';
import type { SavepointHost, Scope } from './savepoints.ts';
import { traitsOf, type Traits } from './statement-traits.ts';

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

/** What the branches of a participant have learned. */
interface History {
  /** Reading the counter costs a round trip, so branches do it only after one of them has needed it. */
  needsCounter: boolean;
  /** The queries that an update of their table has followed. Two transactions that both upgrade a shared lock deadlock. */
  readonly upgraded: Set<string>;
}

const upgradedMax = 1_000;
const histories = new WeakMap<object, History>();

export class MysqlScopes implements SavepointHost<unknown[]> {
  readonly owner: object;
  readonly sharedSnapshot: boolean;
  readonly hasOwnIsolation: boolean;
  readonly setsRunningTransaction = false;
  readonly takesSnapshot = takesSnapshot;
  readonly #connection: PoolConnection;
  readonly #branch: MysqlBranch;
  readonly #history: History;
  /** The table of each query that has got a shared lock in this branch. */
  readonly #shared = new Map<string, string>();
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
    this.#history = histories.get(branch.owner) ?? { needsCounter: false, upgraded: new Set() };
    histories.set(branch.owner, this.#history);
    this.#isolation = branch.isolation;
  }

  async before(text: string): Promise<string> {
    this.#hasWork = true;
    if (this.#shared.size > 0) this.#noteUpgrades(traitsOf(text));
    if (this.#hasSnapshot || !takesSnapshot(text)) return text;
    this.#hasSnapshot = true;
    if (this.#history.needsCounter) this.#counterAtSnapshot = await this.#readCounter();
    return text;
  }

  asCurrentRead(text: string, { tables, words }: Traits): string | undefined {
    const query = words.replaceAll(/\b\d+/g, '');
    if (this.#history.upgraded.has(query)) return withLocks(text, 'FOR UPDATE');
    // The user may lack the right to lock the other tables of a join exclusively.
    if (tables?.length === 1) this.#shared.set(query, tables.join());
    return withLocks(text, 'LOCK IN SHARE MODE');
  }

  async isSnapshotCurrent(): Promise<boolean | undefined> {
    const counter = await this.#readCounter();
    if (counter === undefined) return undefined;
    this.#history.needsCounter = true;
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

  /** A session can hold a named lock several times. */
  async keepLock(text: string, values: unknown): Promise<void> {
    const connection = this.#connection;
    const [, name] =
      /\brelease_lock\s*\((.*)\)/is.exec(withoutComments(connection.format(text, values as never))) ?? [];
    const [[value, isOwn] = []] = await rowsIn(connection, `SELECT ${name}, IS_USED_LOCK(${name}) = CONNECTION_ID()`);
    if (isOwn !== '1') return;
    await connection.query(`DO GET_LOCK(${connection.escape(value)}, 0)`);
    this.#branch.atRelease(`RELEASE_LOCK(${connection.escape(value)})`);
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

  #noteUpgrades({ kind, tables }: Traits): void {
    const { upgraded } = this.#history;
    for (const [query, table] of kind === 'write' ? this.#shared : [])
      if (tables?.[0] === table && upgraded.size < upgradedMax) upgraded.add(query);
  }

  /** It rises whenever a transaction starts to write or commits. Only MariaDB shows it. */
  async #readCounter(): Promise<string | undefined> {
    return (await rowsIn(this.#connection, "SHOW GLOBAL STATUS LIKE 'Innodb_max_trx_id'"))[0]?.[1];
  }
}
