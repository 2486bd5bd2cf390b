/**
 * The rows that a page of index entries points to, from this replica alone. They save a transaction's lookup its second round trip.
 * The client reads any row that is left out, and its commit validates all of them.
 */
import { limits } from '../../client/wire/limits.ts';
import { each } from '../../client/wire/messages/flat.ts';
import { unpackRows, type Cell, type PackedRows } from '../../client/wire/messages/packed-rows.ts';
import type { Key, Value, Version } from '../../client/wire/messages/transaction.ts';
import { isTupleKey } from '../../client/wire/placement/tuple-keys.ts';
import { hasExpiry } from '../../client/wire/values/expiry.ts';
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

/** The longest key, with the header of a value. */
const entryBytesMax = limits.keyBytesMax + 8;

/** Flat: key, version, value. */
export function rowsBehind(entries: PackedRows, client: Client, options: IndexRowsOptions): (Key | Version | Value)[] {
  const { topology, missedWrites } = options;
  const rows: (Key | Version | Value)[] = [];
  let bytes = 0;
  for (const [, , cell] of each<[Key, Version, Cell]>(unpackRows(entries), 3)) {
    const key = keyIn(cell);
    // Whoever may write an entry can make it point to any key, including a system key.
    if (key === null || !isTupleKey(key) || client.mayRead?.(key) !== true) continue;
    const row = missedWrites.isBehind(topology.partitionOf(key)) ? undefined : localEntries([key], options)?.[0];
    if (row === undefined) continue;
    bytes += key.length + (row.value?.length ?? 0);
    if (bytes > limits.pageBytesTarget) break;
    if (!hasExpiry(row.value)) rows.push(key, row.version, row.value);
  }
  return rows;
}

/** An entry has the expiry of its row, and such a row needs a read, which deletes it if it is due. */
function keyIn(cell: Cell): Key | null {
  if (!(cell instanceof Uint8Array) || cell.length > entryBytesMax || hasExpiry(cell)) return null;
  try {
    const key = decodeValue(cell);
    return key instanceof Uint8Array && key.length <= limits.keyBytesMax ? Buffer.from(key).toString('latin1') : null;
  } catch {
    return null; // Nodes store values without checking them.
  }
}
