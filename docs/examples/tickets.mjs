// The data model of a ticket shop. ../data-modelling.md explains it, and demo.mjs uses it.
import { queue, space } from 'dtp-cluster';

export const show = space('show');
export const seatsLeft = space('seats-left');
export const takings = space('takings');
export const booking = space('booking', { by: { buyer: 'buyerId' } });
export const buyer = space('buyer', { by: { email: { lowerCase: 'email' } }, unique: ['email'] });
export const ticketMails = queue('ticket-mails');

export function announce(db, showId, { title, cents, seats }) {
  return db.transaction(async (tx) => {
    if (await tx.has(show(showId))) throw new Error(`The show ${showId} exists.`);
    tx.set(show(showId), { title, cents, seats });
    tx.set(seatsLeft(showId), seats);
    tx.set(takings(showId), 0);
  });
}

/** Rejects with `unique-violation` if the address is taken. */
export function register(db, email) {
  return db.transaction(async (tx) => {
    const buyerId = await tx.next('buyer-no');
    tx.set(buyer(buyerId), { email });
    return buyerId;
  });
}

/** Rejects with `bound-crossed` if too few seats are left. The caller chooses `bookingId`, and may repeat the call. */
export function book(db, { showId, bookingId, buyerId, seats }) {
  return db.transaction(async (tx) => {
    if (!Number.isInteger(seats) || seats < 1) throw new Error('Book at least one whole seat.');
    const key = booking.family(showId)(bookingId);
    const [details, earlier] = await tx.getMany([show(showId), key]);
    if (!details) throw new Error(`There is no show ${showId}.`);
    if (earlier) return;

    const cents = seats * details.cents;
    tx.add(seatsLeft(showId), -seats, { min: 0 });
    tx.add(takings(showId), cents);
    tx.set(key, { buyerId, seats, cents });
    tx.enqueue(ticketMails, { showId, bookingId });
  });
}

export function guestList(db, showId, cursor) {
  return db.page(booking.family(showId), { limit: 20, cursor });
}

export async function bookingsOf(db, email) {
  const found = await db.first(buyer.by.email.equals(email));
  if (!found) return [];
  const [, buyerId] = found.key;
  return db.list(booking.by.buyer.equals(buyerId)).toArray();
}

/** Compares the counters with the bookings. Both results are 0 if they agree. */
export function audit(db, showId) {
  const compare = async (tx) => {
    const [details, left, taken] = await tx.getMany([show(showId), seatsLeft(showId), takings(showId)]);
    const missing = { seats: details.seats - left, cents: taken };
    for await (const { value } of tx.list(booking.family(showId))) {
      missing.seats -= value.seats;
      missing.cents -= value.cents;
    }
    return missing;
  };
  return db.transaction(compare, { snapshot: true });
}
