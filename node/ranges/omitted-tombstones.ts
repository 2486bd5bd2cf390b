/**
 * Keeps a quorum scan correct although replicas omit their tombstones.
 *
 * A tombstone matters only if another replica missed the deletion and returns an older value. So a replica reports an
 * upper bound on the versions that it omitted. A value below that bound, of a key for which that replica has no row, is
 * doubtful. The scan is then repeated at the same timestamp, and requests the tombstones of those keys.
 */
import { RowReader, type PackedRows } from '../../client/wire/messages/packed-rows.ts';
import type { Key, Version } from '../../client/wire/messages/transaction.ts';
import type { Page } from '../store/history/page.ts';

/** `pages` is by node. Keys beyond the end of any page are not merged, so they are not doubtful. */
export function doubtfulKeys(
  pages: ReadonlyMap<string, Page<PackedRows>>,
  isReverse: boolean,
  isReplica: (node: string, key: Key) => boolean,
): Key[] {
  const all = [...pages.values()];
  const isMerged = (key: Key): boolean =>
    all.every(({ next }) => next === null || (isReverse ? key >= next : key < next));
  const doubtful = new Set<Key>();
  for (const [node, { rows, omittedUpTo = 0 }] of pages) {
    for (const other of omittedUpTo === 0 ? [] : all) {
      for (const key of valuesMissingIn(rows, other.rows, omittedUpTo, isReverse))
        if (isMerged(key) && isReplica(node, key)) doubtful.add(key);
    }
  }
  return [...doubtful];
}

/** For each node, the tombstones of others that are newer than its values, as a flat list of key, version, null. */
export function* missedDeletions(
  pages: ReadonlyMap<string, Page<PackedRows>>,
): Generator<[node: string, entries: (Key | Version | null)[]]> {
  const deletedAt = new Map<Key, Version>();
  for (const { rows } of pages.values()) {
    for (const row = new RowReader(rows); row.hasRow; row.advance())
      if (row.bareCell === null) deletedAt.set(row.key, Math.max(row.version, deletedAt.get(row.key) ?? 0));
  }
  for (const [node, { rows }] of pages) {
    const entries: (Key | Version | null)[] = [];
    for (const row = new RowReader(rows); row.hasRow; row.advance()) {
      const version = deletedAt.get(row.key) ?? 0;
      if (row.bareCell !== null && row.version < version) entries.push(row.key, version, null);
    }
    if (entries.length > 0) yield [node, entries];
  }
}

/** The keys that have a value below the version in `theirs`, and no row in `ours`. */
function* valuesMissingIn(ours: PackedRows, theirs: PackedRows, below: number, isReverse: boolean): Generator<Key> {
  if (Buffer.compare(ours[0], theirs[0]) === 0) return;
  const own = new RowReader(ours);
  for (const row = new RowReader(theirs); row.hasRow; row.advance()) {
    while (own.hasRow && (isReverse ? own.key > row.key : own.key < row.key)) own.advance();
    if (row.bareCell !== null && row.version < below && !(own.hasRow && own.key === row.key)) yield row.key;
  }
}
