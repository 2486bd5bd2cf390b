/** Sequelize on a joined connection. */
import { lenderOf } from './lender.ts';
import {
  borrowAt,
  converterFor,
  endings,
  expected,
  outcomeNotKnown,
  type JoinedSql,
  type OrmConnection,
} from './orm-connection.ts';

interface TransactionParts {
  readonly options: { readonly isolationLevel?: string | null };
  /** The constructor of a nested transaction adds it here. */
  readonly savepoints: TransactionParts[];
  readonly finished?: string;
  parent: TransactionParts | undefined;
  connection: object;
  prepareEnvironment(isManaged?: boolean): Promise<unknown>;
  begin(): Promise<unknown>;
  afterCommit(hook: (transaction: unknown) => unknown): void;
  cleanup(): void;
  forceCleanup(): unknown;
}

interface SequelizeParts {
  readonly Sequelize: { readonly Transaction: new (sequelize: unknown, options: object) => TransactionParts };
  readonly connectionManager: {
    getConnection(options: object): Promise<OrmConnection>;
    releaseConnection(connection: OrmConnection): unknown;
  };
  getDialect(): string;
}

/**
 * Resolves to a Sequelize transaction on a joined connection.
 *
 * @example const transaction = await sequelizeOn(await tx.join(billing), sequelize);
 */
export async function sequelizeOn<Transaction>(
  sql: JoinedSql,
  sequelize: { transaction(): Promise<Transaction> },
): Promise<Transaction> {
  const parts = sequelize as unknown as SequelizeParts;
  const manager = parts?.connectionManager;
  if (typeof manager?.getConnection !== 'function') throw expected('sequelizeOn', 'an instance of Sequelize 6');
  const convert = await converterFor(sql, {
    name: 'Sequelize',
    dialect: parts.getDialect(),
    lender: [manager, 'getConnection'],
    borrow: () => manager.getConnection({ type: 'write' }).then((own) => [own, () => manager.releaseConnection(own)]),
  });
  const root = new parts.Sequelize.Transaction(sequelize, {});
  root.connection = convert(await borrowAt(sql, root.options.isolationLevel));
  adopt(
    root,
    sql,
    () => false,
    (child) => {
      const prepare = child.prepareEnvironment.bind(child);
      child.prepareEnvironment = async (isManaged) => {
        // Without a callback it stays a savepoint, because it need not be ended. findOrCreate does not end its own.
        if (isManaged === false) await borrowAt(sql, child.options.isolationLevel);
        else beginOn(child, convert(lenderOf(sql).borrow()));
        return prepare(isManaged);
      };
    },
  );
  return Object.assign(root, endings(sql)) as Transaction;
}

/** Makes a nested transaction send BEGIN and COMMIT, with its options, as one without a parent does. */
function beginOn(transaction: TransactionParts, connection: object): void {
  const begin = transaction.begin.bind(transaction);
  transaction.begin = () => {
    Object.assign(transaction, { parent: undefined, connection });
    return begin();
  };
}

/** Delays the commit hooks of the transaction and its descendants until the real commit, and keeps their connections from the pool. */
function adopt(
  transaction: TransactionParts,
  sql: JoinedSql,
  isParentUndone: () => boolean,
  onChild?: (child: TransactionParts) => void,
): void {
  const { hooks } = lenderOf(sql);
  let hasFailed = false;
  const isUndone = (): boolean => hasFailed || transaction.finished === 'rollback' || isParentUndone();
  transaction.cleanup = () => {};
  transaction.forceCleanup = () => (hasFailed = true);
  transaction.afterCommit = (hook) => {
    if (typeof hook !== 'function') throw new TypeError('"fn" must be a function');
    if (hooks === undefined) throw outcomeNotKnown('afterCommit');
    hooks.after((ending) => ending === 'commit' && !isUndone() && hook.call(transaction, transaction));
  };
  const push = transaction.savepoints.push.bind(transaction.savepoints);
  transaction.savepoints.push = (child: TransactionParts) => {
    adopt(child, sql, isUndone);
    onChild?.(child);
    return push(child);
  };
}
