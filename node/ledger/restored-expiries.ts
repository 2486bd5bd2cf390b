/**
 * Records the expiries that a restored ledger has missed. A restore leaves out the keys that have expired since the
 * backup, and those that expire during it are deleted before the ledger records again.
 */
import type { Key, Version } from '../../client/wire/messages/transaction.ts';
import type { ClusterRows } from './cluster-rows.ts';
import type { Recorder } from './recorder.ts';
import type { Task } from './tasks.ts';

export interface ExpiredKeys {
  /** All changes after this timestamp are recorded. */
  readonly upTo: Version;
  /** Their values in the backup had expired by then. */
  readonly keys: readonly Key[];
}

/** Replicas refuse an expiry that is not due by their clocks, and `upTo` may be ahead of those. The keys are absent anyway. */
const longAgoMs = 1;

/** Repeating it with the same `upTo` adds nothing, because it deletes the keys again, which gives them a later version. */
export function* recordExpiries(rows: ClusterRows, recorder: Recorder, { upTo, keys }: ExpiredKeys): Task<void> {
  const covered = [...new Set(keys)].filter(recorder.covers);
  if (covered.length === 0) return;
  const entries = yield* rows.getMany(covered);
  // A value that is still stored is recorded when it is swept.
  const missed = covered.filter((_key, i) => entries[i]?.value === null && entries[i].version <= upTo);
  if (missed.length === 0) return;
  yield* rows.commit(
    missed.flatMap((key) => [key, 0]),
    missed.flatMap((key) => [key, null]),
    longAgoMs,
  );
}
