/** Tries a migration on all rows without writing. It is the whole of `dryRun`, and the first step of a real migration. */
import { namesField, type Shape } from '../../formats/declared-fields.ts';
import { levelOfDefaultVersions, recordedShape } from '../../formats/space-record.ts';
import { inspect } from '../../inspect.ts';
import { acceptedAs, fieldNameOf } from '../../keys/field-paths.ts';
import { absent, readStates, serves, type BuiltState } from '../indexes/states.ts';
import type { Index, IndexEntry } from '../../keys/indexes.ts';
import { decodeParts } from '../../keys/key-parts.ts';
import type { EncodedKey } from '../../keys/keys.ts';
import { schemaVersionFor, withSparseIndexes, type SpaceDefinition } from '../../keys/space.ts';
import type { Handle } from '../handle.ts';
import type { OperationOptions } from '../../options.ts';
import { marksOf, type Mark } from '../../ranges/marks.ts';
import {
  entriesOfIndexes,
  rowsOfSpace,
  scan,
  type ScannedPage,
  type ScanOptions,
  type StoredRow,
} from '../spaces/scan.ts';
import type { Scanned } from '../../ranges/selector.ts';
import { inParallel } from '../../ranges/steps.ts';
import { routerOf } from '../../router-of.ts';
import { DtpError } from '../../wire/errors.ts';
import { readRecord } from '../spaces/records.ts';
import { hashOf, RepeatedHashes } from './duplicates.ts';
import { IndexComparison, type Pages } from './index-comparison.ts';
import type { DroppedField, DuplicateValue, FailingRow, MigrationCheck } from './migration-types.ts';
import { entriesIfKnown, planOf, type MigrationPlan } from './row-plans.ts';
import { removedIndexes } from './index-changes.ts';

export interface CheckOptions {
  readonly calls: OperationOptions;
  readonly dropFields: readonly string[];
  /** Called after each page with the rows so far. It can end the check by throwing. */
  readonly afterPage: (rows: number) => void | Promise<void>;
}

/** They have exactly their entries, as long as no row or entry has changed since the marks. */
export interface ExactIndexes {
  readonly indexes: readonly Index[];
  readonly marks: readonly Mark[];
}

const itemsMax = 100;
const comparisonsAtOnce = 4;
const keysOfDuplicateMax = 10;

/** The global copies have all duplicates of the local entries. */
const mustBeUnique = ({ index, isUnique, isGlobal = false }: IndexEntry): boolean =>
  isUnique === true && isGlobal === index.isGlobal;

/** The definition with the entries that a pass gives its rows at this feature level. */
export const atLevel = (space: SpaceDefinition, level: number): SpaceDefinition =>
  level < levelOfDefaultVersions ? withSparseIndexes(space) : space;

export class RowCheck {
  readonly #db: Handle;
  readonly #space: SpaceDefinition;
  readonly #options: CheckOptions;
  readonly #counts = { rows: 0, rewritten: 0, failing: 0 };
  readonly #failingRows: FailingRow[] = [];
  readonly #fields = new Map<string, DroppedField>();
  readonly #hashes = new RepeatedHashes(itemsMax);
  /** For the indexes whose state serves this definition. */
  readonly #comparisons: IndexComparison[] = [];
  #recorded: Shape = [];
  #marks: readonly Mark[] = [];

  constructor(db: Handle, space: SpaceDefinition, options: CheckOptions) {
    this.#db = db;
    this.#space = space;
    this.#options = options;
  }

