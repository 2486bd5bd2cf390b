/** One timer for many actions that may run early. A timer for each idle session would keep waking the process. */
import type { Environment, Timer } from '../environment.ts';

/** `lateMs`: how late the underlying timer was, if it was set for another time than `dueMs`. */
type Action = (lateMs?: number) => void;

interface Timers extends Pick<Environment, 'clock'> {
  after(delayMs: number, action: Action): Timer;
}

interface Round {
  readonly dueMs: number;
  readonly timer: Timer;
  readonly actions: (Action | null)[];
  waiting: number;
}

export class SharedTimer {
  readonly #environment: Timers;
  readonly #intervalMs: number;
  #round: Round | null = null;

  constructor(environment: Timers, intervalMs: number) {
    this.#environment = environment;
    this.#intervalMs = intervalMs;
  }

  /** Runs the action once, at `dueMs`, which is at most one interval from now. */
  add(action: Action): Timer & { readonly dueMs: number } {
    const round = (this.#round ??= this.#begin());
    const index = round.actions.push(action) - 1;
    round.waiting++;
    return { dueMs: round.dueMs, cancel: () => this.#cancel(round, index) };
  }

  #begin(): Round {
    const actions: Round['actions'] = [];
    const dueMs = this.#environment.clock.monotonicMs() + this.#intervalMs;
    const timer = this.#environment.after(this.#intervalMs, (lateMs) => {
      this.#round = null;
      for (const action of actions) action?.(lateMs);
    });
    return { dueMs, timer, actions, waiting: 0 };
  }

  #cancel(round: Round, index: number): void {
    if (round.actions[index] === null) return;
    round.actions[index] = null;
    if (--round.waiting > 0 || round !== this.#round) return;
    round.timer.cancel();
    this.#round = null;
  }
}
