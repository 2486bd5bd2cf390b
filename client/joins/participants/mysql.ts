/** `dtp-cluster/participants/mysql`: MySQL or MariaDB as a participant, by XA transactions. */
import type { Connection as CallbackConnection, Pool as CallbackPool } from 'mysql2';
import type { Pool, PoolConnection, ResultSetHeader, RowDataPacket } from 'mysql2/promise';
import { participantError, type Decision, type Participant } from '../participant.ts';
import { untracked } from '../../transaction/function-context.ts';
import { PoolWatch } from '../../transaction/pool-use.ts';
import { DtpError } from '../../wire/errors.ts';
import { messageOf } from '../../wire/message-of.ts';
import { emitWarning } from '../../wire/warnings.ts';
import { isMarkedForRollback, joinedMysql, notInThisState, type JoinedMysql } from './mysql/client.ts';
import { checkFlushes, requireFlushes, Semisync } from './mysql/durability.ts';
import { EngineCheck } from './mysql/engines.ts';
import { LockTurns } from './mysql/lock-turns.ts';
import { ReservePool } from './mysql/pool.ts';
import { inertText } from './mysql/reads.ts';
import { SchemaChanges } from './mysql/schema-changes.ts';
import { lockIdleSeconds, type LockSession } from './mysql/table-locks.ts';
import { Risks } from './risks.ts';
import {
  identityPrefix,
  literal,
  markerBatch,
  markerLockTimeoutMs,
  markerTableDenied,
  poolExhausted,
} from './sql-driver.ts';
import type { Guard, SqlConnection, SqlDriver } from './sql-driver.ts';
import { SqlParticipant, sqlSettingsOf, type SqlOptions, type SqlSettings } from './sql-participant.ts';

export type { JoinedMysql, SqlOptions };

/**
 * Creates a participant for `tx.join` from a pool of `mysql2`.
 *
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
  incompleteRollback: 1196,
  lockTimeout: 1205,
  deadlock: 1213,
  privilegeNeeded: 1227,
  wrongSetting: 1231,
  unknownXid: 1397,
  xaFailed: 1401,
  xaRolledBack: 1402,
};
/** 1020 is MariaDB's serialization failure. 1613 and 1614 report a timeout or a deadlock to a later XA command. */
const transientErrors = [errors.deadlock, 1020, 1613, 1614];

const errnoOf = (error: unknown): number => (error as { errno?: number } | null)?.errno ?? 0;

const lockWithoutWaiting = /\b(?:for\s+update|for\s+share|in\s+share\s+mode)\W+(?:nowait|wait\s+0)\b/i;

