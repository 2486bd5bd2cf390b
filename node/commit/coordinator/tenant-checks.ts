/** The parts of space-checks.ts that only tenants need. */
import { isEntryOf } from '../../../client/formats/index-entry.ts';
import { isIndexKey, spaceIdOf, spaceIdOfKey } from '../../../client/formats/space-record.ts';
import { indexNameOf, isErasureKey } from '../../../client/formats/tenant-keys.ts';
import type { Key, Value } from '../../../client/wire/messages/transaction.ts';
import type { SpaceRule } from '../space-rules.ts';

/** Why the key may not be written, if it has a name of tenants but is in none of their spaces. */
export function nameClashOf(key: Key, { id, name, record }: SpaceRule): string | undefined {
  if (record.isTenant === true && !isErasureKey(key))
    return `"${name}" is the name of tenants, so only the spaces of tenant("${name}") can write its keys.`;
  if (record.isOfTenant === true && !isIndexKey(key) && spaceIdOfKey(key) === id)
    return `"${name}" is the name of a space in tenants, so no other key can begin with it.`;
  return undefined;
}

/**
 * Whether `take` or `release` may have this key and operand. They need no rights on the key, so they must reach neither the state
 * of an index, nor the entry of another row in an index that is not unique.
 */
export function isGlobalEntry(key: Key, operand: Value, rule: SpaceRule | undefined): boolean {
  if (rule?.record.isOfTenant !== true || !isIndexKey(key)) return false;
  const index = rule.record.indexes.find(({ name }) => spaceIdOf(name) === indexNameOf(key));
  return index?.global === true && isEntryOf(index, key, operand);
}
