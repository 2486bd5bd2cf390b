/** What a COMMIT does in PostgreSQL and the release of a savepoint does not: it checks deferred constraints, and ends local settings. */
import type pg from 'pg';
import type { RowState } from '../nesting/fresh-reads.ts';
import type { Definition, Effect } from '../nesting/indirect-use.ts';
import type { LocalSettings } from '../orms/nesting.ts';
import { ComputedSettings } from './computed-settings.ts';
import { DeferredTriggers, tryChecks, type Trigger } from './deferred-triggers.ts';
import { isUsers, PostgresLocalSettings, readSetters, type Setters, type SettingsHost } from './local-settings.ts';
import { textRows } from './scans.ts';
import type { PostgresStart } from './start.ts';
import { leadOf, takesSnapshot } from './statements.ts';
import { PostgresVersions } from './versions.ts';
import { transactionFailed, type SavepointHost, type Scope, type Statement } from '../nesting/host.ts';
import type { WriteOrder } from '../nesting/overtaking-writes.ts';
import type { OpenWrites, Query } from '../nesting/spare-reads.ts';
import { unlessAborted } from '../nesting/suspension.ts';
import type { Guard } from '../sql-driver.ts';
import { isSavepointCommand, traitsOf } from '../nesting/statement-traits.ts';

export interface ScopeOptions {
  /** The participant's option. */
  readonly isolation?: string | undefined;
  readonly sharedSnapshot?: boolean;
  /** Absent if the transaction has run queries before, at read committed. */
  readonly start?: PostgresStart | undefined;
  /** What the connections of one database share. */
  readonly owner?: object;
  /** Borrows another connection without waiting for the pool. */
  readonly spare?: () => Promise<pg.PoolClient>;
}

const selectConstraints = `
  SELECT json_agg(json_build_array(format('%s.%I', connamespace::regnamespace, conname), condeferred,
    has_schema_privilege(connamespace, 'USAGE') AND NOT EXISTS (SELECT FROM pg_catalog.pg_constraint twin
      WHERE twin.conname = c.conname AND twin.connamespace = c.connamespace AND NOT twin.condeferred),
    conrelid::text, (SELECT min(tgfoid::regprocedure::text) FROM pg_catalog.pg_trigger WHERE tgconstraint = c.oid AND contype = 't')
  ))::text AS constraints
  FROM pg_catalog.pg_constraint c WHERE condeferrable AND NOT pg_is_other_temp_schema(connamespace)`;
/** The session has these locks, so this does not wait. */
const keepAdvisoryLocks = `
  SELECT CASE WHEN objsubid = 1 AND is_shared THEN pg_try_advisory_xact_lock_shared(key)
    WHEN objsubid = 1 THEN pg_try_advisory_xact_lock(key)
    WHEN is_shared THEN pg_try_advisory_xact_lock_shared(classid::int, objid::int)
    ELSE pg_try_advisory_xact_lock(classid::int, objid::int) END
  FROM (SELECT *, mode = 'ShareLock' AS is_shared, (classid::bigint << 32) | objid::bigint AS key FROM pg_catalog.pg_locks
    WHERE locktype = 'advisory' AND pid = pg_backend_pid()) AS held`;
/** A partition and its parent count as views of each other. With $2, defaults and checks count as triggers. */
const selectDefinitions = `
  WITH named AS (SELECT oid, relname, relkind FROM pg_catalog.pg_class c WHERE ${isUsers('c')} AND lower(relname) = ANY($1))
  SELECT coalesce(json_agg(json_build_array(name, type, sql)), '[]')::text AS definitions FROM (
    SELECT relname, 'view', pg_get_viewdef(oid) FROM named WHERE relkind = 'v'
    UNION ALL SELECT relname, 'view', format('select from %s, %s', inhrelid::regclass, inhparent::regclass)
      FROM named JOIN pg_catalog.pg_inherits ON named.oid IN (inhrelid, inhparent)
    UNION ALL SELECT relname, 'code', concat('select ', pg_get_expr(polqual, polrelid), ', ', pg_get_expr(polwithcheck, polrelid))
      FROM named JOIN pg_catalog.pg_policy ON named.oid = polrelid
    UNION ALL SELECT relname, 'trigger', tgfoid::regprocedure::text
      FROM named JOIN pg_catalog.pg_trigger ON named.oid = tgrelid AND NOT tgisinternal
    UNION ALL SELECT relname, 'trigger', pg_get_ruledef(r.oid)
      FROM named JOIN pg_catalog.pg_rewrite r ON named.oid = ev_class AND ev_type <> '1'
    UNION ALL SELECT relname, 'cascade', format('update %s', conrelid::regclass)
      FROM named JOIN pg_catalog.pg_constraint ON named.oid = confrelid AND concat(confupdtype, confdeltype) ~ '[cnd]'
    UNION ALL SELECT relname, 'trigger', pg_get_expr(adbin, adrelid) FROM named JOIN pg_catalog.pg_attrdef ON named.oid = adrelid AND $2
    UNION ALL SELECT relname, 'trigger', pg_get_expr(conbin, conrelid)
      FROM named JOIN pg_catalog.pg_constraint ON named.oid = conrelid AND contype = 'c' AND $2
    UNION ALL SELECT proname, 'code', CASE WHEN prosrc = '' THEN pg_get_functiondef(p.oid) ELSE prosrc END
      FROM pg_catalog.pg_proc p WHERE ${isUsers('p')} AND lower(proname) = ANY($1)) AS found (name, type, sql)`;
