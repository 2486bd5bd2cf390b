/** Parses numbers as spreadsheets and programs write them. */

export type DecimalMark = 'point' | 'comma';

export interface NumberSyntax {
  readonly decimal: DecimalMark;
  /** Allows thousands separators. */
  readonly isGrouped: boolean;
  /**
   * `basic` is the syntax of 0.2.0. `programs` adds NaN, infinity and Java's `1.0E10`. `declared` adds `12E3`, which is
   * as likely a code unless the column is declared to hold numbers.
   */
  readonly level: 'basic' | 'programs' | 'declared';
}

/** Postal codes, phone numbers and card numbers, which would lose digits or a sign as numbers. */
export function isCode(cell: string): boolean {
  return /^((0\d+|-?\d{16,})([.,]\d+)?|\+\d[\d ]{6,})$/.test(cell.trim());
}

/** Returns a function that gives a cell in JavaScript's notation, or undefined if the cell is not a number. */
export function numberNormalizer({ decimal, isGrouped, level }: NumberSyntax): (cell: string) => string | undefined {
  const [mark, group] = decimal === 'point' ? ['.', String.raw`[,'’\s]`] : [',', String.raw`[.'’\s]`];
  const indian = decimal === 'point' ? String.raw`|[1-9]\d?(?:,\d\d)+,\d{3}` : '';
  const grouped = isGrouped ? String.raw`|[1-9]\d{0,2}(?:${group}\d{3})+${indian}` : '';
  const exponent = level === 'declared' ? String.raw`e[+-]?\d+` : String.raw`e[+-]\d+`;
  const java = level === 'basic' ? '' : String.raw`|^-?[1-9][${mark}]\d+e\d+$`;
  const form = new RegExp(
    String.raw`^[+-]?(?=[${mark}]?\d)(?:\d*${grouped})(?:[${mark}]\d+)?(?:${exponent})?$${java}`,
    'i',
  );
  const groups = new RegExp(group, 'g');
  return (cell) => {
    const text = cell.trim().replace('−', '-');
    if (!form.test(text)) {
      const isSpecial = level !== 'basic' && /^(?:NaN|nan|-?(?:[Ii]nf|Infinity))$/.test(text);
      return isSpecial ? text.replace(/inf.*/i, 'Infinity') : undefined;
    }
    if (level !== 'basic' && new Set(text.match(groups)).size > 1) return undefined;
    const digits = text.replace(groups, '').replace(',', '.');
    const value = Number(digits);
    const isRoundedInteger = !Number.isSafeInteger(value) && /^[+-]?\d+$/.test(digits) && String(value) !== digits;
    return Number.isFinite(value) && !isRoundedInteger ? digits : undefined;
  };
}

function significantDigits(literal: string): string {
  const digits = literal.replace(/e.*|[-+.]/gi, '');
  let end = digits.length;
  while (digits[end - 1] === '0') end--;
  return digits.slice(0, end).replace(/^0+/, '');
}

/** Whether a double keeps every digit of the literal. `0.10000000000000001`, as C prints 0.1, counts as kept. */
export function fitsDouble(literal: string): boolean {
  if (literal.length <= 15 && !/e/i.test(literal)) return true;
  const value = Number(literal);
  const digits = significantDigits(literal);
  if (digits === '') return true;
  if (!Number.isFinite(value) || digits.length > 100) return false;
  return [String(value), value.toExponential(digits.length - 1)].some((each) => significantDigits(each) === digits);
}
