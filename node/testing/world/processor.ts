/**
 * The one thread of a simulated process. An event runs in an instant, and then occupies the thread for the price of its work.
 * Later events wait in order, so timers run late and messages share frames and flushes, as they do on a busy machine.
 */
import type { Setting } from '../setting.ts';
import { priceOfFrame } from './prices.ts';
import type { Actor, Event, Scheduler } from './scheduler.ts';

export class Processor {
  readonly #scheduler: Scheduler;
  readonly #actor: Actor;
  readonly #speed: Setting<number>;
  /** Waiting events move from `#arrived` to `#due`, where the oldest is last. */
  #arrived: Event[] = [];
  #due: Event[] = [];
  /** Runs the oldest waiting event. Null if none waits. */
  #next: Event | null = null;
  #freeAtMs = 0;
  #chargedMs = 0;
  #lastReading: { readonly atMs: number; readonly busyMs: number };

  constructor(scheduler: Scheduler, actor: Actor, speed: Setting<number>) {
    this.#scheduler = scheduler;
    this.#actor = actor;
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

  /** True if the event has to wait. The processor then runs it in its turn. */
  queues(event: Event): boolean {
    if (event === this.#next || (this.#next === null && this.#freeAtMs <= this.#scheduler.nowMs)) return false;
    this.#arrived.push(event);
    if (this.#next === null) this.#scheduleNext();
    return true;
  }

  #scheduleNext(): void {
    const atMs = Math.max(this.#freeAtMs, this.#scheduler.nowMs);
    const isIdle = this.#due.length + this.#arrived.length === 0;
    this.#next = isIdle ? null : this.#scheduler.at(atMs, this.#actor, () => this.#runNext());
  }

  #runNext(): void {
    if (this.#due.length === 0) [this.#due, this.#arrived] = [this.#arrived.reverse(), this.#due];
    const event = this.#due.pop() as Event;
    if (!event.cancelled) event.action();
    this.#scheduleNext();
  }
}
