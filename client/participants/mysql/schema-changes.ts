/**
 * When the connection of a prepared branch closes, MariaDB frees its metadata locks before InnoDB knows that the branch is detached.
 * An online rebuild that begins in between loses the branch's rows, although XA COMMIT succeeds. One that begins later waits.
 */
import { messageOf } from '../../wire/message-of.ts';

type Rows = (sql: string) => Promise<(string | undefined)[][]>;

const mayRebuild =
  /^(?:\s|\/\*(?:(?!\*\/).)*\*\/|(?:--|#)[^\n]*\n)*(?:alter\s+(?:\w+\s+){0,2}table|optimize|create\s+(?:\w+\s+){0,3}index)\b/is;

/** Call before closing such a connection. The server does not say whom a statement waits for, so all in the pool's database count. */
export async function cancelWaitingSchemaChanges(participant: string, branch: string, rows: Rows): Promise<void> {
  const [[version] = []] = await rows('SELECT VERSION()');
  if (version?.includes('MariaDB') !== true) return;
  const waiting = await rows(`SELECT QUERY_ID, INFO FROM information_schema.PROCESSLIST
    WHERE STATE = 'Waiting for table metadata lock' AND (DATABASE() IS NULL OR DB = DATABASE() OR LOCATE(DATABASE(), INFO))`);
  for (const [id, statement = ''] of waiting) {
    if (!mayRebuild.test(statement)) continue;
    const outcome = await rows(`KILL QUERY ID ${Number(id)}`).then(
      () => 'Recovery has cancelled that statement. Run it again.',
      (error: unknown) => `Recovery could not cancel that statement (${messageOf(error)}). Check the table's rows.`,
    );
    const problem = `MariaDB can lose the rows of branch ${branch} in the waiting ${JSON.stringify(statement.slice(0, 200))}.`;
    process.emitWarning(`Participant "${participant}": ${problem} ${outcome}`, 'DtpWarning');
  }
}
