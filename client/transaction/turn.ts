/**
 * Keeps reservations from forming a lock cycle with other databases. The holder of a reservation may wait for a row that a prepared
 * branch has locked. So the commit of that branch must not wait for the reservation: the coordinator turns it down at once instead.
 * Its client rolls the branches back, and then waits for a reservation of its own with a request that changes and locks nothing.
 */
import type { Router } from '../connection/routing.ts';
import type { EncodedKey } from '../keys/keys.ts';
import type { Timer } from '../wire/environment.ts';
import { fieldsOf } from '../wire/messages/fields.ts';
import { nothingCarried, offeredBy, type Carried } from './carried.ts';
import { Commit, type Committer } from './commit.ts';
import type { Order } from './footprint.ts';
import { Reservation } from './reservation.ts';

/** The attempts that take locks in other systems. */
export const joinedAttempts = new WeakSet<object>();

type OnTurn = (reservation: Reservation | null, carried: Carried) => void;

export class TurnRequest implements Committer, Timer {
  readonly deadlineAtMs: number;
  readonly #commit: Commit;
  readonly #onTurn: OnTurn;

  /** `refusal` names the coordinator. `onTurn` is called once, without a reservation if the request has failed. */
  constructor(
    call: { readonly router: Router; readonly deadlineAtMs: number },
    refusal: Reservation,
    { key, runMs }: { readonly key: EncodedKey; readonly runMs: number },
    onTurn: OnTurn,
  ) {
    const { ranges, partitions } = refusal.order;
    const order: Order = { reads: [key, 0], writes: [], operations: null, ranges, partitions, joinedRunMs: runMs };
    this.deadlineAtMs = call.deadlineAtMs;
    this.#onTurn = onTurn;
    this.#commit = new Commit(call.router, this, order, null, true, new Reservation(0, refusal.peer, order));
  }

  start(): void {
    this.#commit.start();
  }

  cancel(): void {
    this.#commit.abandon();
  }

  aborted(...[answer, reservation]: Parameters<Committer['aborted']>): void {
    this.#onTurn(reservation, { ...nothingCarried, rows: offeredBy(fieldsOf(answer).fresh ?? []) });
  }

  /** A node of 0.3.0 takes the request for a plain read. */
  committed(): void {
    this.#onTurn(null, nothingCarried);
  }

  commitFails(): void {
    this.#onTurn(null, nothingCarried);
  }
}
