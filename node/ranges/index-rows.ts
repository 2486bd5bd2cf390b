/** The rows that index entries point to. */
import { spaceIdOfKey, type SpaceId } from '../../client/formats/space-record.ts';
import { limits } from '../../client/wire/limits.ts';
import { unpackRows, type Cell, type PackedRows } from '../../client/wire/messages/packed-rows.ts';
import type { Key, Value, Version } from '../../client/wire/messages/transaction.ts';
import { isTupleKey } from '../../client/wire/placement/tuple-keys.ts';
import { expiryBytes, hasExpiry, withoutExpiry } from '../../client/wire/values/expiry.ts';
import { decodeValue } from '../../client/wire/values/values.ts';
import type { Client } from '../commit/client.ts';
import { localEntries } from '../commit/reads/local-entries.ts';
import type { Topology } from '../membership/topology.ts';
import type { Store } from '../store/store.ts';

export interface IndexRowsOptions {
  readonly topology: Topology;
  readonly store: Store;
  readonly missedWrites: { isBehind(partition: number): boolean };
}

/** The longest key, with the header of a value and an expiry. */
const entryBytesMax = limits.keyBytesMax + 8 + expiryBytes;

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

export function rowKeysIn(entries: PackedRows, space: SpaceId): Key[] {
  const [rows, keys] = [unpackRows(entries), [] as Key[]];
  for (let at = 2; at < rows.length; at += 3) {
    const key = rowKeyIn(rows[at] as Cell, space);
    if (key !== null) keys.push(key);
  }
  return keys;
}

/** Null unless the entry points into its space. Whoever may write it can make it point to any key, including a system key. */
export function rowKeyIn(entry: Cell, space: SpaceId): Key | null {
  if (!(entry instanceof Uint8Array) || entry.length > entryBytesMax) return null;
  try {
    const bytes = decodeValue(withoutExpiry(entry));
    if (!(bytes instanceof Uint8Array) || bytes.length > limits.keyBytesMax) return null;
    const key = Buffer.from(bytes).toString('latin1');
    return isTupleKey(key) && spaceIdOfKey(key) === space ? key : null;
  } catch {
    return null; // Nodes store values without checking them.
  }
}
