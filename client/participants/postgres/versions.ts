/**
 * Finds out who has changed the rows that a statement can use. Each version of a row names the transaction that created it (`xmin`),
 * and the last one that has deleted, replaced or locked it (`xmax`).
 */
import type pg from 'pg';
import type { RowState } from '../nesting/fresh-reads.ts';
import type { Effect } from '../nesting/indirect-use.ts';
import type { WriteOrder } from '../nesting/overtaking-writes.ts';
import { planOf, scansIn, sourceOf, textRows, type Scan } from './scans.ts';
import type { OpenWrites, Query } from '../nesting/spare-reads.ts';

/** Runs `work` in a read-only transaction on another connection. Rejects if there is none. */
export type OnSpare = <T>(limitMs: number, work: (spare: pg.PoolClient) => Promise<T>) => Promise<T>;

/** Transaction IDs. */
interface Commits {
  /** The lowest of a commit that the snapshot hides, or null. */
  readonly hidden: number | null;
  /** From this one on, the snapshot shows only the branch's own work. */
  readonly own: number;
  readonly unassigned: number;
}

/** The first ID that is not assigned yet raises an error. */
const selectCommits = `
  DO $$ DECLARE own bigint := txid_snapshot_xmax(txid_current_snapshot()); id bigint := own; hidden bigint; BEGIN
    hidden := (SELECT min(running) FROM txid_snapshot_xip(txid_current_snapshot()) AS running WHERE txid_status(running) = 'committed');
    BEGIN
      LOOP IF txid_status(id) = 'committed' THEN hidden := least(hidden, id); END IF; id := id + 1; END LOOP;
    EXCEPTION WHEN invalid_parameter_value THEN NULL; END;
    PERFORM set_config('dtp.commits', json_build_object('hidden', hidden, 'own', own, 'unassigned', id)::text, true);
  END $$; SELECT current_setting('dtp.commits') AS commits`;
/** These decide what the text of a condition means. */
const selectSettings = `
  SELECT name, current_setting(name)
  FROM unnest(ARRAY['search_path', 'TimeZone', 'DateStyle', 'IntervalStyle', 'standard_conforming_strings']) AS name`;
const applySettings = 'SELECT set_config(pair->>0, pair->>1, true) FROM json_array_elements($1) AS pair';
/** Both texts are reduced to words between spaces. */
const selectMentioned = String.raw`
  SELECT oid::regclass FROM pg_catalog.pg_class WHERE relkind IN ('r', 'p', 'v', 'm', 'f') AND NOT pg_is_other_temp_schema(relnamespace)
    AND relnamespace <> 'information_schema'::regnamespace
    AND strpos(regexp_replace(concat(' ', $1::text, ' '), '\W+', ' ', 'g'),
      regexp_replace(' ' || lower(relname) || ' ', '\W+', ' ', 'g')) > 0`;
/** A savepoint that has written holds a lock on its own ID until it ends. The oldest lock is that of the branch. */
const ageOfSavepoints = `
  SELECT age(transactionid) FROM pg_catalog.pg_locks WHERE locktype = 'transactionid' AND pid = pg_backend_pid()
  ORDER BY 1 DESC OFFSET 1 LIMIT 1`;
const selectOwnIds = `
  SELECT transactionid::text AS id FROM pg_catalog.pg_locks WHERE locktype = 'transactionid' AND pid = pg_backend_pid()`;
const versionsMax = 100_000;

const hasCollate = (effects: readonly Effect[]): boolean => effects.some(({ words }) => /\bcollate\b/.test(words));

export class PostgresVersions {
  readonly #client: pg.PoolClient;
  readonly #onSpare: OnSpare;
  /** The transaction IDs of the writes that others have sent inside a savepoint. */
  readonly #overtaking = { all: [] as string[], visible: [] as string[] };

  constructor(client: pg.PoolClient, onSpare: OnSpare) {
    this.#client = client;
    this.#onSpare = onSpare;
  }

  async commits(): Promise<Commits> {
    const results: unknown = await this.#client.query(selectCommits);
    return JSON.parse((results as pg.QueryResult[])[1]?.rows[0].commits as string) as Commits;
  }

