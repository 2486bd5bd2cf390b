/** Answers a request for the first row of a unique value with point reads. Only a scan can prove that there is none. */
import type { SpaceId } from '../../client/formats/space-record.ts';
import { noPackedRows, packRows, type PackedRows } from '../../client/wire/messages/packed-rows.ts';
import type { Key } from '../../client/wire/messages/transaction.ts';
import { dueMsOf } from '../../client/wire/values/expiry.ts';
import type { Client } from '../commit/client.ts';
import { localEntries } from '../commit/reads/local-entries.ts';
import type { ReadEntry, Reads } from '../commit/reads/quorum-reads.ts';
import type { BlockedView } from '../commit/recovery/blocked.ts';
import type { Ledger } from '../commit/replica/ledger.ts';
import { rowKeysIn, rowsBehind, type IndexRowsOptions } from './index-rows.ts';

export interface UniqueEntryOptions extends IndexRowsOptions {
  readonly reads: Pick<Reads, 'get' | 'waitsForHolds'>;
  readonly blocked: Pick<BlockedView, 'inTheWayOf'>;
  readonly ledger: Pick<Ledger, 'locks'>;
  readonly clock: { readonly wallMs: number };
  readonly nowMs: () => number;
}

export interface UniqueEntry {
  readonly client: Client;
  readonly request: number;
  readonly space: SpaceId;
  readonly key: Key;
  /** The client's commit validates the entry and the row, so this replica's copies will do. */
  readonly isValidated: boolean;
  readonly deadlineAtMs: number;
  readonly done: (entry: PackedRows, names: Record<string, unknown>) => void;
  readonly fallBack: () => void;
}

const packed = (key: Key, { version, value }: ReadEntry): PackedRows => packRows([key, version, value]);

export function readUniqueEntry(options: UniqueEntryOptions, wanted: UniqueEntry): void {
  const { topology, missedWrites, ledger, reads, blocked, clock, nowMs } = options;
  const { client, space, key, done, fallBack } = wanted;
  const isLive = ({ value, version }: ReadEntry): boolean =>
    value !== null && (dueMsOf(value, version) ?? Infinity) > clock.wallMs;
  const own = localEntries([key], options)?.[0];
  const copy = own !== undefined && isLive(own) ? packed(key, own) : noPackedRows;
  const [rowKey] = rowKeysIn(copy, space);
  if (rowKey === undefined || client.mayRead?.(rowKey) !== true) return fallBack();
  if (wanted.isValidated) {
    // A copy that is probably stale would cost a rerun.
    if (missedWrites.isBehind(topology.partitionOf(key)) || ledger.locks.holderOf(key, false) !== null)
      return fallBack();
    return done(copy, { isPoint: true, indexRows: rowsBehind([rowKey], client, options) });
  }
  const keys = [key, rowKey];
  if (reads.waitsForHolds(keys, () => readUniqueEntry(options, wanted))) return;
  if (blocked.inTheWayOf(keys) !== null) {
    client.reads?.releaseCapacity(wanted.request);
    return fallBack();
  }
  const found = (entries: ReadEntry[]): void => {
    const [entry, row] = entries as [ReadEntry, ReadEntry];
    const current = packed(key, entry);
    if (!entries.every(isLive) || rowKeysIn(current, space)[0] !== rowKey) return fallBack();
    done(current, { isPoint: true, rowsAt: packed(rowKey, row) });
  };
  // The scan gets the rest of the time, and reports what is in the way.
  reads.get(keys, (nowMs() + wanted.deadlineAtMs) / 2, found, fallBack);
}
