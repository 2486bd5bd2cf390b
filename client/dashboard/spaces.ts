/** The spaces and tenants that a user may read, with their versions and indexes. */
import { within } from '../admin/usage.ts';
import { readingsOf } from '../cli/data/lookups.ts';
import { formatTenant } from '../cli/data/tenants.ts';
import { rightsOf } from '../admin/own-rights.ts';
import type { Router } from '../connection/routing.ts';
import { isSpaceRow, spaceIdOfKey, spaceIdOfRow, spaceNameOfId, spacePrefixOf } from '../formats/space-record.ts';
import { isErasureKey, tenantSpaceIdOf } from '../formats/tenant-keys.ts';
import { decodeParts, type PlainPart } from '../keys/key-parts.ts';
import type { EncodedKey } from '../keys/keys.ts';
import { encodePrefix } from '../keys/prefix.ts';
import { isBuiltWithoutVersion, peekStates } from '../data/indexes/states.ts';
import { isMigrating, noSpaceRecord } from '../formats/space-record.ts';
import { recordForTools } from '../data/schemas/newest-version.ts';
import { endOfPart, familyOf } from '../wire/placement/families.ts';
import { featureRange, isFeatureKey } from '../wire/placement/feature-range.ts';
import { keyBehind } from '../wire/placement/key-range.ts';
import type { Catalog, SpaceInfo, TenantPage } from './model.ts';
import { firstKeys } from '../ranges/skip-scan.ts';

const spacesMax = 500;
const wordsWithColonMax = 100;
const tenantsPerPage = 30;
const plainKeys = '\x02';
const families = '\x05\x02';
const records = `${featureRange.from}\x02space\0`;

/** Records name all spaces that have a version. The others, and those of a user who may not read the records, show only in their keys. */
export async function readCatalog(router: Router): Promise<Catalog> {
  const { readable, tenantNames } = await rightsOf(router, {});
  const recorded = within([records], readable);
  const isInTenant = (key: EncodedKey): boolean =>
    familyOf(key) !== null && tenantNames.has(spaceNameOfId(spaceIdOfKey(key) ?? ''));
  let wordsWithColon = 0;
  const endOfGroup = (key: EncodedKey): EncodedKey => {
    if (isSpaceRow(key)) return keyBehind(key);
    if (isFeatureKey(key)) return featureRange.to;
    if (isInTenant(key) && recorded.length === 0)
      return `${key.slice(0, endOfPart(key, familyOf(key)?.length ?? 0))}\xff`;
    if (key !== spacePrefixOf(key)) return `${spacePrefixOf(key)}\xff`;
    // Each key such as `session:17` is a group of its own. Skipping them all would also skip a space `session:old`.
    const isSkipping = key.includes(':') && ++wordsWithColon > wordsWithColonMax;
    return isSkipping ? `${key.slice(0, key.indexOf(':') + 1)}\xff` : keyBehind(key);
  };
  const spaceIdOf = (key: EncodedKey): string | undefined => {
    if (isSpaceRow(key)) return spaceIdOfRow(key);
    if (isFeatureKey(key) || key === spacePrefixOf(key)) return undefined;
    return isInTenant(key) ? tenantSpaceIdOf(key) : spaceIdOfKey(key);
  };
  const areas = [recorded, within([plainKeys], readable), within([families], readable)];
  const scans = await Promise.all(areas.map((prefixes) => firstKeys(router, { prefixes, endOfGroup })));
  const ids = new Set(scans.flatMap(({ keys }) => keys.flatMap((key) => spaceIdOf(key) ?? [])));
  const names = [...ids].map(spaceNameOfId).filter((name) => !tenantNames.has(name));
  const shown = names.slice(0, spacesMax).sort();
  return {
    spaces: await Promise.all(shown.map((name) => readSpace(router, name))),
    isComplete:
      shown.length === names.length && wordsWithColon <= wordsWithColonMax && scans.every(({ rest }) => rest === null),
  };
}

export async function readSpace(router: Router, name: string): Promise<SpaceInfo> {
  const record = (await recordForTools(router, name)) ?? noSpaceRecord;
  const { version, indexes, isOfTenant = false } = record;
  const found: readonly { name: string; unique: boolean; global?: boolean; fields?: string | undefined }[] =
    version > 0
      ? indexes
      : [...(await peekStates(router, name))].flatMap(([index, state]) =>
          isBuiltWithoutVersion(state) ? { name: index, ...state.description } : [],
        );
  return {
    name,
    tenants: isOfTenant ? name.slice(0, name.indexOf('/')) : null,
    version: version > 0 ? version : null,
    isMigrating: isMigrating(record),
    indexes: found.map((index) => ({
      name: index.name,
      isUnique: index.unique,
      isGlobal: index.global === true,
      fields: index.fields === undefined ? null : fieldsIn(index.fields),
    })),
  };
}

function fieldsIn(declaration: string): string[] {
  const parts = JSON.parse(declaration) as (string | Record<string, string>)[];
  return parts.flatMap((part) =>
    typeof part === 'string' ? part : Object.entries(part).map(([form, field]) => `${form}(${field})`),
  );
}

/** The tenants of one name whose ids begin with `id`. */
export async function listTenants(router: Router, name: string, id: string, cursor: string): Promise<TenantPage> {
  const { readable } = await rightsOf(router, {});
  const wanted = (id === '' ? [[]] : readingsOf(id)).flatMap((parts) => {
    const prefix = encodePrefix([[name, ...parts]]);
    // Without its last byte, a string also matches longer ones.
    return typeof parts.at(-1) === 'string' ? prefix.slice(0, -1) : prefix;
  });
  const { keys, rest } = await firstKeys(router, {
    prefixes: within(wanted, readable),
    endOfGroup: (key) => `${familyOf(key)}\xff`,
    start: Buffer.from(cursor, 'base64url').toString('latin1'),
    groupsMax: tenantsPerPage,
  });
  return {
    tenants: keys.map((key) => ({ id: formatTenant(decodeParts(key)[0] as PlainPart[]), isErased: isErasureKey(key) })),
    next: rest && Buffer.from(rest, 'latin1').toString('base64url'),
  };
}
