/** What a COMMIT does in PostgreSQL and the release of a savepoint does not: it checks deferred constraints, and ends local settings. */
import type pg from 'pg';
import type { Definition } from './indirect-use.ts';
import { settingsOfCode, settingsOfStatement } from './postgres-settings.ts';
import { transactionFailed, type Isolation, type SavepointHost, type Scope, type Statement } from './savepoints.ts';
import type { Guard } from './sql-driver.ts';
import { traitsOf } from './statement-traits.ts';

interface Catalog {
  /** The local settings that the database's functions and triggers make. */
  readonly settings: readonly string[];
  /** The names of those functions, and whether they compute the name of a setting. */
  readonly setters: readonly (readonly [name: string, hasUnknown: boolean])[];
  /** Checks the deferred constraints, and restores their initial modes. Null if there are none, or the user cannot name them all. */
  readonly checkConstraints: string | null;
}

/** Lower object IDs are the server's own. */
const isUsers = (alias: string): string => `${alias}.oid >= 16384`;
const selectCatalog = String.raw`
  SELECT json_build_array(
    (SELECT json_agg(json_build_array(proname, source)) FROM (
      SELECT proname, CASE WHEN prosrc = '' THEN pg_get_functiondef(p.oid) ELSE prosrc END AS source FROM pg_catalog.pg_proc p
      WHERE ${isUsers('p')}) AS functions WHERE source ~* 'set_config|set[[:space:]]+local'),
    (SELECT json_agg(json_build_array(format('%s.%I', connamespace::regnamespace, conname), condeferred,
      has_schema_privilege(connamespace, 'USAGE') AND NOT EXISTS (SELECT FROM pg_catalog.pg_constraint twin
        WHERE twin.conname = c.conname AND twin.connamespace = c.connamespace AND NOT twin.condeferred)))
      FROM pg_catalog.pg_constraint c WHERE condeferrable AND NOT pg_is_other_temp_schema(connamespace)))::text AS catalog`;
