/**
 * The unit of history, and its packed form in memory (replaced-log.ts) and in the table (run.ts).
 *
 * Little-endian: hash (u32), version, until (float64), partition, key length (u16), value length or a marker (i32), key,
 * value.
 */
import { readBinary, writeBinary } from '../../../client/wire/binary-string.ts';
import { codeAt } from '../../../client/wire/code-at.ts';
import { EXPIRED } from '../../../client/wire/messages/range-messages.ts';
import type { Key, Value, Version } from '../../../client/wire/messages/transaction.ts';
import { xxh32 } from '../../../client/wire/placement/xxh32.ts';

/** Either a change, which records that a version was committed, or a replaced version. */
export interface Note {
  readonly key: Key;
  readonly partition: number;
  readonly version: Version;
  /** For a replaced version, a later version of its key. 0 for a change. */
  readonly until: Version;
  /** Undefined if stored elsewhere: for a replaced version in the table's row, for a change wherever its version is. */
  readonly value: Value | typeof EXPIRED | undefined;
}

/** A history transfer reads millions of notes, and Buffer's own accessors are several times slower than a DataView. */
export interface Packed {
  readonly bytes: Buffer;
  readonly fields: DataView;
}

export const hashBits = 30;
const partitionBits = 10;
const headerBytes = 28;
/** What a note can have in place of a value. The order is part of the stored format. */
export const markers = [null, EXPIRED, undefined] as const;

/**
 * Small enough for V8 to keep it unboxed, and never 0, which marks changes. The bits that select the partition (at the
 * usual count) come first, then those of the slot. So a checkpoint reads old rows in table order, and a history
 * transfer finds a partition's versions next to each other.
 */
export function hashOf(key: Key): number {
  const hash = xxh32(key);
  return ((hash << (32 - partitionBits)) | (hash >>> partitionBits)) >>> (32 - hashBits) || 1;
}

/** The index in `markers`. A value counts as stored elsewhere. */
export function markerOf(value: Note['value']): number {
  return value === null ? 0 : value === EXPIRED ? 1 : 2;
}

export function packedIn(bytes: Buffer): Packed {
  return { bytes, fields: new DataView(bytes.buffer, bytes.byteOffset, bytes.length) };
}

export function packedBytes(key: Key, value: Note['value']): number {
  return headerBytes + key.length + (value ? value.length : 0);
}

/** Writes the note with `value` in place of its own. */
export function pack({ bytes, fields }: Packed, at: number, hash: number, note: Note, value: Note['value']): void {
  // V8 inlines a DataView's setters only if their arguments are computed before the method is looked up.
  const { key, version, until, partition } = note;
  const keyBytes = writeBinary(bytes, at + headerBytes, key);
  const length = value ? value.length : -1 - markerOf(value);
  fields.setUint32(at, hash, true);
  fields.setFloat64(at + 4, version, true);
  fields.setFloat64(at + 12, until, true);
  fields.setUint16(at + 20, partition, true);
  fields.setUint16(at + 22, keyBytes, true);
  fields.setInt32(at + 24, length, true);
  if (value) bytes.set(value, at + headerBytes + keyBytes);
}

export function hashAt(fields: DataView, at: number): number {
  return fields.getUint32(at, true);
}

export function versionAt(fields: DataView, at: number): Version {
  return fields.getFloat64(at + 4, true);
}

/** The offset of the next note. */
export function behind(fields: DataView, at: number): number {
  return at + headerBytes + fields.getUint16(at + 22, true) + Math.max(0, fields.getInt32(at + 24, true));
}

export function hasKey({ bytes, fields }: Packed, at: number, key: Key): boolean {
  const { length } = key;
  if (fields.getUint16(at + 22, true) !== length) return false;
  for (let i = 0; i < length; i++) if (bytes[at + headerBytes + i] !== codeAt(key, i)) return false;
  return true;
}

/** Pass `key` if it is already known. */
export function noteAt({ bytes, fields }: Packed, at: number, key: Key | null): Note {
  const valueAt = at + headerBytes + fields.getUint16(at + 22, true);
  const length = fields.getInt32(at + 24, true);
  return {
    key: key ?? readBinary(bytes, at + headerBytes, valueAt),
    partition: fields.getUint16(at + 20, true),
    version: versionAt(fields, at),
    until: fields.getFloat64(at + 12, true),
    value: length < 0 ? markers[-1 - length] : bytes.subarray(valueAt, valueAt + length),
  };
}
