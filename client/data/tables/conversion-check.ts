/**
 * A migration function can change the attributes of a table's index. The state of such an index names no schema version, so the record
 * of the space tells whether `db.migrate` has renewed the entries.
 */
import type { Router } from '../../connection/routing.ts';
import type { SpaceDefinition } from '../../keys/space.ts';
import { present } from '../../ranges/instant.ts';
import { contentOfSpace, rowsOfSpace } from '../spaces/scan.ts';
import { oldestRowOf } from '../schemas/compatibility.ts';
import { knownRecord, readRecord } from '../spaces/records.ts';
import { DtpError } from '../../wire/errors.ts';

export function conversionCheckOf(application: SpaceDefinition | undefined): SpaceDefinition['beforeTableLookup'] {
  const lastFunction = application?.versioning?.oldestReader ?? 1;
  if (lastFunction === 1) return undefined;
  return async (given, { space, name, label }) => {
    const router = given as Router;
    const known = knownRecord(router, space);
    if (known !== undefined && oldestRowOf(known) >= lastFunction) return;
    const isEmpty = (await contentOfSpace(router, rowsOfSpace({ name: space }), present, {})) === 'empty';
    if (isEmpty || oldestRowOf(await readRecord(router, space)) >= lastFunction) return;
    const advice = 'Run dtp migrate, or call db.migrate(space).';
    const message = `The ${label} is not built for the function of version ${lastFunction} yet, so a lookup could miss rows. ${advice}`;
    throw new DtpError('index-not-built', message, { space, index: name, advice });
  };
}
