/** Opens the participant's own connection to a SQLite file, with the settings of the application's. */
import { participantError } from '../../participant.ts';
import { DtpError } from '../../../wire/errors.ts';
import { isInTransaction, pathOf, valueOf, type SqliteDatabase } from './client.ts';
import { driverPrototypeOf } from './waits.ts';

/** The settings of a connection that change what a statement does, or what it leaves on the disk. */
const pragmas = [
  'foreign_keys',
  'recursive_triggers',
  'secure_delete',
  'trusted_schema',
  'ignore_check_constraints',
  'legacy_alter_table',
  'cell_size_check',
  'reverse_unordered_selects',
  'temp_store',
  'max_page_count',
  'journal_size_limit',
  'wal_autocheckpoint',
];
const readOnlyCode = 8;

export function fileOf(database: SqliteDatabase, name: string): string {
  if (typeof database?.prepare !== 'function' || isInTransaction(database) === undefined) {
    const expected = 'a database of better-sqlite3 or node:sqlite';
    throw new DtpError('invalid-argument', `sqlite() takes ${expected}, or a function that opens one.`);
  }
  const file = pathOf(database);
  if (file) return file;
  throw participantError('not-supported', name, 'a database in memory would lose its decisions.', 'Use a file.');
}

export class SqliteSource<Database extends SqliteDatabase> {
  /** The application's connection, if it is known. It is never closed, and runs no branch. */
  model: Database | undefined;
  readonly #create: (() => Database) | undefined;
  readonly #name: string;
  #createsNew = false;
  #isReadOnly: boolean | undefined;
  #copied = '';

  constructor(source: Database | (() => Database), name: string) {
    this.#name = name;
    if (typeof source === 'function') this.#create = source;
    else fileOf((this.model = source), name);
  }

  open(): Database {
    this.#copied = '';
    if (this.model !== undefined) return this.#openLike(this.model);
    const create = this.#create as () => Database;
    const database = create();
    fileOf(database, this.#name);
    if (this.#createsNew) return database;
    // A function that returns the same connection twice does not open one.
    const second = create();
    if (second === database) return this.#openLike((this.model = database));
    second.close();
    this.#createsNew = true;
    return database;
  }

  /** Call it before each use, because the application can change its settings at any time. */
  copySettings(to: Database): void {
    const { model } = this;
    if (model === undefined) return;
    this.#isReadOnly ??= isReadOnly(model);
    if (this.#isReadOnly === true || Number(valueOf(model, 'PRAGMA query_only')) === 1) {
      const problem = 'its connection is read-only, but every branch writes a marker.';
      throw participantError(
        'not-supported',
        this.#name,
        problem,
        'Pass a connection that may write, or read without joining.',
      );
    }
    const settings = pragmas
      .map((pragma) => `PRAGMA ${pragma} = ${Number(valueOf(model, `PRAGMA ${pragma}`))};`)
      .concat(`PRAGMA case_sensitive_like = ${Number(valueOf(model, "SELECT 'a' NOT LIKE 'A'"))}`)
      .join('')
      .replace('secure_delete = 2', 'secure_delete = FAST');
    if (settings !== this.#copied) to.exec(settings);
    this.#copied = settings;
  }

  #openLike(model: Database): Database {
    const readBigInts = typeof valueOf(model, 'PRAGMA foreign_keys') === 'bigint';
    // The constructor of the application's subclass may take other arguments.
    const Driver = driverPrototypeOf(model, 'prepare').constructor as new (file: string, options: object) => Database;
    const database = new Driver(pathOf(model), { readBigInts, fileMustExist: true });
    (database as { defaultSafeIntegers?(isOn: boolean): void }).defaultSafeIntegers?.(readBigInts);
    return database;
  }
}

/** `node:sqlite` does not say, so it gets a write that changes no data. Undefined if that must wait for another time. */
function isReadOnly(database: SqliteDatabase): boolean | undefined {
  if ('readonly' in database) return database.readonly === true;
  if (isInTransaction(database) === true || Number(valueOf(database, 'PRAGMA query_only')) === 1) return undefined;
  try {
    database.exec('PRAGMA incremental_vacuum(1)');
    return false;
  } catch (error) {
    return (error as { errcode?: number }).errcode === readOnlyCode;
  }
}
