/** What the ORM adapters need of a joined connection. The symbol is shared, because a program can load two copies of the package. */
import type { CommitHooks } from '../layers/join/participant.ts';

export const lending = Symbol.for('dtp-cluster.lending');

/** Ends an adapter's own query that reads no table and changes nothing, so that it does not count as work of the branch. */
export const probeMark = ' /* dtp-cluster probe */';

export interface Lender<Connection> {
  readonly hooks: CommitHooks | undefined;
  /** The same connection for another borrower. See savepoints.ts. */
  borrow(): Connection;
  /** The server's ID of the session, while it runs a statement of this borrower. */
  sessionToCancel(): number | undefined;
  /** Returns the error to throw, and makes the transaction fail. */
  refuse(problem: string, advice: string): Error;
}

export function lenderOf<Connection extends object>(sql: Connection): Lender<Connection> {
  return Reflect.get(sql, lending) as Lender<Connection>;
}