  async run(): Promise<MigrationCheck> {
    const db = this.#db;
    const space = this.#space;
    const { calls } = this.#options;
    const own = space.indexes.filter((index) => !index.isOfTable);
    this.#recorded = recordedShape(await readRecord(routerOf(db), space.name, calls));
    const states = await readStates(db, space.name, calls);
    for (const index of own.filter((each) => serves(states.get(each.name) ?? absent, { space, index: each })))
      this.#comparisons.push(new IndexComparison({ db, space, calls }, index));
    const compared = entriesOfIndexes(
      space,
      this.#comparisons.map(({ index }) => index.name),
    );
    if (compared.length > 0) this.#marks = await marksOf(routerOf(db), [...rowsOfSpace(space), ...compared], calls);
    for await (const { rows } of this.#pagesOf(rowsOfSpace(space))) for (const row of rows) this.#checkRow(row);
    const kept = new Set<Index>();
    const pagesOf: Pages = (selectors, options) => this.#pagesOf(selectors, options);
    await inParallel(this.#comparisons.values(), comparisonsAtOnce, async (comparison) => {
      await comparison.addStored(pagesOf);
      if (await comparison.isEqual(states.get(comparison.index.name) as BuiltState, pagesOf))
        kept.add(comparison.index);
    });
    const built = own.filter((index) => !kept.has(index));
    // The values of an index that has all of its entries are unique already.
    const duplicates = built.some((index) => index.isUnique) ? await this.#duplicates() : [];
    const droppedFields = [...this.#fields.values()];
    const { rows, rewritten, failing } = this.#counts;
    return {
      version: schemaVersionFor(space).version,
      rows,
      rewritten,
      built: built.map((index) => index.name),
      dropped: await removedIndexes(db, space, calls),
      canMigrate: failing === 0 && duplicates.length === 0 && droppedFields.every((each) => each.isAccepted),
      failing,
      failingRows: this.#failingRows,
      duplicates,
      droppedFields,
    };
  }

  /** Call it after `run`. */
  get exactIndexes(): ExactIndexes {
    const indexes = this.#comparisons.filter(({ differs }) => !differs).map(({ index }) => index);
    return { indexes, marks: this.#marks };
  }

  async *#pagesOf(selectors: Scanned[], options?: ScanOptions): AsyncGenerator<ScannedPage, void> {
    for await (const page of scan(routerOf(this.#db), selectors, this.#options.calls, options)) {
      yield page;
      await this.#options.afterPage(this.#counts.rows);
    }
  }

  #checkRow(row: StoredRow): void {
    const plan = this.#tryPlan(row);
    this.#counts.rows++;
    if (plan instanceof DtpError) {
      if (this.#counts.failing++ < itemsMax)
        this.#failingRows.push({ key: decodeParts(row.key), message: plan.message });
      return;
    }
    if (plan.rewritten !== undefined) this.#counts.rewritten++;
    if (plan.stripped.length > 0) this.#noteFields(plan);
    for (const [entry, found] of plan.entries) if (mustBeUnique(found)) this.#hashes.add(hashOf(entry));
    for (const comparison of this.#comparisons) comparison.addRow(plan);
  }

  #tryPlan(row: StoredRow): MigrationPlan | DtpError {
    try {
      return planOf(
        this.#space,
        row,
        (path) => namesField(this.#recorded, path) || acceptedAs(path, this.#options.dropFields) !== undefined,
      );
    } catch (error) {
      if (error instanceof DtpError) return error;
      throw error;
    }
  }

  #noteFields({ row, stripped }: MigrationPlan): void {
    const counted = new Set<string>();
    for (const path of stripped) {
      const accepted = acceptedAs(path, this.#options.dropFields);
      const field = accepted ?? fieldNameOf(path);
      const known = this.#fields.get(field);
      // The list has room for at least one field that is not accepted.
      const isFull = this.#fields.size >= itemsMax + this.#options.dropFields.length;
      if (counted.has(field) || (known === undefined && isFull)) continue;
      counted.add(field);
      const key = known?.key ?? decodeParts(row.key);
      this.#fields.set(field, { field, rows: (known?.rows ?? 0) + 1, key, isAccepted: accepted !== undefined });
    }
  }

  async #overUniqueEntries(visit: (entry: EncodedKey, row: EncodedKey) => void): Promise<void> {
    const space = { ...this.#space, indexes: this.#space.indexes.filter((index) => index.isUnique) };
    for await (const { rows } of this.#pagesOf(rowsOfSpace(space)))
      for (const { key, value } of rows)
        for (const [entry, found] of entriesIfKnown(space, key, value) ?? [])
          if (mustBeUnique(found)) visit(entry, key);
  }

  async #duplicates(): Promise<DuplicateValue[]> {
    const hashes = this.#hashes;
    while (hashes.endPass()) await this.#overUniqueEntries((entry) => hashes.add(hashOf(entry)));
    if (hashes.repeated.size === 0) return [];
    const holders = new Map<EncodedKey, EncodedKey[]>();
    await this.#overUniqueEntries((entry, row) => {
      if (!hashes.repeated.has(hashOf(entry))) return;
      holders.set(entry, [...(holders.get(entry) ?? []), row].slice(0, keysOfDuplicateMax));
    });
    const duplicates: DuplicateValue[] = [];
    for (const [entry, rows] of holders) duplicates.push(...(await this.#confirmed(entry, rows)));
    return duplicates;
  }

  /** The pages of a scan have different timestamps, so a value that has moved to another row is seen twice. */
  async #confirmed(entry: EncodedKey, rows: readonly EncodedKey[]): Promise<DuplicateValue[]> {
    const stored = await this.#db.transaction(
      (tx) => Promise.all(rows.map((row) => tx.committedValue(decodeParts(row)))),
      this.#options.calls,
    );
    const holding = rows.flatMap((row, i) => {
      const found = entriesIfKnown(this.#space, row, stored[i]?.value ?? null)?.get(entry);
      return found === undefined ? [] : [{ found, key: decodeParts(row) }];
    });
    const found = holding[1]?.found;
    if (found === undefined) return [];
    return [{ index: found.index.name, value: found.value, keys: holding.map(({ key }) => key) }];
  }
}

/** The error for a stored field that `dropFields` does not name. */
export function droppedFieldError(space: string, field: string, key: DroppedField['key']): DtpError {
  const reason = `the schema lacks the stored field ${inspect(field)}, so the migration would erase it`;
  const advice =
    'If the field was renamed, convert it with a function in migrations. To erase it, name it in the option dropFields.';
  const details = {
    space,
    key,
    field,
    source: 'stored',
    path: field.split('.'),
    issues: [{ message: reason }],
    advice,
  };
  return new DtpError('value-invalid', `Key ${inspect(key)}: ${reason}. ${advice}`, details);
}

/** The error of a real run whose check has failed. It names the first finding. */
export function refusalOf(space: string, check: MigrationCheck): DtpError {
  const start = `db.migrate has not changed space ${inspect(space)}, and its dry run lists all obstacles.`;
  const [row] = check.failingRows;
  const [duplicate] = check.duplicates;
  if (row !== undefined) {
    const advice = 'Correct or delete these rows, or let a function in migrations convert them.';
    const details = {
      space,
      key: row.key,
      source: 'stored',
      path: [],
      issues: [{ message: row.message }],
      advice,
      check,
    };
    return new DtpError('value-invalid', `${start} Failing rows: ${check.failing}. The first: ${row.message}`, details);
  }
  if (duplicate !== undefined) {
    const { index, value, keys } = duplicate;
    const message = `${start} The rows ${inspect(keys)} have the same value ${inspect(value)} in the unique index ${inspect(index)}.`;
    return new DtpError('unique-violation', message, { space, index, value, key: keys[1], holder: keys[0], check });
  }
  const { field, key } = check.droppedFields.find((each) => !each.isAccepted) as DroppedField;
  const { message, details } = droppedFieldError(space, field, key);
  return new DtpError('value-invalid', `${start} ${message}`, { ...details, check });
}
