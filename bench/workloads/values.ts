/** Values that say what they are: whose key, and which write of which process, or how often it was changed. */
import { createHash } from 'node:crypto';
import { valueBytesMin } from './workload.ts';

export function keyOf(kind: string, index: number): string {
  return `${kind}:${String(index).padStart(9, '0')}`;
}

/** Bytes behind the fields. Each write takes them from another place, or a database that compresses would store next to nothing. */
const filler = createHash('shake256', { outputLength: 2 ** 22 }).digest();

function blank(valueBytes: number, index: number, write: number): Buffer {
  const value = Buffer.allocUnsafe(Math.max(valueBytes, valueBytesMin));
  filler.copy(value, 0, (Math.imul(index + write, 0x9e37_79b1) >>> 0) % (filler.length - value.length));
  value.writeUInt32LE(index, 0);
  return value;
}

/** A value as one write left it. Sequence 0 of writer 0: as it was prepared. */
export function stamped(valueBytes: number, index: number, writer: number, sequence: number): Buffer {
  const value = blank(valueBytes, index, sequence);
  value.writeUInt32LE(writer, 4);
  value.writeDoubleLE(sequence, 8);
  return value;
}

export interface Stamp {
  readonly index: number;
  readonly writer: number;
  readonly sequence: number;
}

export function stampOf(value: Buffer): Stamp {
  return { index: value.readUInt32LE(0), writer: value.readUInt32LE(4), sequence: value.readDoubleLE(8) };
}

/** An account: a balance, and how often it was changed. */
export interface Account {
  readonly balance: number;
  readonly changes: number;
}

export function accountValue(valueBytes: number, index: number, { balance, changes }: Account): Buffer {
  const value = blank(valueBytes, index, changes);
  value.writeDoubleLE(balance, 8);
  value.writeDoubleLE(changes, 16);
  return value;
}

export function accountOf(value: Buffer): Account {
  return { balance: value.readDoubleLE(8), changes: value.readDoubleLE(16) };
}
