/**
 * Nodes delete expired keys only for a read of the present, so a later page of a list can have keys that had expired when the list began.
 * No single clock may decide that. The client reads such keys again in the present, and leaves out those that the nodes have deleted.
 */
import type { Router } from '../connection/routing.ts';
import type { EncodedKey } from '../keys/keys.ts';
import { each } from '../wire/messages/flat.ts';
import { packRows, RowReader, unpackRows, type Cell, type PackedRows } from '../wire/messages/packed-rows.ts';
import type { Version } from '../wire/messages/transaction.ts';

/** A node's current read timestamp may lag its clock by about half of this. */
export const presentLagMs = 100;

export interface DueKey {
  readonly key: EncodedKey;
  readonly version: Version;
  readonly dueMs: number;
}

/** Whether a key may have expired before a list with this timestamp began. `dueMs` is 0 for a key without an expiry. */
export const wasDue = (router: Router, dueMs: number, at: Version): boolean =>
  dueMs > 0 && dueMs <= router.wallMsAt(at) + presentLagMs;

export function dueKeysIn(router: Router, rows: PackedRows, at: Version): DueKey[] {
  const due: DueKey[] = [];
  for (const row = new RowReader(rows); row.hasRow; row.advance()) {
    const dueMs = Number(row.bareCell);
    if (wasDue(router, dueMs, at)) due.push({ key: row.key, version: row.version, dueMs });
  }
  return due;
}

/** `current` is the key's version in the present, or 0 if it is absent. A key that has been written since may have been renewed in time. */
export const hadExpired = (router: Router, { version, dueMs }: DueKey, current: Version, at: Version): boolean =>
  current === 0 || (current !== version && dueMs <= router.wallMsAt(at));

export function rowsWithout(rows: PackedRows, keys: ReadonlySet<EncodedKey>): PackedRows {
  return packRows([...each<[EncodedKey, Version, Cell]>(unpackRows(rows), 3)].filter(([key]) => !keys.has(key)).flat());
}
