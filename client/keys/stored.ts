/** Encodes and decodes values. Errors include the key, because a transaction may set hundreds. */
import { withSequenceMarkOf } from '../formats/sequence-mark.ts';
import { inspect } from '../inspect.ts';
import { encodeWithKeys } from './carried-keys.ts';
import { featureOf, isOfRunOrSaga } from './feature-keys.ts';
import type { FieldPath } from './field-paths.ts';
import type { Key } from './keys.ts';
import { converted, schemaVersionFor, spaceOf, valueStored } from './space.ts';
import { DtpError } from '../wire/errors.ts';
import { limits } from '../wire/limits.ts';
import { withoutExpiry } from '../wire/values/expiry.ts';
import {
  areCompatible,
  schemaVersionOf,
  withSchemaVersion,
  type SchemaVersion,
} from '../wire/values/schema-version.ts';
import type { Value } from '../wire/messages/transaction.ts';
import { expiringLike } from './expiring.ts';
import { decodeValue, encodeVersioned } from '../wire/values/values.ts';

/** @throws DtpError `value-unsupported`, `value-too-large` or `value-invalid`, with the key in message and details. */
export function encodeFor(key: Key, value: unknown): Uint8Array {
  try {
    const space = spaceOf(key);
    if (space === undefined && isOfRunOrSaga(key)) return encodeWithKeys(value);
    return space?.validator?.encode(key, value, space.versioning) ?? encodeVersioned(value, space?.versioning);
  } catch (error) {
    throw withKey(error, key);
  }
}

/** The encoded value with this schema version. @throws DtpError `value-too-large`. */
export function stamped(key: Key, value: Uint8Array, schemaVersion: SchemaVersion): Uint8Array {
  const bytes = withSchemaVersion(value, schemaVersion);
  const actual = bytes.length;
  const allowed = limits.valueBytesMax;
  if (actual <= allowed) return bytes;
  const message = `Key ${inspect(key)}: The value takes ${actual} bytes with its schema version; ${allowed} are allowed.`;
  throw new DtpError('value-too-large', message, { key, actual, allowed });
}

/** Whether the stored value has been through other migration functions than its space has, and none of a later version. */
export function needsConversion(key: Key, value: Uint8Array): boolean {
  const row = schemaVersionOf(value);
  const own = schemaVersionFor(spaceOf(key));
  return !areCompatible(row, own) && row.oldestReader <= own.version;
}

/** What the key's space would store for a row that is not newer than the space, with the row's expiry. Throws as `decodeOf` does. */
export function reencoded(key: Key, stored: Uint8Array): Uint8Array {
  return expiringLike(key, withSequenceMarkOf(stored, encodeFor(key, decodeOf(key, stored))), stored);
}

/** The stored value after the migration functions, and before the schema. */
export function convertedOf(key: Key, stored: Uint8Array): unknown {
  return converted(key, decodeValue(withoutExpiry(stored)), schemaVersionOf(stored));
}

/** The fields that the schema leaves out of a stored value, after the migration functions. A write of what was read drops them. */
export function strippedFieldsOf(key: Key, stored: Uint8Array): FieldPath[] {
  return spaceOf(key)?.validator?.strippedFields(key, convertedOf(key, stored)) ?? [];
}

/**
 * @throws DtpError `bad-message` if the bytes are not a valid value, for example one written by another client;
 * `value-invalid` if the value does not match the schema of its space; `space-outdated` if a later version has converted it.
 */
export function decodeOf(key: Key, value: Value): unknown {
  if (value === null) return undefined;
  try {
    return valueStored(key, decodeValue(withoutExpiry(value)), schemaVersionOf(value));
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
