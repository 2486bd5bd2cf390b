/**
 * A lookup in an index that does not cover all rows would miss some. So a reader first reads the index's state, and caches it for
 * `trustMs`. `Trust` is that cached state.
 *
 * A program that makes an index incomplete first changes its state, and then waits longer than `trustMs`. So a page is complete if it
 * arrives before the cached state expires, or if the index was built at the page's timestamp.
 */
import { perRouter } from '../../connection/per-router.ts';
import type { Router } from '../../connection/routing.ts';
import { claimFor } from '../../formats/space-record.ts';
import type { Index } from '../../keys/indexes.ts';
import { encodeKey } from '../../keys/keys.ts';
import { schemaVersionFor } from '../../keys/space.ts';
import { decodeOf } from '../../keys/stored.ts';
import type { OperationOptions } from '../../options.ts';
import { present, type Moment } from '../../ranges/instant.ts';
import { readAt } from '../../ranges/point-read.ts';
import { DtpError } from '../../wire/errors.ts';
import { NEWEST } from '../../wire/messages/range-messages.ts';
import type { Value, Version } from '../../wire/messages/transaction.ts';
import { knownStored, readCopy, type Stored } from '../spaces/records.ts';
import { contentOfSpace, rowsOfSpace } from '../spaces/scan.ts';
import { changeOf, decodeState, serves, type DefinedIndex, type IndexState } from './states.ts';

/** A reader's knowledge that an index is built. */
export interface Trust {
  /** Of the key of the state. */
  readonly version: Version;
  readonly value: Value;
  readonly state: IndexState;
  readonly untilMs: number;
  /** For the schema version in force, if the state is from the record of a space in tenants. */
  readonly claim?: number;
}

/** Released clients have the same constant. */
const trustMs = 1_000;
/** For the indexes of a table, because a request to the gateway waits for their deletion. */
export const tableTrustMs = 200;
/** The margin is for released clients, which check their trust before they read. */
export const trustWaitMs = 1.25 * trustMs;

/** The indexes that are known to be built at present. */
const trustedBy = perRouter(() => new WeakMap<Index, Trust>());
/** A snapshot's answer cannot change, and holds for its moment alone. */
const trustedInPast = new WeakMap<Moment, WeakMap<Index, Trust>>();

/** The states of a space in tenants are copied to its record, which every replica group has. */
function trustInRecord({ record, version, askedMs }: Stored, defined: DefinedIndex): Trust {
  const copy = record.states?.find((each) => each.name === defined.index.name);
  // After a restore, the copy has a version of another timeline.
  const since = Math.min(version, copy?.version ?? 0);
  return {
    version: since,
    value: null,
    state: decodeState(copy?.state),
    untilMs: askedMs + trustMs,
    claim: claimFor(record),
  };
}

/** The present state also holds for the past since it was written. */
function holdsAt(trust: Trust, defined: DefinedIndex, { at, isDate }: Moment): boolean {
  return serves(trust.state, defined) && (at === NEWEST || (isDate !== true && trust.version <= at));
}

/** The result of `requireBuilt`, if that needs no request. */
export function knownTrust(router: Router, defined: DefinedIndex, moment: Moment): Trust | undefined {
  const { index } = defined;
  const stored = defined.family && knownStored(router, index.space);
  const copy = stored && trustInRecord(stored, defined);
  if (copy !== undefined && router.nowMs() < copy.untilMs && holdsAt(copy, defined, moment)) return copy;
  if (defined.family !== undefined && moment.at === NEWEST) return undefined;
  const trust = (moment.at === NEWEST ? trustedBy(router) : trustedInPast.get(moment))?.get(index);
  return trust !== undefined && router.nowMs() < trust.untilMs ? trust : undefined;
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
  let trust = knownTrust(router, defined, moment) ?? (await readTrust(router, defined, moment, options));
  if (trust === null) {
    if ((await contentOfSpace(router, rowsOfSpace(defined.space, defined.family), moment, options)) === 'empty')
      return null;
    // The first write to an empty space marks its indexes as built, and may have happened between these reads.
    trust = await readState(router, defined, moment, options);
    if (!serves(trust.state, defined)) throw notBuilt(defined, trust.state, moment);
  }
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
  const held = knownTrust(router, defined, moment);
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
    if (isPresent || copy.claim === 0 || holdsAt(copy, defined, moment)) return copy;
  }
  const untilMs = isPresent ? router.nowMs() + (index.isOfTable ? tableTrustMs : trustMs) : Infinity;
  const { version, value } = await readAt(router, encodeKey(index.stateKey), moment, options);
  const trust = { version, value, state: decodeState(decodeOf(index.stateKey, value)), untilMs };
  if (!serves(trust.state, defined)) return trust;
  if (index.isOfTable) await defined.space.beforeTableLookup?.(router, index);
  if (isPresent) trustedBy(router).set(index, trust);
  else trustedInPast.set(moment, (trustedInPast.get(moment) ?? new WeakMap<Index, Trust>()).set(index, trust));
  return trust;
}

/** The error for a state that does not serve the definition. */
export function notBuilt(defined: DefinedIndex, state: IndexState, moment: Moment): DtpError {
  const { label, space, name } = defined.index;
  const [reason, advice] = moment.at === NEWEST ? reasonOf(defined, state) : ['was not built at that time'];
  const message = `The ${label} ${reason}, so a lookup could miss rows.${advice === undefined ? '' : ` ${advice}`}`;
  return new DtpError('index-not-built', message, { space, index: name, ...(advice !== undefined && { advice }) });
}

function reasonOf(defined: DefinedIndex, state: IndexState): [reason: string, advice?: string] {
  const { version } = schemaVersionFor(defined.space);
  if (defined.index.isOfTable) return ['is not built yet'];
  const newest = state.kind === 'closed' ? state.closedBy : state.kind === 'built' ? state.version : 0;
  if (newest > version)
    return [`was changed or dropped by version ${newest}`, 'Use the current definition of the space.'];
  const build = 'db.migrate(space) builds it.';
  if (state.kind !== 'built' || (newest === version && !state.isVersioned))
    return [`is not built for version ${version} yet`, build];
  const change = `this definition ${changeOf(state, defined)}`;
  if (newest === version)
    return [`was built for version ${version}, but ${change}`, 'Raise the version, and call db.migrate(space).'];
  return [
    `is not built for version ${version} yet: ${change}`,
    `${build} If every row keeps its values in the index, name it in keepsIndexes.`,
  ];
}
