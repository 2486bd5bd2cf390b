/**
 * The event loop of a simulated process. An iteration runs all events that are due in one instant, as the protocol monitor assumes,
 * and then occupies the processor for the price of their work. Later events wait for the next iteration. So timers run late and
 * messages share frames and flushes, as they do on a busy machine.
 */
import type { Setting } from '../setting.ts';
import { priceOfFrame } from './prices.ts';
import type { Event, Scheduler } from './scheduler.ts';

export class Processor {
  readonly #scheduler: Scheduler;
  readonly #speed: Setting<number>;
  readonly #waiting: Event[] = [];
  #iterationAtMs = 0;
  #freeAtMs = 0;
  #chargedMs = 0;
  #lastReading: { readonly atMs: number; readonly busyMs: number };

  constructor(scheduler: Scheduler, speed: Setting<number>) {
    this.#scheduler = scheduler;
    this.#speed = speed;
    this.#lastReading = { atMs: scheduler.nowMs, busyMs: 0 };
  }

  /** How long it has worked so far. */
  get busyMs(): number {
    return this.#chargedMs - Math.max(0, this.#freeAtMs - this.#scheduler.nowMs);
  }

  /** The share of the time since the last call in which it worked. */
  busyShare(): number {
    const { atMs, busyMs } = this.#lastReading;
    const { nowMs } = this.#scheduler;
    this.#lastReading = { atMs: nowMs, busyMs: this.busyMs };
    return nowMs > atMs ? (this.busyMs - busyMs) / (nowMs - atMs) : 0;
  }

  charge(us: number): void {
    if (this.#speed.now === Infinity) return;
    const ms = us / 1_000 / this.#speed.now;
    this.#chargedMs += ms;
    this.#freeAtMs = Math.max(this.#freeAtMs, this.#scheduler.nowMs) + ms;
  }

  chargeFrame(frame: Uint8Array, direction: 'send' | 'receive'): void {
    if (this.#speed.now < Infinity) this.charge(priceOfFrame(frame, direction));
  }

  /** True if the event has to wait for the next iteration. */
  queues(event: Event): boolean {
    const { nowMs } = this.#scheduler;
    if (this.#waiting.length === 0 && this.#freeAtMs <= nowMs) this.#iterationAtMs = nowMs;
    // The second case is the rest of an iteration that a pause has interrupted.
    if (this.#iterationAtMs === nowMs || this.#iterationAtMs === event.atMs) return false;
    if (this.#waiting.push(event) === 1) this.#scheduler.at(this.#freeAtMs, null, () => this.#beginIteration());
    return true;
  }

  #beginIteration(): void {
    this.#iterationAtMs = this.#scheduler.nowMs;
    this.#scheduler.release(this.#waiting.splice(0));
  }
}
