/**
 * Decides whether a journal block is flushed by the event loop's own thread.
 *
 * On a fast disk, handing a small write to the thread pool and back costs about as much as the flush. An inline write blocks the event
 * loop, so it is used only for a caller that makes one write after another, and only while the disk is fast.
 */
import type { InlinePolicy } from '../runtime/log-file.ts';

const bytesMax = 4_096;
/** From the end of one write to the beginning of the next. */
const gapMsMax = 2;
const averageMsMax = 1;
/** The weight of the latest write in the average. */
const weight = 1 / 8;
/** After slow inline writes, this many go to the pool before the disk is tried again. */
const pooledAfterSlow = 256;

export class InlineWrites implements InlinePolicy {
  #endedAtMs = Number.NEGATIVE_INFINITY;
  #averageMs = 0;
  #pooledLeft = 0;

  allows(bytes: number, nowMs: number): boolean {
    return this.#pooledLeft === 0 && bytes <= bytesMax && nowMs - this.#endedAtMs <= gapMsMax;
  }

  blocked(ms: number): void {
    this.#averageMs += weight * (ms - this.#averageMs);
    if (this.#averageMs <= averageMsMax) return;
    this.#averageMs = 0;
    this.#pooledLeft = pooledAfterSlow;
  }

  ended(nowMs: number): void {
    this.#endedAtMs = nowMs;
    if (this.#pooledLeft > 0) this.#pooledLeft--;
  }
}
