/** The range options and row formats that the range commands share. */
import { inspect } from 'node:util';
import type { Command } from 'commander';
import type { Database, Key, Row, Selector } from '../../index.ts';
import { formatDate } from '../../text/dates.ts';
import { InputError } from '../exit-codes.ts';
import { formatKey, parseKey } from './keys.ts';
import type { Terminal } from '../output/terminal.ts';

export interface RangeOptions {
  readonly prefix?: string;
  readonly startsWith?: string;
  readonly start?: string;
  readonly end?: string;
}

export const prefixHelp = 'keys that start with these complete parts: a word or a JSON tuple';

export function withRangeOptions(command: Command): Command {
  return command
    .option('--prefix <key>', prefixHelp)
    .option('--starts-with <key>', 'like --prefix, but the last part may be incomplete')
    .option('--start <key>', 'keys from this one, inclusive')
    .option('--end <key>', 'keys up to this one, exclusive');
}

/** Returns undefined if no range is given. `word` is a prefix given as an argument. */
export function selectorOf(options: RangeOptions, word?: string): Selector | undefined {
  if (word !== undefined && options.prefix !== undefined)
    throw new InputError('give the prefix either as an argument or with --prefix, not both', 'usage');
  const { prefix = word, startsWith, start, end } = options;
  const named = Object.entries({ prefix, startsWith, start, end }).flatMap(([name, text]) =>
    text === undefined ? [] : [[name, parseKey(text)] as const],
  );
  return named.length === 0 ? undefined : Object.fromEntries(named);
}

export function parseLimit(text: string): number {
  if (/^\d{1,15}$/.test(text)) return Number(text);
  throw new InputError(`--limit takes a whole number, not ${text}`, 'usage');
}

/** A prefix that matches nothing was usually meant as the start of a string or of a family. */
export async function hintAtOthers(db: Database, prefix: string | undefined, terminal: Terminal): Promise<void> {
  const word = prefix === undefined ? undefined : parseKey(prefix);
  if (typeof word !== 'string') return;
  for (const startsWith of [[[word]], word]) {
    // A hint is not worth an error: the user may lack permission to read these keys.
    const [row] = await db
      .list({ startsWith }, { limit: 1, keysOnly: true })
      .toArray()
      .catch(() => []);
    if (row === undefined || row.key[0] === word) continue;
    return terminal.note(
      `A prefix matches only complete key parts. For keys such as ${formatKey(keyOf(row))}, use --starts-with '${formatKey(startsWith)}'`,
    );
  }
}

/** A tuple of one string is shown as that string. */
function keyOf({ key }: Row): Key {
  return key.length === 1 && typeof key[0] === 'string' ? key[0] : key;
}

/** The fields of --json output. */
export function fieldsOfRow(row: Row, hasValue: boolean): Record<string, unknown> {
  const { value, version, expiresAt } = row;
  return {
    key: keyOf(row),
    ...(hasValue && { value }),
    version,
    ...(expiresAt && { expiresAt: expiresAt.toISOString() }),
  };
}

/** Always a single line. */
export function describeRow(row: Row, hasValue: boolean, { paint, colors }: Terminal): string {
  const key = formatKey(keyOf(row));
  if (!hasValue) return key;
  const whole = { depth: null, maxArrayLength: null, maxStringLength: null, breakLength: Infinity, compact: true };
  const due =
    row.expiresAt === undefined
      ? ''
      : paint('dim', `  (expires ${formatDate(row.expiresAt, { milliseconds: false })})`);
  return `${paint('bold', key)}  ${inspect(row.value, { colors, ...whole })}${due}`;
}
