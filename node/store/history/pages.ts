/** Reads one replica's rows of a range at a timestamp, or its changes, in pages of a few milliseconds of work. */
import { dueMsOf } from '../../../client/wire/values/expiry.ts';
import { contains, type KeyRange } from '../../../client/wire/placement/key-range.ts';
import { partsOf } from '../../../client/wire/placement/space-range.ts';
import { limits } from '../../../client/wire/limits.ts';
import { EXPIRED, type Cell, type Rows } from '../../../client/wire/messages/range-messages.ts';
import type { Key, Value, Version } from '../../../client/wire/messages/transaction.ts';
import type { Versions } from '../versions.ts';
import type { Visitor } from './deleted-spans.ts';
import type { Page, PageWanted } from './page.ts';
import type { Mvcc } from './mvcc.ts';
import type { Note } from './note.ts';

export interface Source {
  readonly past: Pick<Mvcc, 'history' | 'index' | 'deleted' | 'isIndexed' | 'unindexed'> & { rowsVisited: number };
  readonly versions: Pick<Versions, 'entryFound' | 'cold'>;
}

const changesPassedMax = 5_000;
const bytesCountedAsRow = 1_024;

/** What the validation of one transaction may still look at, over all its ranges. */
export interface Allowance {
  changes: number;
  keys: number;
}

export function newAllowance(): Allowance {
  return { changes: 10 * changesPassedMax, keys: 4 * limits.transactionRowsMax };
}

export function bytesOfRow(key: Key, cell: Cell): number {
  return 2 * key.length + 16 + (cell instanceof Uint8Array ? cell.length : 0);
}

export function readPage(source: Source, wanted: PageWanted, isMine: (partition: number) => boolean): Page {
  const { limit, since, at, range } = wanted;
  if (limit === 0 || (since !== null && latestBound(source, range) <= since)) return { rows: [], upTo: at, next: null };
  if (since !== null) return changesUpTo(source, wanted, since, isMine);
  return range.only === undefined ? rowsAt(source, wanted, isMine) : keysAt(source, range.only, wanted, isMine);
}

/** The rows include tombstones, because another replica may have missed a deletion. */
function keysAt(
  { past, versions }: Source,
  keys: ReadonlyMap<Key, number>,
  { at, limit, withValues }: PageWanted,
  isMine: (partition: number) => boolean,
): Page {
  const rows: Rows = [];
  let bytes = 0;
  for (const [key, partition] of keys) {
    if (rows.length >= 3 * limit || bytes >= limits.pageBytesTarget) return { rows, upTo: at, next: key };
    const entry = versions.cold.orSkip(() => {
      const head = isMine(partition) ? versions.entryFound(partition, key, undefined) : undefined;
      return head && past.history.entryAt(key, at, head);
    });
    past.rowsVisited += 1 + (entry?.value?.length ?? 0) / bytesCountedAsRow;
    if (entry === undefined) continue;
    rows.push(key, entry.version, cellOf(entry.value, entry.version, withValues));
    bytes += bytesOfRow(key, entry.value);
  }
  return { rows, upTo: at, next: null };
}

function rowsAt(source: Source, wanted: PageWanted, isMine: (partition: number) => boolean): Page {
  const { past, versions } = source;
  const { range, at, limit, isReverse, withValues, tombstonesOf, skippedMax = limits.pageRowsMax } = wanted;
  const rows: Rows = [];
  let live = 0;
  let passed = 0;
  let bytes = 0;
  let last = '';
  let omitted = 0;
  let valueBytesLeft = wanted.valueBytesMax ?? Infinity;
  let next: Key | null = null;
  const visit: Visitor = ({ key, partition, row }) => {
    if (live >= limit || passed++ >= limit + skippedMax || bytes >= limits.pageBytesTarget || valueBytesLeft <= 0) {
      next = isReverse ? last : key;
      return 'stop';
    }
    last = key;
    past.rowsVisited++;
    if (partition < range.first || partition >= range.end || !isMine(partition)) return 'unread';
    // A row that has to be loaded first counts as live, so that no more are loaded than the page can take.
    live++;
    const head = versions.entryFound(partition, key, row);
    const entry = head && past.history.entryAt(key, at, head);
    live--;
    if (entry === undefined) return head;
    if (entry.value !== null) {
      live++;
      valueBytesLeft -= entry.value.length;
      past.rowsVisited += entry.value.length / bytesCountedAsRow;
    } else if (tombstonesOf) {
      omitted = Math.max(omitted, entry.version);
      return head;
    }
    rows.push(key, entry.version, cellOf(entry.value, entry.version, withValues));
    bytes += bytesOfRow(key, entry.value);
    return head;
  };
  let skipped = 0;
  for (const part of isReverse ? partsOf(range).reverse() : partsOf(range))
    if (next === null) skipped = Math.max(skipped, past.deleted.walk(part, isReverse, tombstonesOf ? at : -1, visit));
  versions.cold.pages.endIfSkipped();
  const omittedUpTo = Math.max(omitted, skipped);
  if (omittedUpTo === 0) return { rows, upTo: at, next };
  return { rows: withTombstones(source, rows, wanted, isMine), upTo: at, next, omittedUpTo };
}