/** A partition and its parent count as views of each other. */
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
    UNION ALL SELECT proname, 'code', CASE WHEN prosrc = '' THEN pg_get_functiondef(p.oid) ELSE prosrc END
      FROM pg_catalog.pg_proc p WHERE ${isUsers('p')} AND lower(proname) = ANY($1)) AS found (name, type, sql)`;
const temporaryTable = /\btable\s+(?:if\s+not\s+exists\s+)?(?:\w+\.)?(\w+)[^;]*\bon\s+commit\s+(drop|delete)/g;

export class PostgresScopes implements SavepointHost<pg.QueryResult> {
  readonly sharedSnapshot: boolean;
  readonly restart: Isolation['restart'];
  readonly #client: pg.PoolClient;
  readonly #guard: Guard;
  readonly #isolation: string | undefined;
  #catalog: Catalog | undefined;
  /** The application sets the modes of constraints for the whole branch. */
  #hasOwnModes = false;
  #hasUnknownSetting = false;

  constructor(client: pg.PoolClient, guard: Guard, { isolation, sharedSnapshot = false, restart }: Isolation) {
    this.sharedSnapshot = sharedSnapshot;
    this.restart = restart;
    this.#client = client;
    this.#guard = guard;
    this.#isolation = isolation;
  }

  async isolation(): Promise<string> {
    return (
      this.#isolation ??
      ((await this.#client.query('SHOW transaction_isolation')).rows[0].transaction_isolation as string)
    );
  }

  async definitions(names: readonly string[]): Promise<Definition[]> {
    const { rows } = await this.#client.query(selectDefinitions, [names]);
    return JSON.parse(rows[0].definitions as string) as Definition[];
  }

  resultOf(command: string): pg.QueryResult {
    return { command: command.toUpperCase(), rowCount: null, oid: 0, rows: [], fields: [] };
  }

  check(text: string, isNested: boolean): void {
    this.#hasOwnModes ||= !isNested && /\bset\s+constraints\b/i.test(text);
    if (!this.#hasUnknownSetting) return;
    const problem =
      'a nested transaction has made a local setting with a computed name, which would apply to later statements too.';
    throw this.#guard.refuse(problem, 'Pass the name to set_config as a literal or a parameter.');
  }

  async open(savepoint: string, isReadOnly: boolean): Promise<Scope> {
    const catalog = (this.#catalog ??= await this.#readCatalog());
    const checkConstraints = await this.#checkEarlierWork(catalog);
    await this.#client.query(`SAVEPOINT ${savepoint}${isReadOnly ? '; SET TRANSACTION READ ONLY' : ''}`);
    return new PostgresScope(
      this.#client,
      savepoint,
      { ...catalog, checkConstraints },
      () => (this.#hasUnknownSetting = true),
    );
  }

  /** If the branch relies on a deferred constraint at this point, a nested transaction must leave all checks to its end. */
  async #checkEarlierWork({ checkConstraints }: Catalog): Promise<string | null> {
    if (checkConstraints === null || this.#hasOwnModes) return null;
    await this.#client.query('SAVEPOINT dtp_check');
    return this.#client.query(`${checkConstraints}; RELEASE dtp_check`).then(
      () => checkConstraints,
      () => this.#client.query('ROLLBACK TO dtp_check; RELEASE dtp_check').then(() => null),
    );
  }

  async #readCatalog(): Promise<Catalog> {
    const { rows } = await this.#client.query(selectCatalog);
    const [functions, constraints] = JSON.parse(rows[0].catalog as string) as [
      [name: string, source: string][] | null,
      [name: string, isDeferred: boolean, canBeNamed: boolean][] | null,
    ];
    const setters = (functions ?? []).map(([name, source]) => ({
      name: name.toLowerCase(),
      ...settingsOfCode(source),
    }));
    const deferred = (constraints ?? []).filter(([, isDeferred]) => isDeferred);
    const restore = deferred.length === 0 ? '' : `; SET CONSTRAINTS ${deferred.map(([name]) => name).join()} DEFERRED`;
    const canCheck = constraints !== null && deferred.every(([, , canBeNamed]) => canBeNamed);
    return {
      settings: setters.flatMap(({ names }) => names),
      setters: setters.map(({ name, hasUnknown }) => [name, hasUnknown]),
      checkConstraints: canCheck ? `SET CONSTRAINTS ALL IMMEDIATE${restore}` : null,
    };
  }
}

class PostgresScope implements Scope {
  hasSettings = false;
  readonly #client: pg.PoolClient;
  readonly #savepoint: string;
  readonly #catalog: Catalog;
  readonly #onUnknownSetting: () => void;
  /** The earlier value of each setting that it may have changed. */
  readonly #earlier = new Map<string, string | null>();
  readonly #onCommit: string[] = [];
  #hasUnknownSetting = false;

  constructor(client: pg.PoolClient, savepoint: string, catalog: Catalog, onUnknownSetting: () => void) {
    this.#client = client;
    this.#savepoint = savepoint;
    this.#catalog = catalog;
    this.#onUnknownSetting = onUnknownSetting;
  }

  async prepareFor({ text, values }: Statement<unknown>): Promise<void> {
    const { names, hasUnknown } = settingsOfStatement(text, values);
    const words = this.#catalog.setters.length > 0 || /\bcommit\b/i.test(text) ? traitsOf(text).words : '';
    const calls = new Set(words.match(/\b\w+(?=\s*\()/g));
    const setters = this.#catalog.setters.filter(([name]) => calls.has(name));
    this.#hasUnknownSetting ||= hasUnknown || setters.some(([, computesName]) => computesName);
    this.hasSettings ||= hasUnknown || names.length + setters.length > 0;
    for (const [, table, action] of words.matchAll(temporaryTable)) {
      const name = text.match(new RegExp(`"${table}"`, 'i'))?.[0] ?? table;
      this.#onCommit.push(
        action === 'drop' ? `DROP TABLE IF EXISTS pg_temp.${name} CASCADE` : `TRUNCATE pg_temp.${name}`,
      );
    }
    const fresh = [...new Set([...names, ...this.#catalog.settings])].filter((name) => !this.#earlier.has(name));
    if (fresh.length === 0) return;
    const select = 'SELECT name, current_setting(name, true) AS value FROM unnest($1::text[]) AS name';
    for (const { name, value } of (await this.#client.query(select, [fresh])).rows)
      this.#earlier.set(name as string, value as string | null);
  }

  async commit(isLast: boolean, isAlone: boolean): Promise<boolean> {
    const literal = (text: string | null): string => (text === null ? 'NULL' : this.#client.escapeLiteral(text));
    // The earlier role comes first, because the other settings may need its rights.
    const rank = (name: string): number => ['role', 'session_authorization'].indexOf(name);
    const restore = [...this.#earlier]
      .sort(([a], [b]) => rank(b) - rank(a))
      .map(([name, value]) => [literal(name), literal(value)])
      .map(
        ([name, value]) =>
          `SELECT set_config(${name}, ${value}, true) WHERE current_setting(${name}, true) IS DISTINCT FROM ${value}`,
      );
    const checks = isAlone ? (this.#catalog.checkConstraints ?? []) : [];
    try {
      await this.#client.query(
        [checks, this.#onCommit, restore, isLast ? `RELEASE ${this.#savepoint}` : 'SELECT'].flat().join('; '),
      );
    } catch (error) {
      if ((error as pg.DatabaseError).code === transactionFailed) return false;
      throw error;
    }
    if (this.#hasUnknownSetting) this.#onUnknownSetting();
    return true;
  }

  /** A savepoint that stayed would keep an entry in the server's lock table, which all sessions share. */
  rollBack(): Promise<unknown> {
    return this.#client.query(`ROLLBACK TO ${this.#savepoint}; RELEASE ${this.#savepoint}`);
  }
}
