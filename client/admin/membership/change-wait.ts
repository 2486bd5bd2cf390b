/**
 * Polls the progress of a membership change. The change does not depend on this, so polling continues through outages.
 */
import { refuseUnknown } from '../../options.ts';
import { pause } from '../../connection/retry.ts';
import type { Router } from '../../connection/routing.ts';
import { DtpError } from '../../wire/errors.ts';
import type { FullView } from '../../wire/placement/full-view.ts';
import { newestView } from './members.ts';
import {
  newestOf,
  progressInquiry,
  statusInquiry,
  statusOfMembers,
  withoutAbsentEvacuated,
  type NodeStatus,
} from '../status.ts';

export interface WaitForChangeOptions {
  /** Also wait until these leaving members are no longer needed. */
  readonly gone?: readonly string[] | undefined;
  /** Called with the progress of the change. */
  readonly onProgress?: ((progress: ChangeProgress) => void) | undefined;
  /** Cancels the wait, not the change. */
  readonly signal?: AbortSignal | undefined;
}

export interface ChangeProgress {
  /** Replica moves; null when all replicas are in place. */
  readonly moves: { readonly done: number; readonly total: number } | null;
  /** Descriptions of what the change is waiting for. */
  readonly waitsFor: readonly string[];
}

const optionNames: Record<keyof WaitForChangeOptions, true> = { gone: true, onProgress: true, signal: true };
/**
 * Each poll queries all nodes, so the interval grows in a long change. The end is noticed at most an eighth of the
 * elapsed time late.
 */
const pollIntervalMsMin = 500;
const pollIntervalMsMax = 2_000;
const answerMs = 2_000;

export async function waitForChange(
  router: Router,
  options: WaitForChangeOptions,
  epochMin: number,
): Promise<FullView> {
  refuseUnknown(options, optionNames, 'the options of waitForChange');
  const { gone = [], onProgress, signal } = options;
  const isOver = ({ epoch, change, members }: FullView): boolean =>
    epoch >= epochMin && change === null && members.every(({ id, state }) => state === 'in' || !gone.includes(id));
  const beganAtMs = router.nowMs();
  const pollIntervalMs = (): number =>
    Math.min(pollIntervalMsMax, Math.max(pollIntervalMsMin, (router.nowMs() - beganAtMs) / 8));
  for (let moves: ChangeProgress['moves'] = null; ; await pause(router.environment, pollIntervalMs())) {
    // After the first view change no node runs 0.1.0, so the cheaper progress query is available.
    const nodes = await statusOfMembers(
      router,
      { timeoutMs: answerMs, signal },
      epochMin > 1 ? progressInquiry : statusInquiry,
    );
    const progress: ChangeProgress = progressIn(nodes) ?? { moves, waitsFor: ['an answer from any node'] };
    moves = progress.moves;
    // Views are large, so fetch one only when the change may have finished.
    if (moves === null && gone.every((id) => newestOf(nodes)?.members[id] === undefined)) {
      const fetched = await newestView(router, { timeoutMs: answerMs, signal }).catch((error: unknown) => {
        if (!(error instanceof DtpError) || !error.retryable) throw error;
      });
      if (fetched !== undefined && isOver(fetched.view)) return fetched.view;
    }
    onProgress?.(progress);
  }
}

/** Returns null if no node reports membership status. */
export function progressIn(nodes: readonly NodeStatus[]): ChangeProgress | null {
  const newest = newestOf(nodes);
  if (newest === undefined) return null;
  const { moves } = newest;
  const silent = withoutAbsentEvacuated(nodes)
    .filter(({ reachable }) => !reachable)
    .map(({ id }) => `${id}, which does not answer`);
  return {
    // A move counts as done at its switch, because moves are settled in batches of hundreds, many seconds apart.
    moves: moves && { done: moves.total - moves.left, total: moves.total },
    waitsFor: newestOf(nodes.filter(({ membership }) => membership?.isSteward))?.waitsFor ?? silent,
  };
}
