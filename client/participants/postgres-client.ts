/** What `tx.join` returns for PostgreSQL. It never exposes the pool's client, which will serve other transactions later. */
import type pg from 'pg';
import { DtpError } from '../wire/errors.ts';
import { loneCommandIn, transactionCommandIn } from './postgres-statements.ts';
import { Savepoints } from './savepoints.ts';
import type { Guard } from './sql-driver.ts';

/** It has the type of a pool's client so that libraries accept it. It supports `query` and the two escape methods. */
export type JoinedPostgres = pg.PoolClient & {
  /** A pool whose only connection is this one, for libraries such as Kysely. */
  asPool(): pg.Pool;
};

type Callback = (error: unknown, result?: pg.QueryResult) => void;
type Query = pg.QueryConfig & { callback?: Callback | undefined };

/** Drizzle takes any object for a pool if the name of its class contains "Pool". */
class JoinedClient {
  readonly #client: pg.PoolClient;
  readonly #guard: Guard;
  readonly #savepoints: Savepoints<pg.QueryResult>;

  constructor(client: pg.PoolClient, guard: Guard, isolation: string | undefined) {
    this.#client = client;
    this.#guard = guard;
    this.#savepoints = new Savepoints({
      isolation,
      send: (text) => client.query(text),
      // A savepoint that stayed would keep an entry in the server's lock table, which all sessions share.
      async rollBack(savepoint) {
        const results: unknown = await client.query(`ROLLBACK TO ${savepoint}; RELEASE ${savepoint}`);
        return (results as [pg.QueryResult])[0];
      },
      refuse: (...args) => guard.refuse(...args),
    });
    guard.checkEnd = () => this.#savepoints.checkClosed();
  }

  query(query: string | Query, values?: unknown[] | Callback, done?: Callback): Promise<pg.QueryResult> | undefined {
    if (typeof values === 'function') return this.query(query, undefined, values);
    const text = typeof query === 'string' ? query : query?.text;
    if (typeof text !== 'string' || (typeof query === 'object' && 'submit' in query))
      throw new DtpError(
        'invalid-argument',
        'A joined connection takes SQL text. Cursors and streams are not supported.',
      );
    if (typeof query === 'object' && query.callback !== undefined)
      return this.query({ ...query, callback: undefined }, values, done ?? query.callback);
    const send = (): Promise<pg.QueryResult> => {
      const command = transactionCommandIn(text);
      if (command !== undefined) throw this.#guard.refuseEnding(command);
      return this.#client.query(query, values);
    };
    const result = this.#guard.run(() => this.#savepoints.run(loneCommandIn(text), send));
    if (typeof done !== 'function') return result;
    result.then((rows) => done(null, rows), done);
    return undefined;
  }

  escapeIdentifier(text: string): string {
    return this.#client.escapeIdentifier(text);
  }

  escapeLiteral(text: string): string {
    return this.#client.escapeLiteral(text);
  }

  /** The transaction releases the connection when it ends. */
  release(): void {}

  asPool(): unknown {
    return { connect: () => Promise.resolve(this), query: this.query.bind(this), end: () => Promise.resolve() };
  }
}

export function joinedPostgres(client: pg.PoolClient, guard: Guard, isolation: string | undefined): JoinedPostgres {
  return new JoinedClient(client, guard, isolation) as unknown as JoinedPostgres;
}
