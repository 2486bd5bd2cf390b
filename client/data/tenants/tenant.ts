/** Tenants: families that hold the rows and index entries of several spaces. formats/tenant-keys.ts has their layout. */
import { spaceIdOf } from '../../formats/space-record.ts';
import type { PlainPart } from '../../keys/key-parts.ts';
import { encodeKey } from '../../keys/keys.ts';
import { definitionFrom, familyOfTenant, schemaVersionFor, spaceFrom } from '../../keys/space.ts';
import type { Parts, SpaceDefinition } from '../../keys/space.ts';
import { definedTenants, selectedTenant, type SelectedTenant } from '../../keys/tenant-selector.ts';
import type { Tenant } from '../../keys/tenant.ts';
import { invalid } from '../../options.ts';
import { TenantSpans } from '../spaces/tenant-spans.ts';

/**
 * Defines tenants, such as the customers of a service. All rows and index entries of one tenant are on one replica group.
 *
 * @example
 * const org = tenant<[id: string]>('org');
 * const ticket = org.space<{ status: string }>('ticket', { by: { status: 'status' } });
 * await db.set(ticket.in('acme')(17), { status: 'open' });
 */
export function tenant<Id extends PlainPart[] = PlainPart[]>(name: string): Tenant<Id> {
  if (typeof name !== 'string' || name.includes('/')) throw invalid('name', 'a string without a slash', name);
  definedTenants.add(spaceIdOf(name));
  const spaces = new Map<string, SpaceDefinition>();
  const select = (...id: PlainPart[]): Parts => {
    const family = familyOfTenant(name, id);
    const value: SelectedTenant = { family, encoded: encodeKey([family]), spaces };
    return Object.defineProperty([family], selectedTenant, { value });
  };
  const space = (own: string, second?: object, third?: object): unknown => {
    const spans = (): TenantSpans => new TenantSpans(name, [[own]]);
    const definition = definitionFrom(own, second, third, { name, space: own, spans });
    if (schemaVersionFor(definition).version >= schemaVersionFor(spaces.get(own)).version) spaces.set(own, definition);
    return spaceFrom(definition);
  };
  return Object.assign(select, { space }) as unknown as Tenant<Id>;
}
