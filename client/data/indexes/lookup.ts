/** Lookups outside transactions: reads a page of index entries and the rows that they point to, at the same timestamp. */
import { perRouter } from '../../connection/per-router.ts';
import { inspect } from '../../inspect.ts';
import type { Router } from '../../connection/routing.ts';
import { rowKeyAt } from '../../formats/index-entry.ts';
import { spaceIdOf } from '../../formats/space-record.ts';
import type { ListOptions, LookupReader } from '../../ranges/list.ts';
import { isConfirmed } from './states.ts';
import { hasOwnForm, otherFormOf, rowKeyIn, type Index, type IndexEntry } from '../../keys/indexes.ts';
import { decodeParts } from '../../keys/key-parts.ts';
import type { EncodedKey } from '../../keys/keys.ts';
import { inSpace, type LookupDefinition } from '../../keys/space.ts';
import { decodeOf } from '../../keys/stored.ts';
import type { OperationOptions } from '../../options.ts';
import { entryOf } from '../../transaction/transaction.ts';
import { DtpError } from '../../wire/errors.ts';
import { limits } from '../../wire/limits.ts';
import { noPackedRows, RowReader, summaryOf, unpackRows, type PackedRows } from '../../wire/messages/packed-rows.ts';
import { NEWEST, RangeFlag } from '../../wire/messages/range-messages.ts';
import type { Value, Version } from '../../wire/messages/transaction.ts';
import { FirstMatches, goesBack } from './first-matches.ts';
import { isStillTrusted, readLocalTrust, readTrust, requireBuilt, requireBuiltForPage, type Trust } from './trust.ts';
import { present, type Moment } from '../../ranges/instant.ts';
import { asking, type Page } from '../../ranges/page-call.ts';
import type { Pager } from '../../ranges/pages.ts';
import { dropExpired, readAt, type Stored } from '../../ranges/point-read.ts';
import { readMany } from '../../ranges/read-many.ts';
import { needsValues, type Row, type RowOptions, type RowSource } from '../../ranges/rows.ts';

/** A page of entries is small, but its rows may be large, and a transaction can read only 1,000 of them. */
export const lookupPageRows = 100;

/** The row that an entry points to. */
export interface Target extends Stored {
  readonly key: EncodedKey;
  /** The newest version of the row that the entry stands for. Undefined if it is not committed yet, or is from a point read. */
  readonly entryVersion?: Version | undefined;
  /** The result of `missingEntryOf`. */
  readonly missingEntry?: EncodedKey | undefined;
  /** For a row that is not committed yet: the version from which its expiry counts. */
  readonly writtenAt?: Version;
}

/**
 * An entry that was written with the opposite `unique` counts in place of the index's own, whose key this returns. If the row has
 * both, only the own one counts, so that the row is found once.
 */
export async function missingEntryOf(
  { index }: LookupDefinition,
  entry: EncodedKey,
  row: EncodedKey,
  read: (key: EncodedKey) => Promise<Stored>,
): Promise<EncodedKey | undefined> {
  const own = hasOwnForm(index, entry, row) ? undefined : otherFormOf(entry, row);
  if (own === undefined) return undefined;
  return rowKeyIn(index, own, decodeOf(index.stateKey, (await read(own)).value)) === row ? undefined : own;
}

/**
 * Undefined if the entry is stale, because its row was changed without the definition of the space or has expired. Also
 * undefined if the row is listed at another of its entries.
 *
 * @throws DtpError `index-not-built` if the entry was written for the row as it is, so that its writer read the row differently.
 */
