/**
 * A joined connection that converts values as an ORM's own connections do. ORMs configure time zones, large numbers and type parsers on
 * each connection, so one of theirs is borrowed once and serves as the template.
 */
import { PoolWatch } from '../../../transaction/pool-use.ts';
import { DtpError } from '../../../wire/errors.ts';
import { lenderOf } from '../lender.ts';

/** What `tx.join` returns for PostgreSQL or MySQL. */
export interface JoinedSql {
  /** Runs a statement in the branch. */
  query(text: string): Promise<unknown>;
  /** Wraps the connection for libraries that expect a pool. */
  asPool(): unknown;
}

type Send = (...args: unknown[]) => unknown;

/** A client of `pg` or a callback connection of `mysql2`. */
export interface OrmConnection {
  readonly query: Send;
  readonly execute: Send;
  readonly getTypeParser: Send;
  readonly format: Send;
  readonly config: Readonly<Record<string, unknown>>;
}

export interface OrmPool {
  readonly name: string;
  readonly dialect: string;
  /** The object and the method by which the ORM gets its connections. */
  readonly lender: readonly [object, string];
  /** The application may have made its participant from this pool. */
  readonly driverPool?: object | undefined;
  borrow(): Promise<readonly [OrmConnection, release: () => unknown]>;
}

interface Template {
  readonly connection: OrmConnection;
  /** Its database, search path and time zone. */
  readonly session: string;
  /** Set once the joined connection was found to have the same. */
  isEqual?: true;
}

const templates = new WeakMap<object, Promise<Template>>();
const mysqlConversions = [
  'typeCast',
  'timezone',
  'dateStrings',
  'supportBigNumbers',
  'bigNumberStrings',
  'decimalNumbers',
  'jsonStrings',
];
/** Noon UTC on 1 January 2020, which shows the session's time zone however it is named. */
const noon = 1_577_880_000;
const sessionOf = {
  postgres: `SELECT concat_ws(', ', current_database(), current_schemas(false), to_timestamp(${noon})::time) AS session`,
  mysql: `SELECT CONCAT_WS(', ', DATABASE(), TIME(FROM_UNIXTIME(${noon}))) AS session`,
};

/** Resolves to a function that converts the result of `forOrm`. */
export async function converterFor(sql: JoinedSql, pool: OrmPool): Promise<(connection: JoinedSql) => object> {
  if (typeof sql?.asPool !== 'function')
    throw new DtpError(
      'invalid-argument',
      `${pool.name} needs the result of await tx.join(...) for postgres() or mysql().`,
    );
  const dialect = 'execute' in sql ? 'mysql' : 'postgres';
  if (!pool.dialect.startsWith(dialect))
    throw new DtpError(
      'invalid-argument',
      `${pool.name} has the dialect ${pool.dialect}, but this joined connection needs ${dialect}.`,
    );
  // A shared pool converts alike, and might have no second connection to lend.
  if (pool.driverPool !== undefined && PoolWatch.has(pool.driverPool)) return (connection) => connection;
  const [lender] = pool.lender;
  const watch = PoolWatch.of(...pool.lender, pool.name);
  const isStrict = lenderOf(sql).isStrict !== false;
  if (isStrict) watch.joined();
  const inspect = async (): Promise<Template> => {
    const [connection, release] = await watch.exempt(() => pool.borrow());
    return { connection, session: await describe(connection, sessionOf[dialect]).finally(release) };
  };
  if (!templates.has(lender)) templates.set(lender, inspect());
  const template = await (templates.get(lender) as Promise<Template>).catch((error: unknown) => {
    templates.delete(lender);
    throw error;
  });
  if (isStrict && template.isEqual !== true) await compareSessions(sql, template, sessionOf[dialect], pool.name);
  return (connection) =>
    (dialect === 'mysql' ? likeMysql : likePostgres)(connection as unknown as OrmConnection, template.connection);
}

async function compareSessions(sql: JoinedSql, template: Template, select: string, orm: string): Promise<void> {
  const lender = lenderOf(sql);
  const own = template.session;
  const other = await lender.probe(select);
  if (other === undefined) return;
  if (other === own) return void (template.isEqual = true);
  const problem = `${orm} (${own}) and the joined connection (${other}) differ in database, search path or local time at noon UTC.`;
  const advice = "Give the participant's pool the same settings.";
  throw lender.refuse(problem, advice);
}

/** The joined connection refuses both statements, and says what to do instead. */
export function endings(sql: JoinedSql): object {
  return { commit: () => sql.query('COMMIT'), rollback: () => sql.query('ROLLBACK') };
}

export function expected(call: string, what: string): DtpError {
  return new DtpError('invalid-argument', `${call}() takes the result of await tx.join(...), and then ${what}.`);
}

export function outcomeNotKnown(what: string): DtpError {
  const advice = 'Act in the caller, after db.transaction.';
  return new DtpError(
    'not-supported',
    `${what} cannot work in a service, whose branch another process may finish. ${advice}`,
    { advice },
  );
}

function describe(connection: OrmConnection, select: string): Promise<string> {
  return new Promise((resolve, reject) => {
    connection.query(select, (error: Error | null, result: object[] & { rows?: object[] }) =>
      error ? reject(error) : resolve(Object.values((result.rows ?? result)[0] ?? {}).join()),
    );
  });
}

function likePostgres(joined: OrmConnection, template: OrmConnection): object {
  const types = { getTypeParser: template.getTypeParser.bind(template) };
  return {
    query: (query: string | object, ...rest: unknown[]) =>
      joined.query(
        typeof query === 'string' ? { types, text: query } : 'submit' in query ? query : { types, ...query },
        ...rest,
      ),
  };
}

function likeMysql(joined: OrmConnection, template: OrmConnection): object {
  const conversions = Object.fromEntries(mysqlConversions.map((name) => [name, template.config[name]]));
  type Query = string | { sql: string };
  const optionsOf = (query: Query): { sql: string } => ({
    ...conversions,
    ...(typeof query === 'string' ? { sql: query } : query),
  });
  const query = (given: Query, values?: unknown, done?: unknown): unknown => {
    if (typeof values === 'function') return query(given, undefined, values);
    const options = optionsOf(given);
    return joined.query(
      { ...options, sql: template.format(options.sql, values ?? []), namedPlaceholders: false },
      done,
    );
  };
  return {
    query(given: Query, ...rest: unknown[]) {
      if (typeof rest.at(-1) !== 'function')
        throw new DtpError('invalid-argument', 'A joined connection does not support streams.');
      return query(given, ...rest);
    },
    execute: (given: Query, ...rest: unknown[]) => joined.execute(optionsOf(given), ...rest),
    promise: () => ({ query }),
    release() {},
  };
}
