/** What the records of spaces say about tenants: that a name is theirs, and the states of their indexes. */
import type { Router } from '../../connection/routing.ts';
import type { SpaceRecord } from '../../formats/space-record.ts';
import { featureFamily } from '../../keys/feature-keys.ts';
import type { SpaceDefinition } from '../../keys/space.ts';
import type { OperationOptions } from '../../options.ts';
import { present } from '../../ranges/instant.ts';
import { contentOfSpace, rowsOfSpace } from '../spaces/scan.ts';
import { routerOf } from '../../router-of.ts';
import { nameClash } from './compatibility.ts';
import { changeRecord, readCopy } from '../spaces/records.ts';
import { DtpError } from '../../wire/errors.ts';
import { inspect } from '../../inspect.ts';
import type { Handle } from '../handle.ts';

const reserving = { phase: 'reserving the name for tenants', rows: 0 };
const isReserved = ({ isTenant, migration }: SpaceRecord): boolean => isTenant === true && migration === null;

/**
 * Records that the name is that of tenants. A plain write may commit between the check for emptiness and the record, so the keys are
 * checked again once nodes refuse such writes. Until then nobody writes to a tenant, and any process can finish these steps.
 *
 * @throws (rejects with) DtpError `space-outdated` if a space or other keys have the name.
 */
export async function reserveName(router: Router, name: string, calls: OperationOptions = {}): Promise<void> {
  const step = async (record: SpaceRecord): Promise<SpaceRecord> => {
    if (isReserved(record)) return record;
    const content = await contentOfSpace(router, rowsOfSpace({ name }), present, calls);
    if (content === 'forbidden') {
      const message = `The first use of the tenants ${inspect(name)} needs rights on ${inspect([name])} and ${inspect([[name]])}.`;
      throw new DtpError('not-allowed', message, {
        space: name,
        advice: 'Run db.migrate(space) once as a user who has them.',
      });
    }
    if (record.isTenant === true) return { ...record, isTenant: content === 'empty', migration: null };
    return content === 'empty' && record.version === 0 ? { ...record, isTenant: true, migration: reserving } : record;
  };
  for (let { record } = await readCopy(router, name, calls); !isReserved(record);) {
    record = await changeRecord(router, name, step, calls);
    if (record.isTenant !== true) throw nameClash(name);
  }
}

/** Call it before the first version of a space is put into force. It does nothing for a space outside tenants. */
export async function reserveNames(
  router: Router,
  { name, tenant }: SpaceDefinition,
  calls: OperationOptions = {},
): Promise<void> {
  if (tenant === undefined) return;
  // An ordinary space with a slash in its name would share the record and the global entries.
  const content = await contentOfSpace(router, rowsOfSpace({ name }), present, calls);
  if (content === 'rows') throw nameClash(name);
  await reserveName(router, tenant.name, calls);
  if (content !== 'forbidden') return;
  // The node looks instead, before a migration closes that space's indexes. A user who may not even ask is refused later.
  await changeRecord(router, name, () => undefined, calls).catch((error: unknown) => {
    if (!(error instanceof DtpError) || error.code !== 'not-allowed') throw error;
  });
}

/**
 * Copies the states of the indexes to the record of a space in tenants. Call it after each change of them, and before waiting for
 * readers. The states are read between the read and the conditional write of the record, so no copy replaces a newer one.
 */
export async function publishStates(
  db: Handle<unknown>,
  space: SpaceDefinition,
  calls: OperationOptions = {},
): Promise<void> {
  if (space.tenant === undefined) return;
  const withStates = async (record: SpaceRecord): Promise<SpaceRecord> => {
    const rows = await db.list([featureFamily('index', space.name)], calls).toArray();
    return {
      ...record,
      states: rows.map(({ key, version, value }) => ({ name: String(key[1]), version, state: value })),
    };
  };
  await changeRecord(
    routerOf(db),
    space.name,
    (record) => (record.version === 0 ? undefined : withStates(record)),
    calls,
  );
}
