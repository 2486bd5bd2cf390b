/**
 * Limits how fast the calls of one database handle repeat requests that have failed. Without it, each waiting call would
 * retry ten times a second, and the load would grow with the length of an outage. A retry beyond the budget is delayed,
 * not given up.
 */
import { knobs } from '../wire/knobs.ts';
import type { Environment, Timer } from '../wire/environment.ts';
import type { CallTimers } from './call-timers.ts';
import { backoffMs } from './retry.ts';

const refillIntervalMs = 10;

export class RetryBudget {
  readonly #environment: Environment;
  readonly #timers: Pick<CallTimers, 'later'>;
  readonly #due = new Map<Timer, () => void>();
  #tokens = knobs.retries.tokensMax;
  #filledAtMs: number;
  #isRefillDue = false;

  constructor(environment: Environment, timers: Pick<CallTimers, 'later'>) {
    this.#environment = environment;
    this.#timers = timers;
    this.#filledAtMs = environment.clock.monotonicMs();
  }

  /** Each served request pays for two retries, so the backlog of an outage is released exponentially once it has ended. */
  succeeded(): void {
    this.#tokens += 2;
  }

  /** Runs the action after a backoff, as soon as the budget allows. */
  later(failuresInRow: number, action: () => void, delayMs = backoffMs(this.#environment, failuresInRow)): Timer {
    if (failuresInRow <= knobs.retries.free) return this.#timers.later(delayMs, action);
    const timer = this.#timers.later(delayMs, () => {
      this.#due.set(timer, action);
      if (!this.#isRefillDue) this.#serve();
    });
    return {
      cancel: () => {
        timer.cancel();
        this.#due.delete(timer);
      },
    };
  }

  #serve(): void {
    const nowMs = this.#environment.clock.monotonicMs();
    this.#tokens = Math.min(
      knobs.retries.tokensMax,
      this.#tokens + knobs.retries.tokensPerMs * (nowMs - this.#filledAtMs),
    );
    this.#filledAtMs = nowMs;
    for (const [timer, action] of this.#due) {
      if (this.#tokens < 1) break;
      this.#tokens--;
      this.#due.delete(timer);
      action();
    }
    if (this.#due.size === 0) return;
    this.#isRefillDue = true;
    this.#timers.later(refillIntervalMs, () => {
      this.#isRefillDue = false;
      this.#serve();
    });
  }
}
