/**
 * How a checkpoint's slices are spread over time.
 *
 * Written one right after the other they have the disk, a processor and much of the event loop for as long as the whole lasts, and at all
 * replicas at once, for their overlays fill alike: then every vote is late. So after each slice the disk is left to the journal for some
 * times as long as the slice took, slow disk or busy processor included, unless the checkpoint falls behind the time or what fills
 * meanwhile: it has to end long before the next one is due (as PostgreSQL paces its checkpoints, by `checkpoint_completion_target`).
 */
import type { Timer } from '../../../client/wire/environment.ts';
import type { Runtime } from '../../runtime/runtime.ts';

/** A slice takes a tenth of the time: three replicas on one disk then seldom write theirs at the same moment. */
const pausePerSlice = 9;
/** A slice that took seconds met a failing or stalled disk; to wait for minutes helps nobody. */
const pauseMsMax = 500;
/** The checkpoint has ended when half of what there was until the next one is left, of time and of room. */
const margin = 2;
/**
 * Flushes of the journal queue behind a slice. After a slow flush, a checkpoint therefore begins with a small share of the usual
 * slice, and doubles it while that adds little to the time of its quickest write. A disk that only has a long latency soon gets whole slices.
 */
const smallSlices = { afterFlushMs: 40, shareMin: 1 / 128, extraMs: 100 } as const;

export class CheckpointPacing {
  readonly #runtime: Pick<Runtime, 'clock' | 'after'>;
  readonly #cycleMs: () => number;
  readonly #filled: () => number;
  #sliceShare = 1;
  #quickestSliceMs = Infinity;
  #urgentAtMs = Infinity;
  #beganAtMs = 0;
  #sliceBeganAtMs = 0;
  #pause: { readonly timer: Timer; readonly next: () => void } | null = null;

  /**
   * `cycleMs`: the expected time from the start of this checkpoint to the start of the next.
   * `filled`: the share that is used of the room for new writes until then.
   */
  constructor(runtime: Pick<Runtime, 'clock' | 'after'>, cycleMs: () => number, filled: () => number) {
    this.#runtime = runtime;
    this.#cycleMs = cycleMs;
    this.#filled = filled;
  }

  /** The share of the usual size that the next slice should have. */
  get sliceShare(): number {
    return this.#isUrgent ? 1 : this.#sliceShare;
  }

  get #isUrgent(): boolean {
    return this.#runtime.clock.monotonicMs() >= this.#urgentAtMs;
  }

  /** A checkpoint begins. From `urgentAtMs` on, it writes whole slices and starts no pause. */
  begin(urgentAtMs: number, lastFlushMs = 0): void {
    this.#urgentAtMs = urgentAtMs;
    this.#sliceShare = lastFlushMs > smallSlices.afterFlushMs ? smallSlices.shareMin : 1;
    this.#quickestSliceMs = Infinity;
    this.#beganAtMs = this.#runtime.clock.monotonicMs();
    this.#sliceBeganAtMs = this.#beganAtMs;
  }

  /** A slice is written, and with it this share of the checkpoint. Runs the action when it is time for the next one. */
  pause(written: number, next: () => void): void {
    const nowMs = this.#runtime.clock.monotonicMs();
    if (this.#sliceShare < 1) this.#resizeSlices(nowMs - this.#sliceBeganAtMs);
    const aheadMs = this.#beganAtMs + (written * this.#cycleMs()) / margin - nowMs;
    const pauseMs = Math.min(pauseMsMax, aheadMs, pausePerSlice * (nowMs - this.#sliceBeganAtMs));
    const goOn = (): void => {
      this.#pause = null;
      this.#sliceBeganAtMs = this.#runtime.clock.monotonicMs();
      next();
    };
    if (this.#isUrgent || pauseMs <= 0 || written >= 1 || written < margin * this.#filled()) goOn();
    else this.#pause = { timer: this.#runtime.after(pauseMs, goOn), next: goOn };
  }

  #resizeSlices(tookMs: number): void {
    this.#quickestSliceMs = Math.min(this.#quickestSliceMs, tookMs);
    const mayGrow = tookMs < 2 * this.#quickestSliceMs + smallSlices.extraMs;
    this.#sliceShare = Math.max(smallSlices.shareMin, this.#sliceShare * (mayGrow ? 2 : 0.5));
  }

  /** A caller waits for the end of this checkpoint, and accepts pauses only until `atMs`. */
  hurry(atMs: number): void {
    this.#urgentAtMs = Math.min(this.#urgentAtMs, atMs);
    if (!this.#isUrgent) return;
    const pause = this.#pause;
    this.cancel();
    pause?.next();
  }

  /** There will be no next slice. */
  cancel(): void {
    this.#pause?.timer.cancel();
    this.#pause = null;
  }
}
