/** The state that savepoints.ts keeps for each borrower: code that uses a joined connection as if it had come from a pool. */
import type { Enclosing } from '../orms/nesting.ts';
import type { Scope, Statement } from './host.ts';
import type { OpenWork, Sent } from './spare-reads.ts';
import { harmless, isSavepointCommand, traitsOf, type Traits } from './statement-traits.ts';

export interface Modes {
  level?: string | undefined;
  isReadOnly?: boolean | undefined;
}

export interface Borrower {
  /** The transactions that its lender had open when it was borrowed. They include its statements. */
  readonly within: readonly Nested[];
  /** Its open transactions, the outermost first. */
  readonly open: Nested[];
  /** From a SET TRANSACTION outside a nested transaction. */
  modes: Modes;
  /** Its COMMIT has failed and rolled back. Some ORMs send ROLLBACK then. */
  hasFailedCommit?: boolean;
}

export interface Nested extends Modes, OpenWork {
  /** From its first statement on. */
  scope?: Scope;
  isOpen: boolean;
  /** A rollback would undo the work of others. */
  isMixed: boolean;
  /** The release of its savepoint might end a read-only mode or a savepoint of others. */
  keepsSavepoint?: boolean;
  /** The branch's snapshot is older than this transaction. */
  hasOldSnapshot?: boolean;
  /** Writes before it are guarded by a session lock. */
  followsGuardedWrite?: boolean;
  /** From the first statement that has overtaken it: the writes of those that its own snapshot would not show. */
  hidden?: Sent[];
  /** From the first write to its tables that has overtaken it: the statements that count as following its commit, by shape. */
  later?: Map<string, Traits>;
}

/** A statement with what is known about its origin. */
export interface Call<Result> {
  readonly borrower: Borrower;
  readonly statement: Statement<Result>;
  readonly enclosing: Enclosing;
  readonly traits: () => Traits;
  /** The number of statements that had been sent when a check showed that the open transactions do not affect it. */
  agreedAt?: number;
  /** A spare connection cannot confirm its result. Comparing again would delay the nested transaction at each of its pauses. */
  hasDiffered?: boolean;
  /** It would see rows that a hidden trigger has written for one of these transactions. */
  waitsFor?: readonly Nested[];
  /** It has waited in vain, and no other statement can run. */
  isOverdue?: boolean;
}

export function callOf<Result>(borrower: Borrower, statement: Statement<Result>, enclosing: Enclosing): Call<Result> {
  const { text, isOfOrm } = statement;
  let known: Traits | undefined;
  const traits = (): Traits => (known ??= isOfOrm && isSavepointCommand(text) ? harmless : traitsOf(text));
  return { borrower, statement, enclosing, traits };
}

export const ownOf = ({ within, open }: Borrower): Nested[] => [...within.filter(({ isOpen }) => isOpen), ...open];
