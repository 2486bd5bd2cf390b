// Sells out a show. It uses a database in memory, unless DATABASE names a directory or a cluster.
import { randomUUID } from 'node:crypto';
import { open } from 'dtp-cluster';
import { announce, audit, book, bookingsOf, guestList, register, ticketMails } from './tickets.mjs';

const db = await open(process.env.DATABASE ?? ':memory:');

// Each run has its own show and buyers, so it can use the database of an earlier run.
const showId = randomUUID();
const email = (name) => `${name}@${showId}.example`;

await announce(db, showId, { title: 'Hamlet', cents: 2_500, seats: 30 });
const alice = await register(db, email('alice'));
const bob = await register(db, email('bob'));
await register(db, email('ALICE')).catch((error) => console.log('Alice registers again:', error.code));

const request = { showId, bookingId: randomUUID(), buyerId: alice, seats: 2 };
await book(db, request);
await book(db, request);
console.log('Bookings of Alice after a double click:', (await bookingsOf(db, email('alice'))).length);

const rush = Promise.allSettled(
  Array.from({ length: 40 }, () => book(db, { showId, bookingId: randomUUID(), buyerId: bob, seats: 1 })),
);
console.log('Missing during the rush:', await audit(db, showId));
const results = await rush;
const sold = results.filter(({ status }) => status === 'fulfilled').length;
const refused = results.filter(({ reason }) => reason?.code === 'bound-crossed').length;
console.log(`40 requests for 28 seats: ${sold} sold, ${refused} refused`);

const first = await guestList(db, showId);
const second = await guestList(db, showId, first.next);
console.log('Pages of the guest list:', first.rows.length, second.rows.length);

const mailed = new Set();
const worker = db.work(ticketMails, (job) => void mailed.add(job.message.bookingId));
await worker.idle();
console.log('Tickets mailed:', mailed.size);

await worker.stop();
await db.close();
