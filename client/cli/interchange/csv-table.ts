/** Locates the table in a CSV file. The header is the row that names the key columns, and it determines the separator. */
import { InputError } from '../exit-codes.ts';
import { ownColumns, typedHeading } from './cells.ts';
import {
  firstRecord,
  headLength,
  isBlank,
  lengthInLines,
  type CsvRecord,
  type Dialect,
  type Position,
} from './csv-records.ts';
import type { KeyOptions } from './entry.ts';
import type { Quoting } from './format.ts';
import { unguard } from './formula-guard.ts';
import { errorAt, headOf, lineEnd, type TextFile } from './text-file.ts';

export interface TableOptions extends KeyOptions {
  readonly separator?: string | undefined;
  readonly quotes?: Quoting | undefined;
  /** Column names for a file without a header. */
  readonly columns?: readonly string[] | undefined;
  /** The header has no cell for the first column, as R's write.table writes it. */
  readonly rowNames?: boolean | undefined;
  readonly fromLine?: number | undefined;
  readonly toLine?: number | undefined;
}

interface Candidate extends Dialect {
  readonly header: CsvRecord;
  /** Where the records start. */
  readonly start: Position;
  /** The line goes on beyond the text that was searched. */
  readonly isCut: boolean;
}

export interface Table extends Candidate {
  /** The first column had no name, like the index of pandas and the row names of R. The header now has one for it. */
  readonly hasIndex: boolean;
  /** The first records have no unquoted cell, so quotes do not distinguish text from missing values. */
  readonly quotesEverything: boolean;
}

const separators = [',', ';', '\t', '|'];
const titleLinesMax = 50;

const width = ({ header }: Candidate): number => header.cells.filter((cell) => !isBlank(cell)).length;
const widest = (tables: readonly Candidate[]): Candidate | undefined =>
  tables.toSorted((a, b) => width(b) - width(a))[0];

export function nameIn(heading: string): string {
  return unguard(typedHeading.exec(heading.trim())?.[1] ?? heading.trim());
}

export const lettersOf = (text: string): string =>
  text
    .normalize()
    .toLowerCase()
    .replace(/[^\p{L}\p{M}\p{N}]/gu, '');

/** From the strictest to the loosest. A name without letters, such as #, has no loose spelling. */
const spellings: readonly ((text: string) => string)[] = [
  (text) => text,
  (text) => text.normalize().toLowerCase(),
  (text) => lettersOf(text) || text,
];

/** The items whose names are spelled most like this one. */
export function closestTo<Item>(name: string, items: readonly Item[], nameOf: (item: Item) => string): Item[] {
  for (const spell of spellings) {
    const wanted = spell(name);
    const found = items.filter((item) => spell(nameOf(item)) === wanted);
    if (found.length > 0) return found;
  }
  return [];
}

/** The positions of the columns that the name may mean. */
export const columnsNamed = (headings: readonly string[], name: string): number[] =>
  closestTo(name, [...headings.keys()], (index) => nameIn(headings[index] as string));

function withIndexName(cells: readonly string[]): readonly string[] {
  if (!isBlank(cells[0] ?? '')) return cells;
  const names = new Set(cells.map((cell) => nameIn(cell).toLowerCase()));
  let name = 'index';
  while (names.has(name)) name = `_${name}`;
  return [name, ...cells.slice(1)];
}

export async function findTable(file: TextFile, options: TableOptions): Promise<Table> {
  const head = await headOf(file, headLength + 1);
  const table = chooseHeader(file, candidatesIn(head, options), options);
  const cells = options.columns ?? withIndexName(table.header.cells);
  const unquoted = head.slice(table.start.offset).replace(/"[^"]*"?/g, '');
  return {
    ...table,
    header: { ...table.header, cells },
    hasIndex: options.columns === undefined && cells !== table.header.cells,
    quotesEverything: isBlank(unquoted.replaceAll(table.separator, '')),
  };
}

function candidatesWithKey(candidates: readonly Candidate[], options: TableOptions): Candidate[] {
  const { columns, key = [ownColumns.key] } = options;
  const hasKey = (cells: readonly string[]): boolean => key.every((name) => columnsNamed(cells, name).length > 0);
  // With another separator than its own, the line "id;;" is one heading that has the letters of "id".
  const isUnsplit = ({ header: { cells } }: Candidate): boolean =>
    columns === undefined &&
    cells.length === 1 &&
    !key.includes(nameIn(cells[0] as string)) &&
    separators.some((each) => cells[0]?.includes(each));
  const named = candidates.filter((each) => hasKey(columns ?? each.header.cells) && !isUnsplit(each));
  if (named.length === 0 && columns === undefined) {
    const firstLine = candidates[0]?.header.line;
    return candidates.filter(({ header }) => header.line === firstLine && hasKey(withIndexName(header.cells)));
  }
  // Below a header with "id", a row of the same shape with "ID" is data.
  const isExact = ({ header }: Candidate): boolean => key.every((name) => header.cells.map(nameIn).includes(name));
  const isDataOf = (row: Candidate, above: Candidate): boolean =>
    above.header.line < row.header.line &&
    above.separator === row.separator &&
    above.header.cells.length === row.header.cells.length &&
    width(above) > 1;
  const exact = named.filter(isExact);
  return named.filter((each) => exact.includes(each) || !exact.some((above) => isDataOf(each, above)));
}

