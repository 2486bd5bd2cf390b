/** Groups keys that an application probably uses alike. Only statistics depend on this. */
import type { Key } from '../messages/transaction.ts';
import { endOfPart, partCode } from './families.ts';
import { featureRange, isFeatureKey } from './feature-range.ts';

const separatorOrDigit = /[:/|#.\d]/;

/**
 * The beginning of an encoded key that names its space:
 *
 *   ['stock', 7], [['stock', 1], 7]   the first part
 *   'stock:7', 'stock7'               the text through the first separator, or before the first digit
 *   a row of a queue or an index      the feature and its name
 *   'alice', [7, 'x']                 nothing, so all such keys form one group
 */
export function spacePrefixOf(key: Key): Key {
  if (isFeatureKey(key)) return key.slice(0, endOfPart(key, endOfPart(key, featureRange.from.length)));
  const start = key.charCodeAt(0) === partCode.nested ? 1 : 0;
  if (key.charCodeAt(start) !== partCode.string) return '';
  const end = endOfPart(key, start);
  if (end < key.length) return key.slice(0, end);
  const at = key.search(separatorOrDigit);
  if (at <= 1) return '';
  return key.slice(0, /\d/.test(key.charAt(at)) ? at : at + 1);
}
