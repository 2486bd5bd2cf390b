/**
 * Repairs, at the start of a node, the timestamps above 2^53 that 0.3.0 and earlier stored while the clock was past 2094.
 *
 * No message can carry such a timestamp, and no row can have it as its version. So no client or other node has learned
 * of a commit at one, and none was applied: leaving out the records aborts the transaction. A limit on future votes is
 * lowered to a timestamp that is still above everything that was read or written.
 */
import { ticksPerMs } from '../../../client/wire/instants.ts';
import { Kind, type JournalRecord } from '../../store/records.ts';
import type { Store } from '../../store/store.ts';
import type { HybridClock } from '../clock.ts';
import type { ReadWatermarks } from './read-watermarks.ts';

/** More than a read, or a collection of tombstones, can have been ahead of the clock. */
const margin = 2_000 * ticksPerMs;

export const isOverflowed = (timestamp: number): boolean => timestamp > Number.MAX_SAFE_INTEGER;

export function isOverflowedVote(record: JournalRecord): boolean {
  if (record[0] === Kind.prepared || record[0] === Kind.accepted) return isOverflowed(record[6]);
  return record[0] === Kind.outcome && isOverflowed(record[4]);
}

export interface OverflowedLimits {
  readonly clock: Pick<HybridClock, 'now' | 'observe'>;
  readonly readWatermarks: ReadWatermarks;
  readonly store: Pick<Store, 'versions' | 'past'>;
}

/** Call after the replay. */
export function lowerOverflowedLimits({ clock, readWatermarks, store: { versions, past } }: OverflowedLimits): void {
  // Only a partition without other replicas can have agreed on such a timestamp, so all its tombstones may go.
  for (const partition of versions.tombstones.overflowed) versions.collect(partition, past.newest);
  if (!readWatermarks.all.some(isOverflowed)) return;
  const usable = new Set(readWatermarks.all.filter((timestamp) => !isOverflowed(timestamp)));
  const substitute = Math.max(past.newest, clock.now, ...usable) + margin;
  clock.observe(substitute);
  readWatermarks.lowerTo(substitute);
}
