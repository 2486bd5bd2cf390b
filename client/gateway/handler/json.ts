/** Parses the body of a request in bounded time and memory. */
import { isUtf8 } from 'node:buffer';
import { messageOf } from '../../wire/message-of.ts';
import { ApiError, validationError } from '../api-error.ts';

/** An item has up to 32 levels, each of which is two levels of JSON. */
const depthMax = 200;
/** A parsed value takes up to thirty times the bytes of its text. */
const valuesMax = 1_000_000;
/** A new name costs ten times as much as a repeated one. No single item has room for this many. */
const namesMax = 150_000;

export const malformed = (message: string): ApiError => new ApiError('SerializationException', message);

export function parseBody(bytes: Buffer): { text: string; body: object } {
  if (!isUtf8(bytes)) throw malformed('The body of the request is not UTF-8.');
  checkStructure(bytes);
  const text = bytes.toString();
  let body: unknown;
  try {
    body = JSON.parse(text.startsWith('\ufeff') ? text.slice(1) : text);
  } catch (error) {
    throw malformed(`The body of the request is not JSON: ${messageOf(error)}`);
  }
  if (!isObject(body)) throw malformed('The body of the request must be a JSON object.');
  return { text, body };
}

const [quote, backslash, comma, colon, openList, closeList, openObject, closeObject] = Buffer.from('"\\,:[]{}');

function checkStructure(bytes: Buffer): void {
  let depth = 0;
  let values = 0;
  let textHash = 0;
  const names = new Set<number>();
  for (let at = 0; at < bytes.length; at++) {
    const byte = bytes[at];
    if (byte === quote) {
      for (at++, textHash = 0; at < bytes.length && bytes[at] !== quote; at++) {
        if (bytes[at] === backslash) at++;
        textHash = (Math.imul(textHash, 65_599) + bytes[at]!) | 0;
      }
    } else if (byte === colon) {
      if (names.add(textHash).size > namesMax)
        throw validationError(`The request has more than ${namesMax} different names. Send fewer items at once.`);
    } else if (byte === closeList || byte === closeObject) depth--;
    else if (byte === comma || byte === openList || byte === openObject) {
      if (byte !== comma && ++depth > depthMax)
        throw validationError(`The JSON of the request has more than ${depthMax} levels of nesting.`);
      if (++values > valuesMax)
        throw validationError(`The request has more than ${valuesMax} JSON values. Send fewer items at once.`);
    }
  }
}

const isObject = (value: unknown): value is object =>
  typeof value === 'object' && value !== null && !Array.isArray(value);

/** The same text for any order of the members. */
export function canonicalJson(body: object): string {
  return JSON.stringify(body, (_name, value: unknown) =>
    isObject(value) ? Object.fromEntries(Object.entries(value).sort(([a], [b]) => (a < b ? -1 : 1))) : value,
  );
}
