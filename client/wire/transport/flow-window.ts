/**
 * Bounds the requests of one client whose responses are in preparation or wait for the network. The others wait here,
 * where they delay nothing else on the connection.
 */
import type { Environment } from '../environment.ts';

/** The network queue has no drain event, so it is polled. */
const pollIntervalMs = 2;

export class FlowWindow {
  /** The limit on requests in flight. An empty window always admits one. A change takes effect when a request leaves. */
  max: number;
  readonly waiting: (() => void)[] = [];
  readonly #isCongested: () => boolean;
  readonly #after: Environment['after'];
  #inFlight = 0;
  #answered = 0;
  #isPolling = false;

  /** `isCongested`: whether the send queue is too long. */
  constructor(max: number, isCongested: () => boolean, after: Environment['after']) {
    this.max = max;
    this.#isCongested = isCongested;
    this.#after = after;
  }

  /** Calls `start` now or later. Each started request must `leave` once. */
  enter(start: () => void): void {
    this.waiting.push(start);
    if (this.waiting.length === 1 && this.#hasRoom) this.#startNext();
  }

  /** The request counts until the send queue has room. */
  leave(): void {
    this.#answered++;
    if (!this.#isPolling) this.#poll();
  }

  get #hasRoom(): boolean {
    return this.#inFlight + 1 <= Math.max(1, this.max);
  }

  readonly #poll = (): void => {
    // A request may leave while it starts.
    this.#isPolling = true;
    for (; this.#answered > 0 && !this.#isCongested(); this.#answered--) {
      this.#inFlight--;
      while (this.waiting.length > 0 && this.#hasRoom) this.#startNext();
    }
    this.#isPolling = this.#answered > 0;
    if (this.#isPolling) this.#after(pollIntervalMs, this.#poll);
  };

  #startNext(): void {
    this.#inFlight++;
    this.waiting.shift()!();
  }
}

/**
 * Estimates the size of answers before they are known. The estimate rises at once and falls gradually:
 * overestimating costs a short delay, but underestimating costs memory.
 */
export class RecentPeak {
  value: number;

  constructor(atFirst = 0) {
    this.value = atFirst;
  }

  learn(sample: number): void {
    this.value = Math.max(sample, this.value + (sample - this.value) / 16);
  }
}
