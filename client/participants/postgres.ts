/** `dtp-cluster/participants/postgres`: PostgreSQL as a participant, by prepared transactions. */
import type pg from 'pg';
import { messageOf, participantError, type Decision, type Participant } from '../layers/join/participant.ts';
import { DtpError } from '../wire/errors.ts';
import { joinedPostgres, type JoinedPostgres } from './postgres-client.ts';
import { identityPrefix, literal, markerTableDenied, poolExhausted } from './sql-driver.ts';
import type { Guard, SqlConnection, SqlDriver } from './sql-driver.ts';
import { SqlParticipant, sqlSettingsOf, type SqlOptions, type SqlSettings } from './sql-participant.ts';

export type { JoinedPostgres, SqlOptions };

/**
 * @example
 * const billing = postgres(new pg.Pool(), { name: 'billing' });
 * await db.transaction(async (tx) => {
 *   const sql = await tx.join(billing);
 *   await sql.query('update customers set orders = orders + 1 where id = $1', [17]);
 * });
 */
export function postgres(pool: pg.Pool, options: SqlOptions): Participant<JoinedPostgres> {
  if (typeof pool?.connect !== 'function' || typeof pool.totalCount !== 'number')
    throw new DtpError('invalid-argument', 'postgres() takes a pg.Pool, not a client or a connection string.');
  const settings = sqlSettingsOf(options);
  return new SqlParticipant(new PostgresDriver(pool, settings), settings);
}

/** SQLSTATE values. */
const codes = {
  serializationFailure: '40001',
  deadlock: '40P01',
  lockNotAvailable: '55P03',
  insufficientPrivilege: '42501',
  undefinedObject: '42704',
  outOfMemory: '53200',
  tooManyConnections: '53300',
};

const codeOf = (error: unknown): unknown => (error as pg.DatabaseError | null)?.code;

class PostgresDriver implements SqlDriver<JoinedPostgres> {
  readonly settings: SqlSettings;
  /** With its schema once it is known, so that a connection's `search_path` does not matter. */
  table: string;
  readonly #pool: pg.Pool;

  constructor(pool: pg.Pool, settings: SqlSettings) {
    this.#pool = pool;
    this.settings = settings;
    this.table = settings.table;
  }