class MysqlDriver implements SqlDriver<JoinedMysql> {
  readonly settings: SqlSettings;
  readonly risks: Risks;
  readonly semisync: Semisync;
  readonly engines: EngineCheck;
  readonly lockTurns = new LockTurns(() => this.#connectForLocks());
  /** With its database once it is known, so that a later USE does not matter. */
  table: string;
  /** A strict participant checks once after each set-up that recovery can wait for MariaDB's schema changes. */
  isSchemaCheckDue = false;
  readonly #pool: Pool;
  readonly #reserve: ReservePool;
  /** Recovery may occupy the other reserve while it asks for this one. */
  readonly #lockReserve: ReservePool;
  readonly #watch: PoolWatch;

  constructor(pool: Pool, settings: SqlSettings) {
    this.#pool = pool;
    this.#reserve = new ReservePool(pool);
    this.#lockReserve = new ReservePool(pool);
    this.#watch = watchOf(pool.pool ?? pool, `participant "${settings.name}"`);
    this.settings = settings;
    this.risks = new Risks(settings.name, settings.strict);
    this.semisync = new Semisync(settings.name, this.risks);
    this.engines = new EngineCheck(settings);
    this.table = settings.table;
  }

  async connect(): Promise<SqlConnection<JoinedMysql>> {
    if (this.settings.strict) this.#watch.joined();
    return new MysqlConnection(await this.#watch.exempt(() => this.#pool.getConnection()), this);
  }

  readonly spare = (): Promise<PoolConnection> => this.#watch.exempt(() => this.#reserve.connect());

  async connectForRecovery(): Promise<MysqlConnection> {
    return new MysqlConnection(await this.spare(), this);
  }

  async #connectForLocks(): Promise<LockSession> {
    return new MysqlConnection(await this.#watch.exempt(() => this.#lockReserve.connect()), this).asLockSession();
  }

  isTransient(error: unknown): boolean {
    // MariaDB reports NOWAIT as a lock timeout, but the application has asked for that error.
    if (errnoOf(error) === errors.lockTimeout)
      return !lockWithoutWaiting.test(((error as { sql?: string }).sql ?? '').replaceAll(inertText, ' '));
    return transientErrors.includes(errnoOf(error)) || isMarkedForRollback(error);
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

/** When a connection is lost, the pool asks itself for another on behalf of a waiting caller, in the context of the loss. */
function watchOf(pool: object, owner: string): PoolWatch {
  const release: unknown = Reflect.get(pool, 'releaseConnection');
  if (!PoolWatch.has(pool) && typeof release === 'function') {
    const value = (connection: unknown): unknown => untracked(() => release.call(pool, connection));
    Reflect.defineProperty(pool, 'releaseConnection', { value, configurable: true, writable: true });
  }
  return PoolWatch.of(pool, 'getConnection', owner);
}

class MysqlConnection implements SqlConnection<JoinedMysql> {
  readonly #connection: PoolConnection;
  readonly #driver: MysqlDriver;
  readonly #name: string;
  /** The assignments that undo this participant's changes of the session, by variable. */
  readonly #undo = new Map<string, string>();
  #branch = '';
  #isReturned = false;

  constructor(connection: PoolConnection, driver: MysqlDriver) {
    this.#connection = connection;
    this.#driver = driver;
    this.#name = driver.settings.name;
  }

  async setUp(): Promise<string> {
    const [[autocommit, database, version = ''] = []] = await this.#rows('SELECT @@autocommit, DATABASE(), VERSION()');
    if (autocommit !== '1') {
      const advice = 'Enable autocommit for the connections of this pool.';
      throw participantError('not-supported', this.#name, 'autocommit is off, which conflicts with XA.', advice);
    }
    if (database && !this.#driver.table.includes('.'))
      this.#driver.table = `${this.#connection.escapeId(database)}.${this.#driver.table}`;
    await this.#useMarkerSettings();
    await this.#driver.semisync.readSettings((sql) => this.#rows(sql));
    this.#driver.engines.expire();
    this.#driver.isSchemaCheckDue = this.#driver.settings.strict && version.includes('MariaDB');
    // A refusal here would stop recovery, so a strict participant checks before each branch.
    if (!this.#driver.settings.strict) await checkFlushes(this.#driver.risks, (sql) => this.#rows(sql)).catch(() => {});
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

  /** A promoted replica differs too. That does not matter, because it has the prepared branch or its marker. */
  async currentInstance(): Promise<string> {
    const rows = await this.#rows(
      "SHOW GLOBAL VARIABLES WHERE Variable_name IN ('server_uuid', 'hostname', 'port', 'datadir')",
    );
    return rows.find(([name]) => name === 'server_uuid')?.[1] ?? rows.map(([, value]) => value).join(' ');
  }

  async begin(branch: string, lockTimeoutMs: number, limitMs: number): Promise<void> {
    const seconds = Math.max(1, Math.round(lockTimeoutMs / 1_000));
    const idleSeconds = `CAST(LEAST(@@wait_timeout, ${Math.ceil(limitMs / 1_000)}) AS UNSIGNED)`;
    this.#driver.semisync.beforeBranch();
    if (this.#driver.isSchemaCheckDue) await this.#schemaChanges.requireSafe();
    this.#driver.isSchemaCheckDue = false;
    await this.#driver.engines.beforeBranch((sql) => this.#rows(sql));
    await this.#restoreSession();
    // The named lock lets another connection find this one, also through a proxy.
    this.#undo.set('lock', `@dtp_lock = RELEASE_LOCK(${literal(branch)})`);
    await this.#override(
      { innodb_lock_wait_timeout: seconds, lock_wait_timeout: seconds, wait_timeout: idleSeconds },
      ...(this.#driver.settings.strict ? [requireFlushes] : []),
      `@dtp_lock = GET_LOCK(${literal(branch)}, 0)`,
    ).catch(async (error: unknown) => {
      if (errnoOf(error) !== errors.wrongSetting) throw error;
      await checkFlushes(this.#driver.risks, (sql) => this.#rows(sql));
      throw error;
    });
    this.#branch = branch;
    await this.#start(branch, this.#driver.settings.isolation);
  }

  async #start(branch: string, isolation: string | undefined): Promise<void> {
    if (isolation !== undefined) await this.#send(`SET TRANSACTION ISOLATION LEVEL ${isolation}`);
    await this.#send(`XA START ${literal(branch)}`);
    await this.#onMarkers(() => this.#send(`INSERT INTO ${this.#driver.table} VALUES (${literal(branch)})`));
  }

  handle(guard: Guard): JoinedMysql {
    const { isolation, sharedSnapshot, strict } = this.#driver.settings;
    return joinedMysql(this.#connection, guard, {
      isolation,
      sharedSnapshot,
      strict,
      owner: this.#driver,
      spare: this.#driver.spare,
      beginAgain: (level) => this.abort(this.#branch).then(() => this.#start(this.#branch, level)),
      atRelease: (expression) => void this.#undo.set(`lock ${this.#undo.size}`, `@dtp_lock = ${expression}`),
    });
  }

  async prepare(branch: string): Promise<void> {
    await this.#send(`XA END ${literal(branch)}`);
    await this.#sendReplicated(`XA PREPARE ${literal(branch)}`);
  }

  async abort(branch: string): Promise<void> {
    // After a deadlock the branch is already marked for rollback, and XA END fails.
    await this.#send(`XA END ${literal(branch)}`).catch(() => {});
    await this.#reportLeftovers(branch, await this.#send(`XA ROLLBACK ${literal(branch)}`));
  }

  async finish(branch: string, decision: Decision): Promise<boolean> {
    if (branch === this.#branch || decision === 'rollback') return this.#finish(branch, decision);
    const [[version = '', holder] = []] = await this.#rows(`SELECT VERSION(), IS_USED_LOCK(${literal(branch)})`);
    if (!version.includes('MariaDB')) return this.#finish(branch, decision);
    if (holder !== undefined || !(await this.prepared()).includes(branch)) return false;
    return this.#schemaChanges.commitDetached({
      name: branch,
      version,
      selectMarker: this.#selectMarker(branch),
      lockTurns: this.#driver.lockTurns,
      commit: () => this.#finish(branch, decision),
    });
  }

  async asLockSession(): Promise<LockSession> {
    await this.#override({ wait_timeout: lockIdleSeconds }).catch((error: unknown) => {
      this.destroy();
      throw error;
    });
    return { rows: (sql) => this.#rows(sql), release: () => this.release(), destroy: () => this.destroy() };
  }

  #selectMarker(branch: string): string {
    return `SELECT 1 FROM ${this.#driver.table} WHERE branch = ${literal(branch)}`;
  }

  async #finish(branch: string, decision: Decision): Promise<boolean> {
    try {
      if (decision === 'commit') await this.#sendReplicated(`XA COMMIT ${literal(branch)}`);
      else await this.#reportLeftovers(branch, await this.#send(`XA ROLLBACK ${literal(branch)}`));
      return true;
    } catch (error) {
      if (errnoOf(error) === errors.unknownXid || errnoOf(error) === errors.xaRolledBack) return false;
      throw error;
    }
  }

  /** A replica confirms the binary log in order, so any later write will do. */
  async flush(): Promise<void> {
    const { semisync, table } = this.#driver;
    if (!semisync.isEnabled) return;
    const row = `'flush:${this.#connection.threadId}'`;
    for (const sql of [
      'START TRANSACTION',
      `INSERT INTO ${table} VALUES (${row})`,
      `DELETE FROM ${table} WHERE branch = ${row}`,
    ])
      await this.#send(sql);
    await this.#sendReplicated('COMMIT');
  }

  /** The server frees a branch a moment after the named lock. If the user may not end the connection, `wait_timeout` does. */
  async detach(branch: string): Promise<void> {
    const name = literal(branch);
    const [[holder] = []] = await this.#rows(`SELECT IS_USED_LOCK(${name})`);
    const isKilled = holder !== undefined && (await this.#send(`KILL ${Number(holder)}`).then(Boolean, () => false));
    if (isKilled) await this.#send(`DO GET_LOCK(${name}, 2), RELEASE_LOCK(${name}), SLEEP(0.1)`);
  }

  interrupt(branch: string): void {
    const kill = async (): Promise<void> => {
      const other = await this.#driver.connectForRecovery();
      await other.detach(branch).finally(() => other.release());
    };
    // Otherwise the statement runs to its end, and is rolled back then.
    kill().catch(() => {});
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
    await this.#useMarkerSettings();
    // At READ UNCOMMITTED, the marker of a running branch would be visible.
    await this.#send('SET TRANSACTION ISOLATION LEVEL READ COMMITTED');
    return (await this.#onMarkers(() => this.#rows(this.#selectMarker(branch)))).length === 1;
  }

  async markersBetween(from: string, to: string): Promise<string[]> {
    const range = `branch >= ${literal(from)} AND branch < ${literal(to)} LIMIT ${markerBatch}`;
    await this.#useMarkerSettings();
    return (await this.#rows(`SELECT branch FROM ${this.#driver.table} WHERE ${range}`)).map(([branch = '']) => branch);
  }

  /** The join forces one lookup per name. With IN, the optimizer scans a small table and waits for the markers of open branches. */
  async deleteMarkers(branches: readonly string[]): Promise<void> {
    const { table } = this.#driver;
    const names = branches.map((branch) => `SELECT _binary${literal(branch)} AS name`).join(' UNION ALL ');
    const join = `(${names}) AS names STRAIGHT_JOIN ${table} FORCE INDEX (PRIMARY) ON branch = names.name`;
    await this.#useMarkerSettings();
    await this.#onMarkers(() => this.#connection.query(`DELETE ${table} FROM ${join}`));
  }

  async release(): Promise<void> {
    if (this.#isReturned) return;
    this.#isReturned = true;
    if (this.#undo.size === 0) return this.#connection.release();
    await this.#restoreSession().then(
      () => this.#connection.release(),
      () => this.#connection.destroy(),
    );
  }

  destroy(): void {
    if (!this.#isReturned) this.#connection.destroy();
    this.#isReturned = true;
  }

  /** Changes variables of the session until `release`. */
  async #override(values: Record<string, number | string>, ...more: string[]): Promise<void> {
    const fresh = Object.keys(values).filter((name) => !this.#undo.has(name));
    for (const name of fresh) this.#undo.set(name, `SESSION ${name} = @dtp_${name}`);
    const changes = Object.entries(values).map(([name, value]) => `SESSION ${name} = ${value}`);
    await this.#send(`SET ${[...fresh.map((name) => `@dtp_${name} = @@${name}`), ...changes, ...more].join()}`);
  }

  async #restoreSession(): Promise<void> {
    const assignments = [...this.#undo.values()];
    this.#undo.clear();
    if (assignments.length > 0) await this.#send(`SET ${assignments.join()}`);
  }

  async #useMarkerSettings(): Promise<void> {
    const seconds = markerLockTimeoutMs / 1_000;
    if (this.#undo.has('sql_safe_updates')) return;
    await this.#override({ lock_wait_timeout: seconds, innodb_lock_wait_timeout: seconds, sql_safe_updates: 0 });
  }

  /** The server only warns if a rollback leaves changes behind. */
  async #reportLeftovers(branch: string, { warningStatus }: ResultSetHeader): Promise<void> {
    const warnings = warningStatus > 0 ? await this.#rows('SHOW WARNINGS') : [];
    if (!warnings.some(([, code]) => Number(code) === errors.incompleteRollback)) return;
    this.#driver.engines.expire();
    const problem = `branch ${branch} was rolled back, but its changes of a table without transactions, such as MyISAM, remain.`;
    const advice =
      'A retry repeats them. Correct the data, and convert the table with ALTER TABLE ... ENGINE = InnoDB.';
    emitWarning(`Participant "${this.#name}": ${problem} ${advice}`, 'DTP_BRANCH_AT_RISK');
  }

  get #schemaChanges(): SchemaChanges {
    return new SchemaChanges(this.#driver.settings, this.#driver.risks, (sql) => this.#rows(sql));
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

  #sendReplicated(statement: string): Promise<unknown> {
    // MySQL answers no query on a connection whose branch has ended its work.
    const rows = (sql: string): Promise<(string | undefined)[][]> =>
      this.#rows(sql).catch(async (error: unknown) => {
        if (errnoOf(error) !== notInThisState) throw error;
        const other = await this.#driver.connectForRecovery();
        return other.#rows(sql).finally(() => other.release());
      });
    return this.#driver.semisync.replicated(rows, () => this.#send(statement));
  }

  /** For the statements of every branch. The promise interface of mysql2 would capture a stack trace for each. */
  #send(sql: string): Promise<ResultSetHeader> {
    const connection = this.#connection.connection as unknown as CallbackConnection;
    return new Promise((resolve, reject) =>
      connection.query<ResultSetHeader>(sql, (error, result) => (error ? reject(error) : resolve(result))),
    );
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
