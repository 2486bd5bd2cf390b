/** Decides which errors a call may have in a run whose only faults are membership changes. */
import type { DtpError } from '../../client/wire/errors.ts';
import { undisturbedMs } from '../../node/testing/client.ts';

/** A contended transaction reads, loses, waits for its reservation and commits. */
const writesPerCall = 4;
const periodMs = 10_000;

export class CallDemands {
  readonly #nowMs: () => number;
  readonly #forgetsOutcomes: boolean;
  readonly #writeMs: number;
  readonly #completedAtMs: number[] = [];

  /** `writeMs` is how long a write takes without faults. */
  constructor(nowMs: () => number, forgetsOutcomes: boolean, writeMs: number) {
    this.#nowMs = nowMs;
    this.#forgetsOutcomes = forgetsOutcomes;
    this.#writeMs = writeMs;
  }

  /** Call it at the end of each of the workload's calls, also without an error. */
  accepts(error: DtpError | undefined): boolean {
    const nowMs = this.#nowMs();
    if (error === undefined || error.code === 'bound-crossed') {
      this.#completedAtMs.push(nowMs);
      return true;
    }
    if (error.code === 'outcome-unknown' && this.#forgetsOutcomes) return true;
    // A plan can start more calls on one key than its network can commit within the deadline, in any order.
    const periodEnds = Array.from({ length: undisturbedMs / periodMs - 1 }, (_, i) => nowMs - i * periodMs);
    return error.message.includes('deadline') && periodEnds.every((endMs) => this.#keptRate(endMs, periodMs));
  }

  /** Whether calls were completed as quickly as one key allows. */
  #keptRate(untilMs: number, forMs: number): boolean {
    const completed = this.#completedAtMs.filter((atMs) => atMs > untilMs - forMs && atMs <= untilMs).length;
    return completed * writesPerCall * this.#writeMs >= forMs;
  }
}
