/**
 * A lookup in an index that does not cover all rows would miss some. So a reader first reads the index's state, and caches it for
 * `trustMs`. `Trust` is that cached state.
 *
 * A program that makes an index incomplete first changes its state, and then waits longer than `trustMs`. So a page is complete if it
 * arrives before the cached state expires, or if the index was built at the page's timestamp.
 */
import type { Router } from '../../connection/routing.ts';
import { selectionOf, type Scanned } from '../../ranges/selector.ts';
import type { Stored } from '../schemas/handle-state.ts';
import { indexStateOf } from './handle-state.ts';
import {
  haveSameFields,
  isBuiltState,
  isClosedState,
  isConfirmed,
  serves,
  type DefinedIndex,
  type Trust,
} from './states.ts';
import type { Index } from '../../keys/indexes.ts';
import { encodeKey } from '../../keys/keys.ts';
import { schemaVersionFor } from '../../keys/space.ts';
import { decodeOf } from '../../keys/stored.ts';
import type { OperationOptions } from '../../options.ts';
import { knownStored, readCopy } from '../spaces/records.ts';
import { DtpError } from '../../wire/errors.ts';
import { NEWEST, RangeFlag } from '../../wire/messages/range-messages.ts';
import { Coverage } from './coverage.ts';
import { requireSample } from './sample.ts';
import { present, type Moment } from '../../ranges/instant.ts';
import { asking } from '../../ranges/page-call.ts';
import { Pager } from '../../ranges/pages.ts';
import { readAt } from '../../ranges/point-read.ts';
import { rowsOfSpace } from '../spaces/scan.ts';

/** Released clients have the same constant. */
const trustMs = 1_000;
/** For the indexes of a table, because a request to the gateway waits for their deletion. */
export const tableTrustMs = 200;
/** The margin is for released clients, which check their trust before they read. */
export const trustWaitMs = 1.25 * trustMs;

/** A snapshot's answer cannot change, and holds for its moment alone. */
const trustedInPast = new WeakMap<Moment, WeakMap<Index, Trust>>();

/** The states of a space in tenants are copied to its record, which every replica group has. */
function trustInRecord({ record, version, askedMs }: Stored, defined: DefinedIndex): Trust {
  const copy = record.states?.find((each) => each.name === defined.index.name);
  // After a restore, the copy has a version of another timeline.
  const since = Math.min(version, copy?.version ?? 0);
  return { version: since, value: null, state: copy?.state, untilMs: askedMs + trustMs, inForce: record.version };
}

/** The present state also holds for the past since it was written. */
function holdsAt(trust: Trust, defined: DefinedIndex, { at, isDate }: Moment): boolean {
  return serves(trust.state, defined) && (at === NEWEST || (isDate !== true && trust.version <= at));
}

function heldTrust(router: Router, defined: DefinedIndex, moment: Moment): Trust | undefined {
  const { index } = defined;
  const stored = defined.family && knownStored(router, index.space);
  const copy = stored && trustInRecord(stored, defined);
  if (copy !== undefined && router.nowMs() < copy.untilMs && holdsAt(copy, defined, moment)) return copy;
  if (defined.family !== undefined && moment.at === NEWEST) return undefined;
  const trust = (moment.at === NEWEST ? indexStateOf(router).trusted : trustedInPast.get(moment))?.get(index);
  return trust !== undefined && router.nowMs() < trust.untilMs ? trust : undefined;
}

/** The result of `requireBuilt`, if that needs no request. */
export function knownTrust(router: Router, defined: DefinedIndex, moment: Moment): Trust | undefined {
  const trust = heldTrust(router, defined, moment);
  if (trust === undefined || sampleFor(router, defined, trust.state, moment) !== null) return undefined;
  return isCoverageKnown(router, defined, trust.state, moment) ? trust : undefined;
}

/** A version that no migration has confirmed compares more rows, in `requireCoverage`. */
function sampleFor(router: Router, defined: DefinedIndex, state: unknown, { at }: Moment): Promise<void> | null {
  if (at !== NEWEST || !isBuiltState(state) || haveSameFields(defined.index, state)) return null;
  return isConfirmed(state, defined) ? requireSample(router, defined, state.version, readTrust) : null;
}

/** For a state that serves the definition. @throws (rejects with) DtpError `index-not-built` if the entries are another function's. */
export async function requireAgreement(
  router: Router,
  defined: DefinedIndex,
  state: unknown,
  moment: Moment,
): Promise<void> {
  await sampleFor(router, defined, state, moment);
  await requireCoverage(router, defined, state, moment);
}

/**
 * Call it before the first page of a lookup. It resolves to null if the index is not built, but the space is empty.
 *
 * @throws (rejects with) DtpError `index-not-built`.
 */
