/**
 * A block: data rows as they lie in a node's table, in its order (partition, slot, key). It is the unit of all bulk
 * transfers. It has no header, so blocks concatenate; the message or file that carries it defines the format's version.
 *
 *   entry      length of the table key (u16), length of the row (u32), table key, row
 *   table key  'd', partition (u16, big-endian), slot (u16, big-endian), key
 *   row        flags (u8), checksum (u32), version (float64), value
 *
 * Other numbers are little-endian. Flag bit 0 marks a tombstone. Bit 1 is reserved for encrypted values, and a row with
 * an unknown flag is refused.
 */
import { limits } from '../limits.ts';
import type { Key, Value, Version } from '../messages/transaction.ts';
import { checksumOf, slotOf } from './hash.ts';

const lengthsBytes = 6;
const placeBytes = 5;
const rowHeaderBytes = 13;
const dataPrefix = 0x64;
const systemPrefix = 0xff;
const tombstoneFlag = 1;
/** Up to here a loop is faster than a call into Node. */
const loopBytesMax = 40;

export class DamagedBlock extends Error {
  constructor(offset: number, problem: string) {
    super(`the row at byte ${offset} of a block ${problem}`);
    this.name = 'DamagedBlock';
  }
}

/** A cursor over the rows of a block. It checks only their lengths: use `checkBlock` on bytes from elsewhere. */
export class BlockReader {
  readonly bytes: Buffer;
  /** The offsets of the current entry. */
  start = 0;
  end = 0;
  #rowAt = 0;
  /** Their getters would cost as much as making a view. */
  readonly #memory: ArrayBufferLike;
  readonly #offset: number;
  readonly #fields: DataView;
  #key: Key | null = null;

