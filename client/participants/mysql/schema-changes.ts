/**
 * In MariaDB, a prepared branch loses its metadata locks with its connection, so an online schema change can copy a table without the
 * branch's rows. That change cannot end while the branch is prepared, and fails at its lock timeout. Only an earlier commit loses rows.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { participantError } from '../../layers/join/participant.ts';
import type { Rows } from './durability.ts';
import { inertText } from './reads.ts';

const looks = 20;
const pauseMs = 50;
const privilegeNeeded = 1227;
const grantAdvice = 'Run "GRANT PROCESS ON *.* TO <user>", so that recovery can wait for schema changes.';

const verb = String.raw`alter\s+(?:online\s+|ignore\s+)*table|optimize\s+(?:\w+\s+)?tables?`;
const name = '`[^`]+`|[\\w$]+';
const indexVerb = String.raw`create\s+(?:or\s+replace\s+)?(?:\w+\s+)?index`;
const mayRebuild = new RegExp(String.raw`\b(?:${verb}|${indexVerb})\b`, 'i');
const onlyTable = new RegExp(
  String.raw`^\s*(?:${verb}|${indexVerb}\s+(?:${name})\s+on)\s+(?:(${name})\.)?(${name})(?=\s*$|\s*\(|\s+\w)[^;]*;?\s*$`,
  'i',
);
const blocksWrites = /^[^;]*\block\s*=?\s*(?:shared|exclusive)\b[^;]*;?\s*$/i;

const selectLockedTables = `SET STATEMENT lock_wait_timeout = 0, lc_messages = 'en_US' FOR
  SELECT CONCAT(TABLE_SCHEMA, '.', TABLE_NAME) FROM information_schema.TABLES
  WHERE TABLE_SCHEMA <> 'information_schema' AND CREATE_TIME IS NULL AND TABLE_COMMENT LIKE 'Lock wait timeout%'`;

const quoted = (identifier: string): string => `\`${identifier.replaceAll('`', '``')}\``;
const textOf = (value: string): string => `_utf8mb4 x'${Buffer.from(value).toString('hex')}'`;

interface Change {
  readonly id: string;
  readonly state: string;
  readonly statement: string;
}

/** The database and name of each table, by its full name. */
type Tables = Map<string, readonly [string, string]>;

export class SchemaChanges {
  readonly #participant: string;
  readonly #rows: Rows;

  constructor(participant: string, rows: Rows) {
    this.#participant = participant;
    this.#rows = rows;
  }

