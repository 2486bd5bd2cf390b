/** Encodes and decodes values. Errors include the key, because a transaction may set hundreds. */
import { inspect } from '../inspect.ts';
import { featureOf } from './feature-keys.ts';
import type { Key } from './keys.ts';
import { spaceOf, valueStored } from './space.ts';
import { DtpError } from '../wire/errors.ts';
import { withoutExpiry } from '../wire/values/expiry.ts';
import type { Value } from '../wire/messages/transaction.ts';
import { decodeValue, encodeValue } from '../wire/values/values.ts';

/** @throws DtpError `value-unsupported`, `value-too-large` or `value-invalid`, with the key in message and details. */
export function encodeFor(key: Key, value: unknown): Uint8Array {
  try {
    return spaceOf(key)?.validator?.encode(key, value) ?? encodeValue(value);
  } catch (error) {
    throw withKey(error, key);
  }
}

/**
 * @throws DtpError `bad-message` if the bytes are not a valid value, for example one written by another client;
 * `value-invalid` if the value does not match the schema of its space.
 */
export function decodeOf(key: Key, value: Value): unknown {
  if (value === null) return undefined;
  try {
    return valueStored(key, decodeValue(withoutExpiry(value)));
  } catch (error) {
    throw withKey(error, key);
  }
}

/** Adds the key to a DtpError. Other errors, such as one thrown by a getter of the value, are returned unchanged. */
export function withKey(error: unknown, key: Key): unknown {
  if (!(error instanceof DtpError) || 'key' in error.details) return error;
  const { cause, code, details, message } = error;
  return new DtpError(
    code,
    `Key ${inspect(key)}: ${message}`,
    // A feature can report the problem without its internal key.
    { ...details, key, ...(featureOf(key) && { problem: message }) },
    cause === undefined ? undefined : { cause },
  );
}
