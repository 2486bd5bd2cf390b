/** Calls of order entry at a fixed rate, and the record of what they must have stored. */
import { setTimeout as sleep } from 'node:timers/promises';
import type { Database, DtpError } from '../../client/index.ts';
import { Schedule } from '../load/loops.ts';
import type { OrderEntry } from '../order-entry/application.ts';
import { perform, type Call, type Inputs } from '../order-entry/inputs.ts';
import { finalValue, followUp, rowOf } from './follow-ups.ts';

export type Totals = Record<'orders' | 'cents', number>;
type Write = Call<'newOrder' | 'payment'>;

export interface TrafficListener {
  /** The time counts from when the call was due. */
  succeeded(tookMs: number): void;
  failed(kind: string, error: DtpError): void;
}

function add(totals: Totals, call: Write, sign = 1): void {
  if (call.kind === 'newOrder') totals.orders += sign;
  else totals.cents += sign * call.input.cents;
}

export class Traffic {
  readonly committed: Totals = { orders: 0, cents: 0 };
  /** Also counts the calls that are running, or whose outcome is unknown. */
  readonly possible: Totals = { orders: 0, cents: 0 };
  /** The final value of each order's and payment's row, or 0 if the call has not committed. */
  readonly expected: number[] = [];
  readonly #unknown = new Map<number, Write>();
  readonly #handles: readonly OrderEntry[];
  readonly #inputs: Inputs;
  readonly #listener: TrafficListener;
  readonly #running = new Set<Promise<unknown>>();

  constructor(handles: readonly OrderEntry[], inputs: Inputs, listener: TrafficListener) {
    this.#handles = handles;
    this.#inputs = inputs;
    this.#listener = listener;
  }

  /** Starts calls until the signal, and then waits for all running ones. The rates of concurrent offers add up. */
  async offer(perSecond: number, signal: AbortSignal): Promise<void> {
    const schedule = new Schedule(perSecond, performance.now());
    for (; !signal.aborted; await sleep(Math.max(1, schedule.nextAtMs - performance.now()))) {
      for (const nowMs = performance.now(); schedule.nextAtMs <= nowMs;) {
        const call: Promise<unknown> = this.#call(schedule.take()).then(() => this.#running.delete(call));
        this.#running.add(call);
      }
    }
    await this.runningCalls();
  }

  async runningCalls(): Promise<void> {
    await Promise.all(this.#running);
  }

  /** A call's row tells whether it has committed. The audit then checks that the rest of the call agrees. */
  async resolveUnknown(db: Database): Promise<void> {
    for (const [id, call] of this.#unknown) this.#ended(id, call, await db.has(rowOf(id)));
    this.#unknown.clear();
  }

  async #call(dueAtMs: number): Promise<void> {
    const call = this.#inputs.draw();
    const handle = this.#handles[this.#inputs.between(0, this.#handles.length - 1)]!;
    try {
      if (call.kind === 'newOrder' || call.kind === 'payment') await this.#write(handle, call);
      else await perform(handle, call, () => {});
      this.#listener.succeeded(performance.now() - dueAtMs);
    } catch (error) {
      this.#listener.failed(call.kind, error as DtpError);
    }
  }

  async #write(handle: OrderEntry, call: Write): Promise<void> {
    const id = this.expected.push(0) - 1;
    add(this.possible, call);
    try {
      if (call.kind === 'newOrder') await handle.newOrder(call.input, (tx) => followUp(tx, call.kind, id));
      else await handle.payment(call.input, (tx) => followUp(tx, call.kind, id));
      this.#ended(id, call, true);
    } catch (error) {
      if ((error as DtpError).definite) this.#ended(id, call, false);
      else this.#unknown.set(id, call);
      throw error;
    }
  }

  #ended(id: number, call: Write, hasCommitted: boolean): void {
    if (!hasCommitted) return add(this.possible, call, -1);
    add(this.committed, call);
    this.expected[id] = finalValue(call.kind, id);
  }
}
