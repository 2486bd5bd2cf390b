/** The types of CSV cells, and the candidate readings of each type. */
import { parseTypedJson, TypedJsonError } from '../data/typed-json.ts';
import { dateOrders, readDate, type DateOptions } from './cell-dates.ts';
import { numberNormalizer, type DecimalMark, type NumberSyntax } from './cell-numbers.ts';
import { DateCheck, NumberCheck, type ConversionCheck } from './conversion-checks.ts';
import { unguard, unguardThroughout } from './formula-guard.ts';

export const cellTypes = ['text', 'number', 'bigint', 'boolean', 'date', 'json'] as const;
/** `guarded` occurs only in the headings of an export: text with formula guards inside it. */
export type CellType = (typeof cellTypes)[number] | 'guarded';

export interface CellOptions extends DateOptions {
  readonly decimal?: DecimalMark | undefined;
  /** The file has the layout of an export, so its text has formula guards. */
  readonly isExport?: boolean | undefined;
}

/** The columns of an export that are not fields of the value. */
export const ownColumns = {
  key: 'key',
  value: 'value',
  expiresAt: '$expiresAt',
  schemaVersion: '$dtpSchemaVersion',
  oldestReader: '$dtpOldestReader',
  /** Exports of 0.6.0 have this column. An import ignores it. */
  functions: '$dtpFunctions',
} as const;
/** Prefix for a field whose name collides with one of those columns. */
export const fieldPrefix = 'value.';
/** `price:number`. With a trailing question mark, an empty cell is null. */
export const typedHeading = new RegExp(`^(.+):(${cellTypes.join('|')}|guarded)([?]?)$`, 's');

/** The result of a reading for a cell that is not of its type. */
export const mismatch = Symbol('mismatch');

export interface Reading {
  readonly type: CellType;
  /** The option that selects this reading among those of its type. */
  readonly option?: string;
  /** Returns the value, `mismatch`, or an Ambiguity. */
  readonly read: (cell: string) => unknown;
  readonly createCheck?: (column: string) => ConversionCheck;
  /** The same reading, but a day without a time is midnight in `--zone`. */
  readonly withLocalDays?: () => Reading;
}

export function textReading({ isExport }: CellOptions): Reading {
  return { type: 'text', read: isExport === true ? unguard : (cell) => cell };
}

function numberReading(syntax: NumberSyntax, isMarkGiven: boolean): Reading {
  const normalize = numberNormalizer(syntax);
  return {
    type: 'number',
    option: `--decimal ${syntax.decimal}`,
    read: (cell) => {
      const literal = normalize(cell);
      return literal === undefined ? mismatch : Number(literal);
    },
    createCheck: (column) => new NumberCheck(column, syntax.decimal, isMarkGiven, normalize),
  };
}

/** Without `--decimal`, 1,200 might be a fraction. */
function bigintReading({ decimal }: CellOptions): Reading {
  const normalize = decimal && numberNormalizer({ decimal, isGrouped: true, level: 'basic' });
  const read = (cell: string): unknown => {
    const digits = /^([+-]?\d+)(\.0+)?$/.exec(normalize?.(cell) ?? '')?.[1] ?? cell;
    return /^\s*[+-]?\d+\s*$/.test(digits) ? BigInt(digits) : mismatch;
  };
  return { type: 'bigint', read };
}

function readJson(cell: string): unknown {
  try {
    return parseTypedJson(/^(TRUE|FALSE)$/.test(cell) ? cell.toLowerCase() : cell);
  } catch (error) {
    if (error instanceof TypedJsonError) return mismatch;
    throw error;
  }
}

function dateReadings(options: CellOptions): Reading[] {
  return dateOrders
    .filter((order) => order === (options.dateOrder ?? order))
    .map((order) => {
      const reading = (hasLocalDays: boolean): Reading => ({
        type: 'date',
        option: `--date-order ${order}`,
        read: (cell) => readDate(cell.trim(), order, options, hasLocalDays) ?? mismatch,
        createCheck: (column) => new DateCheck(column, options.dateOrder === 'ymd'),
        withLocalDays: () => reading(true),
      });
      return reading(false);
    });
}

/** `source` is where the type comes from: the cells themselves, `--type`, the heading of an export, or a schema. */
export function readingsOf(
  type: CellType,
  options: CellOptions,
  source: 'cells' | 'option' | 'heading' | 'schema',
): Reading[] {
  switch (type) {
    case 'text':
      return [textReading(source === 'heading' ? { isExport: true } : options)];
    case 'guarded':
      return [{ type: 'text', read: unguardThroughout }];
    case 'number': {
      const { decimal, isExport } = options;
      // An export of 0.2.0 leaves a text column untyped unless it matches the basic syntax.
      const isBasic = source === 'cells' && isExport === true;
      const level = isBasic ? 'basic' : source === 'cells' ? 'programs' : 'declared';
      if (decimal !== undefined) return [numberReading({ decimal, isGrouped: true, level }, true)];
      // An export has no thousands separators, so its 1.234 is not ambiguous.
      const isGrouped = source !== 'heading';
      return (['point', 'comma'] as const).map((mark) => numberReading({ decimal: mark, isGrouped, level }, false));
    }
    case 'bigint':
      return [bigintReading(options)];
    case 'boolean': {
      const form = source === 'schema' ? /^(true|false|t|f|yes|no|y|n|1|0)$/i : /^(true|false)$/i;
      return [{ type, read: (cell) => (form.test(cell.trim()) ? /[ty1]/i.test(cell) : mismatch) }];
    }
    case 'date':
      return dateReadings(options);
    case 'json':
      return [{ type, read: readJson }];
  }
}
