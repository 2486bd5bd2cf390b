/** Words for jobs and queues that `dtp queue` and the dashboard share. */
import { plural } from '../../diagnosis/problem.ts';
import type { JobInfo, QueueLimit, QueueStatus } from '../../index.ts';

const causes: Record<NonNullable<JobInfo['waitsFor']>, string> = {
  'ordering-key': 'behind an earlier job of its ordering key',
  'dead-letter': 'behind a dead letter of its ordering key',
  transaction: 'a joined database has not committed yet',
  resume: 'the queue is paused',
  worker: 'the queue has no worker',
  limit: 'waits for its turn under the limit',
  turn: 'waits for a free worker',
};

/** Why the job is in its state, if that is not obvious. */
export function remarkOn({ state, waitsFor, hasSuccessor, attempts }: JobInfo): string {
  if (waitsFor !== null) return causes[waitsFor];
  if (hasSuccessor) return 'a successor follows it';
  return state === 'delayed' && attempts > 0 ? 'waits for its next attempt' : '';
}

export function limitText({ jobs, perMs = 0, running }: QueueLimit): string {
  const window = perMs % 1_000 === 0 ? `${perMs / 1_000} s` : `${perMs} ms`;
  return [jobs && `${jobs} per ${window}`, running && `${running} at once`].filter(Boolean).join(', ');
}

export const lacksWorker = ({ workers, paused, oldestAgeMs, schedules }: QueueStatus): boolean =>
  workers === 0 && !paused && (oldestAgeMs !== null || schedules.some(({ next }) => next.getTime() < Date.now()));

export function notesOn({ warnings, blockedBy, heldBack }: QueueStatus): string[] {
  const holds = heldBack
    .filter(({ jobs }) => jobs > 0)
    .map(
      ({ id, orderBy, jobs }) =>
        `Dead letter ${id} holds back ${plural(jobs, 'job')} of the ordering key ${orderBy}. Retry or drop it.`,
    );
  return [
    ...warnings,
    ...holds,
    ...(blockedBy === null ? [] : [`Message ${blockedBy.id} blocks the relay: ${blockedBy.error}`]),
  ];
}
