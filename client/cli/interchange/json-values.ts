/** Parses one JSON record without the silent losses of JSON.parse, and decodes the type wrappers of other programs. */
import { randomUUID } from 'node:crypto';
import { fromTypedJson, NotJson, TypedJsonError } from '../data/typed-json.ts';
import { fitsDouble } from './cell-numbers.ts';
import { isRecord } from './entry.ts';

export interface JsonOptions {
  /** Objects such as `{"$date":…}` stay objects. */
  readonly plainJson?: boolean | undefined;
  /** What to do with a decimal number that has more digits than a double. By default it is refused. */
  readonly longDecimals?: 'text' | 'round' | undefined;
}

/** Carries bigints, NaN and infinity through JSON.parse. It is random so that no file can contain it. */
const literalTag = `$${randomUUID()}`;
const token = /("[^"\\]*(?:\\.[^"\\]*)*"?)(\s*:)?|[{}]|NaN|-?Infinity|-?(?:0|[1-9]\d*)(?:\.\d+)?(?:[eE][+-]?\d+)?/g;
const typedJsonTag = /^\$(bigint|date|bytes|undefined|number|map|set|object)$/;

function protectNumber(literal: string, isTyped: boolean, { longDecimals }: JsonOptions): string {
  if (literal.length <= 15 && !/[NIe]/i.test(literal)) return literal;
  // Python writes these words, although JSON does not allow them.
  if (/[NI]/.test(literal)) return `{"${isTyped ? '$number' : literalTag}":"${literal}"}`;
  if (/^-?\d+$/.test(literal)) {
    const value = Number(literal);
    // An export writes the number 1e20 as plain digits.
    const isNumber = Number.isSafeInteger(value) || (isTyped && String(value) === literal);
    return isNumber ? literal : `{"${isTyped ? '$bigint' : literalTag}":"${literal}"}`;
  }
  if (fitsDouble(literal) || (longDecimals === 'round' && Number.isFinite(Number(literal)))) return literal;
  if (longDecimals === 'text') return `"${literal}"`;
  const advice = 'Use --long-decimals text or --long-decimals round';
  throw new TypedJsonError(`the number ${literal.slice(0, 60)} would become ${Number(literal)}. ${advice}`);
}

/** The result must go through `fromTypedJson` if `isTyped`, and through `fromForeignJson` otherwise. */
export function parseLossless(text: string, isTyped: boolean, options: JsonOptions): unknown {
  const names: Set<string>[] = [];
  let duplicate: string | undefined;
  const safe = text.replace(token, (match, string?: string, colon?: string) => {
    if (match === '{') names.push(new Set());
    else if (match === '}') names.pop();
    else if (string === undefined) return protectNumber(match, isTyped, options);
    else if (colon !== undefined) {
      if (names.at(-1)?.has(string) === true) duplicate ??= string;
      names.at(-1)?.add(string);
    }
    return match;
  });
  let content: unknown;
  try {
    content = JSON.parse(safe);
  } catch (error) {
    throw new NotJson((error as Error).message);
  }
  if (duplicate === undefined) return content;
  throw new TypedJsonError(`an object has the field ${duplicate.slice(0, 60)} twice. Rename or remove one`);
}

const matching = (content: unknown, form: RegExp): string | undefined =>
  typeof content === 'string' && form.test(content) ? content : undefined;

/** The same rule as for plain integers, so that relaxed and canonical exports give the same keys. */
function integerOf(content: unknown): number | bigint | undefined {
  const digits = matching(content, /^-?\d+$/);
  if (digits === undefined) return undefined;
  return Number.isSafeInteger(Number(digits)) ? Number(digits) : BigInt(digits);
}

function doubleOf(content: unknown): number | undefined {
  const literal = matching(content, /^(NaN|-?(Infinity|\d+(\.\d+)?([eE][+-]?\d+)?))$/);
  return literal === undefined ? undefined : Number(literal);
}

function binaryOf(content: unknown): Uint8Array | string | undefined {
  if (!isRecord(content) || Object.keys(content).length !== 2) return undefined;
  const { base64, subType } = content;
  const bytes = Buffer.from(typeof base64 === 'string' ? base64 : '', 'base64');
  if (bytes.toString('base64') !== base64) return undefined;
  if (matching(subType, /^0?0$/) !== undefined) return new Uint8Array(bytes);
  const isUuid = matching(subType, /^0?4$/) !== undefined && bytes.length === 16;
  return isUuid ? bytes.toString('hex').replace(/^(.{8})(.{4})(.{4})(.{4})/, '$1-$2-$3-$4-') : undefined;
}

function epochDateOf(content: unknown): Date | undefined {
  const ms = isRecord(content) && Object.keys(content).length === 1 ? integerOf(content['$numberLong']) : content;
  const date = new Date(Number.isInteger(ms) ? (ms as number) : NaN);
  return Number.isNaN(date.getTime()) ? undefined : date;
}

/** The wrappers of MongoDB Extended JSON that have an equivalent here. A decoder returns undefined for other content. */
const mongoDecoders = new Map<string, (content: unknown) => unknown>([
  ['$oid', (content) => matching(content, /^[\da-f]{24}$/i)],
  ['$uuid', (content) => matching(content, /^[\da-f-]{36}$/i)],
  ['$numberInt', integerOf],
  ['$numberLong', integerOf],
  ['$numberDouble', doubleOf],
  ['$numberDecimal', (content) => (typeof content === 'string' ? content : undefined)],
  ['$binary', binaryOf],
  ['$date', epochDateOf],
]);

/** Decodes valid wrappers of typed JSON and of MongoDB. Every other object stays as it is. */
export function fromForeignJson(content: unknown, options: JsonOptions): unknown {
  if (Array.isArray(content)) return content.map((each) => fromForeignJson(each, options));
  if (!isRecord(content)) return content;
  const fields = Object.entries(content);
  const [tag = '', inner] = fields.length === 1 ? (fields[0] ?? []) : [];
  if (tag === literalTag) return integerOf(inner) ?? Number(inner);
  if (tag.startsWith('$') && options.plainJson !== true) {
    const decoded = mongoDecoders.get(tag)?.(inner);
    if (decoded !== undefined) return decoded;
    const hasMicroseconds = tag === '$date' && matching(inner, /\.\d{3}0*[1-9]/) !== undefined;
    try {
      if (typedJsonTag.test(tag) && !hasMicroseconds) return fromTypedJson(content);
    } catch (error) {
      if (!(error instanceof TypedJsonError)) throw error;
    }
  }
  return Object.fromEntries(fields.map(([name, value]) => [name, fromForeignJson(value, options)]));
}
