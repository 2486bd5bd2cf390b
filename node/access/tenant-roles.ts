/**
 * What a stored role grants under the name of tenants, which the role itself or the database can state. Nodes decide this, because a
 * role can be older than the name, and because its stored prefixes must stay readable for released clients.
 */
import { isIndexKey, spaceIdOfKey, type SpaceId } from '../../client/formats/space-record.ts';
import { prefixOfTenants } from '../../client/formats/tenant-keys.ts';
import type { RoleRecord } from '../../client/wire/auth/access-record.ts';
import type { Key } from '../../client/wire/messages/transaction.ts';
import { familyOf } from '../../client/wire/placement/families.ts';
import type { Grant } from './rights.ts';

export type IsTenant = (name: SpaceId) => boolean;

export function grantOf({ read, write, operate, admin, tenants = [] }: RoleRecord, isTenant: IsTenant): Grant {
  /** The prefix of all tenants of its name, if this prefix names one of them. */
  const tenantsAround = (prefix: Key): Key | undefined => {
    const name = isIndexKey(prefix) ? undefined : spaceIdOfKey(prefix);
    if (name === undefined || !(tenants.includes(name) || isTenant(name))) return undefined;
    const all = prefixOfTenants(name);
    return prefix !== all && prefix.startsWith(all) ? all : undefined;
  };
  // Without its terminator, the prefix of a family also covers the families with further parts.
  const exact = (prefix: Key): Key =>
    tenantsAround(prefix) !== undefined && familyOf(`${prefix}\0`) === `${prefix}\0` ? `${prefix}\0` : prefix;
  const isOperateWithheld =
    operate &&
    !read.includes('') &&
    [...read, ...write].map(tenantsAround).some((all) => all !== undefined && !read.includes(all));
  return {
    read: read.map(exact),
    write: write.map(exact),
    operate: operate && !isOperateWithheld,
    admin,
    isOperateWithheld,
  };
}