export async function requireBuilt(
  router: Router,
  defined: DefinedIndex,
  moment: Moment,
  options: OperationOptions,
): Promise<Trust | null> {
  let trust = heldTrust(router, defined, moment) ?? (await readTrust(router, defined, moment, options));
  if (trust === null) {
    if ((await contentOfSpace(router, rowsOfSpace(defined.space, defined.family), moment, options)) === 'empty')
      return null;
    // The first write to an empty space marks its indexes as built, and may have happened between these reads.
    trust = await readState(router, defined, moment, options);
    if (!serves(trust.state, defined)) throw notBuilt(defined, trust.state, moment);
  }
  await requireAgreement(router, defined, trust.state, moment);
  return trust;
}

/** Whether a page that has just arrived is complete without a further check. `trust` is from before its request. */
export const isStillTrusted = (router: Router, trust: Trust | null): boolean =>
  trust !== null && router.nowMs() < trust.untilMs;

/** For a page that has arrived after the end of `trust`. @throws (rejects with) DtpError `index-not-built`. */
export async function requireBuiltForPage(
  router: Router,
  defined: DefinedIndex,
  { trust, moment }: { readonly trust: Trust | null; readonly moment: Moment },
  options: OperationOptions,
): Promise<void> {
  // This renews the trust. It is also right for a page whose timestamp lags behind a build that has just ended.
  if (trust !== null && (await readTrust(router, defined, present, options))?.version === trust.version) return;
  await requireBuilt(router, defined, moment, options);
}

/** Null if the index is not built. */
export async function readTrust(
  router: Router,
  defined: DefinedIndex,
  moment: Moment,
  options: OperationOptions,
): Promise<Trust | null> {
  const trust = await readState(router, defined, moment, options);
  return serves(trust.state, defined) ? trust : null;
}

/**
 * As `readTrust`, for a page of a local read. In a tenant neither source is certain to answer: the group of the state's key may be
 * down, and a region that is cut off has no majority for the record.
 */
export async function readLocalTrust(
  router: Router,
  defined: DefinedIndex,
  moment: Moment,
  { timeoutMs, signal }: OperationOptions,
): Promise<Trust | null> {
  if (defined.family === undefined) return readTrust(router, defined, moment, { timeoutMs, signal });
  const held = heldTrust(router, defined, moment);
  if (held !== undefined) return held;
  const ending = new AbortController();
  const either = signal === undefined ? ending.signal : AbortSignal.any([signal, ending.signal]);
  const fromKey = readTrust(router, defined, moment, { timeoutMs, signal: either });
  const fromRecord = readCopy(router, defined.index.space).then(
    (stored) => {
      const copy = trustInRecord(stored, defined);
      return holdsAt(copy, defined, moment) ? copy : null;
    },
    () => fromKey,
  );
  return Promise.race([fromKey, fromRecord]).finally(() => ending.abort());
}

async function readState(
  router: Router,
  defined: DefinedIndex,
  moment: Moment,
  options: OperationOptions,
): Promise<Trust> {
  const { index } = defined;
  const isPresent = moment.at === NEWEST;
  if (defined.family !== undefined && (isPresent || moment.staleMs === undefined)) {
    const copy = trustInRecord(await readCopy(router, index.space, options), defined);
    if (isPresent || copy.inForce === 0 || holdsAt(copy, defined, moment)) return copy;
  }
  const untilMs = isPresent ? router.nowMs() + (index.isOfTable ? tableTrustMs : trustMs) : Infinity;
  const { version, value } = await readAt(router, encodeKey(index.stateKey), moment, options);
  const trust = { version, value, state: decodeOf(index.stateKey, value), untilMs };
  if (!serves(trust.state, defined)) return trust;
  if (index.isOfTable) await defined.space.beforeTableLookup?.(router, index);
  if (isPresent) indexStateOf(router).trusted.set(index, trust);
  else trustedInPast.set(moment, (trustedInPast.get(moment) ?? new WeakMap<Index, Trust>()).set(index, trust));
  return trust;
}

/** Forgetting costs only another check. */
const tenantsMax = 100_000;
/** A lookup in a tenant checks only that tenant's rows. */
const scopeOf = ({ family }: DefinedIndex): string => (family === undefined ? '' : encodeKey([family]));

/** Equal declarations give the same entries, unless a migration function lies between their versions. */
function mayDiffer({ space, index }: DefinedIndex, state: unknown): boolean {
  const { version, oldestReader } = schemaVersionFor(space);
  if (index.isOfTable) return false;
  if (!isBuiltState(state)) return version > 1 || space.validator?.hasMigrate === true;
  return version > state.version && (!haveSameFields(index, state) || oldestReader > state.version);
}