const temporaryTable = /\btable\s+(?:if\s+not\s+exists\s+)?(?:\w+\.)?(\w+)[^;]*\bon\s+commit\s+(drop|delete)/g;

export class PostgresScopes implements SavepointHost<pg.QueryResult> {
  readonly owner: object;
  readonly sharedSnapshot: boolean;
  readonly hasOwnIsolation: boolean;
  readonly setsRunningTransaction = true;
  readonly writesIgnoreSnapshot = false;
  readonly takesSnapshot = takesSnapshot;
  readonly #client: pg.PoolClient;
  readonly #start: PostgresStart | undefined;
  readonly #spare: ScopeOptions['spare'];
  readonly #versions: PostgresVersions;
  readonly #settingsHost: SettingsHost;
  readonly #guard: Guard;
  /** In the order of their savepoints. */
  readonly #open: PostgresScope[] = [];
  /** It outlasts its transaction if a later one is still open, and so does its read-only mode. */
  #firstSavepoint = '';
  #triggers: Trigger[] = [];
  #deferred: DeferredTriggers | undefined;
  /** The work before the open transactions does not rely on a deferred constraint. */
  #mayCheck = true;
  #setters: Setters | undefined;
  #constraintCheck: string[] | undefined;
  /** The application sets the modes of constraints for the whole branch. */
  #hasOwnModes = false;

  constructor(
    client: pg.PoolClient,
    guard: Guard,
    { isolation, sharedSnapshot = false, start, owner = client, spare }: ScopeOptions,
  ) {
    this.sharedSnapshot = sharedSnapshot;
    this.hasOwnIsolation = isolation !== undefined;
    this.#client = client;
    this.#start = start;
    this.#spare = spare;
    this.#guard = guard;
    const computed = new ComputedSettings(client, guard, owner, (names) => this.definitions(names, 'settings'));
    this.#versions = new PostgresVersions(client, (limitMs, work) => this.#onSpare(limitMs, work), computed);
    this.owner = owner;
    this.#settingsHost = {
      client,
      awaitsSnapshot: () => this.awaitsSnapshot,
      setters: async () => (this.#setters ??= await readSetters(client, owner)),
      beforeContextChange: () => this.#versions.beforeContextChange(!this.awaitsSnapshot),
      computed,
    };
  }

  get awaitsSnapshot(): boolean {
    return this.#start?.awaitsSnapshot === true;
  }

  async takeSnapshot(): Promise<void> {
    this.#start?.sending('SELECT');
    await this.#client.query('SELECT');
  }

  async isolation(): Promise<string> {
    return this.#start?.isolation() ?? 'read committed';
  }

