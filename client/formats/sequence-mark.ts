/**
 * A restore must tell the key of a sequence from any other number. So `tx.next` stores its number as MessagePack's int 64, which the
 * encoder otherwise uses only for numbers below -2^31. Every release reads that as the same number, and the mark needs no second key.
 */
import type { Value } from '../wire/messages/transaction.ts';
import { withoutExpiry } from '../wire/values/expiry.ts';
import { hasSchemaVersionAt, schemaVersionBytes } from '../wire/values/schema-version.ts';
import { decodeValue } from '../wire/values/values.ts';

const int64 = 0xd3;
const int64Bytes = 9;
const lowestMarked = -(2 ** 31);

/** The encoded value without its expiry and its schema version. */
function bodyOf(value: Uint8Array): Uint8Array {
  const bare = withoutExpiry(value);
  return hasSchemaVersionAt(bare, 0, bare.length) ? bare.subarray(schemaVersionBytes) : bare;
}

/** Undefined unless the value is an integer that can carry the mark. */
export function sequenceNumberOf(value: Value): number | undefined {
  const number = value === null ? undefined : decodeValue(bodyOf(value));
  return Number.isSafeInteger(number) && (number as number) >= lowestMarked ? (number as number) : undefined;
}

export function hasSequenceMark(value: Value): boolean {
  return value?.at(-int64Bytes) === int64 && bodyOf(value)[0] === int64 && sequenceNumberOf(value) !== undefined;
}

/** A value that cannot carry the mark stays as it is. */
export function withSequenceMark(value: Uint8Array): Uint8Array {
  const number = sequenceNumberOf(value);
  if (number === undefined) return value;
  const body = Buffer.alloc(int64Bytes, int64);
  body.writeBigInt64BE(BigInt(number), 1);
  return Buffer.concat([value.subarray(0, -bodyOf(value).length), body]);
}

/** For a value that was decoded from `model` and encoded again. */
export function withSequenceMarkOf(model: Value, value: Uint8Array): Uint8Array {
  return hasSequenceMark(model) ? withSequenceMark(value) : value;
}
