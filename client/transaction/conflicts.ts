/** Names the keys and spaces that cause most reruns, for `db.stats`, `dtp status` and the dashboard. */
import { spaceNameOfId } from '../formats/space-record.ts';
import { inspect } from '../inspect.ts';
import { decodeParts } from '../keys/key-parts.ts';
import { decodeKey, type EncodedKey, type Key } from '../keys/keys.ts';
import { mostFrequent, type EncodedConflicts } from '../wire/conflict-counts.ts';
import { partCode } from '../wire/placement/families.ts';
import { featureRange, isFeatureKey } from '../wire/placement/feature-range.ts';

/** The keys and spaces on which most attempts have lost a conflict, with the highest count first. */
export interface Conflicts {
  /** All attempts that lost a conflict, including those whose key is not listed. */
  readonly reruns: number;
  /** `key` is text for people, so that the report can be logged as JSON whatever the key's parts are. */
  readonly keys: readonly { readonly key: string; readonly reruns: number }[];
  /** `space` is the first part of the keys, such as `stock`, or the beginning of string keys, such as `stock:*`. */
  readonly spaces: readonly { readonly space: string; readonly reruns: number }[];
  /** `tenant` is text for people, with the name and the id. The list is absent if no conflict was in a tenant. */
  readonly tenants?: readonly { readonly tenant: string; readonly reruns: number }[];
}

const namedMax = 10;

const keyInWords = (key: Key): string => (typeof key === 'string' ? key : inspect(key));

export function nameConflicts(
  { reruns, keys, spaces, tenants = [] }: EncodedConflicts,
  formatKey = keyInWords,
): Conflicts {
  const keyName = orBytes((key) => formatKey(decodeKey(key)));
  const spaceName = orBytes((prefix) => formatKey(nameOfSpace(prefix)));
  const tenantName = orBytes((family) => formatKey(decodeKey(family)[0] as Key));
  // The plain keys and the families of a space have different prefixes, but one name.
  const byName = spaces.map(([prefix, count]) => [spaceName(prefix), count] as const);
  return {
    reruns,
    keys: mostFrequent(keys, namedMax).map(([key, count]) => ({ key: keyName(key), reruns: count })),
    spaces: mostFrequent(byName, namedMax).map(([space, count]) => ({ space, reruns: count })),
    ...(tenants.length > 0 && {
      tenants: mostFrequent(tenants, namedMax).map(([family, count]) => ({
        tenant: tenantName(family),
        reruns: count,
      })),
    }),
  };
}

function nameOfSpace(prefix: EncodedKey): string {
  if (isFeatureKey(prefix)) return decodeParts(prefix.slice(featureRange.from.length)).map(String).join(' ');
  const part = prefix.charCodeAt(0) === partCode.nested ? prefix.slice(1) : prefix;
  if (part.includes('\0/')) return spaceNameOfId(part.slice(1).replace('\0/', '/'));
  return String(decodeKey(part.endsWith('\0') ? part : `${part}*\0`));
}

/** Other clients can name keys that are not valid tuples. */
function orBytes(name: (encoded: EncodedKey) => string): (encoded: EncodedKey) => string {
  return (encoded) => {
    try {
      return name(encoded);
    } catch {
      return `0x${Buffer.from(encoded, 'latin1').toString('hex')}`;
    }
  };
}
