/** The value of an index entry: the encoded key of its row as bytes, behind the row's expiry. */
import { limits } from '../wire/limits.ts';
import type { RowReader } from '../wire/messages/packed-rows.ts';
import type { Key, Value } from '../wire/messages/transaction.ts';
import { isTupleKey } from '../wire/placement/tuple-keys.ts';
import { expiryBytes, withoutExpiry } from '../wire/values/expiry.ts';
import type { SpaceId } from './space-record.ts';
import { mayPointTo, spaceIdOfIndex } from './tenant-keys.ts';

/** By the MessagePack code of a byte string, the size of its length. */
const lengthBytes = new Map([
  [0xc4, 1],
  [0xc5, 2],
  [0xc6, 4],
]);

/** The row that the reader's current entry points to, without a copy of its value. Null unless it may point there. */
export function rowKeyAt(reader: RowReader, space: SpaceId, isOfTenant = false): Key | null {
  const { values, valueAt, valueEnd, bareCell } = reader;
  if (values === null || typeof bareCell !== 'number') return null;
  const key = keyBetween(values, bareCell === 0 ? valueAt : valueAt + expiryBytes, valueEnd);
  return key !== null && mayPointTo(reader.key, key, space, isOfTenant) ? key : null;
}

/** The key in the value of an entry, which can be of any space. */
export function targetOf(entryValue: Value): Key | null {
  if (entryValue === null) return null;
  const bytes = Buffer.from(withoutExpiry(entryValue));
  return keyBetween(bytes, 0, bytes.length);
}

/** The tuple encoding of the last part of an entry that is not unique. `encodeKey` would refuse it for a long row key. */
export const rowPartOf = (row: Key): string => `\x01${row.replaceAll('\0', '\0\xff')}\0`;

/** Whether a local or global entry has the form of this index, and points to a row of its space in a tenant. */
export function isEntryOf({ unique }: { readonly unique: boolean }, entry: Key, value: Value): boolean {
  const row = targetOf(value);
  return (
    row !== null &&
    mayPointTo(entry, row, spaceIdOfIndex(entry) ?? '', true) &&
    (unique || entry.endsWith(rowPartOf(row)))
  );
}

function keyBetween(values: Buffer, at: number, end: number): Key | null {
  const size = lengthBytes.get(values[at] as number) ?? Infinity;
  const length = end - (at + 1 + size);
  if (length <= 0 || length > limits.keyBytesMax || values.readUIntBE(at + 1, size) !== length) return null;
  const key = values.toString('latin1', end - length, end);
  return isTupleKey(key) ? key : null;
}