  constructor(bytes: Uint8Array) {
    [this.#memory, this.#offset] = [bytes.buffer, bytes.byteOffset];
    this.bytes = Buffer.from(this.#memory, this.#offset, bytes.length);
    this.#fields = new DataView(this.#memory, this.#offset, bytes.length);
  }

  /** Moves to the next row; false at the end. Throws DamagedBlock. */
  next(): boolean {
    const { bytes, end: start } = this;
    if (start === bytes.length) return false;
    if (start + lengthsBytes > bytes.length) throw new DamagedBlock(start, 'is truncated');
    const keyBytes = bytes.readUInt16LE(start);
    const rowBytes = bytes.readUInt32LE(start + 2);
    if (keyBytes <= placeBytes || keyBytes > placeBytes + limits.keyBytesMax || rowBytes < rowHeaderBytes)
      throw new DamagedBlock(start, 'has an impossible length');
    this.start = start;
    this.#key = null;
    this.#rowAt = start + lengthsBytes + keyBytes;
    this.end = this.#rowAt + rowBytes;
    if (this.end > bytes.length) throw new DamagedBlock(start, 'is truncated');
    return true;
  }

  get partition(): number {
    return this.bytes.readUInt16BE(this.start + lengthsBytes + 1);
  }

  get slot(): number {
    return this.bytes.readUInt16BE(this.start + lengthsBytes + 3);
  }

  get key(): Key {
    return (this.#key ??= this.bytes.toString('latin1', this.start + lengthsBytes + placeBytes, this.#rowAt));
  }

  get isSystemKey(): boolean {
    return this.bytes[this.start + lengthsBytes + placeBytes] === systemPrefix;
  }

  get flags(): number {
    return this.bytes[this.#rowAt] as number;
  }

  get tombstone(): boolean {
    return (this.flags & tombstoneFlag) !== 0;
  }

  get checksum(): number {
    return this.#fields.getUint32(this.#rowAt + 1, true);
  }

  get version(): Version {
    return this.#fields.getFloat64(this.#rowAt + 5, true);
  }

  /** Like `tableKey` and `row`, a view of the block. */
  get value(): Value {
    const from = this.#rowAt + rowHeaderBytes;
    return this.tombstone ? null : new Uint8Array(this.#memory, this.#offset + from, this.end - from);
  }

  get tableKey(): Buffer {
    return this.bytes.subarray(this.start + lengthsBytes, this.#rowAt);
  }

  get row(): Buffer {
    return this.bytes.subarray(this.#rowAt, this.end);
  }
}

/** The caller adds rows in table order. */
export class BlockWriter {
  /** The size of the block so far. */
  bytes = 0;
  #buffer: Buffer;

  constructor(expectedBytes = 1_024) {
    this.#buffer = Buffer.allocUnsafe(expectedBytes);
  }

  add(partition: number, key: Key, version: Version, value: Value): void {
    const at = this.#begin(placeBytes + key.length, rowHeaderBytes + (value?.length ?? 0));
    const buffer = this.#buffer;
    const rowAt = at + placeBytes + key.length;
    buffer[at] = dataPrefix;
    buffer.writeUInt16BE(partition, at + 1);
    buffer.writeUInt16BE(slotOf(key), at + 3);
    buffer.write(key, at + placeBytes, 'latin1');
    buffer[rowAt] = value === null ? tombstoneFlag : 0;
    buffer.writeUInt32LE(checksumOf(key, version, value), rowAt + 1);
    buffer.writeDoubleLE(version, rowAt + 5);
    if (value !== null) buffer.set(value, rowAt + rowHeaderBytes);
  }

  addRaw(tableKey: Uint8Array, row: Uint8Array): void {
    const at = this.#begin(tableKey.length, row.length);
    const buffer = this.#buffer;
    if (tableKey.length > loopBytesMax) buffer.set(tableKey, at);
    else for (let i = 0; i < tableKey.length; i++) buffer[at + i] = tableKey[i] as number;
    buffer.set(row, at + tableKey.length);
  }

  /** Returns the block and starts a new one. */
  take(): Buffer {
    const block = this.#buffer.subarray(0, this.bytes);
    this.#buffer = Buffer.allocUnsafe(0);
    this.bytes = 0;
    return block;
  }

  /** Makes room for an entry, writes its lengths and returns the offset of its table key. */
  #begin(keyBytes: number, rowBytes: number): number {
    const start = this.bytes;
    this.bytes += lengthsBytes + keyBytes + rowBytes;
    if (this.bytes > this.#buffer.length) {
      const larger = Buffer.allocUnsafe(2 * this.bytes);
      this.#buffer.copy(larger, 0, 0, start);
      this.#buffer = larger;
    }
    this.#buffer.writeUInt16LE(keyBytes, start);
    this.#buffer.writeUInt32LE(rowBytes, start + 2);
    return start + lengthsBytes;
  }
}

/** A block whose rows are all intact, in their place and in order. */
export interface CheckedBlock {
  readonly bytes: Uint8Array;
  /** The key of each row. */
  readonly keys: readonly Key[];
}

/** Throws DamagedBlock. A row that is missing altogether is not noticed: that takes a digest. */
export function checkBlock(bytes: Uint8Array, partitionOf: (key: Key) => number): CheckedBlock {
  const keys: Key[] = [];
  let [lastPartition, lastSlot, lastKey] = [-1, 0, ''];
  const row = new BlockReader(bytes);
  while (row.next()) {
    const { start, key, partition, slot, version, value } = row;
    if ((row.flags & ~tombstoneFlag) !== 0)
      throw new DamagedBlock(start, `has the flags ${row.flags}, which this version does not know`);
    const isWellFormed =
      Number.isSafeInteger(version) && version > 0 && (value !== null || row.row.length === rowHeaderBytes);
    if (!isWellFormed || checksumOf(key, version, value) !== row.checksum)
      throw new DamagedBlock(start, 'does not match its checksum');
    if (bytes[start + lengthsBytes] !== dataPrefix || partition !== partitionOf(key) || slot !== slotOf(key))
      throw new DamagedBlock(start, 'is not in the place of its key');
    if ((partition - lastPartition || slot - lastSlot || (key > lastKey ? 1 : 0)) <= 0)
      throw new DamagedBlock(start, 'is out of order');
    lastPartition = partition;
    lastSlot = slot;
    lastKey = key;
    keys.push(key);
  }
  return { bytes, keys };
}