  async requireVisible(): Promise<void> {
    if (await this.#areVisible()) return;
    const problem = "the database user cannot see other users' schema changes, in which MariaDB can lose a branch.";
    throw participantError('not-allowed', this.#participant, problem, grantAdvice);
  }

  /** Rejects instead of committing while a schema change could lose the branch, and warns if an invisible one may have done so. */
  async commitDetached(branch: string, version: string, commit: () => Promise<boolean>): Promise<boolean> {
    // From 11.2 on, a change that copies its table misses a detached branch whenever it starts, and closes the table before its end.
    const copiesOnline = !/^(?:10|11\.[01])\./.test(version);
    const areVisible = await this.#areVisible();
    const started = await this.#awaitChanges(branch, copiesOnline);
    const [[now] = []] = await this.#rows('SELECT UNIX_TIMESTAMP()');
    const used: Tables = areVisible ? new Map() : await this.#tablesInUse();
    const locked = areVisible || !copiesOnline ? [] : (await this.#rows(selectLockedTables)).flat();
    // A commit that rejects may have taken effect.
    return commit().finally(async () => {
      const isOvertaken = copiesOnline && (await this.#countStarted().catch(() => started)) !== started;
      const rebuilt = await this.#possiblyRebuilt(used, Number(now)).catch(() => [...used.keys()]);
      const tables = [...new Set([...locked, ...rebuilt])].join(', ');
      if (tables === '' && !isOvertaken) return;
      const problem = `branch ${branch} was committed while MariaDB may have been rebuilding ${tables || 'a table'}.`;
      const advice = `That can lose the branch's rows, so check them and run CHECK TABLE.${areVisible ? '' : ` ${grantAdvice}`}`;
      process.emitWarning(`Participant "${this.#participant}": ${problem} ${advice}`, 'DtpWarning');
    });
  }

  async #countStarted(): Promise<number> {
    const counters = await this.#rows(
      "SHOW GLOBAL STATUS WHERE Variable_name IN ('Com_alter_table', 'Com_create_index', 'Com_optimize')",
    );
    return counters.reduce((sum, [, count]) => sum + Number(count), 0);
  }

  /** The process list omits other users silently, but this table needs the same privilege. */
  async #areVisible(): Promise<boolean> {
    try {
      return (await this.#rows('SELECT 1 FROM information_schema.INNODB_BUFFER_POOL_STATS')).length > 0;
    } catch (error) {
      if ((error as { errno?: number }).errno === privilegeNeeded) return false;
      throw error;
    }
  }

  /** Resolves to the number of changes that had started before the last look. */
  async #awaitChanges(branch: string, copiesOnline: boolean): Promise<number> {
    let started = await this.#countStarted();
    const first = await this.#harmfulChanges(copiesOnline);
    let changes = first;
    for (let look = 0; look < looks && changes.length > 0; look++) {
      await sleep(pauseMs);
      started = await this.#countStarted();
      changes = await this.#harmfulChanges(copiesOnline);
    }
    // A change that has noticed the branch stays in this state until the commit, and has read nothing yet.
    const isPreparing = ({ state }: Change): boolean => state === 'preparing for alter table';
    const waiting = new Set(first.filter(isPreparing).map(({ id }) => id));
    const change = changes.find((each) => !(isPreparing(each) && waiting.has(each.id)));
    if (change === undefined) return started;
    const statement = JSON.stringify(change.statement.slice(0, 200));
    const problem = `branch ${branch} stays prepared, because MariaDB could lose its rows in ${statement}.`;
    const advice = 'It is committed once that statement has ended. If that fails with a lock timeout, run it again.';
    throw participantError('not-ready', this.#participant, problem, advice);
  }

  async #harmfulChanges(copiesOnline: boolean): Promise<Change[]> {
    const running = await this.#rows(`SELECT QUERY_ID, STATE, DB, INFO FROM information_schema.PROCESSLIST
      WHERE INFO RLIKE '(?i)alter|optimize|index' AND ID <> CONNECTION_ID()`);
    const changes: Change[] = [];
    for (const [id = '', state = '', current = '', text = ''] of running) {
      const keywords = text.replaceAll(inertText, ' ');
      if (!mayRebuild.test(keywords) || blocksWrites.test(keywords)) continue;
      if (state === 'copy to tmp table' && !copiesOnline) continue;
      const statement = text.replaceAll(inertText, (inert) => (/^[`'"]/.test(inert) ? inert : ' ')).trim();
      const [, database = quoted(current), table] = onlyTable.exec(statement) ?? [];
      if (table === undefined || !(await this.#hasNoWriter(`${database}.${table}`)))
        changes.push({ id, state, statement });
    }
    return changes;
  }

  /** The server does not list a branch's tables, but InnoDB refuses this lock on each of them. With autocommit, InnoDB is not asked. */
  async #hasNoWriter(table: string): Promise<boolean> {
    await this.#rows('SET autocommit = 0');
    const lock = `SET STATEMENT innodb_table_locks = 1, innodb_lock_wait_timeout = 0, lock_wait_timeout = 0 FOR LOCK TABLES ${table} READ`;
    const isLocked = await this.#rows(lock).then(Boolean, () => false);
    await this.#rows('UNLOCK TABLES');
    await this.#rows('SET autocommit = 1');
    return isLocked;
  }

  async #tablesInUse(): Promise<Tables> {
    const found = await this.#rows('SHOW OPEN TABLES WHERE In_use > 0');
    return new Map(found.map(([database = '', table = '']) => [`${database}.${table}`, [database, table]]));
  }

  /** A rebuild uses its table without a break, and then gives it a new creation time. */
  async #possiblyRebuilt(used: Tables, sinceSeconds: number): Promise<string[]> {
    let suspects = [...used.keys()];
    for (let look = 0; look < looks && suspects.length > 0; look++) {
      await sleep(pauseMs);
      const current = await this.#tablesInUse();
      suspects = suspects.filter((table) => current.has(table));
    }
    for (const [fullName, [database, table]] of used) {
      if (suspects.includes(fullName)) continue;
      const old = await this.#rows(`SET STATEMENT lock_wait_timeout = 0 FOR SELECT 1 FROM information_schema.TABLES
        WHERE TABLE_SCHEMA = ${textOf(database)} AND TABLE_NAME = ${textOf(table)} AND UNIX_TIMESTAMP(CREATE_TIME) < ${sinceSeconds}`);
      if (old.length === 0) suspects.push(fullName);
    }
    return suspects;
  }
}