  async connect(): Promise<SqlConnection<JoinedPostgres>> {
    return new PostgresConnection(await this.#pool.connect(), this);
  }

  isTransient(error: unknown): boolean {
    // NOWAIT reports the same code as the lock timeout, but the application has asked for that error.
    if (codeOf(error) === codes.lockNotAvailable) return (error as pg.DatabaseError).routine === 'ProcessInterrupts';
    return codeOf(error) === codes.serializationFailure || codeOf(error) === codes.deadlock;
  }

  explain(error: unknown): DtpError | undefined {
    if (error instanceof DtpError) return error;
    const { name } = this.settings;
    if (messageOf(error) === 'timeout exceeded when trying to connect') return this.noConnection(error);
    if (codeOf(error) === codes.tooManyConnections) {
      const advice = 'Raise max_connections or use smaller pools.';
      return participantError('overloaded', name, 'the server accepts no more connections.', advice, error);
    }
    if (
      codeOf(error) === codes.outOfMemory &&
      /max_prepared_transactions/.test((error as pg.DatabaseError).hint ?? '')
    ) {
      const advice =
        'Raise max_prepared_transactions to max_connections, and run dtp participants to find old branches.';
      return participantError('overloaded', name, 'the server allows no more prepared transactions.', advice, error);
    }
    return undefined;
  }

  noConnection(cause?: unknown): DtpError {
    return poolExhausted(this.settings.name, 'max', this.#pool.options.max, cause);
  }
}

/** A borrowed client that loses its socket emits an error, which would end the process. Its queries reject anyway. */
function ignore(): void {}

class PostgresConnection implements SqlConnection<JoinedPostgres> {
  readonly #client: pg.PoolClient;
  readonly #driver: PostgresDriver;
  readonly #name: string;
  #isReturned = false;

  constructor(client: pg.PoolClient, driver: PostgresDriver) {
    this.#client = client.on('error', ignore);
    this.#driver = driver;
    this.#name = driver.settings.name;
  }

  async setUp(): Promise<string> {
    const { rows } = await this.#client.query("SELECT current_setting('max_prepared_transactions') AS allowed");
    if (rows[0].allowed === '0') {
      const problem = 'max_prepared_transactions is 0, so the server cannot prepare transactions.';
      const advice =
        'Run "ALTER SYSTEM SET max_prepared_transactions = 100" (as many as max_connections) and restart it.';
      throw participantError('not-supported', this.#name, problem, advice);
    }
    return this.#onMarkers(async () => {
      const table = (await this.#findTable()) ?? (await this.#createTable());
      this.#driver.table = table;
      const identityRow = `FROM ${table} WHERE branch >= '${identityPrefix}' AND branch < '${identityPrefix}z'`;
      const select = `SELECT current_database() || '/' || substr(branch, ${identityPrefix.length + 1}) AS id ${identityRow}`;
      const found = await this.#client.query(select);
      if (found.rows.length > 0) return found.rows[0].id as string;
      const random = `'${identityPrefix}' || substr(md5(random()::text || clock_timestamp()::text), 1, 16)`;
      await this.#exclusively(`INSERT INTO ${table} SELECT ${random} WHERE NOT EXISTS (SELECT ${identityRow})`);
      return (await this.#client.query(select)).rows[0].id as string;
    });
  }

  async begin(branch: string, lockTimeoutMs: number): Promise<void> {
    const { isolation } = this.#driver.settings;
    const begin = isolation === undefined ? 'BEGIN' : `BEGIN ISOLATION LEVEL ${isolation}`;
    const mark = `INSERT INTO ${this.#driver.table} VALUES (${literal(branch)})`;
    await this.#onMarkers(() => this.#client.query(`${begin}; SET LOCAL lock_timeout = ${lockTimeoutMs}; ${mark}`));
  }

  handle(guard: Guard): JoinedPostgres {
    return joinedPostgres(this.#client, guard);
  }

  async prepare(branch: string): Promise<void> {
    const { command } = await this.#client.query(`PREPARE TRANSACTION ${literal(branch)}`);
    // After a failed statement the server rolls back instead, and reports no error.
    if (command === 'PREPARE') return;
    const problem = 'a statement failed and its error was caught, but PostgreSQL has aborted the whole transaction.';
    const advice = 'Let the error propagate, or run the statement inside a savepoint.';
    throw participantError('invalid-argument', this.#name, problem, advice);
  }

  async abort(): Promise<void> {
    await this.#client.query('ROLLBACK');
  }

  async finish(branch: string, decision: Decision): Promise<boolean> {
    try {
      await this.#client.query(`${decision.toUpperCase()} PREPARED ${literal(branch)}`);
      return true;
    } catch (error) {
      if (codeOf(error) === codes.undefinedObject) return false;
      if (codeOf(error) !== codes.insufficientPrivilege) throw error;
      const problem = `the database user may not finish branch ${branch}, which another user prepared.`;
      throw participantError('not-allowed', this.#name, problem, 'Connect as that user or as a superuser.', error);
    }
  }

  async prepared(): Promise<string[]> {
    const { rows } = await this.#client.query('SELECT gid FROM pg_prepared_xacts WHERE database = current_database()');
    return rows.map(({ gid }) => gid as string);
  }

  async hasMarker(branch: string): Promise<boolean> {
    const select = `SELECT FROM ${this.#driver.table} WHERE branch = $1`;
    return (await this.#onMarkers(() => this.#client.query(select, [branch]))).rowCount === 1;
  }

  /** At a serializable default, this scan would cause serialization failures in running branches. */
  async deleteMarkers(branches: readonly string[]): Promise<void> {
    const remove = `DELETE FROM ${this.#driver.table} WHERE branch IN (${branches.map(literal).join()})`;
    await this.#onMarkers(() => this.#client.query(`BEGIN ISOLATION LEVEL READ COMMITTED; ${remove}; COMMIT`));
  }

  release(): void {
    if (this.#isReturned) return;
    this.#isReturned = true;
    this.#client.release();
    this.#client.off('error', ignore);
  }

  destroy(): void {
    if (this.#isReturned) return;
    this.#isReturned = true;
    this.#client.release(true);
  }

  get #definition(): string {
    return `CREATE TABLE IF NOT EXISTS ${this.#driver.table} (branch text COLLATE "C" PRIMARY KEY)`;
  }

  async #findTable(): Promise<string | undefined> {
    const name = "format('%s.%I', relnamespace::regnamespace, relname)";
    const select = `SELECT ${name} AS name FROM pg_class WHERE oid = to_regclass($1)`;
    return (await this.#client.query(select, [this.#driver.table])).rows[0]?.name as string | undefined;
  }

  async #createTable(): Promise<string> {
    await this.#exclusively(this.#definition);
    return (await this.#findTable()) as string;
  }

  /** Programs that start together would otherwise collide in the catalog, or insert two identities. */
  async #exclusively(statement: string): Promise<void> {
    const lock = "SELECT pg_advisory_xact_lock(hashtext('dtp-cluster set-up'))";
    await this.#client.query(`BEGIN ISOLATION LEVEL READ COMMITTED; ${lock}; ${statement}; COMMIT`);
  }

  async #onMarkers<T>(work: () => Promise<T>): Promise<T> {
    try {
      return await work();
    } catch (error) {
      if (codeOf(error) !== codes.insufficientPrivilege) throw error;
      throw markerTableDenied(this.#name, this.#driver.table, this.#definition, error);
    }
  }
}
