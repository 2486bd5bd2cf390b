/** The connection that handlers get from `postgresStore`. A COMMIT on it would make their changes permanent without the new state. */
import { DtpError } from '../wire/errors.ts';
import { statementsOf, transactionCommandIn } from './postgres-statements.ts';

interface Client {
  query(...args: never[]): unknown;
}

const plainCommand =
  /^(?:(begin|start transaction)|(commit|end)|rollback|abort)(?: work| transaction)?(?: isolation level read committed)?(?: read write)?$/;

/** Runs the handler with a client on which transactions are savepoints. Rejects if a statement was refused, even if it was caught. */
export async function withNestedTransactions<C extends Client, T>(
  client: C,
  handler: (client: C) => Promise<T>,
): Promise<T> {
  let depth = 0;
  let isOver = false;
  let refusal: DtpError | undefined;
  const refuse = (problem: string): never => {
    const advice =
      'tccService commits for you. Throw to roll back; a plain BEGIN and its COMMIT or ROLLBACK become a savepoint.';
    throw (refusal ??= new DtpError('invalid-argument', `A handler of tccService ${problem} ${advice}`, { advice }));
  };
  const translate = (text: string, command: string): string => {
    const [statement = '', ...more] = statementsOf(text);
    const [isPlain, begins, commits] = (more.length === 0 && plainCommand.exec(statement)) || [];
    if (isPlain === undefined || (begins === undefined && depth === 0)) return refuse(`cannot run this ${command}.`);
    if (begins !== undefined) return `SAVEPOINT dtp_handler_${++depth}`;
    const savepoint = `SAVEPOINT dtp_handler_${depth--}`;
    return commits === undefined ? `ROLLBACK TO ${savepoint}` : `RELEASE ${savepoint}`;
  };
  const query = (given: string | { text?: string }, ...rest: unknown[]): unknown => {
    if (isOver)
      throw new DtpError(
        'closed',
        'The connection of a tccService handler was used after it had returned. Add the missing await.',
      );
    const text = (typeof given === 'string' ? given : given?.text) ?? '';
    const command = transactionCommandIn(text);
    return client.query(...([command === undefined ? given : translate(text, command), ...rest] as never[]));
  };
  try {
    const result = await handler(Object.create(client, { query: { value: query }, release: { value: () => {} } }) as C);
    if (depth > 0) refuse('returned with a transaction of its own still open.');
    if (refusal !== undefined) throw refusal;
    return result;
  } finally {
    isOver = true;
  }
}
