/** Key parts and their decoder. A list decodes one key per row, so the library is used only for rare part types. */
import { unpack } from 'fdb-tuple';
import { codeAt } from '../wire/code-at.ts';
import { DtpError } from '../wire/errors.ts';
import { endOfPart, familyOf, partCode } from '../wire/placement/families.ts';
import { featureMark, featureRange, isFeatureKey } from '../wire/placement/feature-range.ts';
import type { Key as EncodedKey } from '../wire/messages/transaction.ts';

export type PlainPart = string | number | bigint | boolean | Uint8Array;

/**
 * A part of a key. The first part may be a tuple, the partition key. Keys with the same partition key form a *family*
 * and are stored together in one partition.
 */
export type KeyPart = PlainPart | readonly PlainPart[];

const double = new DataView(new ArrayBuffer(8));

/** @throws DtpError `bad-message` if the bytes are not a valid key, for example one written by another client. */
export function decodeParts(encoded: EncodedKey): KeyPart[] {
  return new KeyDecoder().decode(encoded);
}

/** Decodes keys in sorted order. Consecutive keys of one family share the same tuple object. */
export class KeyDecoder {
  #encodedFamily: Uint8Array | null = null;
  #family: readonly PlainPart[] = [];
  /** Bytes cannot be frozen, so each key gets its own. */
  #hasBytes = false;
  /** A reused buffer, copied at its exact length: an array grown by pushing has capacity for 17 parts. */
  readonly #parts: KeyPart[] = [];

  decode(encoded: EncodedKey): KeyPart[] {
    if (codeAt(encoded, 0) !== partCode.nested) return this.#read(encoded, 0, 0);
    if (this.#encodedFamily === null || this.#hasBytes || !beginsWith(encoded, this.#encodedFamily)) {
      const family = familyOf(encoded);
      if (family === null) throw noKey(encoded);
      this.#family = Object.freeze(this.#readFamily(family.slice(0, -1)) as PlainPart[]);
      this.#hasBytes = this.#family.some((part) => typeof part === 'object');
      this.#encodedFamily = Buffer.from(family, 'latin1');
    }
    this.#parts[0] = this.#family;
    return this.#read(encoded, this.#encodedFamily.length, 1);
  }

  #readFamily(encoded: EncodedKey): KeyPart[] {
    if (!isFeatureKey(encoded)) return this.#read(encoded, 1, 0);
    this.#parts[0] = featureMark;
    return this.#read(encoded, featureRange.from.length, 1);
  }

  /** `known` is the number of parts before offset `from`. */
  #read(encoded: EncodedKey, from: number, known: number): KeyPart[] {
    const parts = this.#parts;
    let count = known;
    for (let at = from; at < encoded.length; count++) {
      const code = codeAt(encoded, at);
      let end = code === partCode.string ? endOfAscii(encoded, at) : 0;
      if (end > 0) {
        parts[count] = encoded.slice(at + 1, end - 1);
      } else if (code === partCode.double && at + 9 <= encoded.length) {
        end = at + 9;
        parts[count] = doubleAt(encoded, at + 1);
      } else {
        end = endOfPart(encoded, at);
        parts[count] = rarePart(encoded, at, end);
      }
      at = end;
    }
    return parts.slice(0, count);
  }
}

/** On slices of a page, `startsWith` and `indexOf` take several times as long. */
function beginsWith(encoded: EncodedKey, bytes: Uint8Array): boolean {
  for (let at = 0; at < bytes.length; at++) if (codeAt(encoded, at) !== bytes[at]) return false;
  return true;
}

/** Returns the offset after the string at `at` if it is plain ASCII without escapes, otherwise 0. */
function endOfAscii(encoded: EncodedKey, at: number): number {
  for (let i = at + 1; i < encoded.length; i++) {
    const byte = codeAt(encoded, i);
    if (byte > 0x7f) break;
    if (byte === 0) return i + 1 < encoded.length && codeAt(encoded, i + 1) === 0xff ? 0 : i + 1;
  }
  return 0;
}

/** To preserve order, the encoding flips the sign bit of positive numbers and all bits of negative ones. */
function doubleAt(encoded: EncodedKey, at: number): number {
  const high = wordAt(encoded, at);
  const flipped = high < 0 ? 0 : -1;
  double.setInt32(0, high ^ (flipped | (1 << 31)));
  double.setInt32(4, wordAt(encoded, at + 4) ^ flipped);
  return double.getFloat64(0);
}

function wordAt(text: string, at: number): number {
  return (codeAt(text, at) << 24) | (codeAt(text, at + 1) << 16) | (codeAt(text, at + 2) << 8) | codeAt(text, at + 3);
}

function rarePart(encoded: EncodedKey, at: number, end: number): PlainPart {
  let part: unknown;
  try {
    [part] = unpack(Buffer.from(encoded.slice(at, end), 'latin1'), true);
  } catch (cause) {
    throw noKey(encoded, { cause });
  }
  if (typeof part === 'string' || typeof part === 'boolean' || typeof part === 'bigint') return part;
  if (Number.isInteger(part)) return BigInt(part as number); // The library's short form of a small integer.
  if (Buffer.isBuffer(part)) return new Uint8Array(part);
  throw noKey(encoded);
}

function noKey(encoded: EncodedKey, options?: ErrorOptions): DtpError {
  return new DtpError('bad-message', 'A key contains a part of an unsupported type.', { encoded }, options);
}
