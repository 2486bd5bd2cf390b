/** A program with an outdated schema must not write. This compares its definition with the space's record, once per schema version. */
import { perRouter } from '../../connection/per-router.ts';
import { pause } from '../../connection/retry.ts';
import type { Router } from '../../connection/routing.ts';
import { hashOfFields, noFields, undescribed } from '../../formats/declared-fields.ts';
import {
  claimFor,
  indexesAbsentParts,
  isMigrating,
  levelOfDefaultVersions,
  noSpaceRecord,
  spaceRecordBytesMax,
  type SpaceRecord,
} from '../../formats/space-record.ts';
import { inspect } from '../../inspect.ts';
import type { Index } from '../../keys/indexes.ts';
import { schemaVersionFor, withSparseIndexes, type SpaceDefinition } from '../../keys/space.ts';
import { routerOf } from '../../router-of.ts';
import { DtpError } from '../../wire/errors.ts';
import type { Handle } from '../handle.ts';
import { differenceOf, isBuiltWithoutVersion, peekStates, wasBuilt } from '../indexes/states.ts';
import { trustWaitMs } from '../indexes/trust.ts';
import { knownRecord, meansNoRecord, recordFor } from '../spaces/records.ts';
import { indexesOfRecord, requireCompatible, requireKept } from './compatibility.ts';
import { addTraits, isRecorded, lacksTraits, markIfEmpty, recordFirstVersion } from './first-record.ts';
import { fieldsTextOf } from './omitted-fields.ts';

/** The terms on which a versioned definition writes. */
export interface Admission {
  /** The version in force, or 0. */
  readonly version: number;
  readonly claim: number;
  /**
   * What its schema declares, or only the hash of that if the schema in force declares the same. Undefined if the definition states no
   * version, and the space is not to have a record yet or cannot have one. Its commits then have no claim.
   */
  readonly fields: string | number | undefined;
  readonly keepsFields: boolean;
  /** Those that it maintains. The new indexes of a version begin when it is put into force. */
  readonly indexes: readonly Index[];
  /** Those that the version in force may compute in another way, so that only `keepsIndexes` says that the values are the same. */
  readonly assumed: readonly Index[];
  /** The unique indexes that are not known to be built. */
  readonly unbuilt: Set<Index>;
}

interface AdmissionState {
  admission?: Admission | undefined;
  admitting?: Promise<Admission> | undefined;
  /** The handle's, when it was admitted. */
  level?: number;
  disconnections?: number;
}

/** A handle's state for its writes to one space. */
export class SpaceWriter {
  /** A node has refused this version a write over a newer row. Up to it, transactions read the rows that they replace. */
  outdatedVersion = 0;
  /** The same for a row with an undeclared field. That ends by itself, because a migration may have dropped the field. */
  readsRowsUntilMs = -Infinity;
  /** When the handle last asked whether a migration has ended. */
  askedAtMs = -Infinity;
  hasAddedTraits = false;
  readonly #admissions = new WeakMap<SpaceDefinition, AdmissionState>();

  admissionOf(space: SpaceDefinition): AdmissionState {
    let state = this.#admissions.get(space);
    if (state === undefined) this.#admissions.set(space, (state = {}));
    return state;
  }
}

const retryMs = 100;
const askEveryMs = 1_000;
const addTraitsMs = 1_000;
/** Bounds memory use if an application derives space names from its data. Forgetting costs only requests. */
const spacesMax = 10_000;

/** By name, because a program may define a space again for each call. */
const writersOf = perRouter(() => new Map<string, SpaceWriter>());

export function writerOf(router: Router, { name }: SpaceDefinition): SpaceWriter {
  const writers = writersOf(router);
  let writer = writers.get(name);
  if (writer !== undefined) return writer;
  if (writers.size === spacesMax) writers.clear();
  writers.set(name, (writer = new SpaceWriter()));
  return writer;
}

/** Undefined while `admit` is under way, so that the writes that wait for it stay in order. */
export function knownAdmission(router: Router, space: SpaceDefinition): Admission | undefined {
  const { admission, admitting, level, disconnections } = writerOf(router, space).admissionOf(space);
  if (admitting !== undefined || level !== router.level || disconnections !== router.disconnections) return undefined;
  const record = knownRecord(router, space.name);
  return record === undefined || claimFor(record) === admission?.claim ? admission : undefined;
}

