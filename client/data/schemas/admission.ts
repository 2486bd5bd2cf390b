/** A program with an outdated schema must not write. This compares its definition with the space's record, once per schema version. */
import type { Router } from '../../connection/routing.ts';
import { writerOf } from './handle-state.ts';
import { hashOfFields, noFields, undescribed } from '../../formats/declared-fields.ts';
import { spaceRecordBytesMax, type SpaceRecord } from '../../formats/space-record.ts';
import { inspect } from '../../inspect.ts';
import { fieldsTextOf } from './omitted-fields.ts';
import { schemaVersionFor, type SpaceDefinition } from '../../keys/space.ts';
import { requireCoverage } from '../indexes/trust.ts';
import { present } from '../../ranges/instant.ts';
import { routerOf } from '../../router-of.ts';
import { indexesInForce, indexesToSample, outdated, requireCompatible, requireKept } from './compatibility.ts';
import { knownRecord, readRecord, recordFor } from '../spaces/records.ts';
import { DtpError } from '../../wire/errors.ts';
import type { Handle } from '../handle.ts';
import { indexesToMaintain } from '../indexes/built-indexes.ts';
import { isRecorded, recordIfEmpty } from './first-record.ts';
import type { Admission } from './writer.ts';

const retryMs = 100;

/** Undefined while `admit` is under way, so that the writes that wait for it stay in order. */
export function knownAdmission(router: Router, space: SpaceDefinition): Admission | undefined {
  const { admission, admitting } = writerOf(router, space).admissionOf(space);
  const record = knownRecord(router, space.name);
  return admitting === undefined && record !== undefined && admission?.claim === record.version ? admission : undefined;
}

/**
 * `refusedClaim` is a claim that a node has refused.
 * @throws (rejects with) DtpError `space-outdated`, or `not-supported` below feature level 6.
 */
export function admit(db: Handle<unknown>, space: SpaceDefinition, refusedClaim?: number): Promise<Admission> {
  const router = routerOf(db);
  const known = knownAdmission(router, space);
  if (known !== undefined && known.claim !== refusedClaim) return Promise.resolve(known);
  const state = writerOf(router, space).admissionOf(space);
  if (state.admitting !== undefined) return state.admitting;
  const admitting = decide(db, space, refusedClaim).catch((error: unknown) => {
    throw beforeWrite(space, error);
  });
  const end = (admission?: Admission): void => void Object.assign(state, { admission, admitting: undefined });
  admitting.then(end, () => end());
  return (state.admitting = admitting);
}

/** After a failure of `admit`, whose shared requests have the handle's timeout: tries again for a caller that has more time. */
export async function admitAgain(
  db: Handle<unknown>,
  space: SpaceDefinition,
  failure: unknown,
  deadlineAtMs: number,
): Promise<Admission> {
  const router = routerOf(db);
  if (!(failure instanceof DtpError) || !failure.retryable || router.nowMs() + retryMs >= deadlineAtMs) throw failure;
  await new Promise<void>((resolve) => router.later(retryMs, resolve));
  return admit(db, space).catch((error: unknown) => admitAgain(db, space, error, deadlineAtMs));
}

async function decide(db: Handle<unknown>, space: SpaceDefinition, refusedClaim?: number): Promise<Admission> {
  const router = routerOf(db);
  const known = knownRecord(router, space.name);
  // Any other known record could be out of date in a way that no node notices, such as one that refuses this definition.
  const isUsable =
    known?.version === schemaVersionFor(space).version && known.migration === null && known.version !== refusedClaim;
  let record = isUsable ? known : await recordFor(router, space);
  if (!isRecorded(record)) record = await recordIfEmpty(db, space, record);
  const { version } = schemaVersionFor(space);
  requireCompatible(space, record);
  if (record.version === 0) {
    const refusal = await refusalByBuiltIndexes(router, space);
    // A migration that has begun meanwhile may be rebuilding the index.
    if (refusal !== undefined && (await readRecord(router, space.name)).version > 0) return decide(db, space);
    if (refusal !== undefined) throw refusal;
  } else if (record.version < version) requireKept(space, record.indexes, record.version);
  return {
    claim: record.version,
    fields: statedFields(fieldsTextOf(space), record),
    indexes: record.version === 0 ? space.indexes : indexesInForce(space, record),
    checksEntries: record.version > 0 && record.version < version && record.migration === null,
    sampled: indexesToSample(space, record),
  };
}

/** Every release that adds a field without a higher version has other fields, and the record lacks room for the text of them all. */
function statedFields(text: string, record: SpaceRecord): Admission['fields'] {
  const { fields = noFields, otherFields = [] } = record;
  if (text === fields) return hashOfFields(text);
  const fits = Buffer.byteLength([fields, ...otherFields, text].join('')) <= spaceRecordBytesMax / 2;
  return fits || otherFields.includes(text) ? text : undescribed(text);
}

/** Indexes that were built without a version count as those of version 1. Their fields are not recorded, so the rows are compared. */
async function refusalByBuiltIndexes(router: Router, space: SpaceDefinition): Promise<DtpError | undefined> {
  const fieldsOf = (name: string): string | undefined => space.indexes.find((index) => index.name === name)?.fields;
  const maintained = await indexesToMaintain(router, space.name);
  const built = maintained.map((index) => ({ ...index, fields: fieldsOf(index.name) }));
  requireKept(space, built, 1);
  if (schemaVersionFor(space).version === 1) return undefined;
  const indexes = space.indexes.filter((index) => built.some(({ name }) => name === index.name));
  try {
    await Promise.all(indexes.map((index) => requireCoverage(router, { space, index }, index.isUnique, present)));
    return undefined;
  } catch (error) {
    if (!(error instanceof DtpError) || error.code !== 'index-not-built') throw error;
    const { index, key, advice } = error.details;
    if (key === undefined)
      return outdated(space, `not all rows can be compared with the built index ${inspect(index)}`, advice as string, {
        inForce: 1,
        index,
      });
    const problem = `the built index ${inspect(index)} has other values for the row ${inspect(key)}`;
    return outdated(space, problem, 'Run db.migrate(space) first.', { inForce: 1, index, key });
  }
}

/** For an error of the work that precedes a write. The write itself was not sent, so its outcome is not in doubt. */
export function beforeWrite({ name }: SpaceDefinition, error: unknown): unknown {
  if (!(error instanceof DtpError)) return error;
  if (error.code === 'not-supported') {
    const message = `Space ${inspect(name)} has a version, which needs feature level 6 on all nodes. ${error.message}`;
    return new DtpError(error.code, message, { ...error.details, space: name }, { cause: error });
  }
  if (error.definite) return error;
  const message = `Nothing was written, because space ${inspect(name)} could not be prepared for the write in time.`;
  return new DtpError('unavailable', message, { space: name }, { cause: error });
}
