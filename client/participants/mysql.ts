/** `dtp-cluster/participants/mysql`: MySQL or MariaDB as a participant, by XA transactions. */
import type { Connection as CallbackConnection, Pool as CallbackPool } from 'mysql2';
import type { Pool, PoolConnection, RowDataPacket } from 'mysql2/promise';
import { messageOf, participantError, type Decision, type Participant } from '../layers/join/participant.ts';
import { DtpError } from '../wire/errors.ts';
import { joinedMysql, type JoinedMysql } from './mysql-client.ts';
import { identityPrefix, literal, markerTableDenied, poolExhausted } from './sql-driver.ts';
import type { Guard, SqlConnection, SqlDriver } from './sql-driver.ts';
import { SqlParticipant, sqlSettingsOf, type SqlOptions, type SqlSettings } from './sql-participant.ts';

export type { JoinedMysql, SqlOptions };

/**
 * @example
 * const stock = mysql(createPool({ database: 'shop' }), { name: 'stock' });
 * await db.transaction(async (tx) => {
 *   const sql = await tx.join(stock);
 *   await sql.execute('update items set reserved = reserved + 1 where id = ?', [17]);
 * });
 */
export function mysql(pool: Pool | CallbackPool, options: SqlOptions): Participant<JoinedMysql> {
  if (typeof pool?.getConnection !== 'function')
    throw new DtpError('invalid-argument', 'mysql() takes a mysql2 pool, not a connection or a connection string.');
  const settings = sqlSettingsOf(options);
  return new SqlParticipant(new MysqlDriver('promise' in pool ? pool.promise() : pool, settings), settings);
}

const errors = {
  tooManyConnections: 1040,
  databaseDenied: 1044,
  noDatabase: 1046,
  tableDenied: 1142,
  noSuchTable: 1146,
  lockTimeout: 1205,
  deadlock: 1213,
  privilegeNeeded: 1227,
  unknownXid: 1397,
  xaFailed: 1401,
  xaRolledBack: 1402,
};
/** 1020 is MariaDB's serialization failure. 1613 and 1614 report a timeout or a deadlock to a later XA command. */
const transientErrors = [errors.deadlock, 1020, 1613, 1614];

const errnoOf = (error: unknown): number => (error as { errno?: number } | null)?.errno ?? 0;

class MysqlDriver implements SqlDriver<JoinedMysql> {
  readonly settings: SqlSettings;
  /** With its database once it is known, so that a later USE does not matter. */
  table: string;
  readonly #pool: Pool;

  constructor(pool: Pool, settings: SqlSettings) {
    this.#pool = pool;
    this.settings = settings;
    this.table = settings.table;
  }

  async connect(): Promise<SqlConnection<JoinedMysql>> {
    return new MysqlConnection(await this.#pool.getConnection(), this);
  }

  isTransient(error: unknown): boolean {
    // MariaDB reports NOWAIT as a lock timeout, but the application has asked for that error.
    if (errnoOf(error) === errors.lockTimeout) return !/\bnowait\W*$/i.test((error as { sql?: string }).sql ?? '');
    return transientErrors.includes(errnoOf(error));
  }

  explain(error: unknown): DtpError | undefined {
    if (error instanceof DtpError) return error;
    const { name } = this.settings;
    if (/^(No connections available|Queue limit reached)/.test(messageOf(error))) return this.noConnection(error);
    if (errnoOf(error) === errors.noDatabase) {
      const advice = 'Set the database option of the pool, or pass table: "database.dtp_branches".';
      return participantError('invalid-argument', name, 'the pool selects no database.', advice, error);
    }
    if (errnoOf(error) !== errors.tooManyConnections) return undefined;
    const advice = 'Raise max_connections or use smaller pools.';
    return participantError('overloaded', name, 'the server accepts no more connections.', advice, error);
  }

  noConnection(cause?: unknown): DtpError {
    const config = this.#pool.pool?.config as { connectionLimit?: number } | undefined;
    return poolExhausted(this.settings.name, 'connectionLimit', config?.connectionLimit, cause);
  }
}

class MysqlConnection implements SqlConnection<JoinedMysql> {
  readonly #connection: PoolConnection;
  readonly #driver: MysqlDriver;
  readonly #name: string;
  #hasOwnLockTimeout = false;
  #isReturned = false;

  constructor(connection: PoolConnection, driver: MysqlDriver) {
    this.#connection = connection;
    this.#driver = driver;
    this.#name = driver.settings.name;
  }

  async setUp(): Promise<string> {
    const [[autocommit, database] = []] = await this.#rows('SELECT @@autocommit, DATABASE()');
    if (autocommit !== '1') {
      const advice = 'Enable autocommit for the connections of this pool.';
      throw participantError('not-supported', this.#name, 'autocommit is off, which conflicts with XA.', advice);
    }
    if (database && !this.#driver.table.includes('.'))
      this.#driver.table = `${this.#connection.escapeId(database)}.${this.#driver.table}`;
    // A branch must not be prepared by a user who could never recover it.
    await this.prepared();
    return this.#onMarkers(async () => {
      const identity = await this.#readIdentity().catch(async (error: unknown) => {
        if (errnoOf(error) !== errors.noSuchTable) throw error;
        await this.#connection.query(this.#definition);
      });
      return identity ?? (await this.#createIdentity());
    });
  }

