/**
 * How many partitions are switched at once.
 *
 * Until the new replica is in sync, their groups tolerate one failure less and their commits take the slow path. It
 * syncs them one after another, more slowly the more history they have. So a slice is as much as it can sync in a few
 * seconds, judging by the last slice.
 */
import { sliceOf } from './next-view.ts';

/** The target time between switches. It must exceed the rebalance coordinator's pause, or slices would never grow. */
const intervalMsTarget = 3_000;
const sizeMin = 4;
/** Relative to the largest slice: the first of a change, and the smallest. */
const share = { first: 1 / 8, least: 1 / 64 } as const;

export class SliceSize {
  #last = { size: 0, atMs: Number.NEGATIVE_INFINITY };

  at(nowMs: number, partitions: number): number {
    const sizeMax = sliceOf(partitions);
    const sinceMs = Math.max(1, nowMs - this.#last.atMs);
    const fitting = this.#last.size === 0 ? share.first * sizeMax : (this.#last.size * intervalMsTarget) / sinceMs;
    return Math.min(sizeMax, Math.max(sizeMin, Math.ceil(share.least * sizeMax), Math.round(fitting)));
  }

  switched(size: number, nowMs: number): void {
    this.#last = { size, atMs: nowMs };
  }

  /** No change is under way. */
  reset(): void {
    this.#last = { size: 0, atMs: Number.NEGATIVE_INFINITY };
  }
}
