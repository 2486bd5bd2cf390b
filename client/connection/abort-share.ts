/**
 * How many of a handle's recent commits on two replica groups were aborted. Under heavy contention they share no batches,
 * so they go to their home groups, where those on the same key queue instead of aborting each other.
 */
import { knobs } from '../wire/knobs.ts';

export class AbortShare {
  #share = 0;

  get isHigh(): boolean {
    return this.#share > knobs.pairs.contendedShare;
  }

  record(isAborted: boolean): void {
    this.#share += (Number(isAborted) - this.#share) / knobs.pairs.commits;
  }
}
