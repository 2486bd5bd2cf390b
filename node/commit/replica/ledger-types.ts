/** The types of the transaction table (ledger.ts). */
import type { Vote } from '../../../client/wire/messages/messages.ts';
import type { Key } from '../../../client/wire/messages/transaction.ts';
import type { Views } from '../../membership/topology.ts';
import type { Allowance } from '../../store/history/pages.ts';
import type { Store } from '../../store/store.ts';
import type { SyncState } from '../../store/sync-state.ts';
import type { ListedRange } from '../body.ts';
import type { HybridClock } from '../clock.ts';
import type { TxnRecord } from './record.ts';

/** The part of the store that the transaction table uses. */
export type LedgerStore = Pick<Store, 'append' | 'alongWithNext' | 'head' | 'install' | 'segment'> & {
  readonly ownIdentity: { readonly current: { readonly rebornAt: number } };
  readonly syncState: Pick<SyncState, 'isInSync' | 'isLoading'>;
  readonly versions: Pick<Store['versions'], 'newerThan' | 'holds'> & {
    readonly tombstones: Pick<Store['versions']['tombstones'], 'collected'>;
  };
};

export type Objection =
  | { readonly vote: typeof Vote.stale; readonly key: Key | null; readonly version: number }
  | { readonly vote: typeof Vote.conflict; readonly key: Key; readonly holder: TxnRecord };

export interface LedgerOptions {
  readonly topology: Views;
  readonly store: LedgerStore;
  readonly clock: HybridClock;
  readonly nowMs: () => number;
  readonly outcomeRetentionMs: number;
  /** Keeps the bodies of all decided records, whatever memory they take. */
  readonly keepsBodies?: boolean;
  /** Whether the range may have changed on this replica since it was listed. By default always true. */
  readonly isStale?: (range: ListedRange, allowance: Allowance) => boolean;
}
