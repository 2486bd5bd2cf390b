/** Where a command writes: results on standard output, what went wrong and what is going on beside it. */
import { inspect, stripVTControlCharacters, styleText } from 'node:util';
import { Help } from 'commander';
import { escapeControlsInLines } from '../../text/escape-controls.ts';
import { TransientLine } from './transient-line.ts';
import { formatTypedJson } from '../data/typed-json.ts';

export { size } from '../../text/size.ts';

type Style = 'bold' | 'dim' | 'red' | 'yellow' | 'green' | 'cyan';

export interface Terminal {
  /** One line of the result. */
  out(line: string): void;
  /** The text or bytes of a value. A pipe or a file gets exactly these; a terminal what it can show of them, and obeys nothing. */
  raw(content: string | Uint8Array): void;
  /** One line that is not the result. */
  note(line: string): void;
  /** Colours, where a person looks on and wants them. */
  paint(style: Style, text: string): string;
  readonly colors: boolean;
  /** How wide lines may be; undefined where no person looks on, and nothing is to be cut. */
  readonly columns?: number | undefined;
  /** A line that the next one of any kind takes the place of; null takes it away. Only where `passingColumns` says how long it may be. */
  passing(line: string | null): void;
  readonly passingColumns: number | undefined;
}

export function processTerminal(): Terminal {
  const isPlain = process.env['TERM'] === 'dumb';
  const colors = process.stdout.isTTY === true && (process.env['NO_COLOR'] ?? '') === '' && !isPlain;
  const passing = process.stderr.isTTY === true && !isPlain ? new TransientLine(process.stderr) : undefined;
  const writeTo = (stream: NodeJS.WriteStream, content: string | Uint8Array): void => {
    passing?.hide();
    stream.write(content);
  };
  return {
    out: (line) => writeTo(process.stdout, `${escapeControlsInLines(line)}\n`),
    raw: (content) =>
      writeTo(process.stdout, process.stdout.isTTY === true ? escapeControlsInLines(Buffer.from(content).toString()) : content),
    note: (line) => writeTo(process.stderr, `${escapeControlsInLines(line)}\n`),
    passing: (line) => (line === null ? passing?.hide() : passing?.show(line)),
    // A window may be made wider or narrower meanwhile; one that can't say how wide it is has the width that all had.
    get passingColumns() {
      return passing === undefined ? undefined : process.stderr.columns || 80;
    },
    paint: (style, text) => (colors ? styleText(style, text) : text),
    colors,
    columns: process.stdout.isTTY === true ? process.stdout.columns : undefined,
  };
}

/** A value for people: bigints as 100n, dates, maps and bytes as what they are. */
export function readable(value: unknown, { colors }: Pick<Terminal, 'colors'>): string {
  return inspect(value, { colors, depth: null, maxArrayLength: null, maxStringLength: null, breakLength: 120, compact: 3 });
}

/** A value, or a result with a value in it, for programs. */
export const machineReadable = formatTypedJson;

const width = (text: string): number => stripVTControlCharacters(text).length;

export function widthOf(lines: readonly string[]): number {
  return Math.max(0, ...lines.map(width));
}

/** Narrower than this no column becomes, so that what is in it can be told apart. */
const columnWidthMin = 8;
const gap = 2;

/** How a terminal shows things: in colours or not, and how wide. Without `columns` nothing is cut: names are there to be copied. */
export type Look = Pick<Terminal, 'paint' | 'columns'>;

type Row = readonly (string | number)[];

/**
 * Columns as wide as their widest cell, two spaces apart. Cells of numbers stand to the right. Too long a line loses the middle of its
 * longest texts, never of a number.
 */
export function table(head: readonly string[], rows: readonly Row[], { paint, columns = Infinity }: Look): string[] {
  const isNumeric = head.map((_title, column) => rows.length > 0 && rows.every((row) => typeof row[column] === 'number' || row[column] === ''));
  const widths = head.map((title, column) => Math.max(width(title), ...rows.map((row) => width(String(row[column] ?? '')))));
  for (let over = widths.reduce((sum, each) => sum + each + gap, -gap) - columns; over > 0; over--) {
    const widest = Math.max(...widths.filter((_width, column) => isNumeric[column] !== true));
    if (widest <= columnWidthMin) break;
    widths[widths.findIndex((each, column) => each === widest && isNumeric[column] !== true)]! -= 1;
  }
  const line = (cells: Row): string =>
    cells
      .map((cell, column) => {
        const text = clip(String(cell), widths[column] ?? 0);
        const rest = ' '.repeat(Math.max(0, (widths[column] ?? 0) - width(text)));
        return isNumeric[column] === true ? rest + text : text + rest;
      })
      .join(' '.repeat(gap))
      .trimEnd();
  return [paint('bold', line(head)), ...rows.map(line)];
}

/** Names of one family differ at their ends. */
function clip(text: string, widthMax: number): string {
  if (width(text) <= widthMax) return text;
  const tail = Math.floor((widthMax - 1) / 2);
  return `${text.slice(0, widthMax - 1 - tail)}…${text.slice(-tail)}`;
}

/** A sentence on lines of so many columns; as it is where nothing says how many. */
export function wrap(text: string, columns: number | undefined): string {
  const indent = '  ';
  return columns === undefined ? text : new Help().boxWrap(text, columns - indent.length).replaceAll('\n', `\n${indent}`);
}
