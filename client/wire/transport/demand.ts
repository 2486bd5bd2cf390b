/** Tells work that arrives at its usual rate from a surge. It is a leaky bucket, which drains at a multiple of the recent rate. */
import { knobs } from '../knobs.ts';

export class Demand {
  /** True from a surge until `settle` finds it over. */
  isSurging = false;
  /** The work that has arrived, decaying with time. */
  #recent = 0;
  #surplus = 0;
  #largestCost = 0;

  get perMs(): number {
    return this.#recent / knobs.demand.memoryMs;
  }

  get #surplusMax(): number {
    return knobs.demand.burstMs * this.perMs + knobs.demand.burstRequests * this.#largestCost;
  }

  add(cost: number): void {
    this.#recent += cost;
    this.#surplus += cost;
    this.isSurging ||= this.#surplus > this.#surplusMax;
    this.#largestCost = Math.max(this.#largestCost, cost);
  }

  advance(elapsedMs: number): void {
    const decay = Math.exp(-elapsedMs / knobs.demand.memoryMs);
    this.#surplus = Math.max(
      0,
      Math.min(this.#surplus, this.#surplusMax) - knobs.demand.factor * this.#recent * (1 - decay),
    );
    this.#recent *= decay;
    this.#largestCost *= decay;
  }

  /** Call it when work is served promptly, and none waits. */
  settle(): void {
    this.isSurging &&= 2 * this.#surplus > this.#surplusMax;
  }
}
