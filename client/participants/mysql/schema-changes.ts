/**
 * In MariaDB, a prepared branch loses its metadata locks with its connection, so an online schema change can copy a table without the
 * branch's rows. Most such changes cannot end while the branch is prepared, and fail at their lock timeout, so the commit waits.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { participantError } from '../../layers/join/participant.ts';
import type { Risks } from '../risks.ts';
import type { Rows } from './durability.ts';
import { inertText } from './reads.ts';

const looks = 20;
const pauseMs = 50;
const privilegeNeeded = 1227;
const grantAdvice = 'Run "GRANT PROCESS ON *.* TO <user>", so that recovery can wait for schema changes.';
const checkAdvice =
  "If a table was altered at this time, it may lack the branch's rows, so check them and run CHECK TABLE.";

const verb = String.raw`alter\s+(?:online\s+|ignore\s+)*table|optimize\s+(?:\w+\s+)?tables?`;
const name = '`[^`]+`|[\\w$]+';
const indexVerb = String.raw`create\s+(?:or\s+replace\s+)?(?:\w+\s+)?index`;
const mayRebuild = new RegExp(String.raw`\b(?:${verb}|${indexVerb})\b`, 'i');
const onlyTable = new RegExp(
  String.raw`^\s*(?:${verb}|${indexVerb}\s+(?:${name})\s+on)\s+(?:(${name})\.)?(${name})(?=\s*$|\s*\(|\s+\w)[^;]*;?\s*$`,
  'i',
);
const blocksWrites = /^[^;]*\block\s*=?\s*(?:shared|exclusive)\b[^;]*;?\s*$/i;

const preparing = 'preparing for alter table';
/** InnoDB names a partition in a comment. Such a wait proves nothing, because an earlier partition may have taken the snapshot. */
const waitsForWholeTable = /TO BE GRANTED:\nTABLE LOCK table [^*\n]+ lock mode S waiting$/m;

/** From 11.2 on, a change that copies its table misses a detached branch whenever it starts. */
const canCopyOnline = (version: string): boolean => !/^(?:10|11\.[01])\./.test(version);
const quoted = (identifier: string): string => `\`${identifier.replaceAll('`', '``')}\``;

interface Change {
  readonly state: string;
  readonly statement: string;
}

export class SchemaChanges {
  readonly #participant: string;
  readonly #isStrict: boolean;
  readonly #risks: Risks;
  readonly #rows: Rows;

  constructor(settings: { readonly name: string; readonly strict: boolean }, risks: Risks, rows: Rows) {
    this.#participant = settings.name;
    this.#isStrict = settings.strict;
    this.#risks = risks;
    this.#rows = rows;
  }

