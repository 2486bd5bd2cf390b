/**
 * Keys: what a user names a value by, and the bytes it becomes.
 *
 * The encoding is FoundationDB's tuple layer (https://github.com/apple/foundationdb/blob/main/design/tuple.md), as in the
 * library `fdb-tuple`. It keeps order: encoded keys sort, byte by byte, as their tuples do, part by part, and a tuple
 * before every tuple it is a prefix of. Parts of different types sort as
 *
 *     bytes < string < family < bigint < number < false < true
 *
 * bytes by their values, strings by code point, bigints and numbers by size. A number and a bigint are different parts,
 * `1` and `1n` name different keys; so every number travels as a double, whole or not. `-0` is `0`.
 */
import { types } from 'node:util';
import { pack } from 'fdb-tuple';
import { Buffer } from 'node:buffer';
import { inspect } from '../inspect.ts';
import { decodeParts, type KeyPart } from './key-parts.ts';
import { readBinary, writeBinary } from '../wire/binary-string.ts';
import { codeAt } from '../wire/code-at.ts';
import { DtpError } from '../wire/errors.ts';
import { partCode } from '../wire/placement/families.ts';
import { featureMark, featureRange } from '../wire/placement/feature-range.ts';
import { limits } from '../wire/limits.ts';
import type { Key as EncodedKey } from '../wire/messages/transaction.ts';

/** The name of a value: a string, or a tuple of at least one part. `'a'` and `['a']` are the same key. */
export type Key = string | readonly KeyPart[];

export type { EncodedKey, KeyPart };

/** The format's own maximum for one integer, in bytes. */
const bigintBytesMax = 255;

/**
 * A key is put together here, because V8 would have to flatten a concatenation of its parts before the first use. The functions
 * below return the position after their part. Past the longest key they only count.
 */
const scratch = Buffer.alloc(limits.keyBytesMax);

/**
 * The key as it travels: a binary string, one character per byte.
 *
 * @throws DtpError `key-unsupported` (names the position and the type of the offending part) or `key-too-large`.
 */
export function encodeKey(key: Key): EncodedKey {
  const length = typeof key === 'string' ? writeString(0, key, 0, key) : writeTuple(key);
  if (length > limits.keyBytesMax) throw tooLarge(key, length);
  return readBinary(scratch, 0, length);
}

/** The key that `encodeKey` made this of; a tuple of one string comes back as that string. */
export function decodeKey(encoded: EncodedKey): Key {
  const parts = decodeParts(encoded);
  const only = parts[0];
  return parts.length === 1 && typeof only === 'string' ? only : parts;
}

function writeTuple(key: readonly KeyPart[]): number {
  if (!Array.isArray(key)) throw new DtpError('key-unsupported', `A key is a string or an array, not ${typeName(key)}.`, { key });
  // Copied before anything is written, because a proxy or a getter could encode another key.
  const parts: unknown[] = key.slice();
  if (parts.length === 0) throw new DtpError('key-unsupported', 'A key tuple needs at least one part.', { key });
  let at = Array.isArray(parts[0]) ? writeFamily(parts[0].slice(), key) : writePart(0, parts[0], 0, key);
  for (let position = 1; position < parts.length; position++) at = writePart(at, parts[position], position, key);
  return at;
}

function writeFamily(parts: readonly unknown[], key: Key): number {
  if (parts.length === 0) throw unsupported(key, 0, 'an empty array, which is not a valid partition key');
  scratch[0] = partCode.nested;
  let at = parts[0] === featureMark ? writeEncoded(0, featureRange.from) : writePart(1, parts[0], 0, key);
  for (let i = 1; i < parts.length; i++) at = writePart(at, parts[i], 0, key);
  scratch[at] = partCode.end;
  return at + 1;
}

