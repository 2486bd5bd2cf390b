/** Bounds the ballots that one node has in flight. A recovery holds no slot while it pauses or is blocked. */
import type { RecoveryAttempt } from './recovery-attempt.ts';

/** Enough to recover the batches of a dead coordinator in one round. */
export const ballotsMax = 1_024;
/** A connected coordinator will probably decide by itself, and each ballot delays it. */
export const ballotsBesideCoordinatorMax = 32;

export class BallotSlots {
  readonly #running = new Set<RecoveryAttempt>();
  /** First ballots go ahead, so that recoveries which keep failing cannot starve new ones. */
  readonly #first = new Set<RecoveryAttempt>();
  readonly #repeated = new Set<RecoveryAttempt>();

  /** How many more transactions of connected coordinators may be recovered now. */
  get roomBesideCoordinators(): number {
    let room = ballotsBesideCoordinatorMax - this.#first.size;
    for (const { rounds } of this.#running) if (rounds === 1) room--;
    return room;
  }

  /** If this returns false, the attempt waits until `next` returns it. */
  take(attempt: RecoveryAttempt): boolean {
    const queue = attempt.rounds === 0 ? this.#first : this.#repeated;
    const isFree = this.#running.size < ballotsMax || this.#running.has(attempt);
    if (isFree) queue.delete(attempt);
    (isFree ? this.#running : queue).add(attempt);
    return isFree;
  }

  release(attempt: RecoveryAttempt): void {
    for (const attempts of [this.#running, this.#first, this.#repeated]) attempts.delete(attempt);
  }

  next(): RecoveryAttempt | undefined {
    if (this.#running.size >= ballotsMax) return undefined;
    return (this.#first.size > 0 ? this.#first : this.#repeated).values().next().value;
  }
}
