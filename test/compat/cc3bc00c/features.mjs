/** Indexes, results, queues, sagas, the outbox, tx.join and the ledger of 0.3.0: node features.mjs ws://host:port,... */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { createServer } from 'node:http';
import { after, test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { open, PermanentError, queue, saga, space } from 'dtp-cluster';
import { clusterStore, http, tccService, TryRefused } from 'dtp-cluster/participants/http';
import { parseProof, verifyProof } from 'dtp-cluster/proof';

const db = await open(process.argv[2], { timeoutMs: 60_000, create: true, audit: false, onLog() {} });
after(() => db.close());

const call = { timeoutMs: 60_000, signal: new AbortController().signal };
const idsOf = async (rows) => (await rows.toArray()).map(({ key }) => key[1]);
async function until(condition) {
  while (!(await condition())) await sleep(20);
}

test('indexes', async () => {
  const user = space('member', { by: { mail: (u) => u.mail, place: (u) => [u.city, u.age] }, unique: ['mail'] });
  for (const i of [1, 2, 3]) await db.set(user(i), { mail: `m${i}`, city: 'Oslo', age: 10 * i });
  await assert.rejects(db.set(user(4), { mail: 'm1', city: 'Rome', age: 1 }));
  assert.equal((await db.first(user.by.mail.equals('m2'), call)).value.age, 20);
  assert.equal((await db.first(user.by.mail.range())).value.age, 10);
  assert.equal((await db.first(user.by.place.range({ startsWith: 'O' }))).value.age, 10);
  assert.deepEqual(await idsOf(db.list(user.by.place.range('Oslo', { start: 20 }))), [2, 3]);
  assert.deepEqual(await idsOf(db.list(user.by.place.range('Oslo', { start: undefined, end: 20 }))), [1]);
  assert.deepEqual(await idsOf(db.list(user.by.mail.range({}), { reverse: true })), [3, 2, 1]);
  const { rows, next } = await db.page(user.by.place.equals('Oslo'), { limit: 2, cursor: null });
  assert.equal(rows.length + (await db.page(user.by.place.equals('Oslo'), { limit: 2, cursor: next })).rows.length, 3);
  await db.reindex(user);
  assert.equal(await db.deleteAll(user.by.place.range('Oslo', { end: 30 })), 2);
  assert.equal(await db.count(user.by.mail.range()), 1);
});

test('results and conditional writes', async () => {
  assert.equal((await db.add('stock', 5, call)).value, 5);
  const left = await db.transaction((tx) => (tx.add('stock', -3, { min: 0 }), tx.result('stock')));
  assert.equal(left.value, 2);
  await db.setIfAbsent('stock', 9);
  await db.setIfVersion('stock', (await db.entry('stock')).version, 3);
  assert.deepEqual([await db.has('stock'), await db.get('stock')], [true, 3]);
  await db.deleteIfPresent('stock');
  assert.equal(await db.has('stock'), false);
});

test('a queue, its dead letters and its schedules', async () => {
  const mails = queue('mails');
  await db.enqueue(mails, 'good', { id: 'a', orderBy: 1, priority: 1, delayMs: 1, deduplicateMs: 0 });
  await db.transaction((tx) => tx.enqueue(mails, 'bad', { id: 'b', runAt: new Date() }));
  const errors = [];
  const handle = (job) => {
    if (job.message === 'bad') throw new PermanentError('no such address');
    return job.done((tx) => tx.set(['sent', job.id], job.attempt));
  };
  const limits = { concurrency: 2, timeoutMs: 60_000, maxAttempts: 2, backoffMs: 1, backoffMaxMs: 2, maxLostLeases: 2 };
  const worker = db.work(mails, handle, {
    ...limits,
    leaseMs: 30_000,
    onError: (error, id) => errors.push([error.message, id]),
  });
  await until(async () => (await db.queues.status(mails)).depth === 0);
  await worker.stop({ graceMs: 60_000 });
  assert.deepEqual([await db.get(['sent', 'a']), errors], [1, [['no such address', 'b']]]);
  assert.equal((await db.queues.deadLetter(mails, 'b')).message, 'bad');
  await db.queues.pause(mails);
  await db.queues.retry(mails, 'b');
  assert.equal((await db.queues.status(mails)).depth, 1);
  await db.queues.resume(mails);
  const next = await db.schedule(mails, 'n', { cron: '30 2 * * *', timeZone: 'UTC', message: 'x', missed: 'skip' });
  assert.equal(next.getUTCHours(), 2);
  await db.unschedule(mails, 'n');
});

test('a saga whose action and compensation share an id', async () => {
  const ids = [];
  const checkout = saga('checkout', [
    { name: 'charge', action: (step) => ids.push(step.id), compensate: (step) => ids.push(step.id) },
    { name: 'ship', action: () => Promise.reject(new PermanentError('sold out')), maxAttempts: 1 },
  ]);
  const worker = db.runSaga(checkout, { onError() {} });
  const id = await db.transaction((tx) => tx.startSaga(checkout, {}, { id: 'order-1' }));
  assert.deepEqual(await db.sagaResult(checkout, id, call), {
    status: 'compensated',
    failedStep: 'ship',
    error: 'sold out',
  });
  await worker.stop();
  assert.deepEqual(ids, [ids[0], ids[0]]);
});

test('a relay', async () => {
  const events = queue('events');
  const published = [];
  for (const id of ['x', 'y']) await db.enqueue(events, id.toUpperCase(), { id });
  const relay = db.relay(events, async (messages) => void published.push(...messages), {
    batchSize: 1,
    timeoutMs: 60_000,
  });
  await until(() => published.length === 2);
  await relay.stop();
  assert.deepEqual(
    published.map(({ id, message }) => id + message),
    ['xX', 'yY'],
  );
});

test('a joined service', async (t) => {
  const service = tccService(clusterStore(db, 'seats'), {
    // The upgrade step of 0.8.0, in a form that 0.3.0 accepts too.
    token: 'secret',
    try(_tx, { seat }) {
      if (seat === 'taken') throw new TryRefused('taken');
      return { price: 40 };
    },
    confirm: (tx, { seat }) => tx.set(['seat', seat], 'sold'),
    cancel() {},
  });
  const server = createServer(service.listener).listen(0, '127.0.0.1');
  t.after(() => server.close().closeAllConnections());
  await once(server, 'listening');
  const seats = http(`http://127.0.0.1:${server.address().port}/`, {
    name: 'seats',
    headers: { authorization: 'Bearer secret' },
  });
  const buy = (seat) =>
    db.transaction(async (tx) => tx.add('paid', (await (await tx.join(seats)).try({ seat })).price));
  await buy('12A');
  await assert.rejects(buy('taken'), { name: 'TryRefused' });
  assert.deepEqual(await db.getMany(['paid', ['seat', '12A']]), [40, 'sold']);
});

test('the ledger', async () => {
  await db.ledger.add('recorded', call);
  const { version } = await db.set(['recorded', 1], 'first');
  await db.set(['recorded', 1], 'second');
  const root = await db.ledger.root(call);
  const { encoded } = await db.ledger.prove(['recorded', 1], version, { root, ...call });
  assert.deepEqual([parseProof(encoded).value, verifyProof(encoded, root)], ['first', true]);
  await db.ledger.redact(['recorded', 1], version, { reason: 'test', ...call });
  assert.equal((await db.ledger.verify({ since: root, ...call })).intact, true);
});