/** Adds the tombstones that were requested by key. */
function withTombstones(
  { past, versions }: Source,
  rows: Rows,
  { range, at, isReverse, tombstonesOf = [] }: PageWanted,
  isMine: (partition: number) => boolean,
): Rows {
  if (tombstonesOf.length === 0) return rows;
  const all = Array.from({ length: rows.length / 3 }, (_, i) => rows.slice(3 * i, 3 * i + 3));
  versions.cold.each(tombstonesOf, (key) => {
    const partition = past.index.partitionOf(key);
    const head = contains(range, key, partition) && isMine(partition) && versions.entryFound(partition, key, undefined);
    const entry = head ? past.history.entryAt(key, at, head) : undefined;
    if (entry?.value === null) all.push([key, entry.version, null]);
  });
  versions.cold.pages.endIfSkipped();
  past.rowsVisited += tombstonesOf.length;
  return all.sort(([a], [b]) => ((a as Key) < (b as Key) === isReverse ? 1 : -1)).flat();
}

function changesUpTo(
  { past, versions }: Source,
  wanted: PageWanted,
  since: Version,
  isMine: (partition: number) => boolean,
): Page {
  const { history } = past;
  const { range, resume, limit, withValues } = wanted;
  const notes: Note[] = [];
  let upTo = wanted.at;
  let passed = 0;
  let last = 0;
  for (const note of history.changesAfter(since, range)) {
    const { key, partition, version } = note;
    if (version > last && (passed >= changesPassedMax || notes.length >= limit)) upTo = Math.min(upTo, version - 1);
    if (version > upTo) break;
    last = version;
    passed++;
    if (contains(range, key, partition) && isMine(partition) && (version > since + 1 || key >= (resume ?? '')))
      notes.push(note);
  }
  past.rowsVisited += passed;
  const rows: Rows = [];
  let bytes = 0;
  for (const { key, version, value: noted } of notes.sort(inOrderOfWatches)) {
    if (rows.at(-3) === key && rows.at(-2) === version) continue;
    if (bytes >= limits.pageBytesTarget) return { rows, upTo: version - 1, next: rows.at(-2) === version ? key : null };
    const entry =
      noted === undefined ? versions.cold.orSkip(() => history.entryAt(key, version)) : { version, value: noted };
    // The version was lost with a damaged row, and the sync sources no longer kept it either.
    if (entry?.version !== version) continue;
    rows.push(key, version, cellOf(entry.value, version, withValues));
    bytes += bytesOfRow(key, entry.value);
  }
  return { rows, upTo, next: null };
}

/** If a deletion was noted twice, the note that marks it as an expiry sorts first. */
function inOrderOfWatches(a: Note, b: Note): number {
  return (
    a.version - b.version ||
    (a.key === b.key ? Number(b.value === EXPIRED) - Number(a.value === EXPIRED) : a.key < b.key ? -1 : 1)
  );
}

function cellOf(value: Value | typeof EXPIRED, version: Version, withValues: boolean): Cell {
  return withValues || !value ? value : (dueMsOf(value, version) ?? 0);
}

function latestBound({ past: { history } }: Source, { first, end }: KeyRange): Version {
  return end - first === 1 ? history.latestIn(first) : history.latest;
}

/** The version of the range's newest change, or `since` if none is newer. If that is costly to find, an upper bound. */
export function newestIn(source: Source, range: KeyRange, since: Version): Version {
  const bound = latestBound(source, range);
  if (bound <= since) return since;
  let newest = since;
  let passed = 0;
  for (const { key, partition, version } of source.past.history.changesAfter(since, range)) {
    source.past.rowsVisited++;
    if (++passed > changesPassedMax) return bound;
    if (contains(range, key, partition)) newest = version;
  }
  return newest;
}

/** Checks the changes since then or, if there are too many, the keys. Also true if there are too many of both. */
export function hasChanged(source: Source, range: KeyRange, since: Version, allowance = newAllowance()): boolean {
  const key = changedKey(source, range, since, allowance);
  return key === undefined ? hasNewerKey(source, range, since, allowance) : key !== null;
}

/** The first key changed since then; null for none; undefined if that is too costly to determine. */
export function changedKey(
  source: Source,
  range: KeyRange,
  since: Version,
  allowance: Allowance,
): Key | null | undefined {
  if (latestBound(source, range) <= since) return null;
  let passed = 0;
  for (const { key, partition } of source.past.history.changesAfter(since, range)) {
    if (contains(range, key, partition)) return key;
    if (++passed > changesPassedMax || --allowance.changes < 0) return undefined;
  }
  return null;
}

function hasNewerKey({ past, versions }: Source, range: KeyRange, since: Version, allowance: Allowance): boolean {
  let isNewer = false;
  past.deleted.walk(range, false, since, ({ key, partition, row }) => {
    const head = contains(range, key, partition) ? versions.entryFound(partition, key, row) : 'unread';
    isNewer = --allowance.keys < 0 || (typeof head === 'object' && head.version > since);
    return isNewer ? 'stop' : head;
  });
  return isNewer;
}
