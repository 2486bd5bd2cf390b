/**
 * Encodes frames, bodies and journal blocks as MessagePack, byte for byte as `msgpackr` does. The library spends most of its
 * time on finding out each value's type, so it gets only the types that are rare here.
 */
import { Buffer } from 'node:buffer';
import { Packr } from 'msgpackr';
import { codeAt } from '../code-at.ts';

/** `useToJSON` is off, because a status object with such a method would not arrive as it is. */
const library = new Packr({ useRecords: false, useToJSON: false, encodeUndefinedAsNil: true, variableMapSize: true });

const chunkBytesMin = 32 * 1_024;
/** Any number, and any header. */
const tokenBytesMax = 9;
/** Up to this length, a loop is faster than a native call, and the UTF-8 of a key has a one-byte header. */
const loopLengthMax = 15;

const stringHeaderBytes = (bytes: number): number => (bytes < 0x20 ? 1 : bytes < 0x100 ? 2 : bytes < 0x10000 ? 3 : 5);

class PlainWriter {
  /** Results are views of it, so only the part from `#start` on may change. */
  #chunk = Buffer.alloc(0);
  #fields: DataView = new DataView(this.#chunk.buffer);
  #start = 0;
  #at = 0;

  encode(value: unknown): Buffer {
    this.#start = this.#at;
    this.#write(value);
    return this.#chunk.subarray(this.#start, this.#at);
  }

  #write(value: unknown): void {
    this.#reserve(tokenBytesMax);
    if (typeof value === 'number') this.#number(value);
    else if (typeof value === 'string') this.#string(value);
    else if (value === null || value === undefined) this.#chunk[this.#at++] = 0xc0;
    else if (typeof value === 'boolean') this.#chunk[this.#at++] = value ? 0xc3 : 0xc2;
    else if (Array.isArray(value)) this.#array(value);
    else if (value instanceof Uint8Array) this.#bytes(value);
    else if (value.constructor === Object) this.#object(value as Record<string, unknown>);
    else this.#copy(library.pack(value));
  }

  /** Integers beyond 32 bits become float 64, which holds them exactly up to 2^53. */
  #number(value: number): void {
    if (value >>> 0 === value || (value | 0) === value) {
      if (value >= 0x80) this.#sized(0xcc, value);
      else if (value >= -0x20) this.#chunk[this.#at++] = value;
      else this.#copy(library.pack(value));
    } else {
      this.#chunk[this.#at] = 0xcb;
      this.#fields.setFloat64(this.#at + 1, value);
      this.#at += 9;
    }
  }

  /** `token` is that for a size of 8 bits. The next two are for 16 and 32. */
  #sized(token: number, size: number): void {
    if (size >= 0x100) return this.#wide(token + 1, size);
    this.#fields.setUint16(this.#at, (token << 8) | size);
    this.#at += 2;
  }

  /** `token` is that for a size of 16 bits. */
  #wide(token: number, size: number): void {
    const isShort = size < 0x10000;
    this.#chunk[this.#at] = isShort ? token : token + 1;
    if (isShort) this.#fields.setUint16(this.#at + 1, size);
    else this.#fields.setUint32(this.#at + 1, size);
    this.#at += isShort ? 3 : 5;
  }

  #string(text: string): void {
    const { length } = text;
    this.#reserve(tokenBytesMax + 3 * length);
    if (length <= loopLengthMax && this.#shortString(text, length)) return;
    // The header's width depends on the number of bytes, which is at least the length.
    const start = this.#at + stringHeaderBytes(length);
    const bytes = this.#chunk.write(text, start);
    const properStart = this.#at + stringHeaderBytes(bytes);
    if (properStart > start) this.#chunk.copyWithin(properStart, start, start + bytes);
    if (bytes < 0x20) this.#chunk[this.#at++] = 0xa0 | bytes;
    else this.#sized(0xd9, bytes);
    this.#at += bytes;
  }

  /** Returns false if a character is above U+00FF. */
  #shortString(text: string, length: number): boolean {
    const chunk = this.#chunk;
    let at = this.#at + 1;
    for (let i = 0; i < length; i++) {
      const unit = codeAt(text, i);
      if (unit > 0xff) return false;
      if (unit > 0x7f) chunk[at++] = 0xc0 | (unit >> 6);
      chunk[at++] = unit > 0x7f ? 0x80 | (unit & 0x3f) : unit;
    }
    chunk[this.#at] = 0xa0 | (at - this.#at - 1);
    this.#at = at;
    return true;
  }

  #array(array: readonly unknown[]): void {
    const { length } = array;
    if (length < 0x10) this.#chunk[this.#at++] = 0x90 | length;
    else this.#wide(0xdc, length);
    for (let i = 0; i < length; i++) this.#write(array[i]);
  }

  #object(object: Record<string, unknown>): void {
    const names = Object.keys(object);
    if (names.length < 0x10) this.#chunk[this.#at++] = 0x80 | names.length;
    else this.#wide(0xde, names.length);
    for (const name of names) {
      this.#string(name);
      this.#write(object[name]);
    }
  }

  #bytes(bytes: Uint8Array): void {
    this.#sized(0xc4, bytes.length);
    this.#copy(bytes);
  }

  #copy(bytes: Uint8Array): void {
    const { length } = bytes;
    this.#reserve(length);
    this.#chunk.set(bytes, this.#at);
    this.#at += length;
  }

  #reserve(bytes: number): void {
    if (this.#at + bytes > this.#chunk.length) this.#moveToNewChunk(bytes);
  }

  /** The chunk has room for several more results of this size, so that few are copied. */
  #moveToNewChunk(bytes: number): void {
    const chunk = Buffer.allocUnsafeSlow(Math.max(chunkBytesMin, 4 * (this.#at - this.#start + bytes)));
    this.#at = this.#chunk.copy(chunk, 0, this.#start, this.#at);
    this.#start = 0;
    this.#chunk = chunk;
    this.#fields = new DataView(chunk.buffer, chunk.byteOffset, chunk.length);
  }
}

const writer = new PlainWriter();
const lastingWriter = new PlainWriter();

/** The result shares its memory with other results. `undefined` becomes nil. */
export function writePlain(value: unknown): Buffer {
  return writer.encode(value);
}

/** For a result that is kept for long. Among those of `writePlain`, it would keep every frame around it alive. */
export function writeLasting(value: unknown): Buffer {
  return lastingWriter.encode(value);
}
