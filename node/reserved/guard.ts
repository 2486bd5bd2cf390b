/** Refuses keys that clients may not use: system keys, which have their own messages, and keys that are not tuples. */
import { fieldsOf } from '../../client/wire/messages/fields.ts';
import { Tag, type Message } from '../../client/wire/messages/messages.ts';
import { isReserved } from '../../client/wire/placement/reserved-keys.ts';
import { isTupleKey } from '../../client/wire/placement/tuple-keys.ts';
import type { Key } from '../../client/wire/messages/transaction.ts';
import { parseBody } from '../commit/body.ts';
import { operationKeys } from '../commit/coordinator/operations.ts';

/** The error response to a client's message that names such a key, or null. */
export function refusalOf(message: Message, partitionOf: (key: Key) => number): Message | null {
  const refusal = (why: string): Message => [Tag.failed, message[1] as number, 'invalid-argument', why];
  if (namesReserved(message, partitionOf))
    return refusal('keys that begin with the byte FF are reserved for the system');
  const malformed = malformedKeyIn(message, partitionOf);
  if (malformed === undefined) return null;
  return refusal(`the key ${Buffer.from(malformed.slice(0, 64), 'latin1').toString('hex')} (hex) is not a valid tuple`);
}

/** Such a key may still be read and deleted, since releases before 0.3.0 stored them. */
function malformedKeyIn(message: Message, partitionOf: (key: Key) => number): Key | undefined {
  if (message[0] !== Tag.commit) return undefined;
  const { body, operations } = fieldsOf(message);
  const { writeKeys, writeValues } = parseBody(body, partitionOf);
  return (
    writeKeys.find((key, i) => writeValues[i] !== null && !isTupleKey(key)) ??
    (operations === null ? undefined : operationKeys(operations).find((key) => !isTupleKey(key)))
  );
}

function namesReserved(message: Message, partitionOf: (key: Key) => number): boolean {
  if (message[0] === Tag.get || message[0] === Tag.read || message[0] === Tag.getAt)
    return fieldsOf(message).keys.some(isReserved);
  if (message[0] !== Tag.commit) return false;
  const { body: bytes, operations } = fieldsOf(message);
  const { readKeys, writeKeys } = parseBody(bytes, partitionOf);
  return (
    readKeys.some(isReserved) ||
    writeKeys.some(isReserved) ||
    (operations !== null && operationKeys(operations).some(isReserved))
  );
}
