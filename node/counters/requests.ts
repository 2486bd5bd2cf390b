/** Counts the responses to clients, and times each request from its arrival to its response. */
import { AbortReason, Tag, type Message } from '../../client/wire/messages/messages.ts';
import { TransientMap } from '../../client/wire/transient.ts';
import { Histogram } from './histogram.ts';

/** The totals of a node since it started. Its own commits, such as expiries, are not included. */
export class RequestCounters {
  readonly nowMs: () => number;
  committed = 0;
  readonly aborted = new Map<AbortReason, number>(Object.values(AbortReason).map((reason) => [reason, 0]));
  /** By error code. Only the node chooses these. */
  readonly errors = new Map<string, number>();
  readonly commitLatency = new Histogram();
  readonly readLatency = new Histogram();

  constructor(nowMs: () => number) {
    this.nowMs = nowMs;
  }

  failed(code: string): void {
    this.errors.set(code, (this.errors.get(code) ?? 0) + 1);
  }
}

/** Follows the requests of one client. A watch is not timed, because it is meant to wait. */
export class RequestMeter {
  readonly #counters: RequestCounters;
  /** Arrival times by request number. */
  readonly #commits = new TransientMap<number, number>();
  readonly #reads = new TransientMap<number, number>();

  constructor(counters: RequestCounters) {
    this.#counters = counters;
  }

  received(message: Message): void {
    if (message[0] === Tag.commit) this.#commits.set(message[1], this.#counters.nowMs());
    else if (message[0] === Tag.get || message[0] === Tag.read || message[0] === Tag.getAt || message[0] === Tag.range)
      this.#reads.set(message[1], this.#counters.nowMs());
  }

  sent(message: Message): void {
    const counters = this.#counters;
    switch (message[0]) {
      // The response to `resolve` has the tags of a commit's response, and must not count as a second transaction.
      case Tag.committed:
        if (this.#finish(this.#commits, message[1], counters.commitLatency)) counters.committed++;
        return;
      case Tag.aborted:
        if (this.#finish(this.#commits, message[1], counters.commitLatency))
          counters.aborted.set(message[2], (counters.aborted.get(message[2]) ?? 0) + 1);
        return;
      case Tag.values:
      case Tag.ranged:
        this.#finish(this.#reads, message[1], counters.readLatency);
        return;
      case Tag.failed:
        counters.failed(message[2]);
        if (!this.#finish(this.#commits, message[1], counters.commitLatency))
          this.#finish(this.#reads, message[1], counters.readLatency);
        return;
      default:
    }
  }

  #finish(arrivals: TransientMap<number, number>, request: number, latency: Histogram): boolean {
    const arrivedAtMs = arrivals.get(request);
    if (arrivedAtMs === undefined) return false;
    arrivals.delete(request);
    latency.observe(this.#counters.nowMs() - arrivedAtMs);
    return true;
  }
}