/** Whether `requireCoverage` would resolve without a request. `state` is that of the index. */
function isCoverageKnown(router: Router, defined: DefinedIndex, state: unknown, moment: Moment): boolean {
  if (!mayDiffer(defined, state)) return true;
  const coverage = indexStateOf(router).coverages.get(defined.index)?.get(scopeOf(defined));
  return coverage?.isKnownAt(moment) === true && !(coverage.isPartial && needsAllRows(defined, state));
}

/** A higher version may have changed a constant, a helper or a default. Unless it says that it keeps the index, only the rows tell. */
function needsAllRows({ space: { versioning }, index }: DefinedIndex, state: unknown): boolean {
  const builtFor = isBuiltState(state) ? state.version : 1;
  return versioning !== undefined && versioning.version > builtFor && !versioning.namesIndex(index.name, builtFor);
}

/** @throws (rejects with) DtpError `index-not-built`. */
export async function requireCoverage(
  router: Router,
  defined: DefinedIndex,
  state: unknown,
  moment: Moment,
): Promise<void> {
  if (isCoverageKnown(router, defined, state, moment)) return;
  const { coverages } = indexStateOf(router);
  const byTenant = coverages.get(defined.index) ?? new Map<string, Coverage>();
  if (byTenant.size === tenantsMax) byTenant.clear();
  const known = byTenant.get(scopeOf(defined));
  const needsAll = needsAllRows(defined, state);
  const coverage = known === undefined || (needsAll && !known.needsAllRows) ? new Coverage(needsAll) : known;
  coverages.set(defined.index, byTenant.set(scopeOf(defined), coverage));
  if (!coverage.isKnownAt(moment)) await coverage.require(router, defined, moment);
  if (!coverage.isPartial || !needsAll) return;
  const { label, space, name } = defined.index;
  const advice = 'Run db.migrate(space) first. If every row keeps its values in the index, list it in keepsIndexes.';
  const message = `The ${label} was built before this version, and this user may not read all rows to compare them with it. ${advice}`;
  throw new DtpError('index-not-built', message, { space, index: name, advice });
}

/** Whether a migration can replace the entries of the index while it keeps its name. */
export const isVersioned = ({ space, index }: DefinedIndex, { state }: Trust): boolean =>
  !index.isOfTable && (space.versioning !== undefined || isBuiltState(state));

/** The error for a state that does not serve the definition. */
export function notBuilt(defined: DefinedIndex, state: unknown, moment: Moment): DtpError {
  const { label, space, name } = defined.index;
  const [reason, advice] = moment.at === NEWEST ? reasonOf(defined, state) : ['was not built at that time'];
  const message = `The ${label} ${reason}, so a lookup could miss rows.${advice === undefined ? '' : ` ${advice}`}`;
  return new DtpError('index-not-built', message, { space, index: name, ...(advice !== undefined && { advice }) });
}

function reasonOf({ space, index }: DefinedIndex, state: unknown): [reason: string, advice?: string] {
  const { version } = schemaVersionFor(space);
  if (index.isOfTable) return ['is not built yet'];
  const newest = isClosedState(state) ? state.closedBy : isBuiltState(state) ? state.version : 0;
  if (newest > version || (newest > 0 && space.versioning === undefined))
    return [`was changed or dropped by version ${newest}`, 'Use the current definition of the space.'];
  if (space.versioning === undefined) return ['is not built yet', 'db.reindex(space) builds it.'];
  if (isBuiltState(state) && newest === version)
    return [
      `was built with another definition of version ${version}`,
      'Raise the version, and call db.migrate(space).',
    ];
  const mayBeKept =
    !isClosedState(state) && state !== undefined && !space.versioning.keepsIndex(index.name, newest || 1);
  const hint = mayBeKept
    ? ' If the functions in migrations leave its values as they are, name it in keepsIndexes.'
    : '';
  return [`is not built for version ${version} yet`, `db.migrate(space) builds it.${hint}`];
}

/** `forbidden` if the caller may not read all of these rows. */
export async function contentOfSpace(
  router: Router,
  rows: readonly Scanned[],
  moment: Moment,
  options: OperationOptions,
): Promise<'empty' | 'rows' | 'forbidden'> {
  try {
    for (const selector of rows) {
      const { range, gap } = selectionOf(selector, router.view.partitions);
      const pager = new Pager(router, asking(router, options), { range, gap, moment, flags: RangeFlag.keysOnly });
      while (!pager.isDone) if ((await pager.next(1)).count > 0) return 'rows';
    }
    return 'empty';
  } catch (error) {
    if (error instanceof DtpError && error.code === 'not-allowed') return 'forbidden';
    throw error;
  }
}
