/**
 * Piggybacks commit outcomes on the next prepare, while callers send one transaction after another.
 *
 * With DTP no caller waits for an outcome to reach the replicas. A frame of its own costs the coordinator a write and
 * each replica a wake-up, just when the next transaction needs the processors. A replica keeps its locks until the
 * outcome arrives, so outcomes are held only briefly, and only after many of them were followed promptly by a prepare.
 * Messages keep their order: a held outcome stays in its session's queue, and leaves ahead of the next message.
 */
import { knobs } from '../../../../client/wire/knobs.ts';
export interface PiggybackOptions {
  readonly nowMs: () => number;
  /** Runs an action later, as an external event (see Loopback). */
  readonly after: (delayMs: number, action: () => void) => unknown;
  readonly peers: { holdOutcomes(): void; releaseOutcomes(): void };
  /** False without other replicas, and where rounds hold the outcomes (rounds.ts). */
  readonly isEnabled: () => boolean;
  /** Holding starts after this many prompt prepares, and a late one cancels as many. */
  readonly promptPreparesMin: number;
}

/**
 * A reader that waits for a held outcome loses a few milliseconds, which this many saved frames repay. Simulated
 * clusters see few transactions, so the threshold shrinks with their batch size.
 */
export function promptPreparesMinOf(partsPerBatch?: number): number {
  return partsPerBatch === undefined ? 64 : Math.ceil(partsPerBatch / 16);
}

export class Piggyback {
  readonly #options: PiggybackOptions;
  #promptPrepares = 0;
  /** When the first outcome since the last prepare was decided; null if there is none. */
  #decidedAtMs: number | null = null;
  #isHolding = false;
  #isTimerSet = false;

  constructor(options: PiggybackOptions) {
    this.#options = options;
  }

  /** Call before a prepare is sent. */
  preparing(): void {
    if (this.#decidedAtMs === null) return;
    const { nowMs, promptPreparesMin } = this.#options;
    const change = nowMs() - this.#decidedAtMs <= knobs.sharing.promptMs ? 1 : -promptPreparesMin;
    this.#promptPrepares = Math.max(0, Math.min(2 * promptPreparesMin, this.#promptPrepares + change));
    this.#decidedAtMs = null;
    this.#release();
  }

  /** Call before an outcome is sent. It is urgent if it is an abort, or if the caller is answered only once it is applied. */
  deciding(isUrgent: boolean): void {
    const { nowMs, after, peers, promptPreparesMin, isEnabled } = this.#options;
    if (isUrgent || !isEnabled()) return this.#release();
    if (this.#decidedAtMs !== null) return;
    this.#decidedAtMs = nowMs();
    if (this.#promptPrepares < promptPreparesMin) return;
    this.#isHolding = true;
    peers.holdOutcomes();
    if (!this.#isTimerSet) after(knobs.sharing.holdMsMax, this.#onTimer);
    this.#isTimerSet = true;
  }

  #release(): void {
    if (this.#isHolding) this.#options.peers.releaseOutcomes();
    this.#isHolding = false;
  }

  /** One timer serves many transactions, which is cheaper than setting and cancelling one for each. */
  readonly #onTimer = (): void => {
    const { nowMs, after } = this.#options;
    const leftMs = this.#isHolding ? (this.#decidedAtMs as number) + knobs.sharing.holdMsMax - nowMs() : 0;
    this.#isTimerSet = leftMs > 0;
    if (this.#isTimerSet) after(leftMs, this.#onTimer);
    else this.#release();
  };
}
