/**
 * The event loop of a simulated process. As in Node.js, the poll phase runs all events that are due, and the check phase what they
 * have deferred. Each phase runs in one instant, and then occupies the processor for the price of its work. So timers run late and
 * messages share frames and flushes, as on a busy machine. The frames of one iteration leave together, as the protocol monitor assumes.
 */
import type { Setting } from '../setting.ts';
import { priceOfFrame } from './prices.ts';
import type { Event, Scheduler } from './scheduler.ts';

type Phase = 'poll' | 'check';

export class Processor {
  /** False if an observer of the journal charges for its records and keys, in place of an estimate from the frames. */
  estimatesJournal = true;
  readonly #scheduler: Scheduler;
  readonly #speed: Setting<number>;
  readonly #waiting: Record<Phase, Event[]> = { poll: [], check: [] };
  /** Their phase has begun. */
  readonly #released = new Set<Event>();
  #phase: Phase = 'poll';
  #phaseAtMs = -1;
  #isPhaseDue = false;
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
    if (this.#speed.now < Infinity) this.charge(priceOfFrame(frame, direction, this.estimatesJournal));
  }

  /** True if the event has to wait for a later phase. */
  queues(event: Event): boolean {
    if (this.#released.size > 0 && this.#released.delete(event)) return false;
    const { nowMs } = this.#scheduler;
    const isOfThisPhase = event.atMs === this.#phaseAtMs;
    if (isOfThisPhase && this.#phase === 'check') return false;
    if (!this.#isPhaseDue && this.#freeAtMs <= nowMs) {
      this.#phase = isOfThisPhase ? 'check' : 'poll';
      this.#phaseAtMs = nowMs;
      return false;
    }
    this.#waiting[isOfThisPhase ? 'check' : 'poll'].push(event);
    if (!this.#isPhaseDue) this.#schedulePhase();
    return true;
  }

  #schedulePhase(): void {
    this.#isPhaseDue = true;
    this.#scheduler.at(Math.max(this.#freeAtMs, this.#scheduler.nowMs), null, () => this.#beginPhase());
  }

  #beginPhase(): void {
    if (this.#freeAtMs > this.#scheduler.nowMs) return this.#schedulePhase();
    this.#phase = this.#waiting.check.length > 0 ? 'check' : 'poll';
    this.#phaseAtMs = this.#scheduler.nowMs;
    this.#isPhaseDue = false;
    const events = this.#waiting[this.#phase].splice(0);
    for (const event of this.#released) if (event.cancelled) this.#released.delete(event);
    for (const event of events) this.#released.add(event);
    this.#scheduler.release(events);
    if (this.#waiting.poll.length > 0) this.#schedulePhase();
  }
}
