/** Loads the pages of LMDB tables in the thread pool, which all tables of the process share. */
import { clock, runLater, startTimer } from '../../../client/wire/real-clock.ts';
import { beginPoolWork } from '../ending.ts';
import type { PageSource } from './page-cache.ts';
import { areFaultsCounted, PageFaults, TimedFaults } from './page-faults.ts';

export interface Prefetching extends Pick<PageSource, 'keysAhead'> {
  prefetch(keys: readonly Buffer[], done: () => void): void;
}

/** The journal and LMDB's writer need a thread each. lmdb-js keeps 20 read transactions for prefetches. */
const jobsMax = Math.min(16, Math.max(1, (Number(process.env['UV_THREADPOOL_SIZE']) || 4) - 2));

const queued: (() => void)[] = [];
const exclusive: (() => void)[] = [];
let running = 0;
let isPaused = false;

function startNext(): void {
  if (running === 0 && exclusive.length > 0) {
    isPaused = true;
    for (const action of exclusive.splice(0)) action();
    runLater(() => {
      isPaused = false;
      startNext();
    });
  }
  while (!isPaused && exclusive.length === 0 && running < jobsMax && queued.length > 0) queued.shift()?.();
}

/** A table must stay mapped while a thread reads it, and lmdb-js closes one only when no table at all has a prefetch. */
export function betweenPrefetches(action: () => void): void {
  if (running === 0) action();
  else exclusive.push(action);
}

/** `current` returns the table in use, which a compaction replaces. */
export function lmdbPageSource(current: () => Prefetching): PageSource {
  const timed = areFaultsCounted() ? undefined : new TimedFaults();
  const faults = timed ?? new PageFaults();
  return {
    jobsMax,
    residentMs: 2_000,
    cautionMs: 100,
    nowMs: clock.monotonicMs,
    nextTurn: (action) => void startTimer(action, 1),
    takeFaults: () => faults.takeOwn(),
    timeReads: timed?.time,
    keysAhead: (place, bytes) => current().keysAhead(place, bytes),
    load(keys, done) {
      queued.push(() => {
        const ended = beginPoolWork();
        // Earlier faults are those of LMDB's writer.
        if (running++ === 0) faults.takeOthers();
        current().prefetch(keys, () => {
          const diskReads = faults.takeOthers();
          ended();
          running--;
          startNext();
          done(diskReads);
        });
      });
      startNext();
    },
  };
}
