/** Removes the cause for which a node has refused a transaction with `space-outdated`, so that it can run again. */
import { claimsOf } from '../spaces/claims.ts';
import { encodeKey, type Key } from '../../keys/keys.ts';
import { schemaVersionFor, spaceNameOf, spaceOf, tenantSpaceNameOf, type SpaceDefinition } from '../../keys/space.ts';
import { needsConversion, reencoded } from '../../keys/stored.ts';
import { routerOf } from '../../router-of.ts';
import { readCopy } from '../spaces/records.ts';
import type { Footprint } from '../../transaction/footprint.ts';
import { GetCall } from '../../transaction/single.ts';
import type { Transaction } from '../../transaction/transaction.ts';
import type { DtpError } from '../../wire/errors.ts';
import type { Handle } from '../handle.ts';
import { admit, beforeWrite, writerOf } from './admission.ts';

const readsRowsMs = 60_000;

/** Undefined if another attempt would be refused too. */
export function repairAfter(db: Handle, error: DtpError, footprint: Footprint): Promise<unknown> | undefined {
  const { space: name, reason, key } = error.details as { space: string; reason: string; key: Key };
  if (error.code !== 'space-outdated' || reason === 'table' || reason === 'tenant') return undefined;
  const claims = claimsOf(footprint);
  if (claims.isExplicit(name)) return undefined;
  if (reason === 'lookup') return readCopy(routerOf(db), name);
  const changed = [...footprint.entries].filter(
    ({ changedAs }) => changedAs !== undefined && [spaceNameOf(changedAs), tenantSpaceNameOf(changedAs)].includes(name),
  );
  if (reason === 'claim') {
    const spaces = [...new Set(changed.map(({ changedAs }) => spaceOf(changedAs)))];
    if (spaces.length === 0 || !spaces.every((space) => space?.versioning !== undefined)) return undefined;
    return Promise.all(spaces.map((space) => admit(db, space as SpaceDefinition, claims.versionOf(name) ?? 0)));
  }
  const refused = changed.find((entry) => entry.key === encodeKey(key));
  const space = spaceOf(refused?.changedAs);
  if (space === undefined) return undefined;
  if (reason === 'older-row') {
    const operated = changed.filter(
      ({ change, changedAs }) => change?.kind === 'operate' && spaceOf(changedAs) === space,
    );
    return Promise.all(operated.map(({ changedAs }) => convertRow(db, space, changedAs as Key)));
  }
  if (refused?.change?.kind !== 'write') return undefined;
  const writer = writerOf(routerOf(db), space);
  if (reason === 'undeclared-field') writer.readsRowsUntilMs = routerOf(db).nowMs() + readsRowsMs;
  else writer.outdatedVersion = Math.max(writer.outdatedVersion, schemaVersionFor(space).version);
  return Promise.resolve();
}

/** The conversion has its own transaction, so the operation stays free of reads. It does not change what the row reads as. */
async function convertRow(db: Handle, space: SpaceDefinition, key: Key): Promise<void> {
  // A transaction could conflict on a busy row that is current.
  const stored = await new GetCall(routerOf(db), key, undefined, (_version, value) => value).begin();
  if (stored === null || !needsConversion(key, stored)) return;
  const convert = async (tx: Transaction): Promise<void> => {
    // The operation that waits for this has the position.
    tx.attempt().isQueued = true;
    const value = await tx.pendingValue(key);
    if (value !== null && needsConversion(key, value)) tx.writeValue(key, reencoded(key, value));
  };
  await db.transaction(convert).catch((error: unknown) => {
    throw beforeWrite(space, error);
  });
}
