/**
 * An event loop in virtual time. Unlike the simulator it has no faults, traces or copies, so its own work is small and
 * about the same for each event, and can be subtracted from a count.
 */
import type { Connection, Timer } from '../../client/wire/environment.ts';

/** About that of a loopback socket. */
const latencyMs = 0.1;

class Event implements Timer {
  readonly atMs: number;
  action: (() => void) | null;

  constructor(atMs: number, action: () => void) {
    this.atMs = atMs;
    this.action = action;
  }

  cancel(): void {
    this.action = null;
  }
}

export class Loop {
  nowMs = 0.5;
  /** On real nodes, each frame takes two system calls and each flush at least one. */
  readonly counts = { events: 0, frames: 0, flushes: 0 };
  /** The next event is last. Nearly all new events are due soon, so few others have to move for them. */
  readonly #queue: Event[] = [];
  readonly #resolved = Promise.resolve();
  #outside: Promise<unknown> | null = null;

  readonly after = (delayMs: number, action: () => void): Timer => {
    const event = new Event(this.nowMs + Math.max(0, delayMs), action);
    const queue = this.#queue;
    let at = queue.push(event) - 1;
    for (; at > 0 && queue[at - 1]!.atMs <= event.atMs; at--) queue[at] = queue[at - 1]!;
    queue[at] = event;
    return event;
  };

  sleep(delayMs: number): Promise<void> {
    return new Promise((resolve) => this.after(delayMs, resolve));
  }

  /** Virtual time stands still during real I/O, so the order of events does not depend on its speed. */
  waitFor(work: Promise<unknown>): void {
    this.#outside = Promise.all([this.#outside, work]);
  }

  /** Runs until no event is left. A tick that a promise callback schedules runs after all other promise callbacks. */
  readonly run = (): void => process.nextTick(this.#step);

  readonly #step = (): void => {
    if (this.#outside === null) {
      const event = this.#queue.pop();
      if (event === undefined) return;
      this.nowMs = event.atMs;
      this.counts.events++;
      event.action?.();
    }
    void (this.#outside ?? this.#resolved).then(this.run);
    this.#outside = null;
  };
}

/** One end of a connection in memory. */
export class End implements Connection {
  onOpen: Connection['onOpen'] = () => {};
  onFrame: Connection['onFrame'] = () => {};
  onClose: Connection['onClose'] = () => {};
  readonly bufferedBytes = 0;
  readonly #loop: Loop;
  readonly #other: End;
  #isClosed = false;

  private constructor(loop: Loop, other?: End) {
    this.#loop = loop;
    this.#other = other ?? new End(loop, this);
  }

  static dial(loop: Loop, accept: ((connection: Connection) => void) | undefined): End {
    const near = new End(loop);
    loop.after(0, () => {
      if (accept === undefined) return near.close('nobody listens');
      accept(near.#other);
      for (const end of [near.#other, near]) loop.after(0, () => end.#isClosed || end.onOpen());
    });
    return near;
  }

  send(frame: Uint8Array): void {
    if (this.#isClosed) return;
    this.#loop.counts.frames++;
    this.#loop.after(latencyMs, () => this.#other.#isClosed || this.#other.onFrame(frame));
  }

  close(reason: string): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    this.#loop.after(0, () => this.onClose(reason));
    this.#loop.after(latencyMs, () => this.#other.close(reason));
  }

  abort(reason: string): void {
    this.close(reason);
  }
}
