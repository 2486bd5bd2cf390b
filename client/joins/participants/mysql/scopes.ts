/** What nested transactions need of MySQL and MariaDB. */
import { isDeepStrictEqual } from 'node:util';
import type { PoolConnection, TypeCast } from 'mysql2/promise';
import { hasSnapshot, type RowState } from '../nesting/fresh-reads.ts';
import { hasView, type Definition, type Effect } from '../nesting/indirect-use.ts';
import {
  inertText,
  isStoredAsIs,
  mayChange,
  plainReadOf,
  selectDatabases,
  selectDefinitions,
  selectionOf,
  selectTables,
  showsTriggers,
  takesSnapshot,
  withoutComments,
  withLocks,
  type Selection,
} from './reads.ts';
import type { SavepointHost, Scope, Statement } from '../nesting/host.ts';
import type { Overlap, WriteOrder } from '../nesting/overtaking-writes.ts';
import type { HiddenTriggers, OpenWrites, Query } from '../nesting/spare-reads.ts';
import { isSavepointCommand, isWriting, traitsOf } from '../nesting/statement-traits.ts';
import { conflictCondition, insertIn, type KeyColumn } from '../nesting/upserts.ts';

export interface MysqlBranch {
  /** The participant's option. */
  readonly isolation: string | undefined;
  readonly sharedSnapshot: boolean;
  readonly strict: boolean;
  /** What the branches of one participant share. */
  readonly owner: object;
  /** Borrows another connection without waiting for the pool. */
  spare(): Promise<PoolConnection>;
  beginAgain(level: string): Promise<void>;
  /** Has the expression evaluated once when the connection returns to its pool. */
  atRelease(expression: string): void;
}

/** Arrays of text, whatever row format the application has configured for its pool. */
export async function rowsIn<Row = string[]>(connection: PoolConnection, sql: string): Promise<Row[]> {
  const [rows] = await connection.query({
    sql,
    rowsAsArray: true,
    nestTables: false,
    typeCast: (field) => field.string('utf8'),
  });
  return rows as Row[];
}

async function bytesIn(connection: PoolConnection, { text, values }: Query, timeout?: number): Promise<unknown[]> {
  const typeCast: TypeCast = (field) => field.buffer()?.toString('hex');
  const options = { sql: text, rowsAsArray: true, nestTables: false, typeCast, ...(timeout && { timeout }) };
  return (await connection.query(options, values as never))[0] as unknown[];
}

interface Locked extends Selection {
  readonly rows: readonly unknown[];
  /** The statement selects by unique keys, and each has a row. */
  readonly isByKey: boolean;
}

/** A larger table is not worth locking. */
const comparedRowsMax = 1_000;
const lockingRead = ({ table, condition }: Selection): string =>
  `SELECT * FROM ${table} WHERE ${condition} LIMIT ${comparedRowsMax + 1} FOR UPDATE`;
/** A statement that does nothing else. */
const loneRelease = /^(?:select|do)\s+release_lock\s*\((?:[^()]|\([^()]*\))*\)(?:\s+(?:as\s+)?\w+)?[\s;]*$/;
/** Reading the counter costs a round trip, so the branches of a participant do it only after one of them has needed it. */
const needsCounter = new WeakSet<object>();
/** By participant, the queries whose shared lock was followed by a deadlock in a write to their table. */
const precedeWrites = new WeakMap<object, Set<string>>();
/** By participant. Undefined if the server shows all triggers. */
const grantsOf = new WeakMap<object, readonly string[] | undefined>();
const hidesTriggers = new WeakSet<object>();
const deadlock = 1213;
const lockedByOther = 3572;
const preventedByOption = 1290;
const rememberedQueriesMax = 1_000;

export class MysqlScopes implements SavepointHost<unknown[]> {
  readonly owner: object;
  readonly sharedSnapshot: boolean;
  readonly hasOwnIsolation: boolean;
  readonly setsRunningTransaction = false;
  readonly writesIgnoreSnapshot = true;
  readonly takesSnapshot = takesSnapshot;
  readonly rows = this;
  readonly #connection: PoolConnection;
  readonly #branch: MysqlBranch;
  #isolation: string | undefined;
  #hasWork = false;
  #hasSnapshot = false;
  #counterAtSnapshot: string | undefined;
  /** The table of each query that has got a shared lock. */
  readonly #sharedReads = new Map<string, string>();
  /** By the text of a statement, and by its words without the values. */
  readonly #usesOtherTables = new Map<string, boolean>();

