/**
 * Runs a deferred trigger when the transaction that has caused it commits, so that it gets the settings of that one.
 *
 * The server counts the rows that the branch writes to each table, which shows whose calls are pending. It can only run all pending
 * calls of a trigger at once. So those of several transactions wait for the last, and must then find the settings that they expect.
 */
import type pg from 'pg';
import { overlapAdvice } from '../nesting/host.ts';
import type { Guard } from '../sql-driver.ts';
import type { ComputedSettings } from './computed-settings.ts';
import { textRows } from './scans.ts';

/** The name is SQL. Triggers on several tables can share it. */
export type Trigger = readonly [name: string, tableId: string, code: string];

/** A nested transaction, or a statement outside any. */
export interface Writer {
  readonly settings?: { readonly hasSettings: boolean };
}

interface Pending {
  readonly writers: Set<Writer>;
  /** The settings of those that have committed. */
  expected?: string;
}

interface Commit {
  /** The transactions with a later savepoint. */
  readonly later?: readonly Writer[];
  /** It takes over calls that fail, because a later statement of the branch may still satisfy them. */
  readonly heir?: Writer | undefined;
  /** The caller runs all deferred constraints next. */
  readonly checksAll?: boolean;
}

/** Without the server's counts, every table counts as written. */
const selectCounts = `
  SELECT id, CASE WHEN current_setting('track_counts')::bool THEN pg_stat_get_xact_tuples_inserted(id)
    + pg_stat_get_xact_tuples_updated(id) + pg_stat_get_xact_tuples_deleted(id) ELSE random() END FROM unnest($1::oid[]) AS id`;
const selectSettings = `
  SELECT current_user, session_user, ARRAY(SELECT coalesce(current_setting(name, true), '') FROM unnest($1::text[]) AS name),
    ARRAY(SELECT setting FROM pg_catalog.pg_settings WHERE category LIKE 'Client Connection%' AND name !~ '^transaction|_timeout$')`;

const runPending = (name: string): string => `SET CONSTRAINTS ${name} IMMEDIATE; SET CONSTRAINTS ${name} DEFERRED`;

/** Resolves to whether the checks have passed. Otherwise they stay pending. */
export async function tryChecks(client: pg.PoolClient, checks: readonly string[]): Promise<boolean> {
  await client.query('SAVEPOINT dtp_check');
  return client.query([...checks, 'RELEASE dtp_check'].join('; ')).then(
    () => true,
    () => client.query('ROLLBACK TO dtp_check; RELEASE dtp_check').then(() => false),
  );
}

/** It lives for as long as any nested transaction is open. */
export class DeferredTriggers {
  readonly #client: pg.PoolClient;
  readonly #guard: Guard;
  readonly #computed: ComputedSettings;
  #triggers: readonly Trigger[];
  readonly #counts = new Map<string, string | undefined>();
  readonly #pending = new Map<string, Pending>();
  /** The calls of others that have run after a writer's savepoint. Its rollback makes them pending again. */
  readonly #ranInside = new Map<Writer, [string, Pending][]>();
  #writer: Writer | undefined;
  #unknownSettings = 0;

  constructor(client: pg.PoolClient, guard: Guard, computed: ComputedSettings, triggers: readonly Trigger[]) {
    this.#client = client;
    this.#guard = guard;
    this.#computed = computed;
    this.#triggers = triggers;
  }

  /** Runs the calls of the branch's earlier statements. A trigger that fails must wait for the real commit. */
  async runEarlier(): Promise<void> {
    for (const name of new Set(this.#triggers.map(([each]) => each)))
      if (!(await tryChecks(this.#client, [runPending(name)])))
        this.#triggers = this.#triggers.filter(([each]) => each !== name);
  }

  /** The following writes belong to this writer. */
  async turnTo(writer: Writer | undefined): Promise<void> {
    if (writer === this.#writer || this.#triggers.length === 0) return;
    for (const [table = '', count] of await textRows(this.#client, selectCounts, [
      this.#triggers.map(([, id]) => id),
    ])) {
      const isWritten = this.#counts.get(table) !== count;
      this.#counts.set(table, count);
      if (!isWritten || this.#writer === undefined) continue;
      for (const [name, id] of this.#triggers) if (id === table) this.#entryOf(name).writers.add(this.#writer);
    }
    this.#writer = writer;
  }

  async hasPending(writer: Writer): Promise<boolean> {
    await this.turnTo(undefined);
    return this.#pendingOf(writer).length > 0;
  }

  /** Call it with the writer's settings in effect. */
  async commit(writer: Writer, { later = [], heir, checksAll = false }: Commit = {}): Promise<void> {
    // A trigger may cause calls of others.
    for (let round = 0; round < this.#triggers.length && (await this.hasPending(writer)); round++) {
      const own = this.#pendingOf(writer);
      for (const [name, pending] of own) {
        pending.writers.delete(writer);
        const mayWait = pending.writers.size > 0 || later.length > 0 || heir !== undefined;
        if (mayWait || pending.expected !== undefined) this.#expect(name, await this.#settingsFor(name, writer));
      }
      const due = own.filter(([, { writers }]) => writers.size === 0);
      if (due.length === 0 || checksAll) return;
      this.#writer = writer;
      // In one statement, so that the calls keep their order.
      const run = runPending(due.map(([name]) => name).join());
      if (heir === undefined) await this.#client.query(run);
      else if (!(await tryChecks(this.#client, [run]))) return due.forEach(([, { writers }]) => writers.add(heir));
      for (const [name] of due) this.#pending.delete(name);
      for (const each of later) this.#ranInside.set(each, [...(this.#ranInside.get(each) ?? []), ...due]);
    }
  }

  /** Call it after the rollback. The calls of others that are left pending pass to `heir`. */
  async rolledBack(writer: Writer, heir: Writer): Promise<void> {
    await this.turnTo(undefined);
    for (const [name, { expected = '' }] of this.#ranInside.get(writer) ?? []) this.#expect(name, expected);
    for (const [name, { writers, expected }] of this.#pending) {
      writers.delete(writer);
      if (writers.size > 0) continue;
      if (expected === undefined) this.#pending.delete(name);
      else writers.add(heir);
    }
  }

  #entryOf(name: string): Pending {
    const pending = this.#pending.get(name) ?? { writers: new Set() };
    this.#pending.set(name, pending);
    return pending;
  }

  #pendingOf(writer: Writer): [string, Pending][] {
    return [...this.#pending].filter(([, { writers }]) => writers.has(writer));
  }

  async #settingsFor(name: string, writer: Writer): Promise<string> {
    const calls = this.#triggers.filter(([each]) => each === name).map(([, , code]) => code);
    const { names, hasUnknown } = await this.#computed.readBy(`SELECT ${calls.join()}`);
    const unknown = hasUnknown && writer.settings?.hasSettings === true && ++this.#unknownSettings;
    return JSON.stringify([await textRows(this.#client, selectSettings, [names]), unknown]);
  }

  #expect(name: string, settings: string): void {
    if ((this.#entryOf(name).expected ??= settings) === settings) return;
    throw this.#guard.refuse(
      `a nested transaction overlaps with other work, and the deferred trigger ${name} would run with the wrong local settings.`,
      overlapAdvice,
    );
  }
}
