/**
 * Notices an index function that was edited without a migration, from stored rows alone. Before a handle first uses the function, it
 * compares a few rows with their entries. A missing entry is a fact, so no program with a complete index is refused.
 */
import type { Router } from '../../connection/routing.ts';
import { indexStateOf } from './handle-state.ts';
import type { DefinedIndex } from './states.ts';
import { encodeKey, type EncodedKey } from '../../keys/keys.ts';
import { schemaVersionFor } from '../../keys/space.ts';
import type { OperationOptions } from '../../options.ts';
import { firstMissedOf, mismatchError, sampleRows } from './coverage.ts';
import type { Moment } from '../../ranges/instant.ts';
import { rowsOfSpace, scan } from '../spaces/scan.ts';

const calls = { timeoutMs: 1_000 };
/** Bounds memory use if an application derives space names from its data. */
const rememberedMax = 10_000;

/** Resolves to null if the state of the index does not serve the definition at that moment. */
type ReadTrust = (router: Router, defined: DefinedIndex, moment: Moment, calls: OperationOptions) => Promise<unknown>;

async function firstMissed(
  router: Router,
  defined: DefinedIndex,
  readTrust: ReadTrust,
): Promise<EncodedKey | undefined> {
  const { space, family } = defined;
  for await (const page of scan(router, rowsOfSpace(space, family), calls, { firstRows: sampleRows })) {
    const missed = await firstMissedOf(router, defined, page, calls);
    // A migration may be rebuilding the index.
    if (missed !== undefined && (await readTrust(router, defined, page.moment, calls)) !== null) return missed;
  }
  return undefined;
}

/** Null if the caller need not wait. @throws (rejects with) DtpError `index-not-built` while a row differs. */
export function requireSample(
  router: Router,
  defined: DefinedIndex,
  inForce: number,
  readTrust: ReadTrust,
): Promise<void> | null {
  const { samples } = indexStateOf(router);
  const { space, index, family } = defined;
  const { version } = schemaVersionFor(space);
  // A higher version may well have another function, and the first tenant may have no rows.
  const name = `${version} ${index.name} ${space.name} ${family && version > inForce ? encodeKey([family]) : ''}`;
  let sample = samples.get(name);
  if (sample !== undefined) return sample;
  // Rows that cannot be read prove nothing, and the caller may not need them.
  sample = firstMissed(router, defined, readTrust)
    .catch(() => undefined)
    .then((missed) => {
      if (missed === undefined) return void samples.set(name, null);
      samples.delete(name);
      throw mismatchError(defined, missed);
    });
  sample.catch(() => {});
  if (samples.size === rememberedMax) samples.clear();
  samples.set(name, sample);
  return sample;
}
