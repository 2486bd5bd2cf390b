/** A restore gives all rows new versions. A message keeps its old one in its envelope, so that a relay can still order it. */
import { decodeKey } from '../../../keys/keys.ts';
import type { Key, Value, Version } from '../../../wire/messages/transaction.ts';
import { isFeatureKey } from '../../../wire/placement/feature-range.ts';
import { decodeValue, encodeValue } from '../../../wire/values/values.ts';
import { isMessageFamily, type Envelope } from './rows.ts';

/** The value to restore for a row of a backup. It is the same object unless the row is a message. */
export function valueToRestore(key: Key, version: Version, value: Value): Value {
  const envelope = value !== null && isFeatureKey(key) ? envelopeOf(key, value) : null;
  if (envelope === null) return value;
  const [times, committed] = envelope.restored ?? [0, envelope.committed ?? version];
  return encodeValue({ ...envelope, restored: [times + 1, committed] } satisfies Envelope);
}

function envelopeOf(key: Key, value: Uint8Array): Envelope | null {
  try {
    if (!isMessageFamily(decodeKey(key)[0])) return null;
    const envelope = decodeValue(value) as Envelope | null;
    return typeof envelope?.serial === 'string' ? envelope : null;
  } catch {
    // A client can store any bytes under such a key. They must not prevent the restore.
    return null;
  }
}
