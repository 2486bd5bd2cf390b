/** Key prefixes, on which rights are granted. */
import { decodeKey, encodeKey, type EncodedKey, type Key } from './keys.ts';
import { DtpError } from '../wire/errors.ts';

/**
 * The leading parts of keys: `['shop']` covers `'shop'` and `['shop', 17]`, but not `'shop:17'`; `[]` covers all keys.
 * A partition key on its own is a prefix too: `[['order']]` covers all families that begin with `'order'`.
 */
export type Prefix = Exclude<Key, string>;

/** The terminator of a nested tuple. */
const familyEnd = '\0';

export function encodePrefix(prefix: Key): EncodedKey {
  if (Array.isArray(prefix) && prefix.length === 0) return '';
  const encoded = encodeKey(prefix);
  return prefix.length === 1 && Array.isArray(prefix[0]) ? encoded.slice(0, -familyEnd.length) : encoded;
}

/** Always returns a tuple, also for a single string. */
export function decodePrefix(encoded: EncodedKey): Prefix {
  if (encoded === '') return [];
  for (const whole of [encoded, encoded + familyEnd]) {
    try {
      const key = decodeKey(whole);
      if (encodePrefix(key) === encoded || encodeKey(key) === encoded) return typeof key === 'string' ? [key] : key;
    } catch {
      // Try the other form.
    }
  }
  throw new DtpError('bad-message', 'A role has a prefix that is not a valid key prefix.', { encoded });
}