  /** Compares the versions in the branch's snapshot with the committed ones. */
  async stateOf(query: Query, reads: readonly Effect[], limitMs: number): Promise<RowState> {
    const plan = await planOf(this.#client, query);
    const { hidden, own, unassigned } = await this.commits();
    if (hidden === null) return 'current';
    return this.#attempt<RowState>(limitMs, 'outdated', async () => {
      const unplanned = await this.#scansOfCode(reads.filter(({ isInCode }) => isInCode === true || !plan));
      const scans = [...scansIn(plan ?? [], hasCollate(reads)), ...unplanned].filter(
        ({ table }) => !table.startsWith('"pg_temp'),
      );
      if (scans.length === 0) return 'current';
      // A row has only the low 32 bits of an ID.
      const since = (id: number): string => `(xmin::text::bigint - ${id}) & 4294967295 < ${unassigned - id}`;
      const select = (scan: Scan): string =>
        `SELECT concat(tableoid, ctid, xmin), (${since(hidden)})::int, (${since(own)})::int
          FROM ${sourceOf(scan)} AND (xmax::text <> '0' OR ${since(hidden)})`;
      const [seen, committed] = await this.#onBoth(scans.map(select).join(' UNION ALL '), limitMs);
      // The branch's own writes explain a late version that only it has, and an early one that it lacks.
      const replaced = without(seen, committed).filter(([, , isLate]) => isLate === '0');
      const missed = without(committed, seen).filter(([, isHidden]) => isHidden === '1');
      if (replaced.length > 0 || missed.some(([, , isLate]) => isLate === '0')) return 'contended';
      return missed.length > 0 ? 'outdated' : 'current';
    });
  }

  /** A savepoint gives the write an ID of its own. */
  async sendOvertaking<T>(send: () => Promise<T>, isVisible: boolean): Promise<T> {
    await this.#client.query('SAVEPOINT dtp_overtaking');
    const result = await send();
    const results: unknown = await this.#client.query(`${selectOwnIds}; RELEASE dtp_overtaking; ${selectOwnIds}`);
    const [before = [], , after = []] = (results as pg.QueryResult<{ id: string }>[]).map(({ rows }) =>
      rows.map(({ id }) => id),
    );
    const ids = before.filter((id) => !after.includes(id));
    this.#overtaking.all.push(...ids);
    if (isVisible) this.#overtaking.visible.push(...ids);
    return result;
  }

  /** Whether the open savepoints have created none of the query's rows, and their `writes` cannot have removed one. */
  isUntouched(query: Query, reads: readonly Effect[], writes: OpenWrites, limitMs: number): Promise<boolean> {
    return this.#attempt(limitMs, false, async () => {
      const planned = await this.#scansOf(query, hasCollate(reads));
      const removed: Scan[] = [];
      for (const write of writes.queries)
        removed.push(...(await this.#scansOf(write, hasCollate(writes.effects), true)));
      const { all, visible } = this.#overtaking;
      const writer = writes.areOvertaking
        ? `xmin::text = ANY('{${all.join()}}')`
        : `xmin::text <> ALL('{${visible.join()}}')`;
      await this.#client.query('SET LOCAL constraint_exclusion = on');
      for (const scan of [...planned, ...(await this.#scansOfCode(reads.filter(({ isInCode }) => isInCode)))]) {
        const created = `SELECT FROM ${sourceOf(scan)} AND age(xmin) <= (${ageOfSavepoints}) AND ${writer} LIMIT 1`;
        if ((await textRows(this.#client, created)).length > 0) return false;
        // No connection can see a version that the branch has created and removed. The planner drops a contradictory scan.
        for (const other of removed.filter(({ table }) => table === scan.table)) {
          const text = `SELECT FROM (SELECT * FROM ${sourceOf(other)}) AS ${scan.alias} WHERE ${scan.condition}`;
          if ((await this.#scansOf({ text })).length > 0) return false;
        }
      }
      return true;
    });
  }

  async orderOf(
    write: Query,
    effects: readonly Effect[],
    open: OpenWrites | undefined,
    limitMs: number,
  ): Promise<WriteOrder> {
    const planned = effects.filter(({ isInCode }) => isInCode !== true);
    const { words } = effects[0] as Effect;
    const isInsert = words.startsWith('insert');
    if (open !== undefined && (await this.isUntouched(write, planned, open, limitMs)))
      return isInsert ? 'after' : 'disjoint';
    // A write waits for its own rows and unique keys, but not for those of a subquery or join.
    if (isInsert) return /\b(?:select|table)\b/.test(words) ? 'unknown' : 'after';
    const hasOneScan = await this.#attempt(limitMs, false, async () => (await this.#scansOf(write)).length === 1);
    return hasOneScan && (await this.isUntouched(write, planned, { queries: [], effects: [] }, limitMs))
      ? 'after'
      : 'unknown';
  }

  async #scansOf(query: Query, isCollated = false, isEarlier = false): Promise<Scan[]> {
    const plan = await planOf(this.#client, query);
    if (plan === undefined || plan.some((node) => node['Conflict Resolution'] === 'UPDATE'))
      throw new Error('no plan shows the rows of this statement');
    return scansIn(plan, isCollated, isEarlier);
  }

  /** Functions and triggers have no plan, so they count as using all rows of each table that they mention. */
  async #scansOfCode(code: readonly Effect[]): Promise<Scan[]> {
    if (code.length === 0) return [];
    const scans: Scan[] = [];
    for (const [table] of await textRows(this.#client, selectMentioned, [code.map(({ words }) => words).join(' ')]))
      scans.push(...(await this.#scansOf({ text: `TABLE ${table}` }, hasCollate(code))));
    return scans;
  }

  /** The spare connection takes its snapshot first and reads last, so that it finds every `xmax` that the branch has found. */
  async #onBoth(select: string, limitMs: number): Promise<[seen: string[][], committed: string[][]]> {
    const settings = [...(await textRows(this.#client, selectSettings)), ['row_security', 'off']];
    const read = async (client: pg.PoolClient): Promise<string[][]> => {
      const rows = await textRows(client, `${select} LIMIT ${versionsMax + 1}`);
      if (rows.length > versionsMax) throw new Error('too many rows to compare');
      return rows;
    };
    return this.#onSpare(limitMs, async (spare) => {
      await spare.query(applySettings, [JSON.stringify(settings)]);
      return [await read(this.#client), await read(spare)];
    });
  }

  /** A check that fails or takes too long proves nothing, and must not abort the branch. */
  async #attempt<T>(limitMs: number, unproven: T, check: () => Promise<T>): Promise<T> {
    // A view or function may see more rows than its caller. Without row security, a query fails if a policy would hide some.
    await this.#client.query(
      `SAVEPOINT dtp_versions; SET LOCAL row_security = off; SET LOCAL statement_timeout = ${limitMs}`,
    );
    const result = await check().catch(() => unproven);
    await this.#client.query('ROLLBACK TO dtp_versions; RELEASE dtp_versions');
    return result;
  }
}

function without(versions: readonly string[][], others: readonly string[][]): string[][] {
  const known = new Set(others.map(([version]) => version));
  return versions.filter(([version]) => !known.has(version));
}
