/** Splits CSV text into records, in one of several quoting styles. */
import { CsvError, Parser, type Options } from 'csv-parse';
import { parse } from 'csv-parse/sync';
import { InputError } from '../exit-codes.ts';
import { tryOr } from '../../wire/try-or.ts';
import type { Quoting } from './format.ts';
import { errorAt, linesIn, recordLengthMax, textOf, type TextFile } from './text-file.ts';

export interface Dialect {
  readonly separator: string;
  readonly quoting: Quoting;
  /** The file has spaces beside its separators. */
  readonly isPadded: boolean;
}

export interface CsvRecord {
  readonly line: number;
  readonly cells: readonly string[];
  /** The text of the record, if it was requested. */
  readonly raw?: string | undefined;
  /** Kept by `isQuoted`. */
  quoting?: readonly string[];
}

export interface Position {
  readonly offset: number;
  readonly line: number;
}

/** The file does not follow the quoting style. */
export class QuoteError extends InputError {}

/** The characters in which the header is searched. A row needs no more cells than that. */
export const headLength = 256 * 1_024;

export const isBlank = (cell: string): boolean => cell.trim() === '';
export const lengthInLines = (cells: readonly string[]): number => cells.reduce((sum, cell) => sum + linesIn(cell), 1);

function parserOptions({ separator, quoting, isPadded }: Dialect): Options {
  return {
    relax_column_count: true,
    record_delimiter: ['\r\r\n', '\r\n', '\n', '\r'],
    max_record_size: recordLengthMax,
    // That size counts only the text of cells, so the separators of further ones must become text.
    ignore_last_delimiters: headLength,
    delimiter: separator,
    trim: isPadded,
    quote: quoting === 'none' ? false : '"',
    escape: quoting === 'backslash' ? '\\' : '"',
    relax_quotes: quoting === 'relaxed',
  };
}

/** Returns null if the text does not start with a valid record. */
export function firstRecord(text: string, dialect: Dialect, more: Options = {}): string[] | null {
  return tryOr(() => parse(text, { ...parserOptions(dialect), ...more, to: 1 })[0] ?? null, null);
}

/** Needs the record's raw text. Parses it again, because the parser is several times slower when it reports quoting. */
export function isQuoted(record: CsvRecord, index: number, dialect: Dialect): boolean {
  const { raw = '' } = record;
  record.quoting ??=
    (raw.includes('"') && firstRecord(raw, dialect, { cast: (_cell, { quoting }) => String(quoting) })) || [];
  return record.quoting[index] === 'true';
}

/** The parser drops every backslash inside quotes, but R writes `"my\temp"` without escaping it. */
function keepBackslashes(cells: string[], raw: string, dialect: Dialect): string[] {
  if (!/\\[^"\\]/.test(raw)) return cells;
  const escaped = raw.replace(/"[^"\\]*(?:\\.[^"\\]*)*"/gs, (cell) =>
    cell.replace(/\\./gs, (pair) => (pair === '\\"' || pair === '\\\\' ? pair : `\\${pair}`)),
  );
  return firstRecord(escaped, dialect) ?? cells;
}

function quoteError(file: TextFile, line: number, error: CsvError): QuoteError {
  const isLong = error.code === 'CSV_MAX_RECORD_SIZE';
  const cause =
    isLong || error.code === 'CSV_QUOTE_NOT_CLOSED'
      ? `this cell has no closing quote${isLong ? ', or its row is far larger than a value may be' : ''}.`
      : 'a quote is misplaced. Standard CSV doubles a quote and encloses the cell: "a 5"" disk".';
  const advice =
    'Use --quotes none if quotes are ordinary characters in this file, --quotes backslash if it writes \\", ' +
    'or --quotes relaxed if it mixes quoted cells with unescaped quotes';
  return new QuoteError(errorAt(file, line, Number(error['column']) + 1, `${cause} ${advice}`).message);
}

/** Skips empty rows. */
export async function* recordsOf(
  file: TextFile,
  dialect: Dialect,
  { start, toLine = Infinity, needsRaw }: { start: Position; toLine?: number | undefined; needsRaw: boolean },
): AsyncGenerator<CsvRecord[]> {
  let { line, offset } = start;
  const records: CsvRecord[] = [];
  const take = (parsed: unknown): null => {
    const { record, raw } = Array.isArray(parsed)
      ? { record: parsed as string[], raw: undefined }
      : (parsed as { record: string[]; raw: string });
    const cells = dialect.quoting === 'backslash' ? keepBackslashes(record, raw ?? '', dialect) : record;
    // DOS programs end a file with Ctrl-Z.
    if (line <= toLine && !cells.every(isBlank) && !(cells.length === 1 && cells[0] === '\x1a'))
      records.push({ line, cells, raw });
    line += lengthInLines(cells);
    return null;
  };
  const raw = needsRaw || dialect.quoting === 'backslash';
  const parser = new Parser({ ...parserOptions(dialect), raw, on_record: take });
  // The write callback receives the same error.
  parser.on('error', () => {}).resume();
  const feed = async (text: string | null): Promise<CsvRecord[]> => {
    const error = await new Promise<unknown>((done) =>
      text === null ? parser.end(done as () => void) : parser.write(text, done),
    );
    if (error == null || line > toLine) return records.splice(0);
    throw error instanceof CsvError ? quoteError(file, line, error) : error;
  };
  for await (const text of textOf(file)) {
    if (text.length > offset) yield await feed(text.slice(offset));
    offset = Math.max(0, offset - text.length);
    if (line > toLine) return;
  }
  yield await feed(null);
}
