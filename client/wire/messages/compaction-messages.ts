/** The messages and the status of table compaction. */
import { finite, message, request } from './field-types.ts';

export const compactionMessages = {
  /** Starts a compaction, or joins the one that is under way. The answer is `statusIs`, and does not wait for it. */
  compact: message(230, request),
  /** Requests or renews a vote for the sender's compaction lease. A refusal has no answer. It needs feature level 4. */
  compactionWanted: message(231, ['askedAtMs', finite]),
  compactionGranted: message(232, ['askedAtMs', finite]),
  compactionReleased: message(233),
};

export interface CompactedSizes {
  /** The size of the table file before the compaction. */
  readonly bytesBefore: number;
  /** Its size afterwards. */
  readonly bytesAfter: number;
  /** Earlier versions, including deleted values, that the history window still keeps in the file. */
  readonly historyBytes: number;
  /** Deleted keys that the file still has to keep. */
  readonly tombstones: number;
}

export interface CompactionFailure {
  /** The error code of the failure. */
  readonly code: 'disk-full' | 'disk-failed' | 'unavailable';
  /** Describes the failure for an operator. */
  readonly problem: string;
}

export interface CompactionStatus {
  /** The size of the table file. */
  readonly fileBytes: number;
  /** The free pages of the file. A compaction also returns the free parts of used pages. */
  readonly freeBytes: number;
  /** Present from the request or automatic start of a compaction until its end. It counts rows of the table. */
  readonly progress?: { readonly done: number; readonly total: number | null; readonly obstacle?: string };
  /** The outcome of the last compaction since the node started. */
  readonly last?: CompactedSizes | CompactionFailure;
}