  async trySetIsolation(level: string): Promise<void> {
    if (this.#start?.isUnused === true)
      await this.#client.query(await this.#start.before(`SET TRANSACTION ISOLATION LEVEL ${level}`, false));
  }

  async isSnapshotCurrent(): Promise<boolean> {
    return (await this.#versions.commits()).hidden === null;
  }

  stateOfRows(query: Query, reads: readonly Effect[], limitMs: number): Promise<RowState> {
    return this.#versions.stateOf(query, reads, limitMs);
  }

  isUntouched(query: Query, reads: readonly Effect[], writes: OpenWrites, limitMs: number): Promise<boolean> {
    return this.#versions.isUntouched(query, reads, writes, limitMs);
  }

  orderOf(
    write: Query,
    effects: readonly Effect[],
    open: OpenWrites | undefined,
    limitMs: number,
  ): Promise<WriteOrder> {
    return this.#versions.orderOf(write, effects, open, limitMs);
  }

  sendOvertaking<T>(send: () => Promise<T>, within: Query['within']): Promise<T> {
    return this.#versions.sendOvertaking(send, within);
  }

  async contextOf(text: string): Promise<unknown> {
    return takesSnapshot(text) ? this.#versions.context() : undefined;
  }

  rowsOf({ text, values }: Query, spareLimitMs?: number): Promise<unknown> {
    const read = (client: pg.PoolClient): Promise<unknown> => textRows(client, text, values);
    return spareLimitMs === undefined ? read(this.#client) : this.#onSpare(spareLimitMs, read);
  }

  async #onSpare<T>(limitMs: number, work: (spare: pg.PoolClient) => Promise<T>): Promise<T> {
    const spare = await this.#spare?.();
    if (spare === undefined) throw new Error('there is no spare connection');
    // Without a listener, a lost socket would end the process.
    const ignore = (): void => {};
    spare.on('error', ignore);
    try {
      // The branch itself may have locked the table.
      const limits = `SET LOCAL lock_timeout = 100; SET LOCAL statement_timeout = ${limitMs}`;
      await spare.query(`BEGIN ISOLATION LEVEL REPEATABLE READ READ ONLY; ${limits}`);
      return await work(spare);
    } finally {
      const isBroken = await spare.query('ROLLBACK').then(() => false, Boolean);
      spare.release(isBroken);
      if (!isBroken) spare.off('error', ignore);
    }
  }

  /** The rollback of a savepoint would release them. */
  async keepLocks(_text: string, _values: unknown, isNested: boolean): Promise<boolean> {
    if (!isNested) await this.#client.query(keepAdvisoryLocks);
    return !isNested;
  }

  async definitions(names: readonly string[], purpose: 'overlap' | 'snapshot' | 'settings'): Promise<Definition[]> {
    const { rows } = await this.#client.query(selectDefinitions, [names, purpose === 'settings']);
    return JSON.parse(rows[0].definitions as string) as Definition[];
  }

  warn(message: string): void {
    process.emitWarning(message, 'DtpWarning');
  }

  resultOf(command: string): pg.QueryResult {
    return { command: command.toUpperCase(), rowCount: null, oid: 0, rows: [], fields: [] };
  }

  async before({ text, values }: Statement<unknown>, isNested: boolean): Promise<string> {
    this.#hasOwnModes ||= !isNested && /\bset\s+constraints\b/i.test(text);
    const { computed } = this.#settingsHost;
    if (computed.hasOutlived && !isSavepointCommand(text)) await computed.check(text, values);
    return this.#start?.before(text, isNested, values) ?? text;
  }

  leadOf(text: string): Statement<pg.QueryResult> | undefined {
    const lead = this.awaitsSnapshot && takesSnapshot(text) ? leadOf(text) : '';
    return lead === '' ? undefined : { text: lead, command: '', isOfOrm: true, send: () => this.#client.query(lead) };
  }

  localSettings(): LocalSettings {
    return new PostgresLocalSettings(this.#settingsHost);
  }

  async sendAs<T>(scope: Scope | undefined, text: string, send: () => Promise<T>): Promise<T> {
    if (this.#hasOwnModes || !takesSnapshot(text)) return send();
    const [deferred, writer] = [this.#deferred ?? (await this.#watchTriggers()), scope ?? {}];
    await deferred.turnTo(writer).catch(unlessAborted);
    const result = await send();
    if (scope === undefined) await deferred.commit(writer, { heir: this.#open[0] });
    return result;
  }

  async #watchTriggers(): Promise<DeferredTriggers> {
    await this.#readConstraints();
    return (this.#deferred = new DeferredTriggers(
      this.#client,
      this.#guard,
      this.#settingsHost.computed,
      this.#triggers,
    ));
  }

  async open(savepoint: string, isReadOnly: boolean): Promise<Scope> {
    if (this.#open.length === 0) await this.#checkEarlierWork();
    await this.#client.query(`SAVEPOINT ${savepoint}`);
    if (this.#open.length === 0) this.#firstSavepoint = savepoint;
    const scope: PostgresScope = new PostgresScope(this.#settingsHost, savepoint, isReadOnly, {
      beforeCommit: (isAlone) => this.#beforeCommit(scope, isAlone),
      toRelease: () => (this.#open.every((each) => each === scope) ? this.#firstSavepoint : savepoint),
      afterRollback: () => this.#afterRollback(scope),
    });
    this.#open.push(scope);
    return scope;
  }

  /** If the branch relies on a deferred constraint at this point, a nested transaction must leave the checks to its end. */
  async #checkEarlierWork(): Promise<void> {
    this.#deferred = undefined;
    if (this.awaitsSnapshot || this.#hasOwnModes) return;
    const check = await this.#readConstraints();
    this.#mayCheck = check.length > 0 && (await tryChecks(this.#client, check));
    if (!this.#mayCheck) await (await this.#watchTriggers()).runEarlier();
  }

  async #beforeCommit(scope: PostgresScope, isAlone: boolean): Promise<string[]> {
    const index = this.#open.indexOf(scope);
    this.#open.splice(index, 1);
    if (this.#hasOwnModes || this.awaitsSnapshot) return [];
    const checks = isAlone && this.#mayCheck ? await this.#readConstraints() : [];
    if (await this.#deferred?.hasPending(scope)) {
      await scope.settings.setSuspended(false);
      await this.#deferred?.commit(scope, { later: this.#open.slice(index), checksAll: checks.length > 0 });
    }
    return checks;
  }

  async #afterRollback(scope: PostgresScope): Promise<void> {
    if (this.#open.at(-1) === scope) this.#open.pop();
    const heir = this.#open[0] ?? {};
    await this.#deferred?.rolledBack(scope, heir);
    if (this.#open.length === 0) await this.#deferred?.commit(heir);
  }

  /** The statements that check the deferred constraints and restore their initial modes. None if the user cannot name them all. */
  async #readConstraints(): Promise<string[]> {
    if (this.#constraintCheck !== undefined) return this.#constraintCheck;
    const { rows } = await this.#client.query(selectConstraints);
    const constraints = JSON.parse((rows[0].constraints as string | null) ?? '[]') as [
      name: string,
      isDeferred: boolean,
      canBeNamed: boolean,
      tableId: string,
      code: string | null,
    ][];
    const deferred = constraints.filter(([, isDeferred]) => isDeferred);
    this.#triggers = deferred.flatMap(([name, , canBeNamed, tableId, code]) =>
      canBeNamed && code !== null ? [[name, tableId, code] as const] : [],
    );
    const restore = deferred.length === 0 ? [] : [`SET CONSTRAINTS ${deferred.map(([name]) => name).join()} DEFERRED`];
    const canCheck = constraints.length > 0 && deferred.every(([, , canBeNamed]) => canBeNamed);
    return (this.#constraintCheck = canCheck ? ['SET CONSTRAINTS ALL IMMEDIATE', ...restore] : []);
  }
}

interface Ending {
  /** Resolves to the statements that check the deferred constraints. */
  beforeCommit(isAlone: boolean): Promise<string[]>;
  toRelease(): string;
  afterRollback(): Promise<void>;
}

class PostgresScope implements Scope {
  readonly #client: pg.PoolClient;
  readonly #savepoint: string;
  readonly settings: PostgresLocalSettings;
  readonly #ending: Ending;
  readonly #onCommit: string[] = [];
  readonly #awaitsSnapshot: () => boolean;
  #mustBecomeReadOnly: boolean;

  constructor(host: SettingsHost, savepoint: string, isReadOnly: boolean, ending: Ending) {
    this.#client = host.client;
    this.#savepoint = savepoint;
    this.settings = new PostgresLocalSettings(host);
    this.#ending = ending;
    this.#awaitsSnapshot = () => host.awaitsSnapshot();
    this.#mustBecomeReadOnly = isReadOnly;
  }

  async prepareFor(statement: Statement<unknown>): Promise<void> {
    const { text } = statement;
    // If the snapshot were taken in read-only mode, the server would not check the later writes of a serializable branch.
    if (this.#mustBecomeReadOnly && (!this.#awaitsSnapshot() || takesSnapshot(text))) {
      await this.#client.query('SELECT; SET TRANSACTION READ ONLY');
      this.#mustBecomeReadOnly = false;
    }
    await this.settings.prepareFor(statement);
    if (!/\bcommit\b/i.test(text)) return;
    for (const [, table, action] of traitsOf(text).words.matchAll(temporaryTable)) {
      const name = text.match(new RegExp(`"${table}"`, 'i'))?.[0] ?? table;
      this.#onCommit.push(
        action === 'drop' ? `DROP TABLE IF EXISTS pg_temp.${name} CASCADE` : `TRUNCATE pg_temp.${name}`,
      );
    }
  }

  async commit(isLast: boolean, isAlone: boolean): Promise<boolean> {
    try {
      const checks = await this.#ending.beforeCommit(isAlone);
      // Any statement shows whether the transaction has been aborted.
      const release = isLast ? `RELEASE ${this.#ending.toRelease()}` : 'SHOW transaction_isolation';
      await this.settings.end([...checks, ...this.#onCommit], [release]);
      return true;
    } catch (error) {
      if ((error as pg.DatabaseError).code === transactionFailed) return false;
      throw error;
    }
  }

  /** A savepoint that stayed would keep an entry in the server's lock table, which all sessions share. */
  async rollBack(): Promise<void> {
    await this.#client.query(`ROLLBACK TO ${this.#savepoint}; RELEASE ${this.#ending.toRelease()}`);
    await this.#ending.afterRollback();
  }
}