  constructor(connection: PoolConnection, branch: MysqlBranch) {
    this.owner = branch.owner;
    this.sharedSnapshot = branch.sharedSnapshot;
    this.hasOwnIsolation = branch.isolation !== undefined;
    this.#connection = connection;
    this.#branch = branch;
    this.#isolation = branch.isolation;
  }

  async before({ text }: Statement<unknown>): Promise<string> {
    this.#hasWork = true;
    if (this.#hasSnapshot || !takesSnapshot(text)) return text;
    this.#hasSnapshot = true;
    if (needsCounter.has(this.owner)) this.#counterAtSnapshot = await this.#readCounter();
    return text;
  }

  asCurrentRead(text: string): string | undefined {
    const { kind, tables, words } = traitsOf(text);
    const query = words.replaceAll(/\b\d+\b/g, '?');
    const [table, other] = tables ?? [];
    if (precedeWrites.get(this.owner)?.has(query) === true) return withLocks(text, 'FOR UPDATE');
    if (kind === 'read' && table !== undefined && other === undefined) this.#sharedReads.set(query, table);
    return withLocks(text, 'LOCK IN SHARE MODE');
  }

  onError(text: string, error: unknown): void {
    if ((error as { errno?: unknown }).errno !== deadlock) return;
    const traits = traitsOf(text);
    if (!isWriting(traits)) return;
    const known = precedeWrites.get(this.owner) ?? new Set();
    for (const [query, table] of this.#sharedReads)
      if (traits.tables?.[0] === table && known.size < rememberedQueriesMax) known.add(query);
    precedeWrites.set(this.owner, known);
  }

  rowsOf(query: Query, spareLimitMs?: number): Promise<unknown> {
    return spareLimitMs === undefined
      ? bytesIn(this.#connection, query)
      : this.#onSpare(query, 'READ COMMITTED', spareLimitMs);
  }

  /** At this level, every read needs a lock, also in functions and views. */
  unwrittenRowsOf(query: Query, limitMs: number): Promise<unknown> {
    return this.#onSpare(query, 'SERIALIZABLE', limitMs);
  }

  /** Reads the tables that the query's locking clause does not reach, once from the snapshot and once with that clause. */
  async stateOfRows(query: Query, reads: readonly Effect[]): Promise<RowState> {
    const connection = this.#connection;
    const code = reads.filter(({ isInCode }) => isInCode);
    const named = code.flatMap(({ tables }) => tables ?? []);
    if (code.length === 0) return 'outdated';
    const wordsOf = (all: readonly Effect[]): string =>
      connection.escape(all.flatMap(({ words }) => words.split(/[^\p{L}\w$]+/u)));
    const tables = await rowsIn(connection, selectTables(wordsOf(code), wordsOf([traitsOf(query.text), ...reads])));
    // A function may use tables that this user cannot see.
    if (!named.every((name) => tables.some(([, table]) => table?.toLowerCase() === name))) return 'outdated';
    for (const [schema = '', table = '', type] of tables) {
      if (type === 'VIEW' && named.includes(table.toLowerCase())) continue;
      if (type === 'VIEW') return 'outdated';
      const text = `SELECT * FROM ${connection.escapeId(`${schema}.${table}`)} LIMIT ${comparedRowsMax + 1}`;
      const seen = await bytesIn(connection, { text });
      if (seen.length > comparedRowsMax) return 'outdated';
      if (!isDeepStrictEqual(seen, await bytesIn(connection, { text: `${text} LOCK IN SHARE MODE` })))
        return 'outdated';
    }
    return 'current';
  }

  /** A write waits for every uncommitted row that it meets. Only below repeatable read can a scan or subquery pass one. */
  async orderOf({ write, effects, open, limitMs }: Overlap): Promise<WriteOrder> {
    const select = await this.#selectRowsOf(write, effects);
    // Each row that the branch has written or locked would make another connection wait.
    const probe =
      select === undefined || hasView(effects)
        ? undefined
        : this.#onSpare({ text: `${lockingRead(select)} NOWAIT` }, 'REPEATABLE READ', limitMs, 'WRITE');
    const unlocked = await probe?.catch(() => undefined);
    const own = await this.#lockRows(select, write);
    if (own !== undefined && isDeepStrictEqual(own.rows, unlocked)) return 'disjoint';
    const order = own && open && (await this.#orderByRows(own, effects, open));
    if (order !== undefined) return order;
    const waits = own?.isByKey === true || !/^update\b|\b(?:select|join|using)\b/.test(traitsOf(write.text).words);
    return waits || hasSnapshot(await this.isolation()) ? 'after' : 'unknown';
  }

  /**
   * Undefined if the open transaction may have used the same rows. The server does not show who has written a row. But it finds
   * contradictory conditions, and a unique key finds the row of an earlier statement again.
   */
  async #orderByRows(own: Locked, effects: readonly Effect[], open: OpenWrites): Promise<WriteOrder | undefined> {
    const { rows, isByKey } = own;
    const [direct, view] = effects.filter(({ isInCode }) => isInCode !== true);
    const usesTable = ({ tables }: Effect): boolean => tables?.some((table) => direct?.tables?.includes(table)) ?? true;
    const mayAddRow = ({ kind }: Effect): boolean => kind === 'insert' && rows.length > 0;
    if (view !== undefined || open.effects.some((each) => usesTable(each) && (mayAddRow(each) || 'sql' in each)))
      return undefined;
    let order: WriteOrder = 'disjoint';
    for (const query of open.queries.filter(({ text }) => usesTable(traitsOf(text)))) {
      // A row that exists was not deleted.
      if (isByKey && traitsOf(query.text).words.startsWith('delete')) continue;
      const select = await this.#selectRowsOf(query, open.effects);
      if (select !== undefined && (await this.#excludes(own, select, query, open))) continue;
      const other = await this.#lockRows(select, query);
      if (other?.isByKey !== true) return undefined;
      if (rows.some((row) => other.rows.some((each) => isDeepStrictEqual(row, each)))) return undefined;
      if (!isByKey) order = 'after';
    }
    return order;
  }

  /** Whether no row of the earlier statement has met the condition of `own`, either before or after that statement. */
  async #excludes(own: Locked, earlier: Selection, { text, values }: Query, open: OpenWrites): Promise<boolean> {
    const isImpossible = async (condition: string): Promise<boolean> =>
      (await this.#planOf({ ...own, condition }).catch(() => [])).at(-1) === 'Impossible WHERE';
    // The time was another one when that statement ran.
    if (/\b(?:current_|local|utc_)(?:date|time)/i.test(earlier.condition)) return false;
    if (!(await isImpossible(`(${own.condition}) AND (${earlier.condition})`))) return false;
    if (own.rows.length === 0) return true;
    // A trigger can change any column, and an upsert with a generated key has no condition that describes its new row.
    const statement = this.#connection.format(text, values as never);
    if (open.effects.some((each) => 'sql' in each && each.isCascade !== true)) return false;
    if ((insertIn(statement, inertText)?.rows.length ?? 1) > 1 || (await isImpossible(earlier.condition))) return false;
    const computed = await rowsIn(
      this.#connection,
      `SHOW COLUMNS FROM ${own.table} WHERE Extra RLIKE ' GENERATED|on update'`,
    );
    return !mayChange(
      statement,
      earlier.condition,
      computed.map(([name = '']) => name),
    );
  }

  /** The existing rows that the statement can use. */
  async #selectRowsOf({ text, values }: Query, effects: readonly Effect[]): Promise<Selection | undefined> {
    const statement = this.#connection.format(text, values as never);
    return selectionOf(statement) ?? this.#selectConflicts(statement, effects);
  }

  async #selectConflicts(statement: string, effects: readonly Effect[]): Promise<Selection | undefined> {
    const connection = this.#connection;
    const insert = insertIn(statement, inertText);
    // A trigger can change the key.
    const isIndirect = effects.some(({ sql, isCascade }) => sql !== undefined && isCascade !== true);
    if (insert === undefined || isIndirect || /\bselect\b/i.test(statement.replaceAll(inertText, ' ')))
      return undefined;
    const all = await rowsIn(connection, `SHOW COLUMNS FROM ${insert.table}`);
    const columns = all.filter((column) => !column[5]?.includes('INVISIBLE'));
    const keys = new Map<unknown, KeyColumn[]>();
    for (const [, , key, , name = '', , , prefix] of await rowsIn(
      connection,
      `SHOW INDEX FROM ${insert.table} WHERE NOT Non_unique`,
    )) {
      const position = columns.findIndex(([each]) => each === name);
      const [, type = '', , , , extra] = columns[position] ?? [];
      const isGenerated = extra === 'auto_increment';
      const equals = (value: string): string | undefined =>
        !prefix && isStoredAsIs(value, type, isGenerated) ? `${connection.escapeId(name)} = ${value}` : undefined;
      keys.set(key, [...(keys.get(key) ?? []), { name: String(name), position, isGenerated, equals }]);
    }
    const condition = conflictCondition(insert, [...keys.values()]);
    return condition === undefined ? undefined : { table: insert.table, condition };
  }

  async #lockRows(select: Selection | undefined, { text, values }: Query): Promise<Locked | undefined> {
    if (select === undefined) return undefined;
    const rows = await bytesIn(this.#connection, { text: lockingRead(select) });
    if (rows.length > comparedRowsMax) return undefined;
    const insert = insertIn(this.#connection.format(text, values as never), inertText);
    const isComplete = rows.length === (insert?.rows.length ?? 1);
    if (insert !== undefined || !isComplete) return { ...select, rows, isByKey: isComplete };
    // MySQL has one more column before the access type than MariaDB.
    return { ...select, rows, isByKey: (await this.#planOf(select)).slice(3, 5).includes('const') };
  }

  async #planOf(select: Selection): Promise<string[]> {
    return (await rowsIn(this.#connection, `EXPLAIN FORMAT=TRADITIONAL ${lockingRead(select)}`))[0] ?? [];
  }

  async #onSpare(query: Query, level: string, limitMs: number, mode: 'ONLY' | 'WRITE' = 'ONLY'): Promise<unknown[]> {
    const spare = await this.#branch.spare();
    try {
      await spare.query(
        "SET @dtp_spare_wait = @@innodb_lock_wait_timeout, innodb_lock_wait_timeout = IF(VERSION() LIKE '%MariaDB%', 0, 1)",
      );
      await spare.query(`SET TRANSACTION ISOLATION LEVEL ${level}`);
      await spare.query(`START TRANSACTION READ ${mode}`);
      const rows = await bytesIn(spare, query, limitMs);
      await spare.query('ROLLBACK');
      await spare.query('SET innodb_lock_wait_timeout = @dtp_spare_wait');
      spare.release();
      return rows;
    } catch (error) {
      spare.destroy();
      throw error;
    }
  }

  async isSnapshotCurrent(): Promise<boolean | undefined> {
    const counter = await this.#readCounter();
    if (counter === undefined) return undefined;
    needsCounter.add(this.owner);
    return counter === this.#counterAtSnapshot;
  }

  async isolation(): Promise<string> {
    const sql = "SHOW SESSION VARIABLES WHERE Variable_name IN ('transaction_isolation', 'tx_isolation')";
    this.#isolation ??= String((await rowsIn(this.#connection, sql))[0]?.[1])
      .toLowerCase()
      .replace('-', ' ');
    return this.#isolation;
  }

  async trySetIsolation(level: string): Promise<void> {
    if (!this.#hasWork) await this.#branch.beginAgain((this.#isolation = level));
  }

  async definitions(names: readonly string[], purpose: 'overlap' | 'snapshot'): Promise<Definition[]> {
    const found = await rowsIn<Definition>(
      this.#connection,
      selectDefinitions(this.#connection.escape(names), purpose === 'overlap'),
    );
    const hiding = purpose === 'overlap' && !hidesTriggers.has(this.owner) ? await this.#mayHideTriggers(names) : [];
    if (hiding.length === 0) return found;
    if (this.#branch.strict) return [...found, ...hiding.map((name): Definition => [name, 'trigger', null])];
    hidesTriggers.add(this.owner);
    return found;
  }

  /** The names of the tables and databases whose triggers the user may not see. */
  async #mayHideTriggers(names: readonly string[]): Promise<readonly string[]> {
    const connection = this.#connection;
    if (!grantsOf.has(this.owner)) {
      const [[version = ''] = []] = await rowsIn(connection, 'SELECT VERSION()');
      // MariaDB lists a trigger for all who may write its table. A server that checks no privileges rejects SHOW GRANTS.
      const rows = version.includes('MariaDB')
        ? undefined
        : await rowsIn(connection, 'SHOW GRANTS').catch((error: unknown) => {
            if ((error as { errno?: unknown }).errno !== preventedByOption) throw error;
          });
      grantsOf.set(this.owner, rows?.flat());
    }
    const grants = grantsOf.get(this.owner);
    if (grants === undefined) return [];
    const databases = await rowsIn(connection, selectDatabases(connection.escape(names)));
    const hiding = databases.filter(([name = '']) => !showsTriggers(grants, name));
    return hiding.some(([, isCurrent]) => isCurrent === '1') ? names : hiding.map(([name = '']) => name);
  }

  get hiddenTriggers(): HiddenTriggers | undefined {
    return hidesTriggers.has(this.owner) ? this : undefined;
  }

  async mayRunFor(texts: readonly string[]): Promise<boolean> {
    for (const text of texts) {
      const mayRun = this.#usesOtherTables.get(text) ?? (await this.#opensOtherTables(text).catch(() => true));
      this.#usesOtherTables.set(text, mayRun);
      if (mayRun) return true;
    }
    return false;
  }

  /** EXPLAIN opens the tables of a statement's triggers too, and the session counts two lock calls for each table. */
  async #opensOtherTables(text: string): Promise<boolean> {
    const { kind, words } = traitsOf(text);
    if (kind === 'read' || kind === 'lock' || isSavepointCommand(text)) return false;
    // EXPLAIN would execute a second statement, and may evaluate a subquery.
    if (!isWriting(traitsOf(text)) || /;\s*\S/.test(text) || /\bselect\b/.test(words)) return true;
    const shape = words.replaceAll(/\b\d+\b/g, '?');
    const known = this.#usesOtherTables.get(shape);
    if (known !== undefined) return known;
    const count = async (): Promise<number> =>
      Number((await rowsIn(this.#connection, "SHOW SESSION STATUS LIKE 'Handler_external_lock'"))[0]?.[1]);
    const before = await count();
    await this.#connection.query(`EXPLAIN ${text.replaceAll('?', 'NULL')}`);
    const opensOthers = (await count()) - before > 2;
    this.#usesOtherTables.set(shape, opensOthers);
    return opensOthers;
  }

  async seesUncommitted(statement: Query, limitMs: number): Promise<boolean> {
    const text = plainReadOf(this.#connection.format(statement.text, statement.values as never), comparedRowsMax);
    if (text === undefined) return false;
    const query = { text };
    const at = (level: string): Promise<unknown> => this.#onSpare(query, level, limitMs).catch(() => undefined);
    const committed = await at('READ COMMITTED');
    const uncommitted = await at('READ UNCOMMITTED');
    if (committed === undefined || uncommitted === undefined || isDeepStrictEqual(committed, uncommitted)) return false;
    // A write or locking read takes no snapshot, so its check must not either.
    const own = traitsOf(statement.text).kind === 'read' ? text : (withLocks(text, 'FOR SHARE NOWAIT') as string);
    const seen = await this.rowsOf({ text: own }).catch((error: unknown) => {
      if ((error as { errno?: unknown }).errno !== lockedByOther) throw error;
    });
    // The rows may be those of another connection, which may also have committed meanwhile.
    return (
      isDeepStrictEqual(uncommitted, seen) &&
      isDeepStrictEqual(committed, await at('READ COMMITTED')) &&
      // A random result can differ too, but only an uncommitted row blocks this read.
      (await at('SERIALIZABLE')) === undefined
    );
  }

  /** A session can hold a named lock several times, but cannot list its locks. */
  async keepLocks(text: string, values: unknown): Promise<boolean> {
    if (!loneRelease.test(traitsOf(text).words)) return false;
    const connection = this.#connection;
    const [, name] =
      /\brelease_lock\s*\((.*)\)/is.exec(withoutComments(connection.format(text, values as never))) ?? [];
    const [[value, isOwn] = []] = await rowsIn(connection, `SELECT ${name}, IS_USED_LOCK(${name}) = CONNECTION_ID()`);
    if (isOwn !== '1') return true;
    await connection.query(`DO GET_LOCK(${connection.escape(value)}, 0)`);
    this.#branch.atRelease(`RELEASE_LOCK(${connection.escape(value)})`);
    return true;
  }

  async open(savepoint: string): Promise<Scope> {
    const connection = this.#connection;
    await connection.query(`SAVEPOINT ${savepoint}`);
    return {
      commit: async (mayRelease) => !mayRelease || connection.query(`RELEASE SAVEPOINT ${savepoint}`).then(() => true),
      rollBack: () => connection.query(`ROLLBACK TO SAVEPOINT ${savepoint}`),
    };
  }

  resultOf(): unknown[] {
    return [
      { fieldCount: 0, affectedRows: 0, insertId: 0, info: '', serverStatus: 3, warningStatus: 0, changedRows: 0 },
      undefined,
    ];
  }

  /** It rises whenever a transaction starts to write or commits. Only MariaDB shows it. */
  async #readCounter(): Promise<string | undefined> {
    return (await rowsIn(this.#connection, "SHOW GLOBAL STATUS LIKE 'Innodb_max_trx_id'"))[0]?.[1];
  }
}
