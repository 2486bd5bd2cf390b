/** Reads CSV as rows, in two passes: the first validates the file and infers column types, the second converts cells. */
import type { Row } from '../../backup/rows.ts';
import { DtpError, type Key } from '../../index.ts';
import { InputError } from '../exit-codes.ts';
import { parseKey } from '../data/keys.ts';
import { keyPartOf, type Problem } from './column-survey.ts';
import { CellError, CellReader, quote, type Cell } from './csv-cells.ts';
import { columnsOf, type Column, type ColumnOptions } from './csv-columns.ts';
import { isBlank, isQuoted, QuoteError, recordsOf, type CsvRecord } from './csv-records.ts';
import { CsvValues } from './csv-values.ts';
import { findTable, type Table, type TableOptions } from './csv-table.ts';
import { InvalidRecord, rowOf, versionFieldsOf, withPrefix } from './entry.ts';
import { errorAt, lineEnd, type TextFile } from './text-file.ts';

export interface CsvOptions extends TableOptions, ColumnOptions {
  /** Rows may omit their trailing empty cells. */
  readonly shortRows?: boolean | undefined;
  /** What to do with spaces around a cell's text. */
  readonly spaces?: 'trim' | 'keep' | undefined;
}

export class CsvReader {
  readonly #file: TextFile;
  readonly #table: Table;
  readonly #options: CsvOptions;
  #columns: Column[];
  readonly #keyColumns: Column[];
  readonly #readers = new Map<Column, CellReader>();
  readonly #values = new CsvValues();

  static async open(file: TextFile, options: CsvOptions): Promise<CsvReader> {
    const table = await findTable(file, options);
    try {
      return await new CsvReader(file, table, options).#survey();
    } catch (error) {
      if (!(error instanceof QuoteError) || options.quotes !== undefined) throw error;
      // A program that quotes cells would have escaped this quote, so the file probably has no quoting at all.
      return new CsvReader(file, { ...table, quoting: 'none' }, options).#survey(error);
    }
  }

