/** The rows that index entries point to. */
import { rowKeyAt } from '../../client/formats/index-entry.ts';
import type { SpaceId } from '../../client/formats/space-record.ts';
import { limits } from '../../client/wire/limits.ts';
import { RowReader, type PackedRows } from '../../client/wire/messages/packed-rows.ts';
import type { Key, Value, Version } from '../../client/wire/messages/transaction.ts';
import { hasExpiry } from '../../client/wire/values/expiry.ts';
import type { Client } from '../commit/client.ts';
import { localEntries } from '../commit/reads/local-entries.ts';
import type { Topology } from '../membership/topology.ts';
import type { Store } from '../store/store.ts';

export interface IndexRowsOptions {
  readonly topology: Topology;
  readonly store: Store;
  readonly missedWrites: { isBehind(partition: number): boolean };
}

/**
 * This replica's copies, which save a transaction's lookup its second round trip. The client reads any row that is left out, and its
 * commit validates all of them. Flat: key, version, value.
 */
export function rowsBehind(keys: readonly Key[], client: Client, options: IndexRowsOptions): (Key | Version | Value)[] {
  const { topology, missedWrites } = options;
  const rows: (Key | Version | Value)[] = [];
  let bytes = 0;
  for (const key of keys) {
    if (client.mayRead?.(key) !== true) continue;
    const row = missedWrites.isBehind(topology.partitionOf(key)) ? undefined : localEntries([key], options)?.[0];
    if (row === undefined) continue;
    bytes += key.length + (row.value?.length ?? 0);
    if (bytes > limits.pageBytesTarget) break;
    // Such a row needs a read, which deletes it if it is due.
    if (!hasExpiry(row.value)) rows.push(key, row.version, row.value);
  }
  return rows;
}

/** The client knows whether the space lies in tenants, and ignores the rows of the other kind. */
export function rowKeysIn(entries: PackedRows, space: SpaceId): Key[] {
  const keys: Key[] = [];
  for (const entry = new RowReader(entries); entry.hasRow; entry.advance()) {
    const key = rowKeyAt(entry, space) ?? rowKeyAt(entry, space, true);
    if (key !== null) keys.push(key);
  }
  return keys;
}
