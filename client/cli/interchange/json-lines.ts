/** Entries as JSON: `{"key":…,"value":…}` in typed JSON with an optional `expiresAt`, or any objects if --key is given. */
import type { Row } from '../../backup/rows.ts';
import { DtpError, type Key } from '../../index.ts';
import { formatTypedJson, fromTypedJson, NotJson, TypedJsonError } from '../data/typed-json.ts';
import type { InputError } from '../exit-codes.ts';
import type { DateOptions } from './cell-dates.ts';
import { keyPartOf } from './column-survey.ts';
import {
  InvalidRecord,
  isRecord,
  rowOf,
  versionFieldsOf,
  withPrefix,
  type Entries,
  type Entry,
  type KeyOptions,
} from './entry.ts';
import { jsonRecordsOf, layoutAdvice, type JsonRecord } from './json-records.ts';
import { fromForeignJson, parseLossless, type JsonOptions } from './json-values.ts';
import { fittedJson } from './schema-fit.ts';
import { errorAt, type TextFile } from './text-file.ts';

export interface JsonReadOptions extends KeyOptions, JsonOptions, DateOptions {}

/** `version` comes from `dtp list`, and `functions` from exports of 0.6.0. An import ignores both. */
const entryFields = ['key', 'value', 'expiresAt', 'version', 'schemaVersion', 'oldestReader', 'functions'];
const keyAdvice = 'To import whole objects as values, name their key field with --key NAME';

export async function* writeJsonLines(entries: Entries): AsyncGenerator<string> {
  for await (const batch of entries) yield batch.map((entry) => `${formatTypedJson(entry)}\n`).join('');
}

export async function* readJsonLines(file: TextFile, options: JsonReadOptions): AsyncGenerator<Row[]> {
  const { key } = options;
  const convert = (record: JsonRecord): Row => {
    try {
      const entry = key === undefined ? ownEntry(record.text, options) : foreignEntry(record.text, key, options);
      return rowOf(entry, record.line, options);
    } catch (error) {
      if (error instanceof NotJson) throw syntaxError(file, record, error);
      const isTooDeep = error instanceof RangeError;
      if (![TypedJsonError, DtpError, RangeError, InvalidRecord].some((type) => error instanceof type)) throw error;
      const message = isTooDeep ? 'the object is nested too deeply, or is far too large' : (error as Error).message;
      const element = record.element === undefined ? '' : `element ${record.element}: `;
      throw errorAt(file, record.line, null, element + message);
    }
  };
  for await (const records of jsonRecordsOf(file)) yield records.map(convert);
}

/** JSON.parse reports either a position within the record, or the text around the error. */
function syntaxError(file: TextFile, { line, element }: JsonRecord, { message }: NotJson): InputError {
  const [, cause = message, inner = 1] =
    /^(.*?)(?: in JSON)? at position \d+ \(line (\d+) column \d+\)$/s.exec(message) ?? [];
  const subject = element === undefined ? 'this' : `element ${element}`;
  const problem = `${subject} is not valid JSON (${cause.replace(/ is not valid JSON$/, '')})`;
  return errorAt(
    file,
    line + Number(inner) - 1,
    null,
    `${problem}. Correct it, or use --format csv if the file is CSV`,
  );
}

function ownEntry(text: string, options: JsonReadOptions): Entry {
  const { plainJson = false } = options;
  const record = parseLossless(text, !plainJson, options);
  if (!isRecord(record)) throw new TypedJsonError(`this is not an object. ${layoutAdvice}`);
  const missing = ['key', 'value'].find((name) => !Object.hasOwn(record, name));
  if (missing !== undefined) throw new TypedJsonError(`there is no field "${missing}". ${keyAdvice}`);
  const unknown = Object.keys(record).find((name) => !entryFields.includes(name));
  if (unknown !== undefined) throw new TypedJsonError(`the field "${unknown}" would be lost. ${keyAdvice}`);
  const decode = (content: unknown): unknown => {
    try {
      return plainJson ? fromForeignJson(content, options) : fromTypedJson(content);
    } catch (error) {
      if (!(error instanceof TypedJsonError)) throw error;
      throw new TypedJsonError(`${error.message}. To import all objects unchanged, use --plain-json`);
    }
  };
  const expiresAt = expiryOf(record['expiresAt'] ?? undefined);
  const key = decode(record['key']) as Key;
  const versions = versionFieldsOf(record);
  const validator = options.validatorOf?.(withPrefix(key, options), versions.schemaVersion);
  return { key, value: fittedJson(validator, decode(record['value']), options), expiresAt, ...versions };
}

function expiryOf(time: unknown): Date | undefined {
  if (time === undefined) return undefined;
  const date = time instanceof Date ? time : fromTypedJson(typeof time === 'string' ? { $date: time } : time);
  if (date instanceof Date && Number.isFinite(date.getTime())) return date;
  throw new TypedJsonError('"expiresAt" must be a time, such as "2030-01-31T12:00:00Z"');
}

/** `a.b` names a nested field, unless the record has a field with that exact name. */
function keyFieldOf(record: Record<string, unknown>, name: string): unknown {
  let value: unknown = record;
  for (const step of Object.hasOwn(record, name) ? [name] : name.split('.')) {
    if (!isRecord(value) || !Object.hasOwn(value, step)) {
      const names = JSON.stringify(Object.keys(record).slice(0, 20)).slice(0, 400);
      throw new TypedJsonError(`there is no field "${name}" among ${names}. Check --key. ${layoutAdvice}`);
    }
    value = value[step];
  }
  if (isRecord(value))
    throw new TypedJsonError(`the key field "${name}" is an object. Name fields inside it: --key ${name}.NAME`);
  if (value instanceof Date && Number.isNaN(value.getTime()))
    throw new TypedJsonError(`the key field "${name}" is an invalid date`);
  return keyPartOf(value);
}

function foreignEntry(text: string, names: readonly string[], options: JsonReadOptions): Entry {
  const partsOf = (record: unknown): unknown[] => {
    if (!isRecord(record)) throw new TypedJsonError(`this is not an object. ${layoutAdvice}`);
    return names.map((name) => keyFieldOf(record, name));
  };
  const value = fromForeignJson(parseLossless(text, false, options), options);
  const parts = partsOf(value);
  const fitted = fittedJson(options.validatorOf?.(withPrefix(parts as Key, options), undefined), value, options);
  return { key: partsOf(fitted) as Key, value: fitted, keyFields: names };
}