function chooseHeader(file: TextFile, candidates: readonly Candidate[], options: TableOptions): Candidate {
  const { columns, key = [ownColumns.key] } = options;
  const named = candidatesWithKey(candidates, options);
  const certain = named.filter((each) => isCertain(each, options));
  const possible = certain.length > 0 ? certain : named;
  const table = widest(possible);
  const { header: likely, isCut } = table ?? widest(candidates) ?? {};
  if (likely !== undefined && isCut === true)
    throw errorAt(
      file,
      likely.line,
      null,
      'a header must end within the first 256 KiB of its file. Shorten it, or import JSON',
    );
  if (table === undefined) {
    if (likely === undefined) throw new InputError(`${file.name} does not start with a table: nothing was written`);
    const names = columns ?? withIndexName(likely.cells);
    const missing = key.find((name) => columnsNamed(names, name).length === 0) ?? key[0];
    throw errorAt(
      file,
      likely.line,
      null,
      `there is no column "${missing}" among ${JSON.stringify(names.slice(0, 20)).slice(0, 400)}. ` +
        'Name the key column with --key NAME. If the file has no header, add --columns A,B,C. ' +
        'If the columns are split wrongly, add --separator',
    );
  }
  // The wider row may be data, such as "en|id|fr", and the rows above it would be lost.
  const { line } = table.header;
  const above = possible.find((other) => other.header.line < line && width(other) > 1)?.header.line;
  if (above !== undefined) {
    const advice = `Use --from-line ${above} or --from-line ${line}`;
    throw errorAt(file, above, null, `the header may be this line or line ${line}. ${advice}`);
  }
  const rival = possible.find(
    (other) => other.separator !== table.separator && width(other) === width(table) && width(table) > 1,
  );
  if (rival !== undefined) {
    const ways = [table, rival].map(({ separator }) => `--separator ${separator === '\t' ? 'tab' : `"${separator}"`}`);
    throw errorAt(file, line, null, `this line can be split in two ways. Use ${ways.join(' or ')}`);
  }
  return table;
}

/** The row is on the line that the user named, or starts an export, whose text cells may contain whole tables. */
function isCertain(table: Candidate, { key, fromLine }: TableOptions): boolean {
  const { line, cells } = table.header;
  return line === fromLine || (key === undefined && line === 1 && cells[0] === ownColumns.key && width(table) > 1);
}

/** Tries each of the first lines as the header, with each separator. Lines are parsed separately: a title need not be CSV. */
function candidatesIn(head: string, options: TableOptions): Candidate[] {
  const { columns, quotes, rowNames = false, fromLine = 1 } = options;
  const hinted = /^"?sep=(.)"?[\r\n]/i.exec(head)?.[1];
  const given = options.separator ?? hinted;
  const offsets = [0, ...Array.from(head.matchAll(lineEnd), (end) => end.index + end[0].length)];
  const startOf = (line: number): Position => ({ line, offset: offsets[line - 1] ?? head.length });
  const candidatesAt = (line: number, quoting: Quoting): Candidate[] =>
    (given === undefined ? separators : [given]).flatMap((separator) => {
      const text = head.slice(startOf(line).offset);
      const plain = firstRecord(text, { separator, quoting, isPadded: false });
      const isPadded = plain === null || (plain.length > 1 && plain.slice(1).every((cell) => cell.startsWith(' ')));
      const cells = isPadded ? firstRecord(text, { separator, quoting, isPadded }) : plain;
      if (cells === null || cells.every(isBlank)) return [];
      const start = startOf(columns === undefined ? line + lengthInLines(cells) : line);
      const header = { line, cells: rowNames && columns === undefined ? ['', ...cells] : cells };
      const isCut = head.length > headLength && start.offset === head.length;
      return [{ separator, quoting, isPadded, header, start, isCut }];
    });
  const tables: Candidate[] = [];
  const lastLine = Math.min(offsets.length, fromLine + titleLinesMax - 1);
  for (let line = Math.max(fromLine, hinted === undefined ? 1 : 2); line <= lastLine; line++) {
    const found = candidatesAt(line, quotes ?? 'standard');
    // A line with a stray quote must not be skipped as if it were a title.
    const fallback = found.length > 0 ? found : candidatesAt(line, 'none');
    tables.push(...fallback.map((each) => ({ ...each, quoting: quotes ?? 'standard' })));
    if (columns !== undefined && tables.length > 0) {
      const exact = tables.filter(({ header }) => header.cells.length === columns.length);
      return exact.length > 0 ? exact : tables;
    }
  }
  return tables;
}