export function rowOfEntry(
  router: Router,
  { space, index, partsNeeded }: LookupDefinition,
  entry: EncodedKey,
  target: Target,
  options: RowOptions,
  firsts?: FirstMatches,
): Row | undefined {
  if (firsts?.isKnownRepeat(entry, target.key) === true) return undefined;
  const key = inSpace(space, decodeParts(target.key));
  const found = entryOf(key, target.version, target.value, target.writtenAt ?? target.version);
  if (found === undefined) return undefined;
  let entries: Map<EncodedKey, IndexEntry>;
  try {
    entries = index.entriesOf(target.key, found.value);
  } catch (error) {
    // A row that the index cannot hold matches no lookup. The list passes `value-invalid` on to `onInvalid`.
    if (!(error instanceof DtpError) || (options.onInvalid !== undefined && error.code === 'value-invalid'))
      throw error;
    warnOfSkipped(router, index, error);
    return undefined;
  }
  if (partsNeeded > 0) {
    const lacksPart = ({ absentAt = Infinity }: Partial<IndexEntry> = {}): boolean => absentAt < partsNeeded;
    if (lacksPart(entries.get(entry))) return undefined;
    entries = new Map([...entries].filter(([, each]) => !lacksPart(each)));
  }
  const own = entries.has(entry) ? entry : target.missingEntry;
  if (own !== undefined && entries.has(own)) {
    if (firsts?.isFirst(own, target.key, entries) === false) return undefined;
    const { version, expiresAt } = found;
    const value = needsValues(options) ? found.value : undefined;
    return expiresAt === undefined ? { key, value, version } : { key, value, version, expiresAt };
  }
  const isOfOtherDefinition =
    target.version <= (target.entryVersion ?? -1) && !entries.has(otherFormOf(entry, target.key) ?? entry);
  if (isOfOtherDefinition && entries.size > 0 && !index.isOfTable) throw mismatchError(index, target.key);
  return undefined;
}

function mismatchError({ label, space, name }: Index, row: EncodedKey): DtpError {
  const key = decodeParts(row);
  const advice = 'If the index function or the schema has changed, raise the version, and call db.migrate(space).';
  const problem = `The ${label} lacks the values that this definition gives the row ${inspect(key)}`;
  const message = `${problem}, so a lookup could miss rows. ${advice}`;
  return new DtpError('index-not-built', message, { space, index: name, key, advice });
}

/** The labels of the indexes whose lookups have skipped a row. */
const warnedBy = perRouter(() => new Set<string>());
/** Bounds memory use if an application derives space names from its data. */
const warnedMax = 1_000;

function warnOfSkipped(router: Router, { label }: Index, { message }: DtpError): void {
  const warned = warnedBy(router);
  if (warned.has(label) || warned.size === warnedMax) return;
  warned.add(label);
  router.environment.warn?.(`Lookups skip a row, and perhaps others. ${message}`, 'DTP_ROW_NOT_INDEXED');
}

function byKey(packed: PackedRows): Map<EncodedKey, Stored> {
  const rows = unpackRows(packed);
  const found = new Map<EncodedKey, Stored>();
  for (let at = 0; at < rows.length; at += 3)
    found.set(rows[at] as EncodedKey, { version: rows[at + 1] as Version, value: rows[at + 2] as Value });
  return found;
}

