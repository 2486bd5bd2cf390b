/**
 * What a node adds to its status for the dashboard. The request carries `{ activity: { [node ID]: cursor } }` as a named
 * extension, which earlier releases ignore.
 */
import type { Sample } from './samples.ts';

/** The position up to which a node has reported: its incarnation, its monotonic clock, and the time of its last sample. */
export type ActivityCursor = readonly [incarnation: number, monotonicMs: number, sampledAtMs: number];

/** Without a cursor, slow commits and contended keys are reported for this long. */
export const activityWindowMs = 60_000;

export interface SlowCommit {
  readonly transaction: string;
  readonly tookMs: number;
  readonly agoMs: number;
  readonly answer: 'committed' | 'aborted' | 'failed';
}

export interface ContendedKey {
  /** Encoded. */
  readonly key: string;
  /** How often a commit waited for the key, and how often one was aborted because of it. */
  waits: number;
  conflicts: number;
  /** The latest of these commits. */
  readonly transaction: string;
}

export interface WaitingCommit {
  readonly transaction: string;
  readonly waitedMs: number;
  readonly state: 'waiting' | 'running' | 'applying' | 'offering' | 'leased';
  /** The encoded key that it last queued for, and the transaction that had locked it. */
  readonly key: string | null;
  readonly holder: string | null;
}

export interface Activity {
  readonly cursor: ActivityCursor;
  readonly wallMs: number;
  readonly freeBytes: number | null;
  /** These three cover the time since the cursor. */
  readonly samples: readonly Sample[];
  readonly slowest: readonly SlowCommit[];
  readonly contended: readonly ContendedKey[];
  /** The oldest commits in progress. */
  readonly waiting: readonly WaitingCommit[];
}
