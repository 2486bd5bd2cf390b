/**
 * Reports the two ways in which a lookup can miss rows: a writer did not know the index, or a bound has another type than the values.
 *
 * Nodes know nothing about indexes, so only a reader can notice every kind of writer, including older releases. Lookups therefore
 * check a sample of the rows from time to time. `reindex` checks all of them.
 */
import type { Router } from '../connection/routing.ts';
import { inspect } from '../inspect.ts';
import { isBuiltState } from '../keys/index-states.ts';
import { indexedSpaces, labelOf, type Index } from '../keys/indexes.ts';
import { featureFamily } from '../keys/feature-keys.ts';
import { decodeParts } from '../keys/key-parts.ts';
import type { EncodedKey, Key } from '../keys/keys.ts';
import { partTypeAt } from '../keys/part-types.ts';
import { spaceNameOf, spaceOf, type LookupDefinition } from '../keys/space.ts';
import { DtpError } from '../wire/errors.ts';
import { limits } from '../wire/limits.ts';
import { each } from '../wire/messages/flat.ts';
import { unpackRows, type Cell } from '../wire/messages/packed-rows.ts';
import { RangeFlag } from '../wire/messages/range-messages.ts';
import type { Version } from '../wire/messages/transaction.ts';
import { firstMissedOf, mismatchError } from './index-coverage.ts';
import { readTrust } from './index-state.ts';
import { present, type Moment } from './instant.ts';
import { asking } from './page-call.ts';
import { Pager } from './pages.ts';
import { firstKeyIn, readAt } from './point-read.ts';
import { select } from './selector.ts';

/** Of each page of keys. The newest rows show what the programs that run now do. */
const sampleRows = 20;
const intervalMsMax = 60_000;
/** A sample takes about forty scans, so only one early sample follows the first. */
const sampleIntervalAfter = (ageMs: number): number => (ageMs === 0 ? 1_000 : intervalMsMax);
/** A lookup that finds nothing waits for the checks. */
const calls = { timeoutMs: 1_000 };
/** Bounds memory use if an application derives space names from its data. */
const spacesMax = 1_000;

/** A check that is repeated at growing intervals, until it has found something. */
class Check {
  #firstMs: number | undefined;
  #dueMs = -Infinity;
  #isOver = false;
  readonly #intervalAfter: (ageMs: number) => number;

  /** `intervalAfter` gets the time since the first check. By default, the intervals double. */
  constructor(intervalAfter = (ageMs: number): number => ageMs) {
    this.#intervalAfter = intervalAfter;
  }