/** `entries` reads the index with values. `builtAt`: when the index must have been built. */
export function lookupSource(
  router: Router,
  lookup: LookupDefinition,
  entries: Pager,
  builtAt: Moment,
  options: RowOptions & OperationOptions & { readonly [goesBack]?: boolean },
): RowSource<Row> {
  const calls = { timeoutMs: options.timeoutMs, signal: options.signal };
  const isPresent = entries.moment.at === NEWEST;
  const isLocal = (): boolean => entries.moment.staleMs !== undefined;
  const firsts = new FirstMatches(lookup, (options.reverse === true) !== (options[goesBack] === true));
  let targets: Map<EncodedKey, Target> | null = null;

  const readOne = (key: EncodedKey): Promise<Stored> => readAt(router, key, entries.moment, calls);

  const readRows = async (keys: readonly EncodedKey[]): Promise<Iterable<readonly [EncodedKey, Stored]>> =>
    isLocal()
      ? Promise.all(keys.map(async (key) => [key, await readOne(key)] as const))
      : readMany(router, asking(router, calls), keys, entries.moment);

  const targetsOf = async ({ rows, count, rowsAt = noPackedRows, isPoint }: Page): Promise<Map<EncodedKey, Target>> => {
    const stored = byKey(rowsAt);
    const space = spaceIdOf(lookup.space.name);
    const pointers: { entry: EncodedKey; entryVersion: Version | undefined; key: EncodedKey }[] = [];
    for (const reader = new RowReader(rows); reader.hasRow; reader.advance()) {
      const key = rowKeyAt(reader, space, lookup.space.tenant !== undefined);
      if (key === null || firsts.isKnownRepeat(reader.key, key)) continue;
      pointers.push({ entry: reader.key, entryVersion: isPoint === true ? undefined : reader.version, key });
    }
    // The nodes would send a wide row again with every page.
    entries.needsRows = 2 * pointers.length >= count;
    const lacking = pointers.filter(({ key }) => !stored.has(key)).map(({ key }) => key);
    if (lacking.length > 0) for (const [key, row] of await readRows(lacking)) stored.set(key, row);
    // A write without the definition can give a row an expiry that its entries lack.
    if (entries.omitsExpired) await dropExpired(router, stored, entries.moment.at, calls);
    const found = new Map<EncodedKey, Target>();
    const otherForms: Promise<unknown>[] = [];
    for (const { entry, entryVersion, key } of pointers) {
      const { version, value } = stored.get(key) ?? { version: 0, value: null };
      const add = (missingEntry?: EncodedKey): unknown =>
        found.set(entry, { key, entryVersion, version, value, missingEntry });
      if (isPoint === true || hasOwnForm(lookup.index, entry, key)) add();
      else otherForms.push(missingEntryOf(lookup, entry, key, readOne).then(add));
    }
    if (otherForms.length > 0) await Promise.all(otherForms);
    return found;
  };

  let trust: Trust | null = null;
  /** The timestamp at which the index is known to be complete. */
  let confirmedAt: number | undefined;

  const firstPage = async (limit: number): Promise<Page> => {
    // The index may have been built after the timestamp of a local read.
    const local = isLocal() ? await entries.next(limit) : null;
    const localTrust = local && (await readLocalTrust(router, lookup, entries.moment, calls));
    if (local !== null && localTrust !== null) {
      confirmedAt = local.at;
      return local;
    }
    trust = await requireBuilt(router, lookup, builtAt, calls);
    const page = local === null ? await entries.next(limit) : isPresent ? await entries.startOver(limit) : local;
    if (page.isPoint === true || trust === null || lookup.index.isOfTable || page.at >= trust.version) return page;
    // At a later timestamp the page may have other rows, whose updates this one does not cover.
    if (entries.isOnlyPage) {
      entries.rewindForAllPages();
      return firstPage(limit);
    }
    // The timestamp of current data can lag behind the state. The cursor of the page needs one at which the index is built.
    if (isPresent) return entries.startOver(limit, trust.version);
    // The cursor is older than the state, and may be from before the index changed.
    trust = await requireBuilt(router, lookup, entries.moment, calls);
    return page;
  };

  const confirm = async (page: Page): Promise<void> => {
    // The result of a lookup in a space that was empty is right if it is empty too.
    const isSafe = trust === null ? page.count === 0 && entries.isDone : isStillTrusted(router, trust);
    if (!isSafe && page.at !== confirmedAt)
      await requireBuiltForPage(router, lookup, { trust, moment: entries.moment }, calls);
    confirmedAt = page.at;
  };

  const nextPage = async (limit: number): Promise<Page> => {
    const isFirst = confirmedAt === undefined;
    const rows = firsts.entriesFor(limit, options.pageSize ?? lookupPageRows);
    const page = await (isFirst ? firstPage(rows) : entries.next(rows));
    // The row of a point read counts only if it has the unique value, so the index need not be complete.
    const isScan = page.isPoint !== true;
    if (page.at !== confirmedAt) firsts.forgetRows();
    if (isScan) await confirm(page);
    targets = await targetsOf(page);
    return page;
  };

  const rowAt = (entry: EncodedKey): Row | undefined => {
    const target = targets?.get(entry);
    return target ? rowOfEntry(router, lookup, entry, target, options, firsts) : undefined;
  };

  /** By entry, the rows of a list that ends with its first page. */
  let decoded: Map<EncodedKey, Row> | undefined;

  /** If the timestamp does not cover later pages and this one lacks rows, the list starts over before it has returned any. */
  const page = async (limit: number): Promise<Page> => {
    const found = await nextPage(limit);
    if (!entries.isOnlyPage || entries.isDone) return found;
    decoded = allRowsOf(targets?.keys() ?? [], rowAt);
    if (decoded?.size === limit) return found;
    decoded = confirmedAt = undefined;
    entries.rewindForAllPages();
    return nextPage(limit);
  };

  return { isDone: () => entries.isDone, page, row: ({ key }) => decoded?.get(key) ?? rowAt(key) };
}

