/** What a slow commit waited for, as its coordinator reports it to a client that traces the call. */
import { namesOf } from './fields.ts';
import type { Message } from './messages.ts';

/**
 * - `queue`: behind other transactions on the same keys, or for a place in a batch.
 * - `lock`: for a key that another transaction has locked.
 * - `validate`: for a majority to confirm the reads of a read-only transaction.
 * - `vote`, `accept`: for one replica's response in the first or second round, including its journal flush.
 * - `finish`: after the decision, for replicas to apply it or for the fresh values of a retry.
 */
export type NodeWaitKind = 'queue' | 'lock' | 'validate' | 'vote' | 'accept' | 'finish';

/** Times count from the arrival of the commit. `detail` is the holder of a lock, or the outcome of a vote or accept. */
export type WaitRow = [kind: NodeWaitKind, node: string, startMs: number, durationMs: number, detail: string | null];

/** In the trailing map of the response. */
export interface WaitReport {
  readonly tookMs: number;
  readonly waits: readonly WaitRow[];
}

const isWaitRow = (row: unknown): row is WaitRow =>
  Array.isArray(row) && ['string', 'string', 'number', 'number'].every((type, at) => typeof row[at] === type);

export function waitReportIn(response: Message): WaitReport | null {
  const { tookMs, waits } = namesOf(response);
  return typeof tookMs === 'number' && Array.isArray(waits) ? { tookMs, waits: waits.filter(isWaitRow) } : null;
}
