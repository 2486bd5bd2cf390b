/** The system key that closes a cluster for a bulk load (docs/how-features-work.md). Its value is JSON. */
import type { Value, Version } from '../../wire/messages/transaction.ts';
import { reservedKey } from '../../wire/placement/reserved-keys.ts';

export const loadingMarkKey = reservedKey('loading');

/** Older nodes ignore `restoring`. */
export const levelOfClosedRestores = 5;

export type LoadingMark =
  /**
   * `version`: where history begins after the last load, or 0. `awaitsLedger`: a backup with a ledger is being restored, and only that
   * restore may write until the ledger's prefixes are in force. `restoring`: the time of a backup that is being restored by transactions.
   * The replicas work as usual, but the nodes admit only the requests of a restore. `isDiscarding`: that restore was given up, and its rows
   * are being deleted.
   */
  | {
      readonly phase: 'open';
      readonly version: Version;
      readonly awaitsLedger?: true;
      readonly restoring?: string;
      readonly isDiscarding?: true;
    }
  /**
   * The cluster had no keys at `emptyAt`. No row has been sent, so any command may proceed or reopen it. `line`: the timeline that a
   * restore must end before it proceeds.
   */
  | { readonly phase: 'closing'; readonly emptyAt: Version; readonly line?: string }
  /** All rows get this version. `id` identifies them, and `time` is that of their backup, or null for an import. */
  | { readonly phase: 'loading'; readonly version: Version; readonly id: string; readonly time: string | null };

export const neverLoaded: LoadingMark = { phase: 'open', version: 0 };

export function openMark(version: Version, awaitsLedger: boolean, restoring?: string): LoadingMark {
  return {
    phase: 'open',
    version,
    ...(awaitsLedger && { awaitsLedger }),
    ...(restoring !== undefined && { restoring }),
  };
}

export function awaitsLedger(mark: LoadingMark): boolean {
  return mark.phase === 'open' && mark.awaitsLedger === true;
}

export function encodeMark(mark: LoadingMark): Uint8Array {
  return Buffer.from(JSON.stringify(mark));
}

/** Null if the value is not a mark. */
export function decodeMark(value: Value): LoadingMark | null {
  if (value === null) return neverLoaded;
  try {
    const mark = JSON.parse(Buffer.from(value).toString()) as LoadingMark;
    const timestamp = mark.phase === 'closing' ? mark.emptyAt : mark.version;
    const isKnown = mark.phase === 'loading' ? typeof mark.id === 'string' : ['open', 'closing'].includes(mark.phase);
    return isKnown && Number.isSafeInteger(timestamp) && timestamp >= 0 ? mark : null;
  } catch {
    return null;
  }
}
