/**
 * How many partitions are switched at once under load.
 *
 * Until the newcomer is in sync their commits take the slow path, and a round of commits lasts as long as its slowest. It takes them in one
 * after another, the slower the more past they have. So it is given what it gets through in a few seconds, going by the last slice.
 */
import { sliceOf } from './next-view.ts';

/** From one switch to the next. Above the steward's pause, or no slice would grow. */
const intervalMsTarget = 3_000;
const sizeMin = 4;

export class SliceSize {
  #last = { size: 0, atMs: Number.NEGATIVE_INFINITY };

  at(nowMs: number, partitions: number): number {
    const sizeMax = sliceOf(partitions);
    const fitting = (this.#last.size * intervalMsTarget) / Math.max(1, nowMs - this.#last.atMs);
    return Math.min(sizeMax, Math.max(sizeMin, Math.ceil(sizeMax / 8), Math.round(fitting)));
  }

  switched(size: number, nowMs: number): void {
    this.#last = { size, atMs: nowMs };
  }
}
