/** The options and results of `db.migrate`. */
import type { KeyPart } from '../../keys/keys.ts';
import type { OperationOptions } from '../../options.ts';

/** `timeoutMs` applies to each step. */
export interface MigrateOptions extends OperationOptions {
  /** Only checks the rows, and reports what the migration would do. Default: false. */
  dryRun?: boolean | undefined;
  /** The stored fields that the schema lacks and that may be erased, such as `'fax'` or `'lines.*.note'`. Default: none. */
  dropFields?: readonly string[] | undefined;
  /** Called after each step, and once a second during the check that comes first. By default nothing is reported. */
  onProgress?: ((progress: MigrateProgress) => void) | undefined;
}

export interface MigrateProgress {
  /** The name of the space. */
  readonly space: string;
  /** Checking the rows, rewriting them, cleaning outdated entries out of the indexes, or dropping removed indexes. */
  readonly phase: 'checking' | 'rewriting' | 'cleaning' | 'dropping';
  /** The rows that were checked so far. After the check, those that any process has migrated. */
  readonly rows: number;
  /** The rows that this call has rewritten. */
  readonly rewritten: number;
}

export interface Migrated {
  /** The schema version of the definition. */
  readonly version: number;
  /** The rows that the migration went through in all processes, as this call last saw it. 0 if there was nothing to do. */
  readonly rows: number;
  /** The rows that this call has rewritten, or that a real run would rewrite. */
  readonly rewritten: number;
  /** The names of the indexes that are new or changed. */
  readonly built: readonly string[];
  /** The names of the indexes that the definition lacks. */
  readonly dropped: readonly string[];
}

/** The result of a dry run. Each list has at most 100 items. */
export interface MigrationCheck extends Migrated {
  /** False if a real run would be refused. */
  readonly canMigrate: boolean;
  /** The number of rows that cannot be converted, validated or indexed. */
  readonly failing: number;
  /** The first of those rows. */
  readonly failingRows: readonly FailingRow[];
  /** The values of unique indexes that several rows have. */
  readonly duplicates: readonly DuplicateValue[];
  /** The stored fields that the schema lacks. Fields that a migration function removes are not among them. */
  readonly droppedFields: readonly DroppedField[];
}

export interface FailingRow {
  /** The key of the row. */
  readonly key: readonly KeyPart[];
  /** The reason. */
  readonly message: string;
}

export interface DuplicateValue {
  /** The name of the unique index. */
  readonly index: string;
  /** As the index function returned it. */
  readonly value: unknown;
  /** Up to ten of the rows that have it. */
  readonly keys: readonly (readonly KeyPart[])[];
}

export interface DroppedField {
  /** Its path, as `dropFields` takes it. */
  readonly field: string;
  /** The number of rows that have it. */
  readonly rows: number;
  /** The first of these rows. */
  readonly key: readonly KeyPart[];
  /** Whether `dropFields` names it. */
  readonly isAccepted: boolean;
}
