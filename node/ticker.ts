/** A node's periodic timer. Heartbeats run with its ticks, because waking an idle process costs more than either does. */
import type { Environment, Timer } from '../client/wire/environment.ts';
import { SharedTimer } from '../client/wire/transport/shared-timer.ts';
import type { Runtime } from './runtime/runtime.ts';

type Timers = Pick<Runtime, 'after' | 'tickAfter' | 'clock'>;

interface Intervals {
  readonly tickIntervalMs: number;
  readonly heartbeatIntervalMs: number;
}

/** Holds one action until the tick that is nearest to its time. */
class TickAlarm {
  readonly clock: Environment['clock'];
  #dueMs = Number.POSITIVE_INFINITY;
  #action: (lateMs: number) => void = () => {};

  constructor(clock: Environment['clock']) {
    this.clock = clock;
  }

  after(delayMs: number, action: (lateMs: number) => void): Timer {
    this.#dueMs = this.clock.monotonicMs() + delayMs;
    this.#action = action;
    return this;
  }

  cancel(): void {
    this.#dueMs = Number.POSITIVE_INFINITY;
  }

  runIfDue(byMs: number, lateMs: number): void {
    if (this.#dueMs > byMs) return;
    this.cancel();
    this.#action(lateMs);
  }
}

export class Ticker {
  readonly peerHeartbeats: SharedTimer;
  readonly idleClientHeartbeats: SharedTimer;
  readonly #timers: Timers;
  readonly #intervalMs: number;
  readonly #tick: () => void;
  readonly #peerAlarm: TickAlarm;
  readonly #clientAlarm: TickAlarm;
  #timer: Timer | null = null;
  #dueMs = Number.POSITIVE_INFINITY;

  constructor(timers: Timers, { tickIntervalMs, heartbeatIntervalMs }: Intervals, tick: () => void) {
    this.#timers = timers;
    this.#intervalMs = tickIntervalMs;
    this.#tick = tick;
    this.#peerAlarm = new TickAlarm(timers.clock);
    this.#clientAlarm = new TickAlarm(timers.clock);
    // Otherwise the ticks would change the heartbeats' interval. An embedded node postpones its ticks while it is idle.
    const isAligned = heartbeatIntervalMs % tickIntervalMs === 0 && timers.tickAfter === undefined;
    this.peerHeartbeats = new SharedTimer(isAligned ? this.#peerAlarm : timers, heartbeatIntervalMs);
    this.idleClientHeartbeats = new SharedTimer(isAligned ? this.#clientAlarm : timers, heartbeatIntervalMs);
  }

  /** Runs the first tick at once. */
  start(): void {
    this.#run();
  }

  stop(): void {
    this.#timer?.cancel();
  }

  readonly #run = (): void => {
    const timers = this.#timers;
    const nowMs = timers.clock.monotonicMs();
    const lateMs = Math.max(0, nowMs - this.#dueMs);
    const byMs = nowMs + this.#intervalMs / 2;
    this.#dueMs = nowMs + this.#intervalMs;
    this.#timer = timers.tickAfter?.(this.#intervalMs, this.#run) ?? timers.after(this.#intervalMs, this.#run);
    this.#tick();
    this.#clientAlarm.runIfDue(byMs, lateMs);
    // Last, so that the other work does not count as distance.
    this.#peerAlarm.runIfDue(byMs, lateMs);
  };
}
