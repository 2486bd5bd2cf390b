/**
 * How much a request of a transfer, or its answer, may carry. Heartbeats wait behind it, so on a slow link a large one would end the
 * session. The size starts small and follows the time that requests take beyond the quickest, which leaves out the
 * link's latency and the disk's flush.
 */

/** A session ends after about 900 ms of silence. */
const growBelowMs = 150;
const shrinkAboveMs = 350;

export class TransferSize {
  current: number;
  readonly #least: number;
  readonly #most: number;
  #quickestMs = Number.POSITIVE_INFINITY;

  constructor(least: number, most: number) {
    this.#least = Math.min(least, most);
    this.#most = most;
    this.current = this.#least;
  }

  failed(): void {
    this.current = this.#least;
  }

  /** A request of this size was no burden on the link. */
  fitted(size: number): void {
    this.current = Math.min(this.#most, Math.max(this.current, 2 * size));
  }

  /** A request of this size has been answered. */
  took(size: number, ms: number): void {
    this.#quickestMs = Math.min(this.#quickestMs, ms);
    const extraMs = ms - this.#quickestMs;
    if (extraMs < growBelowMs) this.fitted(size);
    else if (extraMs > shrinkAboveMs) this.current = Math.max(this.#least, Math.min(this.current, Math.ceil(size / 2)));
  }
}
