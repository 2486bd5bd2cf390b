/**
 * How many bytes of blocks to request from one source at once.
 *
 * Votes wait behind the blocks, on the link and in the source's event loop. So the blocks of one request may take only
 * about as long as a call takes there anyway: a round trip and its variation.
 */

/** The first request is small, so that it measures the round trip. */
const bytesLimits = { min: 1_024, max: 1_024 * 1_024 } as const;
/** Heartbeats wait behind the blocks too, and a session ends after about 900 ms of silence. */
const delayMsLimits = { min: 3, max: 250 } as const;
/**
 * Evenly spread times lie three mean drops above the quickest on average, so less would let the window collapse. More
 * would let two nodes that copy from each other raise each other's windows.
 */
const dropsPerVariation = 3;
const dropsAveraged = 16;
/** A slow answer may be chance, but a quick one proves that there is room. */
const step = { up: 2, down: 0.85 } as const;

export class FetchWindow {
  bytes: number = bytesLimits.min;
  #quickestMs = Infinity;
  #meanDropMs = 0;
  #last = { bytes: 1, ms: 0 };

  /** All blocks of a request have arrived. */
  took(bytes: number, ms: number): void {
    if (bytes === 0) return;
    // A round trip that has become longer would keep the window closed for good, so the smallest request measures it again.
    this.#quickestMs = this.bytes === bytesLimits.min ? ms : Math.min(this.#quickestMs, ms);
    // Only a time that falls by more than the size explains is certain to be variation, and not this window's doing.
    const dropMs = Math.max(0, this.#last.ms * Math.min(1, bytes / this.#last.bytes) - ms);
    this.#meanDropMs += (dropMs - this.#meanDropMs) / dropsAveraged;
    this.#last = { bytes, ms };
    const delayMs = delayMsLimits.min + this.#quickestMs + dropsPerVariation * this.#meanDropMs;
    const factor = (this.#quickestMs + Math.min(delayMsLimits.max, delayMs)) / ms;
    const fitting =
      factor >= 1 ? Math.max(this.bytes, bytes * Math.min(step.up, factor)) : this.bytes * Math.max(step.down, factor);
    this.bytes = Math.round(Math.min(bytesLimits.max, Math.max(bytesLimits.min, fitting)));
  }
}
