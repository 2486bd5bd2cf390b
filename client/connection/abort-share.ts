/**
 * How many of a handle's recent commits on two replica groups were aborted. Under heavy contention they share no batches,
 * so they go to their home groups, where those on the same key queue instead of aborting each other.
 */

/** In commits. */
const window = 32;
const contendedShare = 0.25;

export class AbortShare {
  #share = 0;

  get isHigh(): boolean {
    return this.#share > contendedShare;
  }

  record(isAborted: boolean): void {
    this.#share += (Number(isAborted) - this.#share) / window;
  }
}