  async requireSafe(): Promise<void> {
    await this.#checkCopies();
    if (await this.#areVisible()) return;
    const problem = "the database user cannot see other users' schema changes, in which MariaDB can lose a branch.";
    throw participantError('not-allowed', this.#participant, problem, grantAdvice);
  }

  /** Rejects instead of committing while a schema change could lose the branch, and warns if it cannot rule one out. */
  async commitDetached(branch: string, version: string, commit: () => Promise<boolean>): Promise<boolean> {
    const copiesOnline = canCopyOnline(version);
    // A refusal here would save no rows.
    if (!this.#isStrict) await this.#checkCopies();
    const areVisible = await this.#areVisible();
    let started = await this.#countStarted();
    const hasHidden = !areVisible && (await this.#mayHaveHiddenStatement());
    let changes = await this.#harmfulChanges(copiesOnline, areVisible);
    for (let look = 0; look < looks && changes.length > 0; look++) {
      await sleep(pauseMs);
      if (areVisible) started = await this.#countStarted();
      changes = await this.#harmfulChanges(copiesOnline, areVisible);
    }
    // Most changes that are still preparing wait harmlessly for the branch, but only InnoDB's status proves it.
    const change = changes.find(({ state }) => areVisible || state !== preparing);
    if (change !== undefined) {
      const statement = JSON.stringify(change.statement.slice(0, 200));
      const problem = `branch ${branch} stays prepared, because MariaDB could lose its rows in ${statement}.`;
      const advice = 'It is committed once that statement has ended. If that fails with a lock timeout, run it again.';
      throw participantError('not-ready', this.#participant, problem, advice);
    }
    if (hasHidden || changes.length > 0) await this.#reportUnchecked(branch);
    // A commit that rejects may have taken effect.
    return commit().finally(async () => {
      if ((await this.#countStarted().catch(() => undefined)) !== started)
        this.#warn(`a schema change may have started during the commit of branch ${branch}. ${checkAdvice}`);
    });
  }

  /** COALESCE PARTITION and a change of the engine take effect although their lock times out, perhaps long before recovery looks. */
  async #checkCopies(): Promise<void> {
    const [[version = '', modes = ''] = []] = await this.#rows('SELECT VERSION(), @@GLOBAL.old_mode');
    if (!canCopyOnline(version) || modes.includes('LOCK_ALTER_TABLE_COPY')) return;
    const problem =
      "MariaDB copies tables online, so a change of a table's partitions or engine can lose a branch that awaits recovery.";
    this.#risks.report('not-supported', problem, "Add LOCK_ALTER_TABLE_COPY to the server's old_mode.");
  }

  async #reportUnchecked(branch: string): Promise<void> {
    const reason = 'while MariaDB runs a statement that the database user cannot inspect.';
    if (this.#isStrict)
      throw participantError('not-ready', this.#participant, `branch ${branch} stays prepared ${reason}`, grantAdvice);
    this.#warn(`branch ${branch} is being committed ${reason} ${checkAdvice} ${grantAdvice}`);
    // Node.js delivers a warning in a later tick, and this process may not outlive the commit.
    await sleep(0);
  }

  #warn(text: string): void {
    process.emitWarning(`Participant "${this.#participant}": ${text}`, 'DtpWarning');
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

  /** Every user can count the running statements. A change runs without a break, so one look without a hidden statement rules it out. */
  async #mayHaveHiddenStatement(): Promise<boolean> {
    const selectOwn = "SELECT QUERY_ID FROM information_schema.PROCESSLIST WHERE COMMAND IN ('Query', 'Execute')";
    for (let look = 0; look < looks; look++) {
      const before = new Set((await this.#rows(selectOwn)).flat());
      const [[, running] = []] = await this.#rows("SHOW GLOBAL STATUS LIKE 'Threads_running'");
      const throughout = (await this.#rows(selectOwn)).filter(([id]) => before.has(id));
      // The count includes the statement that reads it.
      if (Number(running) === throughout.length + 1) return false;
    }
    return true;
  }

  async #harmfulChanges(copiesOnline: boolean, areVisible: boolean): Promise<Change[]> {
    const running = await this.#rows(`SELECT QUERY_ID, STATE, DB, INFO FROM information_schema.PROCESSLIST
      WHERE INFO RLIKE '(?i)alter|optimize|index' AND ID <> CONNECTION_ID()`);
    const changes: Change[] = [];
    for (const [id = '', state = '', current = '', text = ''] of running) {
      const keywords = text.replaceAll(inertText, ' ');
      if (!mayRebuild.test(keywords) || blocksWrites.test(keywords)) continue;
      if (state === 'copy to tmp table' && !copiesOnline) continue;
      if (state === preparing && areVisible && (await this.#waitsForWriters(id))) continue;
      const statement = text.replaceAll(inertText, (inert) => (/^[`'"]/.test(inert) ? inert : ' ')).trim();
      const [, database = quoted(current), table] = onlyTable.exec(statement) ?? [];
      if (table === undefined || !(await this.#hasNoWriter(`${database}.${table}`))) changes.push({ state, statement });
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

  /** Such a change has taken no snapshot yet. INNODB_TRX would not do, because its cache stays old while anybody polls it. */
  async #waitsForWriters(queryId: string): Promise<boolean> {
    const [[, , status = ''] = []] = await this.#rows('SHOW ENGINE INNODB STATUS');
    const [, ...transactions] = status.split('\n---TRANSACTION ');
    return transactions.some((each) => each.includes(`, query id ${queryId} `) && waitsForWholeTable.test(each));
  }
}
