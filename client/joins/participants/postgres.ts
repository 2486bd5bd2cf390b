/** `dtp-cluster/participants/postgres`: PostgreSQL as a participant, by prepared transactions or by a deciding commit. */
import type pg from 'pg';
import { participantError, type BranchOrigin, type Decision, type Participant } from '../participant.ts';
import { PoolWatch } from '../../transaction/pool-use.ts';
import { DtpError } from '../../wire/errors.ts';
import { messageOf } from '../../wire/message-of.ts';
import type { KeepCommits } from './kept-commits.ts';
import { joinedPostgres, type JoinedPostgres } from './postgres/client.ts';
import { durably, replicated } from './postgres/durability.ts';
import { Instances, isCopyOf } from './postgres-instance.ts';
import { Markers, type MarkerTables } from './postgres/markers.ts';
import { cancelStatement, ReservePool } from './postgres/pool.ts';
import { PostgresStart } from './postgres/start.ts';
import { literal, poolExhausted } from './sql-driver.ts';
import type { Guard, SqlConnection, SqlDriver } from './sql-driver.ts';
import { settingsWithPrepare, SqlParticipant, type SqlOptions, type SqlSettings } from './sql-participant.ts';

export type { JoinedPostgres, SqlOptions };

export interface PostgresOptions extends SqlOptions {
  /** With false, the server needs no prepared transactions: its COMMIT decides. A transaction can have one such participant. */
  prepare?: boolean | undefined;
}

/**
 * Creates a participant for `tx.join` from a pool of `pg`.
 *
 * @example
 * const billing = postgres(new pg.Pool().on('error', console.error), { name: 'billing' });
 * await db.transaction(async (tx) => {
 *   const sql = await tx.join(billing);
 *   await sql.query('update customers set orders = orders + 1 where id = $1', [17]);
 * });
 */
export function postgres(pool: pg.Pool, options: PostgresOptions): Participant<JoinedPostgres> {
  if (typeof pool?.connect !== 'function' || typeof pool.totalCount !== 'number')
    throw new DtpError('invalid-argument', 'postgres() takes a pg.Pool, not a client or a connection string.');
  const settings = settingsWithPrepare(options);
  // Recovery leaves idle connections in the pool. Without a listener, a restart of the server would end the process.
  if (pool.listenerCount?.('error') === 0) pool.on('error', ignore);
  return new SqlParticipant(new PostgresDriver(pool, settings), settings);
}

/** SQLSTATE values. */
const codes = {
  serializationFailure: '40001',
  deadlock: '40P01',
  lockNotAvailable: '55P03',
  transactionFailed: '25P02',
  noSchema: '3F000',
  insufficientPrivilege: '42501',
  undefinedObject: '42704',
  outOfMemory: '53200',
  tooManyConnections: '53300',
};

const timeouts = ['statement_timeout', 'idle_in_transaction_session_timeout'];

const codeOf = (error: unknown): unknown => (error as pg.DatabaseError | null)?.code;

class PostgresDriver implements SqlDriver<JoinedPostgres> {
  readonly settings: SqlSettings;
  readonly tables: MarkerTables;
  readonly instances = new Instances();
  readonly isCopy = isCopyOf;
  readonly #pool: pg.Pool;
  readonly #reserve: ReservePool;
  readonly #watch: PoolWatch;

  constructor(pool: pg.Pool, settings: SqlSettings) {
    this.#pool = pool;
    this.settings = settings;
    this.tables = { own: settings.table, isDefault: settings.isDefaultTable, others: new Map() };
    this.#reserve = new ReservePool(pool);
    this.#watch = PoolWatch.of(pool, 'connect', `participant "${settings.name}"`);
  }

  get otherIdentities(): string[] {
    return [...this.tables.others.values()];
  }

  readonly spare = (): Promise<pg.PoolClient> => this.#watch.exempt(() => this.#reserve.connect());

  async connectForRecovery(): Promise<SqlConnection<JoinedPostgres>> {
    return new PostgresConnection(await this.spare(), this);
  }