  async begin(branch: string, lockTimeoutMs: number): Promise<void> {
    const { isolation } = this.#driver.settings;
    const seconds = Math.max(1, Math.round(lockTimeoutMs / 1_000));
    this.#hasOwnLockTimeout = true;
    await this.#send(
      `SET @dtp_lock_timeout = @@innodb_lock_wait_timeout, SESSION innodb_lock_wait_timeout = ${seconds}`,
    );
    if (isolation !== undefined) await this.#send(`SET TRANSACTION ISOLATION LEVEL ${isolation}`);
    await this.#send(`XA START ${literal(branch)}`);
    await this.#onMarkers(() => this.#send(`INSERT INTO ${this.#driver.table} VALUES (${literal(branch)})`));
  }

  handle(guard: Guard): JoinedMysql {
    return joinedMysql(this.#connection, guard);
  }

  async prepare(branch: string): Promise<void> {
    await this.#send(`XA END ${literal(branch)}`);
    await this.#send(`XA PREPARE ${literal(branch)}`);
  }

  async abort(branch: string): Promise<void> {
    // After a deadlock the branch is already marked for rollback, and XA END fails.
    await this.#send(`XA END ${literal(branch)}`).catch(() => {});
    await this.#send(`XA ROLLBACK ${literal(branch)}`);
  }

  async finish(branch: string, decision: Decision): Promise<boolean> {
    try {
      await this.#send(`XA ${decision.toUpperCase()} ${literal(branch)}`);
      return true;
    } catch (error) {
      if (errnoOf(error) === errors.unknownXid || errnoOf(error) === errors.xaRolledBack) return false;
      throw error;
    }
  }

  async prepared(): Promise<string[]> {
    try {
      return (await this.#rows('XA RECOVER')).map(([, , , data = '']) => data);
    } catch (error) {
      if (errnoOf(error) !== errors.privilegeNeeded && errnoOf(error) !== errors.xaFailed) throw error;
      const problem = 'the database user may not list prepared transactions, which recovery needs.';
      const advice = 'Run "GRANT XA_RECOVER_ADMIN ON *.* TO <user>".';
      throw participantError('not-allowed', this.#name, problem, advice, error);
    }
  }

  async hasMarker(branch: string): Promise<boolean> {
    const select = `SELECT 1 FROM ${this.#driver.table} WHERE branch = ${literal(branch)}`;
    return (await this.#onMarkers(() => this.#rows(select))).length === 1;
  }

  /** The join forces one lookup per name. With IN, the optimizer scans a small table and waits for the markers of open branches. */
  async deleteMarkers(branches: readonly string[]): Promise<void> {
    const { table } = this.#driver;
    const names = branches.map((branch) => `SELECT _binary${literal(branch)} AS name`).join(' UNION ALL ');
    const join = `(${names}) AS names STRAIGHT_JOIN ${table} FORCE INDEX (PRIMARY) ON branch = names.name`;
    await this.#onMarkers(() => this.#connection.query(`DELETE ${table} FROM ${join}`));
  }

  release(): void {
    if (this.#isReturned) return;
    this.#isReturned = true;
    if (!this.#hasOwnLockTimeout) return this.#connection.release();
    this.#send('SET SESSION innodb_lock_wait_timeout = @dtp_lock_timeout').then(
      () => this.#connection.release(),
      () => this.#connection.destroy(),
    );
  }

  destroy(): void {
    if (!this.#isReturned) this.#connection.destroy();
    this.#isReturned = true;
  }

  get #definition(): string {
    return `CREATE TABLE IF NOT EXISTS ${this.#driver.table} (branch VARBINARY(64) PRIMARY KEY) ENGINE = InnoDB`;
  }

  async #readIdentity(): Promise<string | undefined> {
    const { table } = this.#driver;
    const [[row] = []] = await this.#rows(`SELECT branch FROM ${table} WHERE branch LIKE '${identityPrefix}%'`);
    return row && `${table.replaceAll('`', '').split('.')[0]}/${row.slice(identityPrefix.length)}`;
  }

  /** Programs that start together would otherwise insert two identities. A failure closes the connection, which frees the lock. */
  async #createIdentity(): Promise<string> {
    const [[isLocked] = []] = await this.#rows("SELECT GET_LOCK('dtp-cluster set-up', 10)");
    if (isLocked !== '1') throw participantError('not-ready', this.#name, 'its set-up is locked.', 'Try again.');
    const identity = `CONCAT('${identityPrefix}', REPLACE(UUID(), '-', ''))`;
    if ((await this.#readIdentity()) === undefined)
      await this.#connection.query(`INSERT INTO ${this.#driver.table} VALUES (${identity})`);
    await this.#connection.query("DO RELEASE_LOCK('dtp-cluster set-up')");
    return (await this.#readIdentity()) as string;
  }

  /** For the statements of every branch. The promise interface of mysql2 would capture a stack trace for each. */
  #send(sql: string): Promise<void> {
    const connection = this.#connection.connection as unknown as CallbackConnection;
    return new Promise((resolve, reject) => connection.query(sql, (error) => (error ? reject(error) : resolve())));
  }

  /** Arrays of text, whatever row format and type conversion the application has configured for its pool. */
  async #rows(sql: string): Promise<(string | undefined)[][]> {
    const typeCast = (field: { string(encoding: 'utf8'): string | null }): unknown => field.string('utf8') ?? undefined;
    const [rows] = await this.#connection.query<RowDataPacket[][]>({
      sql,
      rowsAsArray: true,
      nestTables: false,
      typeCast,
    });
    return rows as unknown as (string | undefined)[][];
  }

  async #onMarkers<T>(work: () => Promise<T>): Promise<T> {
    try {
      return await work();
    } catch (error) {
      if (errnoOf(error) !== errors.tableDenied && errnoOf(error) !== errors.databaseDenied) throw error;
      throw markerTableDenied(this.#name, this.#driver.table, this.#definition, error);
    }
  }
}
