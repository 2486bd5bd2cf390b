/**
 * A short-lived place at the head of a coordinator's queue. It is valid for one commit, on the session that granted it.
 */
import { keysOf, type Order } from './footprint.ts';
import type { Peer } from '../connection/peer.ts';
import { Tag } from '../wire/messages/messages.ts';
import type { Session } from '../wire/transport/session.ts';

export class Reservation {
  /** 0 if the client has yet to ask this peer for its turn. See turn.ts. */
  readonly lease: number;
  readonly peer: Peer;
  readonly #session: Session | null;
  /** The commit request that it was granted for. */
  readonly order: Order;

  constructor(lease: number, peer: Peer, order: Order) {
    this.lease = lease;
    this.peer = peer;
    this.#session = peer.session;
    this.order = order;
  }

  /**
   * Whether this commit can use the reservation. A retry may touch different keys, for example one derived from a
   * counter; the reservation helps only if a key or range overlaps.
   */
  serves(order: Order): boolean {
    if (!this.#alive) return false;
    const keys = new Set(keysOf(order));
    for (const key of keysOf(this.order)) if (keys.has(key)) return true;
    return order.ranges.some(({ from, to }) => this.order.ranges.some((held) => from < held.to && held.from < to));
  }

  /** Releases the reservation, so that the next transaction in the queue can proceed. */
  giveUp(): void {
    if (this.#alive && this.lease !== 0) this.peer.send([Tag.giveUp, this.lease]);
  }

  get #alive(): boolean {
    return this.#session !== null && this.#session === this.peer.session && this.peer.takesWork;
  }
}
