/**
 * Decodes untrusted MessagePack without extension types, of bounded depth and size.
 *
 * A general decoder trusts its input too much. Deep nesting exhausts its stack, it allocates what a header claims, and
 * its extension types build regular expressions, errors and cyclic objects.
 */
import { Buffer } from 'node:buffer';
import { readBinary } from '../binary-string.ts';
import { limits } from '../limits.ts';
import { nameAt, nameBytesMax } from '../names.ts';

/** The message completes "a frame with". */
export class BadEncoding extends Error {}

/**
 * Byte strings in the result are views of the input, of its class. `valuesMax` bounds containers and their contents alike, and so the
 * time and memory of decoding.
 *
 * @throws BadEncoding, and nothing else.
 */
export function readPlain(bytes: Uint8Array, valuesMax: number): unknown {
  const reader = new PlainReader(bytes, valuesMax);
  const value = reader.read(0);
  reader.finish();
  return value;
}

const float = new DataView(new ArrayBuffer(8));
const keyBytes = Buffer.alloc(256);
/** An encoded key begins with a type code, which is below the digits and letters. */
const firstNameByte = 0x30;

class PlainReader {
  readonly #input: Uint8Array;
  readonly #bytes: Buffer;
  readonly #valuesMax: number;
  #values = 1;
  #at = 0;

  constructor(input: Uint8Array, valuesMax: number) {
    this.#input = input;
    this.#bytes = input instanceof Buffer ? input : Buffer.from(input.buffer, input.byteOffset, input.length);
    this.#valuesMax = valuesMax;
  }

  finish(): void {
    if (this.#at !== this.#bytes.length) throw new BadEncoding('trailing bytes');
  }

  read(depth: number): unknown {
    const token = this.#bytes[this.#skip(1)]!;
    if (token < 0x80) return token;
    return token === 0xc0 ? null : this.#after(token, depth);
  }

  /** The tokens of a type are consecutive, and each doubles the width of the number or length that follows. */
  #after(token: number, depth: number): unknown {
    if (token < 0x90) return this.#object(token - 0x80, depth);
    if (token < 0xa0) return this.#array(token - 0x90, depth);
    if (token < 0xc0) return this.#string(token - 0xa0);
    if (token === 0xc1) throw new BadEncoding('a byte that begins no value');
    if (token < 0xc4) return token === 0xc3;
    if (token < 0xc7) return this.#input.subarray(this.#skip(this.#uint(1 << (token - 0xc4))), this.#at);
    if (token < 0xca) throw new BadEncoding('an extension type');
    if (token === 0xca) return this.#bytes.readFloatBE(this.#skip(4));
    if (token === 0xcb) return this.#double();
    if (token < 0xcf) return this.#uint(1 << (token - 0xcc));
    if (token === 0xcf) return this.#uint(4) * 2 ** 32 + this.#uint(4);
    if (token < 0xd3) return this.#int(1 << (token - 0xd0));
    if (token === 0xd3) return this.#int(4) * 2 ** 32 + this.#uint(4);
    if (token < 0xd9) throw new BadEncoding('an extension type');
    if (token < 0xdc) return this.#string(this.#uint(1 << (token - 0xd9)));
    if (token < 0xde) return this.#array(this.#uint(2 << (token - 0xdc)), depth);
    if (token < 0xe0) return this.#object(this.#uint(2 << (token - 0xde)), depth);
    return token - 0x100;
  }

  /** Returns the position of the skipped bytes. */
  #skip(count: number): number {
    const start = this.#at;
    if (count > this.#bytes.length - start) throw new BadEncoding('an early end');
    this.#at = start + count;
    return start;
  }

  #uint(width: number): number {
    const start = this.#skip(width);
    const bytes = this.#bytes;
    if (width === 4) return wordAt(bytes, start) >>> 0;
    return width === 1 ? bytes[start]! : (bytes[start]! << 8) | bytes[start + 1]!;
  }

  #int(width: number): number {
    return this.#bytes.readIntBE(this.#skip(width), width);
  }

  #double(): number {
    const start = this.#skip(8);
    float.setInt32(0, wordAt(this.#bytes, start));
    float.setInt32(4, wordAt(this.#bytes, start + 4));
    return float.getFloat64(0);
  }

  #string(length: number): string {
    if (length === 0) return '';
    const bytes = this.#bytes;
    const start = this.#skip(length);
    if (length <= nameBytesMax && bytes[start]! >= firstNameByte) return nameAt(bytes, start, length);
    return shortKeyIn(bytes, start, this.#at) ?? bytes.toString('utf8', start, this.#at);
  }

  #array(length: number, depth: number): unknown[] {
    this.#enter(length, depth);
    const array = new Array<unknown>(length);
    for (let i = 0; i < length; i++) array[i] = this.read(depth + 1);
    return array;
  }

  #object(size: number, depth: number): Record<string, unknown> {
    this.#enter(2 * size, depth);
    const object: Record<string, unknown> = {};
    for (let i = 0; i < size; i++) {
      const name = this.read(depth + 1);
      if (typeof name === 'object' && name !== null) throw new BadEncoding("a map key that can't be decoded");
      // That name would set the prototype, here or in a copy. All releases rename it in this way.
      object[name === '__proto__' ? '__proto_' : (name as string)] = this.read(depth + 1);
    }
    return object;
  }

  /** The values count before anything is allocated for them. Each takes at least one byte. */
  #enter(values: number, depth: number): void {
    if (values > this.#bytes.length - this.#at) throw new BadEncoding('an early end');
    if (depth >= limits.nestingMax) throw new BadEncoding(`more than ${limits.nestingMax} levels of nesting`);
    if ((this.#values += values) > this.#valuesMax) throw new BadEncoding(`more than ${this.#valuesMax} values`);
  }
}

function wordAt(bytes: Buffer, at: number): number {
  return (bytes[at]! << 24) | (bytes[at + 1]! << 16) | (bytes[at + 2]! << 8) | bytes[at + 3]!;
}

/** V8 decodes UTF-8 slowly unless it is ASCII, which a key with a number never is. Null for characters above U+00FF. */
function shortKeyIn(bytes: Buffer, start: number, end: number): string | null {
  if (end - start > keyBytes.length) return null;
  let length = 0;
  for (let at = start; at < end; at++) {
    let byte = bytes[at]!;
    if (byte > 0x7f) {
      if ((byte & 0xfe) !== 0xc2 || ++at === end || (bytes[at]! & 0xc0) !== 0x80) return null;
      byte = ((byte & 3) << 6) | (bytes[at]! & 0x3f);
    }
    keyBytes[length++] = byte;
  }
  return readBinary(keyBytes, 0, length);
}