/** Whether every row is known to have exactly its entries under the definition's version. */
export function isExact(router: Router, space: SpaceDefinition, { version }: Admission): boolean {
  if (version !== schemaVersionFor(space).version) return false;
  const record = knownRecord(router, space.name);
  if (record?.version === version && record.migration === null) return true;
  // No commit is refused when a migration ends, so the handle has to ask.
  const writer = writerOf(router, space);
  if (router.nowMs() >= writer.askedAtMs + askEveryMs) {
    writer.askedAtMs = router.nowMs();
    recordFor(router, space).catch(() => {});
  }
  return false;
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
  const admitting = decide(db, space, state, refusedClaim).catch((error: unknown) => {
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

async function decide(
  db: Handle<unknown>,
  space: SpaceDefinition,
  state: AdmissionState,
  refusedClaim?: number,
): Promise<Admission> {
  const router = routerOf(db);
  const { version } = schemaVersionFor(space);
  const isImplicit = space.versioning?.isImplicit === true && space.tenant === undefined;
  const known = knownRecord(router, space.name);
  // Any other known record could be out of date in a way that no node notices, such as one that refuses this definition.
  const isUsable =
    (known?.version === version || (known?.version === 0 && isImplicit)) &&
    !isMigrating(known) &&
    claimFor(known) !== refusedClaim;
  let record: SpaceRecord;
  let hasRoom = true;
  try {
    record = isUsable ? known : await recordFor(router, space);
    Object.assign(state, { level: router.level, disconnections: router.disconnections });
    if (!isRecorded(record)) record = await recordFirstVersion(db, space, record);
  } catch (error) {
    // With `change-refused`, the database has reached its limit of records.
    if (!isImplicit || !(meansNoRecord(error) || (error as DtpError).code === 'change-refused')) throw error;
    hasRoom = false;
    Object.assign(state, { level: router.level, disconnections: router.disconnections });
    record = noSpaceRecord;
  }
  requireCompatible(space, record);
  const inForce = indexesOfRecord(record);
  requireKept(space, inForce);
  if (record.version === 0) {
    if (!isImplicit) await requireBuiltKept(router, space);
    if (version === 1) await markIfEmpty(db, space, record);
  } else if (record.version === version && lacksTraits(record)) await tryToAddTraits(db, space, record);
  const { indexes } = indexesAbsentParts(record) ? space : withSparseIndexes(space);
  const isShared = isImplicit && record.version === 0 && router.level < levelOfDefaultVersions;
  const isAssumed = (index: Index): boolean => {
    const old = inForce.get(index.name);
    return old !== undefined && record.version < version && differenceOf(old.description, index) !== undefined;
  };
  return {
    version: record.version,
    claim: claimFor(record),
    fields: !hasRoom || isShared ? undefined : statedFields(fieldsTextOf(space), record),
    keepsFields: fieldsTextOf(space) !== noFields,
    indexes: indexes.filter((index) => record.version === 0 || index.isOfTable || inForce.has(index.name)),
    assumed: indexes.filter(isAssumed),
    unbuilt: new Set(
      indexes.filter(({ isUnique, name }) => isUnique && (record.migration !== null || !inForce.has(name))),
    ),
  };
}

/** Indexes that were built without a version count as those of version 1. */
async function requireBuiltKept(router: Router, space: SpaceDefinition): Promise<void> {
  const states = [...(await peekStates(router, space.name))];
  requireKept(space, new Map(states.flatMap(([name, state]) => (isBuiltWithoutVersion(state) ? [[name, state]] : []))));
  // Readers may still trust an index that has just been closed, so a writer waits before it stops maintaining one.
  if (states.some(([, state]) => wasBuilt(state))) await pause(router.environment, trustWaitMs);
}

/** The write does not need them. Without them, a later version counts each default as new. */
async function tryToAddTraits(db: Handle<unknown>, space: SpaceDefinition, record: SpaceRecord): Promise<void> {
  const writer = writerOf(routerOf(db), space);
  if (writer.hasAddedTraits) return;
  writer.hasAddedTraits = true;
  await addTraits(db, space, record, addTraitsMs).catch((error: unknown) => {
    if (!(error instanceof DtpError)) throw error;
  });
}

/** Every release that adds a field without a higher version has other fields, and the record lacks room for the text of them all. */
function statedFields(text: string, record: SpaceRecord): string | number {
  const { fields = noFields, otherFields = [] } = record;
  if (text === fields) return hashOfFields(text);
  const fits = Buffer.byteLength([fields, ...otherFields, text].join('')) <= spaceRecordBytesMax / 2;
  return fits || otherFields.includes(text) ? text : undescribed(text);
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
