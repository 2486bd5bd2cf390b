/** Knex on a joined connection. */
import { DtpError, TransactionOutcomeUnknown } from '../wire/errors.ts';
import { lenderOf } from './lender.ts';
import {
  converterFor,
  endings,
  expected,
  outcomeNotKnown,
  type JoinedSql,
  type OrmConnection,
} from './orm-connection.ts';

interface KnexParts {
  readonly client: {
    readonly dialect: string;
    acquireConnection(): Promise<OrmConnection>;
    releaseConnection(connection: OrmConnection): unknown;
  };
  readonly context: { _transaction(container: unknown, config: Record<string, unknown>, outer: unknown): unknown };
  transaction(container: unknown, config: object): Promise<KnexParts>;
}

/**
 * Resolves to a Knex transaction on a joined connection.
 *
 * @example const trx = await knexOn(await tx.join(billing), knex);
 */
export async function knexOn<Trx>(sql: JoinedSql, knex: { transactionProvider(): () => Promise<Trx> }): Promise<Trx> {
  const parts = knex as unknown as KnexParts;
  const client = parts?.client;
  if (typeof client?.acquireConnection !== 'function') throw expected('knexOn', 'a Knex instance');
  const convert = await converterFor(sql, {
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
  makeCancellable(Object.assign(connection, convert(sql)), sql);
  // As a savepoint of Knex, a transaction would lose its options, and keep its local settings.
  const asSavepoint = trx.context._transaction.bind(trx.context);
  trx.context._transaction = (container, config, outer) => {
    if (config['isSavepoint'] === true) return asSavepoint(container, config, outer);
    const borrowed = lenderOf(sql).borrow();
    const options = { ...config, connection: makeCancellable(convert(borrowed), borrowed) };
    // Knex's transactions take `transaction(options)` for a call with a container.
    const hasOnlyOptions = typeof container === 'object';
    return parts.context._transaction(
      hasOnlyOptions ? null : container,
      { ...(hasOnlyOptions && container), ...options },
      outer,
    );
  };
  const savepoint = (container: unknown, config?: object): unknown =>
    trx.transaction(container, { ...config, isSavepoint: true });
  // Knex's own commit and rollback would report the refusal through a promise that nobody awaits.
  return Object.assign(trx, endings(sql), completionOf(sql), { savepoint }) as Trx;
}

/** Knex cancels a statement by one of these IDs. No session has the ID 0. */
function makeCancellable(connection: object, sql: JoinedSql): object {
  const id = { get: () => lenderOf(sql).sessionToCancel() ?? 0 };
  return Object.defineProperties(connection, { processID: id, threadId: id });
}

function completionOf(sql: JoinedSql): object {
  const { hooks } = lenderOf(sql);
  let isCompleted = false;
  const executionPromise = new Promise<void>((resolve, reject) => {
    if (hooks === undefined) return reject(outcomeNotKnown('executionPromise'));
    hooks.after((ending) => {
      isCompleted = true;
      if (ending === 'commit') resolve();
      else if (ending === 'rollback') reject(new DtpError('cancelled', 'The joined transaction was rolled back.'));
      else reject(new TransactionOutcomeUnknown('The joined transaction may have committed or not.'));
    });
  });
  // db.transaction reports the failure.
  executionPromise.catch(() => {});
  return { executionPromise, isCompleted: () => isCompleted };
}
