/**
 * `dtp-cluster/participants/orms`: Knex, Sequelize and TypeORM on a joined connection of PostgreSQL or MySQL. Each function resolves to
 * the ORM's own transaction object, which ends with the branch. The types are structural, so no ORM has to be installed.
 */
import { DtpError } from '../wire/errors.ts';
import { connectionFor, type JoinedSql, type OrmConnection, type OrmPool } from './orm-connection.ts';

export type { JoinedSql };

interface KnexParts {
  readonly client: {
    readonly dialect: string;
    acquireConnection(): Promise<OrmConnection>;
    releaseConnection(connection: OrmConnection): unknown;
  };
  transaction(container: null, config: { connection: object }): Promise<unknown>;
}

/** @example const trx = await knexOn(await tx.join(billing), knex); */
export async function knexOn<Trx>(sql: JoinedSql, knex: { transactionProvider(): () => Promise<Trx> }): Promise<Trx> {
  const parts = knex as unknown as KnexParts;
  const client = parts?.client;
  if (typeof client?.acquireConnection !== 'function') throw expected('knexOn', 'a Knex instance');
  const joined = await connectionFor(sql, {
    name: 'Knex',
    dialect: client.dialect,
    lender: [client, 'acquireConnection'],
    borrow: () => client.acquireConnection().then((own) => [own, () => client.releaseConnection(own)]),
  });
  // The first statement is Knex's BEGIN, for which the branch stands.
  const connection = {
    query: (...args: unknown[]): unknown => (args.at(-1) as (error: null, result: object) => void)(null, {}),
  };
  const trx = await parts.transaction(null, { connection });
  Object.assign(connection, joined);
  // Knex's own methods would report the refusal through a promise that nobody awaits.
  return Object.assign(trx as object, endings(sql)) as Trx;
}

interface SequelizeParts {
  readonly Sequelize: { readonly Transaction: new (sequelize: unknown, options: object) => object };
  readonly connectionManager: {
    getConnection(options: object): Promise<OrmConnection>;
    releaseConnection(connection: OrmConnection): unknown;
  };
  getDialect(): string;
}

/** @example const transaction = await sequelizeOn(await tx.join(billing), sequelize); */
export async function sequelizeOn<Transaction>(
  sql: JoinedSql,
  sequelize: { transaction(): Promise<Transaction> },
): Promise<Transaction> {
  const parts = sequelize as unknown as SequelizeParts;
  const manager = parts?.connectionManager;
  if (typeof manager?.getConnection !== 'function') throw expected('sequelizeOn', 'an instance of Sequelize 6');
  const connection = await connectionFor(sql, {
    name: 'Sequelize',
    dialect: parts.getDialect(),
    lender: [manager, 'getConnection'],
    borrow: () => manager.getConnection({ type: 'write' }).then((own) => [own, () => manager.releaseConnection(own)]),
  });
  const afterCommit = (): never => {
    throw new DtpError(
      'not-supported',
      'A joined transaction has no afterCommit. Use tx.enqueue, or act after db.transaction.',
    );
  };
  return Object.assign(
    new parts.Sequelize.Transaction(sequelize, {}),
    { connection, afterCommit },
    endings(sql),
  ) as Transaction;
}

interface TypeormParts {
  readonly isInitialized: boolean;
  readonly options: { readonly type: string };
  readonly driver: { readonly master?: object; readonly pool?: object };
  createQueryRunner(): { connect(): Promise<OrmConnection>; release(): unknown };
}

/** TypeORM names savepoints by their depth, so the runners of one connection must share it, or roll back to each other's. */
const typeormDepths = new WeakMap<JoinedSql, number>();

/** @example const manager = await typeormOn(await tx.join(billing), dataSource); */
export async function typeormOn<Manager>(
  sql: JoinedSql,
  dataSource: { createQueryRunner(): { manager: Manager } },
): Promise<Manager> {
  const parts = dataSource as unknown as TypeormParts;
  if (parts?.isInitialized !== true) throw expected('typeormOn', 'an initialized DataSource');
  const { driver, options } = parts;
  const borrow: OrmPool['borrow'] = async () => {
    const runner = parts.createQueryRunner();
    return [await runner.connect(), () => runner.release()];
  };
  const databaseConnection = await connectionFor(sql, {
    name: 'TypeORM',
    dialect: options.type === 'mariadb' ? 'mysql' : options.type,
    lender: [driver, 'obtainMasterConnection'],
    driverPool: driver.master ?? driver.pool,
    borrow,
  });
  const runner = Object.assign(dataSource.createQueryRunner(), { databaseConnection, isTransactionActive: true });
  return Object.defineProperty(runner, 'transactionDepth', {
    get: () => typeormDepths.get(sql) ?? 1,
    set: (depth: number) => void typeormDepths.set(sql, depth),
  }).manager;
}

/** The joined connection refuses both statements, and says what to do instead. */
function endings(sql: JoinedSql): object {
  return { commit: () => sql.query('COMMIT'), rollback: () => sql.query('ROLLBACK') };
}

function expected(call: string, what: string): DtpError {
  return new DtpError('invalid-argument', `${call}() takes the result of await tx.join(...), and then ${what}.`);
}