  /** Never rejects: the lookup reports failures of the cluster. */
  async runIfDue(router: Router, find: () => Promise<string | undefined>): Promise<void> {
    const nowMs = router.nowMs();
    if (this.#isOver || nowMs < this.#dueMs) return;
    this.#firstMs ??= nowMs;
    this.#dueMs = Infinity;
    try {
      this.report(router, await find());
    } catch (error) {
      // Each refusal is an entry in the audit log.
      this.#isOver ||= error instanceof DtpError && error.code === 'not-allowed';
    }
    this.#dueMs = nowMs + Math.min(intervalMsMax, this.#intervalAfter(nowMs - this.#firstMs));
  }

  report(router: Router, warning: string | undefined): void {
    if (warning === undefined || this.#isOver) return;
    this.#isOver = true;
    router.environment.warn?.(warning);
  }
}

interface UsedIndex {
  readonly label: string;
  readonly coverage: Check;
  readonly boundType: Check;
  readonly skipped: Check;
  /** The remaining keys of the space, plain and in families. */
  readonly scans: (Pager | undefined)[];
}

/** By handle, space and name: the indexes that the handle has read or written. */
const usedIndexes = new WeakMap<Router, Map<string, Map<string, UsedIndex>>>();

export function noteUse(
  router: Router,
  { space, name, label }: Pick<Index, 'space' | 'name' | 'label'>,
): UsedIndex | undefined {
  const spaces = usedIndexes.get(router) ?? new Map<string, Map<string, UsedIndex>>();
  usedIndexes.set(router, spaces);
  if (!spaces.has(space) && spaces.size < spacesMax) spaces.set(space, new Map());
  const indexes = spaces.get(space);
  if (indexes?.has(name) === false)
    indexes.set(name, {
      label,
      coverage: new Check(sampleIntervalAfter),
      boundType: new Check(),
      skipped: new Check(),
      scans: [],
    });
  return indexes?.get(name);
}

/** After a `reindex` or a drop, earlier findings are out of date. */
export function forgetUse(router: Router, space: string, name: string): void {
  usedIndexes.get(router)?.get(space)?.delete(name);
}

/** By handle and space: when to look again whether plain keys bypass a built index. */
const plainChecks = new WeakMap<Router, Map<string, number>>();

/** A key in a job's message or in JSON arrives as a plain one, although TypeScript still takes it for a key of its space. */
async function checkPlainWrite(router: Router, key: Key, space: string): Promise<void> {
  const checks = plainChecks.get(router) ?? new Map<string, number>();
  plainChecks.set(router, checks);
  if (router.nowMs() < (checks.get(space) ?? -Infinity)) return;
  const dueMs = router.nowMs() + intervalMsMax;
  checks.set(space, dueMs);
  try {
    const state = await firstKeyIn(router, select([featureFamily('index', space)], 1).range, {});
    if (state !== undefined && checks.get(space) === dueMs)
      warnOfMissingIndex(router, key, String(decodeParts(state)[1]));
  } catch (error) {
    // Each refusal is an entry in the audit log.
    if (error instanceof DtpError && error.code === 'not-allowed') checks.set(space, Infinity);
  }
}

/** Call it before a pass over all rows, which covers the earlier writes. A check under way could see the state that the pass leaves. */
export function forgetPlainWrites(router: Router, space: string): void {
  plainChecks.get(router)?.delete(space);
}

/** Call it for every write. It knows the indexes that this handle has used, and looks for those of the spaces that this process defines. */
export function warnIfBypassed(router: Router, key: Key): void {
  const name = spaceNameOf(key) as string;
  const indexes = usedIndexes.get(router)?.get(name);
  const space = spaceOf(key);
  if (indexes === undefined && space === undefined && typeof key !== 'string' && indexedSpaces.has(name))
    void checkPlainWrite(router, key, name);
  if (indexes === undefined || space?.beforeWrite !== undefined || space?.versioning !== undefined) return;
  for (const used of indexes.keys())
    if (space?.indexes.some((index) => index.name === used) !== true) warnOfMissingIndex(router, key, used);
}

export function warnOfMissingIndex(router: Router, key: Key, name: string): void {
  const space = spaceNameOf(key) as string;
  const label = labelOf(space, name);
  noteUse(router, { space, name, label })?.coverage.report(
    router,
    `The key ${inspect(key)} is written without the ${label}, so that index is not updated. ${advice}`,
  );
}

/** Call it after the index has computed entries. */
export function warnOfFunction(router: Router, index: Index): void {
  if (index.warning !== undefined) router.environment.warn?.(index.warning);
  index.warning = undefined;
}

export function warnOfSkipped(router: Router, index: Index, { message }: DtpError): void {
  noteUse(router, index)?.skipped.report(router, `Lookups skip a row, and perhaps others. ${message}`);
}

const advice =
  'Write its rows only with keys of the space that defines the index (space.from(key) makes one), and repair it with db.reindex(space).';

/** Call it after the first page of a lookup of current data. It resolves at once unless the page is empty, and never rejects. */
export async function checkLookup(router: Router, lookup: LookupDefinition, isEmpty: boolean): Promise<void> {
  const used = noteUse(router, lookup.index);
  // A space in tenants has had a version in force since before its first row.
  const sampling = lookup.space.tenant
    ? undefined
    : used?.coverage.runIfDue(router, () => findUncovered(router, lookup, used));
  if (!isEmpty) return;
  if (lookup.boundType !== undefined) await used?.boundType.runIfDue(router, () => findOtherType(router, lookup));
  await sampling;
}

async function findOtherType(
  router: Router,
  { index, prefix, boundType }: LookupDefinition,
): Promise<string | undefined> {
  // Bytes are left out, because they may be the key of the row.
  const entry = await firstKeyIn(router, { from: `${prefix}\x02`, to: `${prefix}\xff` }, calls);
  const type = entry === undefined ? undefined : partTypeAt(entry, prefix.length);
  if (type === undefined || type.name === boundType) return undefined;
  return (
    `The ${index.label} has values of type ${type.name}, which a bound of type ${boundType} never selects. ` +
    'Give bounds of the type that the index function returns; a Date counts as a number.'
  );
}

/** Each call takes the next page of keys, from the highest down, because new rows tend to have high keys. */
async function findUncovered(
  router: Router,
  lookup: LookupDefinition,
  { scans }: UsedIndex,
): Promise<string | undefined> {
  const { name } = lookup.space;
  const samples = [[name], { startsWith: [[name]] }].map(async (selector, i) => {
    const { range } = select(selector, router.view.partitions);
    const flags = RangeFlag.keysOnly | RangeFlag.reverse;
    if (scans[i]?.isDone !== false)
      scans[i] = new Pager(router, asking(router, calls), { range, moment: present, flags, isUrgent: true });
    const scan = scans[i];
    scan.moment = present;
    const { rows, at, line } = await scan.next(limits.pageRowsMax);
    const newest = [...each<[EncodedKey, Version, Cell]>(unpackRows(rows), 3)]
      .sort((a, b) => b[1] - a[1])
      .slice(0, sampleRows);
    return Promise.all(
      newest.map(async ([row]) => ((await isCovered(router, lookup, row, { at, line })) ? [] : [row])),
    );
  });
  const [row] = (await Promise.all(samples)).flat(2);
  if (row === undefined) return undefined;
  // The index may have been dropped during the check.
  const trust = await readTrust(router, lookup, present, calls);
  if (trust === null) return undefined;
  // Under a version in force, nodes refuse a write without the index.
  if (isBuiltState(trust.state)) return mismatchError(lookup, row).message;
  return (
    `Lookups in the ${lookup.index.label} miss the row ${inspect(decodeParts(row))}, and perhaps others: ` +
    `a command or program has written it without this index. ${advice}` +
    (lookup.index.isOfTable ? ' For a table of the gateway, tableSpace gives that space.' : '')
  );
}

async function isCovered(router: Router, lookup: LookupDefinition, key: EncodedKey, moment: Moment): Promise<boolean> {
  const { value, version } = await readAt(router, key, moment, calls);
  const rows = value === null ? [] : [{ key, version, value }];
  const missed = await firstMissedOf(router, lookup, { rows, moment }, calls);
  warnOfFunction(router, lookup.index);
  return missed === undefined;
}
