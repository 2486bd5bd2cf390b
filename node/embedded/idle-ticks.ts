/**
 * The ticks of an embedded node, which are less frequent while the node is idle.
 *
 * A node ticks 20 times a second, which costs about 1 % of a core. A node without peers needs that rate only under load, when requests
 * wait for each other.
 */
import type { Environment, Timer } from '../../client/wire/environment.ts';

/** Messages and disk writes between two ticks that count as load. One commit makes two, and so does the poll of an idle watch. */
const busyEventsMin = 4;
/** The node is idle after this long without load. */
const idleAfterMs = 200;
/** Less than the delay that a node reports as a standstill. */
const idleDelayMs = 600;

export class IdleTicks {
  readonly #environment: Pick<Environment, 'after' | 'clock'>;
  #timer: Timer | null = null;
  #postponed: { readonly dueAtMs: number; readonly tick: () => void } | null = null;
  /** Since the last tick. A node that starts may have transactions to recover. */
  #events = busyEventsMin;
  #busyAtMs = 0;

  constructor(environment: Pick<Environment, 'after' | 'clock'>) {
    this.#environment = environment;
  }

  /** At most one tick is scheduled at a time. */
  schedule(delayMs: number, tick: () => void): Timer {
    const nowMs = this.#environment.clock.monotonicMs();
    if (this.#events >= busyEventsMin) this.#busyAtMs = nowMs;
    this.#events = 0;
    const isIdle = nowMs - this.#busyAtMs >= idleAfterMs;
    this.#postponed = isIdle ? { dueAtMs: nowMs + delayMs, tick } : null;
    this.#timer = this.#environment.after(isIdle ? Math.max(delayMs, idleDelayMs) : delayMs, tick);
    return this;
  }

  /** A message has arrived, or a disk write has ended. */
  countEvent(): void {
    if (++this.#events < busyEventsMin || this.#postponed === null) return;
    const { dueAtMs, tick } = this.#postponed;
    this.cancel();
    this.#timer = this.#environment.after(dueAtMs - this.#environment.clock.monotonicMs(), tick);
  }

  cancel(): void {
    this.#timer?.cancel();
    this.#postponed = null;
  }
}