  async connect(): Promise<SqlConnection<JoinedPostgres>> {
    if (this.settings.strict) this.#watch.joined();
    return new PostgresConnection(await this.#watch.exempt(() => this.#pool.connect()), this);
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
    if (codeOf(error) === codes.noSchema) {
      const advice = 'Create the schema, or name an existing one with the option table: "schema.dtp_branches".';
      return participantError('invalid-argument', name, 'there is no schema for the marker table.', advice, error);
    }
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
  instance: string | undefined;
  readonly #client: pg.PoolClient;
  readonly #driver: PostgresDriver;
  readonly #name: string;
  readonly #markers: Markers;
  #start: PostgresStart | undefined;
  #branch = '';
  /** The session's user and role when the branch began. */
  #user = '';
  #role = 'none';
  #isReturned = false;

  constructor(client: pg.PoolClient, driver: PostgresDriver) {
    this.#client = client.on('error', ignore);
    this.#driver = driver;
    this.#name = driver.settings.name;
    this.#markers = new Markers(client, this.#name, driver.tables);
  }

  async setUp(): Promise<string> {
    const { rows } = await this.#client.query("SELECT current_setting('max_prepared_transactions') AS allowed");
    if (rows[0].allowed === '0' && this.#driver.settings.decides !== true) {
      const problem = 'max_prepared_transactions is 0, so the server cannot prepare transactions.';
      const advice =
        'Pass the option prepare: false, or ' +
        'run "ALTER SYSTEM SET max_prepared_transactions = 100" (as many as max_connections) and restart it.';
      throw participantError('not-supported', this.#name, problem, advice);
    }
    return this.#markers.setUp();
  }

  currentInstance(identity: string): Promise<string> {
    const table = this.#client.escapeLiteral(this.#markers.tableOf(identity));
    return this.#driver.instances.current(this.#client, (statement) => this.#markers.select(statement), table);
  }

  async begin(branch: string, lockTimeoutMs: number, limitMs: number): Promise<void> {
    const { isolation } = this.#driver.settings;
    const begin = isolation === undefined ? 'BEGIN' : `BEGIN ISOLATION LEVEL ${isolation}`;
    // A stricter limit of the session stays.
    const limit = (name: string): string => {
      const currentMs = `nullif(extract(epoch FROM current_setting('${name}')::interval) * 1000, 0)`;
      return `set_config('${name}', least(${currentMs}, ${limitMs})::int::text, true) AS ${name}`;
    };
    const limits = timeouts.map(limit).join();
    const session =
      "session_user::text AS login, current_setting('role') AS role, current_setting('transaction_isolation') AS level";
    const { instances } = this.#driver;
    const table = this.#client.escapeLiteral(this.#markers.tableOf());
    const columns = `${session}, ${limits}, ${instances.column(table)}`;
    const lockTimeout = `SET LOCAL lock_timeout = ${lockTimeoutMs}`;
    const [, , { rows }] = (await this.#markers.insert(`${begin}; ${lockTimeout}; SELECT ${columns}`, branch)) as [
      unknown,
      unknown,
      pg.QueryResult,
    ];
    const again = timeouts.map((name) => `SET LOCAL ${name} = ${this.#client.escapeLiteral(rows[0][name] as string)}`);
    this.#start = new PostgresStart(this.#client, rows[0].level as string, [lockTimeout, ...again].join('; '));
    this.#branch = branch;
    this.#user = rows[0].login as string;
    this.#role = rows[0].role as string;
    this.instance = await instances.ofBranch(this.#client, table, rows[0].moment as string);
  }

  handle(guard: Guard): JoinedPostgres {
    const { isolation, sharedSnapshot } = this.#driver.settings;
    return joinedPostgres(this.#client, guard, {
      isolation,
      sharedSnapshot,
      start: this.#start,
      owner: this.#driver,
      spare: this.#driver.spare,
    });
  }

  /** The current role becomes the owner, who alone may finish the branch. Deferred triggers still run under the function's role. */
  prepare(branch: string): Promise<void> {
    return this.#end(`${durably}; PREPARE TRANSACTION ${literal(branch)}`);
  }

  async mark(): Promise<void> {
    if (this.#start?.isMarked === false) await this.#end('');
  }

  commit(): Promise<void> {
    return this.#end(`${durably}; COMMIT`);
  }

  hasCommitted(branch: string, { identity }: BranchOrigin): Promise<boolean> {
    return this.#markers.hasCommitted(branch, identity);
  }

  /** In a failed transaction, the ending alone would roll back without an error. The branch gets its marker if it has none. */
  async #end(ending: string): Promise<void> {
    const restoreRole = `SET role = ${this.#client.escapeLiteral(this.#role)}`;
    try {
      let asOwner = restoreRole;
      if (this.#start?.isMarked === false) {
        await this.#start.makeWritable();
        const user = this.#client.escapeLiteral(this.#user);
        const restoreUser = `SELECT set_config('session_authorization', ${user}, true) WHERE session_user <> ${user}`;
        asOwner = `${restoreUser}; ${restoreRole}; ${this.#markers.insertion(this.#branch)}`;
        this.#start.isMarked = true;
      }
      const statements = `SET CONSTRAINTS ALL IMMEDIATE; ${asOwner}; ${ending}`;
      await replicated(this.#client, () => this.#client.query(statements));
    } catch (error) {
      if (codeOf(error) !== codes.transactionFailed) throw error;
      const problem = 'a statement failed and its error was caught, but PostgreSQL has aborted the whole transaction.';
      const advice = 'Let the error propagate, or run the statement inside a savepoint.';
      throw participantError('invalid-argument', this.#name, problem, advice, error);
    }
  }

  async abort(): Promise<void> {
    await this.#client.query('ROLLBACK');
  }

  async finish(branch: string, decision: Decision): Promise<boolean> {
    const statement = `${decision.toUpperCase()} PREPARED ${literal(branch)}`;
    try {
      await replicated(this.#client, () =>
        this.#client.query(statement).catch((error: unknown) => {
          if (codeOf(error) !== codes.insufficientPrivilege) throw error;
          return this.#runAsOwner(branch, statement, error);
        }),
      );
      return true;
    } catch (error) {
      if (codeOf(error) === codes.undefinedObject) return false;
      if (codeOf(error) !== codes.insufficientPrivilege) throw error;
      const problem = `the database user may not finish branch ${branch}, which another role prepared.`;
      const advice = 'Connect as that role, or without a pooler as a member of it. pg_prepared_xacts shows the owner.';
      throw participantError('not-allowed', this.#name, problem, advice, error);
    }
  }

  /** Membership in the owning role is not enough for PostgreSQL: it must be the current role. */
  async #runAsOwner(branch: string, statement: string, denial: unknown): Promise<unknown> {
    const columns = "owner::text, current_setting('role') AS role, pg_backend_pid()::text AS pid";
    const { rows } = await this.#client.query(
      `SELECT ${columns} FROM pg_prepared_xacts WHERE gid = ${literal(branch)}`,
    );
    const [found] = rows as { owner: string; role: string; pid: string }[];
    if (found === undefined) return this.#client.query(statement);
    // Behind a pooler, the role could stay on a session that serves another client next.
    if (found.pid !== String((this.#client as { processID?: number }).processID)) throw denial;
    const setRole = (role: string): Promise<unknown> =>
      this.#client.query("SELECT set_config('role', $1, false)", [role]);
    await setRole(found.owner);
    return this.#client.query(statement).finally(() => setRole(found.role));
  }

  async prepared(): Promise<string[]> {
    const { rows } = await this.#client.query('SELECT gid FROM pg_prepared_xacts WHERE database = current_database()');
    return rows.map(({ gid }) => gid as string);
  }

  hasMarker(branch: string): Promise<boolean> {
    return this.#markers.has(branch);
  }

  markersBetween(from: string, to: string): Promise<string[]> {
    return this.#markers.between(from, to);
  }

  deleteMarkers(branches: readonly string[], keep?: KeepCommits): Promise<void> {
    return this.#markers.delete(branches, keep);
  }

  remembersCommit(branch: string, from?: string): Promise<boolean> {
    return this.#markers.remembers(branch, from);
  }

  flush(branch: string): Promise<void> {
    return this.#markers.flush(branch);
  }

  interrupt(): void {
    cancelStatement(this.#client);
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
}