/** Undefined if a row is invalid. The list reports that when it comes to the row. */
function allRowsOf(
  entries: Iterable<EncodedKey>,
  rowAt: (entry: EncodedKey) => Row | undefined,
): Map<EncodedKey, Row> | undefined {
  const rows = new Map<EncodedKey, Row>();
  try {
    for (const entry of entries) {
      const row = rowAt(entry);
      if (row !== undefined) rows.set(entry, row);
    }
    return rows;
  } catch {
    return undefined;
  }
}

/** Whether the key has just one part from `start` on, which is bytes. Within that, FF follows each zero. */
function endsWithBytes(key: EncodedKey, start: number): boolean {
  let end = key.indexOf('\0', start);
  while (end >= 0 && key[end + 1] === '\xff') end = key.indexOf('\0', end + 2);
  return key[start] === '\x01' && end === key.length - 1;
}

/** Whether the lookup has given the whole value of each entry. No two such entries belong to one row. */
function areOfWholeValue({ index, prefix }: LookupDefinition, entries: PackedRows): boolean {
  for (const reader = new RowReader(entries); reader.hasRow; reader.advance()) {
    const { key } = reader;
    if (index.isUnique ? key !== prefix : !endsWithBytes(key, prefix.length)) return false;
  }
  return true;
}

/**
 * Counts the rows of a lookup without reading them: under a version, a clean index has exactly the entries of the rows. Resolves to
 * undefined where a row can have two entries in the range, or an entry can outlive its row. The deletion of a tenant removes the rows
 * first, and expiries are separate commits.
 */
async function countEntries(
  router: Router,
  lookup: LookupDefinition,
  entries: Pager,
  calls: OperationOptions,
): Promise<number | undefined> {
  const { moment } = entries;
  const { versioning, tenant } = lookup.space;
  if (versioning === undefined || tenant !== undefined || moment.staleMs !== undefined) return undefined;
  const hasOnePerRow = lookup.index.isOfTable || lookup.index.declaration?.hasEach === false;
  if ((!hasOnePerRow && lookup.form === 'range') || lookup.partsNeeded > 0) return undefined;
  const trust = await requireBuilt(router, lookup, moment, calls);
  if (trust === null || !isConfirmed(trust.state, lookup) || !trust.state.isClean) return undefined;
  let count = 0;
  let confirmedAt: number | undefined;
  while (!entries.isDone) {
    const page = await entries.next(limits.pageRowsMax);
    if (summaryOf(page.rows).firstDueMs !== Infinity) return undefined;
    if (!hasOnePerRow && !areOfWholeValue(lookup, page.rows)) return undefined;
    // With any other state, the index may have stale entries at the page's timestamp.
    const isDue = page.at !== confirmedAt && !isStillTrusted(router, trust);
    if (isDue && (await readTrust(router, lookup, present, calls))?.version !== trust.version) return undefined;
    confirmedAt = page.at;
    count += page.count;
  }
  return count;
}

/** A caller that names a cursor, even an undefined one, is going to continue, and should rather wait for the whole space. */
function endsWithFirstPage(options: ListOptions): boolean {
  const { limit = Infinity, pageSize = lookupPageRows, staleMs, where } = options;
  return limit > 0 && limit <= pageSize && staleMs === undefined && where === undefined && !('cursor' in options);
}

export const lookups: LookupReader = {
  rows(router, lookup, entries, builtAt, options) {
    if (endsWithFirstPage(options)) entries.onlyPageFlag = RangeFlag.onlyPageIfNeeded;
    return lookupSource(router, lookup, entries, builtAt, options);
  },
  count: countEntries,
};
