/** What the selectors of tenants carry. */
import { isIndexKey, spaceIdOfKey, type SpaceId } from '../formats/space-record.ts';
import { inspect } from '../inspect.ts';
import { invalid } from '../options.ts';
import { DtpError } from '../wire/errors.ts';
import type { PlainPart } from './key-parts.ts';
import type { EncodedKey, Key } from './keys.ts';
import { encodePrefix } from './prefix.ts';
import type { SpaceDefinition } from './space.ts';

export interface SelectedTenant {
  /** The name, and the parts of the id. */
  readonly family: readonly PlainPart[];
  readonly encoded: EncodedKey;
  /** The spaces that this process has defined, by their names within the tenant. */
  readonly spaces: ReadonlyMap<unknown, SpaceDefinition>;
}

/** Registered, like the marks of spaces. */
export const selectedTenant = Symbol.for('dtp-cluster tenant');

/** The encoded names of the tenants that this process has defined. Only statistics depend on them. */
export const definedTenants = new Set<SpaceId | undefined>();

export const isInDefinedTenant = (key: EncodedKey): boolean =>
  definedTenants.has(spaceIdOfKey(key)) && !isIndexKey(key);

/** Undefined unless the selector is a whole tenant. */
export function tenantOf(selector: unknown): SelectedTenant | undefined {
  return (selector as { [selectedTenant]?: SelectedTenant } | null | undefined)?.[selectedTenant];
}

/** @throws DtpError `invalid-argument`. */
export function requireTenant(argument: string, given: unknown): SelectedTenant {
  const tenant = tenantOf(given);
  if (tenant === undefined) throw invalid(argument, "one tenant, such as org('acme'),", given);
  return tenant;
}

/** The timestamp of a tenant's snapshot may lack acknowledged writes elsewhere. @throws DtpError `invalid-argument`. */
export function requireWithin(tenant: SelectedTenant | undefined, from: EncodedKey, to = from): void {
  if (tenant === undefined || (from.startsWith(tenant.encoded) && to.startsWith(tenant.encoded))) return;
  const message = `This snapshot is limited to the tenant ${inspect(tenant.family)}. To read other keys, use one of the whole database.`;
  throw new DtpError('invalid-argument', message, { argument: 'key', tenant: tenant.family });
}

/** Like `encodePrefix`, but the selector of a tenant does not cover the tenants with further parts. */
export const encodeExactPrefix = (prefix: Key): EncodedKey => tenantOf(prefix)?.encoded ?? encodePrefix(prefix);
