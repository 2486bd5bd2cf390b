/** `operate` and `admin` show the keys of all tenants, so a role that is meant for one tenant cannot have them. */
import type { Router } from '../connection/routing.ts';
import { inspect } from '../inspect.ts';
import { encodePrefix, type Prefix } from '../keys/prefix.ts';
import { spaceOf } from '../keys/space.ts';
import { tenantOf } from '../keys/tenant-selector.ts';
import type { OperationOptions } from '../options.ts';
import { DtpError } from '../wire/errors.ts';
import { rightsOf } from './usage.ts';

/** Accepts the prefix of an ordinary family, and a role that may read all tenants anyway. */
export async function refuseLimitToTenant(
  router: Router,
  { read, write }: Partial<Record<'read' | 'write', readonly Prefix[] | undefined>>,
  options: OperationOptions = {},
): Promise<void> {
  const readable = new Set(read?.map(encodePrefix));
  if (readable.has('')) return;
  let names: ReadonlySet<string> | undefined;
  for (const prefix of [...(read ?? []), ...(write ?? [])]) {
    const [name, ...id] = Array.isArray(prefix[0]) ? (prefix[0] as unknown[]) : [];
    if (typeof name !== 'string' || id.length === 0 || readable.has(encodePrefix([[name]]))) continue;
    // The nodes know a name only after its first write.
    const isDefined = (tenantOf(prefix) ?? spaceOf(prefix)?.tenant) !== undefined;
    if (!isDefined && !(names ??= (await rightsOf(router, options)).tenantNames).has(name)) continue;
    const message =
      `rights: the role is limited to the tenant ${inspect(prefix[0])}, but operate and admin show the keys of all tenants. ` +
      'Put them into a role without a tenant.';
    throw new DtpError('invalid-argument', message, { argument: 'rights', tenant: prefix[0] });
  }
}
