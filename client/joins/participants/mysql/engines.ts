/** Finds tables whose changes no rollback undoes. The server reports such a change only when it is too late to prevent it. */
import { participantError } from '../../participant.ts';
import type { SqlSettings } from '../sql-participant.ts';
import type { Rows } from './durability.ts';

const selectTables = (schemas: string): string => `
  SELECT TABLE_SCHEMA, TABLE_NAME, ENGINE FROM information_schema.TABLES
  WHERE TABLE_SCHEMA ${schemas} AND TABLE_TYPE <> 'SEQUENCE'
    AND ENGINE IN (SELECT ENGINE FROM information_schema.ENGINES WHERE TRANSACTIONS = 'NO') LIMIT 3`;
const allSchemas = "NOT IN ('mysql', 'sys', 'information_schema', 'performance_schema')";

export class EngineCheck {
  readonly #settings: SqlSettings;
  #isDue = true;

  constructor(settings: SqlSettings) {
    this.#settings = settings;
  }

  expire(): void {
    this.#isDue = true;
  }

  /** MariaDB opens every table for the check, so it is not repeated once it has passed. */
  async beforeBranch(rows: Rows): Promise<void> {
    const { name, strict, checksAllDatabases } = this.#settings;
    if (!this.#isDue || !strict) return;
    const found = await rows(selectTables(checksAllDatabases ? allSchemas : '= DATABASE()'));
    if (found.length === 0) return void (this.#isDue = false);
    const tables = found.map(([schema, table, engine]) => `${schema}.${table} (${engine})`).join(', ');
    const problem = `a rollback cannot undo changes of tables without transactions, such as ${tables}.`;
    const advice = "Convert them with ALTER TABLE ... ENGINE = InnoDB, or revoke this user's privileges on them.";
    throw participantError('not-supported', name, problem, advice);
  }
}