  private constructor(file: TextFile, table: Table, options: CsvOptions) {
    this.#file = file;
    this.#table = table;
    this.#options = options;
    ({ all: this.#columns, key: this.#keyColumns } = columnsOf(file, table, options));
  }

  /** The type of each column. Complete once the rows have been read. */
  get types(): Record<string, string> {
    return Object.fromEntries(
      [...this.#readers].flatMap(([{ name, role }, { type }]) => (role === 'key' ? [] : [[name, type]])),
    );
  }

  /** Complete once the rows have been read. */
  get warnings(): string[] {
    return [...this.#readers.values()].flatMap(({ warning }) => warning ?? []);
  }

  async *rows(): AsyncGenerator<Row[]> {
    for await (const records of this.#records()) yield records.map((record) => this.#rowOf(record));
  }

  #records(): AsyncGenerator<CsvRecord[]> {
    const { toLine, empty } = this.#options;
    return recordsOf(this.#file, this.#table, { start: this.#table.start, toLine, needsRaw: empty !== undefined });
  }

  /** Returns the empty string for a cell without a value. */
  #cellOf(record: CsvRecord, { index, emptyMarkers }: Column): string {
    const cell = record.cells[index] ?? '';
    const trimmed = cell.trim();
    if (trimmed === '') return '';
    // R writes NA for a missing value and "NA" for the text.
    if (emptyMarkers.includes(trimmed) && (this.#table.quotesEverything || !isQuoted(record, index, this.#table)))
      return '';
    return this.#options.spaces === 'trim' ? trimmed : cell;
  }

  /** `quoteError` is set on the second attempt, without quoting. It is thrown if the file has quoted cells after all. */
  async #survey(quoteError?: QuoteError): Promise<this> {
    let lastLine = 0;
    let isFirstColumnBlank = true;
    const paddedKeys = new Map<Column, Problem>();
    if (quoteError !== undefined && this.#hasQuotedCell(this.#table.header)) throw quoteError;
    for await (const records of this.#records()) {
      for (const record of records) {
        const { line, cells } = record;
        if (quoteError !== undefined && this.#hasQuotedCell(record)) throw quoteError;
        this.#checkShape(record);
        isFirstColumnBlank &&= isBlank(cells[0] ?? '');
        lastLine = line;
        for (const column of this.#columns) {
          const cell = this.#cellOf(record, column);
          if (cell === '') continue;
          column.survey.add(cell, line);
          // Only these two types have several readings, of which the whole column selects one.
          column.otherSurveys.get('number')?.add(cell, line);
          column.otherSurveys.get('date')?.add(cell, line);
          if (
            column.role !== 'key' &&
            this.#keyColumns.includes(column) &&
            cell !== cell.trim() &&
            !paddedKeys.has(column)
          )
            paddedKeys.set(column, { line, cell, reason: 'is a key with spaces around it' });
        }
      }
    }
    // A spreadsheet whose table starts in its second column.
    if (this.#table.hasIndex && isFirstColumnBlank)
      this.#columns = this.#columns.filter((each) => each.index > 0 || this.#keyColumns.includes(each));
    for (const column of this.#columns) {
      const padded = this.#options.spaces === undefined ? paddedKeys.get(column) : undefined;
      const isKey = this.#keyColumns.includes(column);
      this.#readers.set(column, new CellReader(this.#file, column, { isKey, lastLine, padded }));
    }
    // Report all problems at once: the file may take long to read. A schema may still resolve those of inferred types.
    const problems = [...this.#readers].flatMap(
      ([{ otherSurveys }, { problem, totalsProblem }]) =>
        totalsProblem ?? (otherSurveys.size > 0 ? [] : (problem ?? [])),
    );
    if (problems.length > 0) throw new InputError(problems.join('\n'));
    return this;
  }

  /** In a tab-separated file, `"Best" screen` is plain text. Any other cell that starts with a quote may be quoted. */
  #hasQuotedCell({ cells }: CsvRecord): boolean {
    const isPlain = (cell: string): boolean => this.#table.separator === '\t' && /^"[^"]+"[^"]+$/.test(cell);
    return cells.some((cell) => cell.trimStart().startsWith('"') && !isPlain(cell.trim()));
  }

  #checkShape(record: CsvRecord): void {
    const { line, cells } = record;
    const headings = this.#table.header.cells;
    const stray = cells.findIndex((cell, index) => isBlank(headings[index] ?? '') && !isBlank(cell));
    if (stray >= 0) {
      const rowNames = cells.length === headings.length + 1 ? '. If rows start with a row name, use --row-names' : '';
      const advice = `Name it in the header, or quote the cell that contains a separator${rowNames}`;
      throw errorAt(
        this.#file,
        line,
        stray + 1,
        `${quote(cells[stray] ?? '')} is in a column without a name. ${advice}`,
      );
    }
    const below = `if the table ends above this line, use --to-line ${line - 1}`;
    const missing =
      this.#options.shortRows === true ? undefined : this.#columns.find(({ index }) => index >= cells.length);
    if (missing !== undefined)
      throw this.#error(
        line,
        missing,
        `the row ends early. If the remaining cells are empty, use --short-rows; ${below}`,
      );
    const empty = this.#keyColumns.find((column) => this.#cellOf(record, column) === '');
    if (empty !== undefined)
      throw this.#error(line, empty, `the key is empty. Fill it in or remove the line; ${below}`);
    if (this.#options.key === undefined) return;
    if (headings.every((heading, index) => (index === 0 && this.#table.hasIndex ? '' : heading) === cells[index]))
      throw errorAt(this.#file, line, null, 'this line repeats the header. Remove it');
    if (this.#mayBeSeveralRows(cells)) {
      const advice = 'Use --quotes none if quotes are ordinary characters in this file, or --quotes standard';
      throw errorAt(this.#file, line, null, `a quote joins lines that are also complete rows. ${advice}`);
    }
  }

  /** In a file without quoting, a cell that starts with a quote would swallow all rows up to the next quote. */
  #mayBeSeveralRows(cells: readonly string[]): boolean {
    const { separator, header } = this.#table;
    if (this.#options.quotes !== undefined || !'\t|'.includes(separator) || cells.length < 2) return false;
    if (!cells.some((cell) => /[\r\n]/.test(cell))) return false;
    const lines = cells.join(separator).split(lineEnd);
    return lines.every((text) => text === '' || text.split(separator).length === header.cells.length);
  }

  #keyCellOf({ cells }: CsvRecord, { index }: Column): string {
    const cell = cells[index] ?? '';
    return this.#options.spaces === 'keep' ? cell : cell.trim();
  }

  /** Call it after the value has been read, because a key part has the type of its field. */
  #keyPartsOf(record: CsvRecord): unknown[] {
    const readers = this.#keyColumns.map((column) => this.#readers.get(column) as CellReader);
    return readers.map((reader) => keyPartOf(reader.again(this.#keyCellOf(record, reader.column))));
  }

  #rowOf(record: CsvRecord): Row {
    const { line, cells } = record;
    const fields: Cell[] = [];
    const own: Partial<Record<Column['role'], unknown>> = {};
    for (const [column, reader] of this.#readers) {
      const text = column.role === 'key' ? this.#keyCellOf(record, column) : this.#cellOf(record, column);
      const cell = { reader, text, line };
      if (column.role === 'field') fields.push(cell);
      else if (text !== '' || column.isNullable) own[column.role] = reader.use(reader.first(cell));
    }
    if ('value' in own && fields.some(({ reader, text }) => text !== '' || reader.column.isNullable)) {
      const advice = 'To import whole rows as values, use --key key';
      throw errorAt(this.#file, line, null, `the row has both a "value" cell and other cells. ${advice}`);
    }
    try {
      const versions = versionFieldsOf(own);
      // The key selects the schema, and the schema selects the types of the key's parts.
      const asWritten =
        'key' in own ? parseKey(own.key as string) : this.#keyColumns.map((each) => this.#keyCellOf(record, each));
      const validator = this.#options.validatorOf?.(withPrefix(asWritten, this.#options), versions.schemaVersion);
      const value = 'value' in own ? own.value : this.#values.of(fields, validator, this.#options);
      const key = 'key' in own ? asWritten : (this.#keyPartsOf(record) as Key);
      const expiresAt = (own.expiresAt as Date | null) ?? undefined;
      const keyFields = this.#keyColumns.flatMap((column) => this.#values.fieldOf(column));
      return rowOf({ key, value, expiresAt, ...versions, keyFields }, line, this.#options);
    } catch (error) {
      if (error instanceof CellError || !(error instanceof DtpError || error instanceof InputError)) throw error;
      const longest = this.#columns.reduce((a, b) =>
        (cells[b.index]?.length ?? 0) > (cells[a.index]?.length ?? 0) ? b : a,
      );
      const isOfValue = error instanceof DtpError && error.code.startsWith('value');
      if (error instanceof InvalidRecord) {
        const column = this.#values.columnAt(error.path);
        throw column === undefined
          ? errorAt(this.#file, line, null, error.message)
          : this.#error(line, column, error.message);
      }
      throw this.#error(line, isOfValue ? longest : (this.#keyColumns[0] as Column), error.message);
    }
  }

  #error(line: number, { index, name }: Column, message: string): InputError {
    return errorAt(this.#file, line, `${index + 1} (${name})`, message);
  }
}
