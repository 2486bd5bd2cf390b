/** What the tools need from the record of a space. */
import type { Router } from '../../connection/routing.ts';
import type { RecordedIndex, SpaceRecord } from '../../formats/space-record.ts';
import type { Key } from '../../keys/keys.ts';
import {
  schemaVersionFor,
  spaceNameOf,
  tenantSpaceNameOf,
  type SpaceDefinition,
  type SpaceOptions,
} from '../../keys/space.ts';
import { deletedFunctions, indexesOfRecord, requireCompatible, requireKept } from './compatibility.ts';
import { meansNoRecord, readCopy, readRecord } from '../spaces/records.ts';
import { DtpError } from '../../wire/errors.ts';

/** Like `recordIfAny`, but the record of tenants or of their spaces needs no particular replica group. */
export async function recordForTools(router: Router, space: string): Promise<SpaceRecord | undefined> {
  try {
    const { record } = await readCopy(router, space);
    return record.isTenant === true || record.isOfTenant === true ? record : await readRecord(router, space);
  } catch (error) {
    if (meansNoRecord(error)) return undefined;
    throw error;
  }
}

/** Any replica group can answer, so the tools of a tenant work while other groups are down. */
export async function isNameOfTenants(
  router: Router,
  name: string,
  { ifForbidden }: { ifForbidden?: false } = {},
): Promise<boolean> {
  try {
    return (await readCopy(router, name)).record.isTenant === true;
  } catch (error) {
    if (meansNoRecord(error) || (ifForbidden === false && error instanceof DtpError && error.code === 'not-allowed'))
      return false;
    throw error;
  }
}

/** The name of the record that governs a row. */
export async function recordNameOf(router: Router, key: Key): Promise<string | undefined> {
  const name = spaceNameOf(key);
  const inTenant = tenantSpaceNameOf(key);
  return name !== undefined && inTenant !== undefined && (await isNameOfTenants(router, name)) ? inTenant : name;
}

/** The highest schema version that is in force or in a row; 0 for a space without versions. */
export async function newestVersionOf(router: Router, space: string): Promise<number> {
  const { version = 0, newestRow = 1 } = (await recordForTools(router, space)) ?? {};
  return Math.max(version, newestRow > 1 ? newestRow : 0);
}

/** Changes nothing, unlike the check of a write. @throws DtpError `space-outdated` if the version in force refuses the definition. */
export function requireWritable(space: SpaceDefinition, record: SpaceRecord): void {
  requireCompatible(space, record);
  requireKept(space, indexesOfRecord(record));
}

/** The options of a space that has only this declared index, and that reads the rows of the version in force as they are stored. */
export function optionsInForce(
  record: SpaceRecord,
  { name, unique, fields }: RecordedIndex,
): SpaceOptions<unknown, string, string> {
  const functions = deletedFunctions({}, record);
  return {
    version: record.version,
    migrations: Object.fromEntries(functions.map((version) => [version, null])),
    by: { [name]: JSON.parse(fields as string) as string },
    unique: unique ? [name] : [],
  };
}

/** The first migration function that a row of this version needs, and that was deleted from the definition. */
export function missingFunction(space: SpaceDefinition, record: SpaceRecord, rowVersion: number): number | undefined {
  return deletedFunctions(space, record).find((each) => each > rowVersion && each <= schemaVersionFor(space).version);
}
