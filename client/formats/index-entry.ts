/** The value of an index entry: the encoded key of its row as bytes, behind the row's expiry. */
import { limits } from '../wire/limits.ts';
import type { RowReader } from '../wire/messages/packed-rows.ts';
import type { Key } from '../wire/messages/transaction.ts';
import { isTupleKey } from '../wire/placement/tuple-keys.ts';
import { expiryBytes } from '../wire/values/expiry.ts';
import { isIndexKey, spaceIdOfKey, type SpaceId } from './space-record.ts';

/** By the MessagePack code of a byte string, the size of its length. */
const lengthBytes = new Map([
  [0xc4, 1],
  [0xc5, 2],
  [0xc6, 4],
]);

/**
 * The row that the reader's current entry points to, without a copy of its value. Null unless that is a row of the space: whoever
 * may write an entry can make it point to any key, including a system key.
 */
export function rowKeyAt({ values, valueAt, valueEnd, bareCell }: RowReader, space: SpaceId): Key | null {
  if (values === null || typeof bareCell !== 'number') return null;
  const at = bareCell === 0 ? valueAt : valueAt + expiryBytes;
  const size = lengthBytes.get(values[at] as number) ?? Infinity;
  const length = valueEnd - (at + 1 + size);
  if (length <= 0 || length > limits.keyBytesMax || values.readUIntBE(at + 1, size) !== length) return null;
  const key = values.toString('latin1', valueEnd - length, valueEnd);
  return isTupleKey(key) && spaceIdOfKey(key) === space && !isIndexKey(key) ? key : null;
}
