/**
 * Keys whose first part is the same nested tuple (the partition key) form a *family*. They share a partition and are
 * stored together in key order. The type codes are those of FoundationDB's tuple layer.
 */
import { codeAt } from '../code-at.ts';
import type { Key } from '../messages/transaction.ts';

const code = {
  end: 0x00,
  bytes: 0x01,
  string: 0x02,
  nested: 0x05,
  negative: 0x0b,
  zero: 0x14,
  positive: 0x1d,
  double: 0x21,
} as const;
export { code as partCode };
const booleans = [0x26, 0x27];

/** Returns the encoded partition key, or null if the key is not in a family. */
export function familyOf(key: Key): Key | null {
  if (codeAt(key, 0) !== code.nested) return null;
  // Step part by part, because a number may contain any byte.
  for (let at = 1; at < key.length; at = endOfPart(key, at))
    if (codeAt(key, at) === code.end) return key.slice(0, at + 1);
  return null;
}

/** Returns the offset after the part at `at`; at least the key's length if no complete part starts there. */
export function endOfPart(key: Key, at: number): number {
  const type = codeAt(key, at);
  if (type === code.bytes || type === code.string) {
    let end = key.indexOf('\0', at + 1);
    while (end >= 0 && end + 1 < key.length && codeAt(key, end + 1) === 0xff) end = key.indexOf('\0', end + 2);
    return end < 0 ? key.length : end + 1;
  }
  if (type === code.double) return at + 9;
  if (type === code.negative) return at + 2 + (codeAt(key, at + 1) ^ 0xff);
  if (type === code.positive) return at + 2 + codeAt(key, at + 1);
  if (type > code.negative && type < code.positive) return at + 1 + Math.abs(type - code.zero);
  return booleans.includes(type) ? at + 1 : key.length;
}