function writePart(at: number, part: unknown, position: number, key: Key): number {
  if (typeof part === 'string') return writeString(at, part, position, key);
  if (typeof part === 'number') {
    if (Number.isNaN(part)) throw unsupported(key, position, 'NaN, which can’t be ordered');
    return writeNumber(at, part === 0 ? 0 : part);
  }
  if (typeof part === 'bigint') return writeEncoded(at, encodeBigint(part, position, key));
  if (typeof part === 'boolean') return writeEncoded(at, binary(pack([part])));
  if (!types.isUint8Array(part)) throw unsupported(key, position, typeName(part));
  if (part.length > limits.keyBytesMax) throw tooLarge(key, at + part.length + 2);
  return writeBytes(at, partCode.bytes, part);
}

function writeEncoded(at: number, encoded: string): number {
  if (at + encoded.length <= scratch.length) writeBinary(scratch, at, encoded);
  return at + encoded.length;
}

/** Plain ASCII, as nearly all parts are, is its own encoding between two marks. */
function writeString(at: number, part: string, position: number, key: Key): number {
  const { length } = part;
  // Before the work: a part this long is too large in any encoding.
  if (length > limits.keyBytesMax) throw tooLarge(key, length);
  scratch[at] = partCode.string;
  for (let i = 0; i < length; i++) {
    const unit = codeAt(part, i);
    if (unit === 0 || unit > 0x7f) {
      if (!part.isWellFormed()) {
        throw unsupported(key, position, 'a string with half of a surrogate pair, which is not valid UTF-8');
      }
      return writeBytes(at, partCode.string, Buffer.from(part));
    }
    scratch[at + 1 + i] = unit;
  }
  scratch[at + 1 + length] = partCode.end;
  return at + length + 2;
}

function writeBytes(start: number, code: number, bytes: Uint8Array): number {
  let at = start;
  scratch[at++] = code;
  for (let i = 0; i < bytes.length; i++) {
    scratch[at++] = bytes[i] as number;
    if (bytes[i] === partCode.end) scratch[at++] = 0xff;
  }
  scratch[at] = partCode.end;
  return at + 1;
}

const fields = new DataView(scratch.buffer, scratch.byteOffset, scratch.length);

/** Positive numbers have their sign flipped, and negative ones all bits. */
function writeNumber(at: number, part: number): number {
  const end = at + 9;
  if (end > scratch.length) return end;
  scratch[at] = partCode.double;
  fields.setFloat64(at + 1, part < 0 ? part : -part);
  if (part < 0) for (let i = at + 1; i < end; i++) scratch[i] = ~(scratch[i] as number);
  return end;
}

function encodeBigint(part: bigint, position: number, key: Key): string {
  const magnitude = part < 0n ? -part : part;
  if (magnitude >> BigInt(8 * bigintBytesMax) !== 0n) {
    const told = `Part ${position} of the key ${inspect(key)} is a bigint of more than ${bigintBytesMax} bytes.`;
    throw new DtpError('key-too-large', told, { key, position, allowed: bigintBytesMax });
  }
  return binary(pack([part]));
}

const binary = (bytes: Buffer): string => bytes.toString('latin1');

function unsupported(key: Key, position: number, what: string): DtpError {
  const told = `Part ${position} of the key ${inspect(key)} is ${what}; a part is a string, number, bigint, boolean or Uint8Array.`;
  const error = new DtpError('key-unsupported', told, { key, position });
  // A stack has ten frames, and the encoder's own would displace the caller's.
  Error.captureStackTrace(error, encodeKey);
  return error;
}

function tooLarge(key: unknown, actual: number): DtpError {
  const allowed = limits.keyBytesMax;
  return new DtpError('key-too-large', `The key ${inspect(key)} takes at least ${actual} bytes; ${allowed} are allowed.`, { key, actual, allowed });
}

function typeName(value: unknown): string {
  if (value === null) return 'null';
  if (Array.isArray(value)) return 'a nested array (only the first part may be an array, of plain parts)';
  if (typeof value === 'object') return `an object (${value.constructor?.name ?? 'no prototype'})`;
  return typeof value === 'undefined' ? 'undefined' : `a ${typeof value}`;
}
