/** Bounds the ballots that one node has in flight. A recovery holds no slot while it pauses or is blocked. */
import type { RecoveryAttempt } from './recovery-attempt.ts';

/** Enough to recover the batches of a dead coordinator in one round. */
export const ballotsMax = 1_024;
/** A connected coordinator will probably decide by itself, and each ballot delays it. */
export const ballotsBesideCoordinatorMax = 32;

export class BallotSlots {
  readonly #running = new Set<RecoveryAttempt>();
  /** In order of arrival, so that recoveries which keep failing cannot starve new ones. */
  readonly #waiting = new Set<RecoveryAttempt>();

  /** How many more transactions of connected coordinators may be recovered now. */
  get roomBesideCoordinators(): number {
    let room = ballotsBesideCoordinatorMax - this.#waiting.size;
    for (const { rounds } of this.#running) if (rounds === 1) room--;
    return room;
  }

  /** If this returns false, the attempt waits until `next` returns it. */
  take(attempt: RecoveryAttempt): boolean {
    const isFree = this.#running.size < ballotsMax || this.#running.has(attempt);
    if (isFree) this.#waiting.delete(attempt);
    (isFree ? this.#running : this.#waiting).add(attempt);
    return isFree;
  }

  release(attempt: RecoveryAttempt): void {
    this.#running.delete(attempt);
    this.#waiting.delete(attempt);
  }

  next(): RecoveryAttempt | undefined {
    if (this.#running.size >= ballotsMax) return undefined;
    return this.#waiting.values().next().value;
  }
}
