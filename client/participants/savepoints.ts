/** Turns the transactions that an application or its ORM starts inside a branch into savepoints. */

const levels = ['read uncommitted', 'read committed', 'repeatable read', 'serializable'];
const modes = `(?: read write,?)?(?: isolation level (${levels.join('|')}))?(?:,? read write)?`;
const command = new RegExp(
  `^(begin|start|set(?= transaction)|commit|end|rollback|abort)(?: work| transaction)?${modes}$`,
);

export interface SavepointHost<Result> {
  /** Of the enclosing transaction, if it is known. */
  readonly isolation: string | undefined;
  send(text: string): Promise<Result>;
  /** For a server on which `ROLLBACK TO` is not enough. */
  rollBack?(savepoint: string): Promise<Result>;
  /** Returns the error to throw, and makes the enclosing transaction fail. */
  refuse(problem: string, advice: string, cause?: unknown): Error;
}

export class Savepoints<Result> {
  readonly #host: SavepointHost<Result>;
  #depth = 0;
  #running = 0;
  /** A transaction began while a statement of another was running, so they are concurrent and not nested. */
  #isInterleaved = false;

  constructor(host: SavepointHost<Result>) {
    this.#host = host;
  }

  /** `statement` is in lower case with single spaces, or empty if it is no transaction command. `otherwise` handles all others. */
  run(statement: string, otherwise: () => Promise<Result>): Promise<Result> {
    const result = this.#translate(statement, otherwise);
    if (this.#depth === 0) return result;
    this.#running++;
    return result.finally(() => this.#running--);
  }

  checkClosed(): void {
    if (this.#depth > 0)
      throw this.#host.refuse(
        'a nested transaction was still open at the end.',
        'Await it, or end it with COMMIT or ROLLBACK.',
      );
  }

  #translate(statement: string, otherwise: () => Promise<Result>): Promise<Result> {
    const [, verb, level = ''] = command.exec(statement.replaceAll(/ ?, ?/g, ', ')) ?? [];
    if (verb === undefined) return otherwise();
    const host = this.#host;
    const isSatisfied = levels.indexOf(level) <= levels.indexOf(host.isolation ?? 'read committed');
    const refuseLevel = (cause?: unknown): never => {
      const advice = `Create the participant with isolation: '${level}'.`;
      throw host.refuse('a nested transaction cannot raise the isolation level.', advice, cause);
    };
    if (verb === 'set') return isSatisfied ? host.send('SELECT 1') : otherwise().catch(refuseLevel);
    if (verb === 'begin' || verb === 'start') {
      if (!isSatisfied) refuseLevel();
      this.#isInterleaved = this.#depth > 0 && (this.#isInterleaved || this.#running > 0);
      return host.send(`SAVEPOINT dtp_nested_${++this.#depth}`);
    }
    if (this.#depth === 0) return otherwise();
    const savepoint = `SAVEPOINT dtp_nested_${this.#depth--}`;
    if (verb === 'commit' || verb === 'end') {
      return host.send(`RELEASE ${savepoint}`).catch((error: unknown) => {
        this.#depth++; // A ROLLBACK follows a failed COMMIT.
        throw error;
      });
    }
    if (!this.#isInterleaved) return host.rollBack?.(savepoint) ?? host.send(`ROLLBACK TO ${savepoint}`);
    const problem = 'one of several concurrent nested transactions rolled back, which would undo work of the others.';
    throw host.refuse(problem, 'Run them one after another.');
  }
}
