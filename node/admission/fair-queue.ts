/**
 * Shares capacity equally between users, and a user's share equally between its clients. It is self-clocked fair queueing
 * (Golestani 1994): the flow that has been served least goes next, so a client that asks for little hardly waits.
 */
import { DeadlineQueue, type Queued } from '../../client/wire/transport/deadline-queue.ts';
import { windowBounds } from '../../client/wire/transport/delay-window.ts';
import type { Account } from './account.ts';

export interface Share extends Queued {
  readonly account: Account;
  readonly cost: number;
}

/** A client has one flow for small requests and one for large ones, so that the small ones can pass. */
interface Flow<T extends Share> {
  readonly account: Account;
  readonly index: Map<Account, Flow<T>>;
  readonly queue: DeadlineQueue<T>;
  /** The virtual time of its next turn. */
  turn: number;
}

export class FairQueue<T extends Share> {
  readonly #small = new Map<Account, Flow<T>>();
  readonly #large = new Map<Account, Flow<T>>();
  readonly #flowsByUser = new Map<string, number>();
  /** The next flow is the last. */
  readonly #order: Flow<T>[] = [];
  readonly #giveUp: (request: T) => void;
  #virtualTime = 0;

  constructor(giveUp: (request: T) => void) {
    this.#giveUp = giveUp;
  }

  get isEmpty(): boolean {
    return this.#order.length === 0;
  }

  add(request: T, isStarted: boolean): void {
    const { account, cost } = request;
    const index = this.#indexFor(request);
    let flow = index.get(account);
    if (flow === undefined) {
      flow = { account, index, queue: new DeadlineQueue(this.#giveUp), turn: 0 };
      index.set(account, flow);
      this.#countFlows(account, 1);
      this.#schedule(flow, cost);
    }
    flow.queue.add(request, isStarted);
  }

  /** Offers the requests in order, until `start` returns false. Otherwise `start` must end the request's waiting. */
  serve(nowMs: number, neededMs: number, start: (request: T) => boolean): void {
    for (let flow = this.#order.at(-1); flow !== undefined; flow = this.#order.at(-1)) {
      const request = flow.queue.next(nowMs, neededMs);
      if (request !== undefined && !start(request)) return;
      // Starting a request can add flows.
      this.#order.splice(this.#order.lastIndexOf(flow), 1);
      this.#virtualTime = Math.max(this.#virtualTime, flow.turn);
      const next = flow.queue.next(nowMs, neededMs);
      if (next === undefined) {
        flow.index.delete(flow.account);
        this.#countFlows(flow.account, -1);
      } else this.#schedule(flow, next.cost);
    }
  }

  #indexFor({ account, cost, orderKey }: T): Map<Account, Flow<T>> {
    const [usual, other] = cost > windowBounds.min ? [this.#large, this.#small] : [this.#small, this.#large];
    return other.get(account)?.queue.hasWriteOf(orderKey) === true ? other : usual;
  }

  #schedule(flow: Flow<T>, cost: number): void {
    const { user } = flow.account;
    flow.turn = this.#virtualTime + cost * (user === null ? 1 : (this.#flowsByUser.get(user) as number));
    const before = this.#order.findIndex(({ turn }) => turn <= flow.turn);
    this.#order.splice(before < 0 ? this.#order.length : before, 0, flow);
  }

  #countFlows({ user }: Account, change: number): void {
    if (user === null) return;
    const count = (this.#flowsByUser.get(user) ?? 0) + change;
    if (count === 0) this.#flowsByUser.delete(user);
    else this.#flowsByUser.set(user, count);
  }
}
