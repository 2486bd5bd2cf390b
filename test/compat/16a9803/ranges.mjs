/** Families, lists, snapshots, watches, expiry, typed keys and numbers of 0.2.0: node ranges.mjs ws://host:port,... */
import assert from 'node:assert/strict';
import { after, test } from 'node:test';
import { connect, space } from 'dtp-cluster';

const db = await connect({ nodes: process.argv[2].split(','), timeoutMs: 60_000 });
after(() => db.close());

const { signal } = new AbortController();
const call = { timeoutMs: 60_000, signal };
const valuesOf = async (rows) => (await rows.toArray()).map(({ value }) => value);
const order = space('order');
const bobs = order.family('bob');

const { version: filled } = await db
  .transaction((tx) => {
    for (const i of [1, 2, 3, 4, 5]) tx.set(bobs(i), i);
    tx.set(order.family('ann')(1), 'ann');
    for (const name of ['bob', 'bobby', 'carol']) tx.set(['user', name], name);
    tx.set(['user', 'bob', 'mail'], 'mail');
    for (const key of ['tag:a', 'tag:b', 'tah']) tx.set(key, key);
  })
  .then(() => db.entry(bobs(1)));

test('selectors', async () => {
  assert.deepEqual([...bobs(17)], [['order', 'bob'], 17]);
  assert.deepEqual([...order('x', 1)], ['order', 'x', 1]);
  const selections = [
    [
      ['user', 'bob'],
      ['bob', 'mail'],
    ],
    [{ prefix: ['user', 'bob'] }, ['bob', 'mail']],
    [{ startsWith: ['user', 'bo'] }, ['bob', 'mail', 'bobby']],
    [{ startsWith: 'tag:' }, ['tag:a', 'tag:b']],
    [[['order', 'bob']], [1, 2, 3, 4, 5]],
    [bobs, [1, 2, 3, 4, 5]],
    [{ startsWith: [['order']] }, ['ann', 1, 2, 3, 4, 5]],
    [{ startsWith: order.family() }, ['ann', 1, 2, 3, 4, 5]],
    [{ start: ['user', 'bobby'], end: ['user', 'carol'] }, ['bobby']],
    [{ prefix: bobs, start: bobs(4) }, [4, 5]],
    [{ prefix: bobs, end: bobs(3) }, [1, 2]],
    [['order'], []],
  ];
  for (const [selector, values] of selections) {
    assert.deepEqual(await valuesOf(db.list(selector)), values);
    assert.equal(await db.count(selector), values.length);
  }
  // A plain key leaves the other end of the range open.
  assert.equal((await valuesOf(db.list({ start: ['user', 'carol'] }))).at(-1), 5);
  assert.ok((await valuesOf(db.list({ end: ['user', 'bob'] }))).includes('tag:a'));
  assert.throws(() => db.list({ prefx: ['user'] }), { code: 'invalid-argument' });
});

test('options of lists and counts', async () => {
  const rows = [];
  for await (const row of db.list(bobs, { limit: 2, reverse: true, pageSize: 1, ...call })) rows.push(row);
  assert.deepEqual(
    rows.map(({ key, value, version }) => [[...key], value, version]),
    [5, 4].map((i) => [[['order', 'bob'], i], i, filled]),
  );
  assert.deepEqual(await valuesOf(db.list(bobs, { keysOnly: true, limit: 1 })), [undefined]);
  assert.deepEqual(await valuesOf(db.list(bobs, { limit: 0 })), []);
  const { partitions } = (await db.members()).view;
  const shares = [
    [0, partitions / 2],
    [partitions / 2, partitions],
  ];
  const counts = await Promise.all(shares.map((share) => db.count(['user'], { partitions: share, ...call })));
  const lists = await Promise.all(shares.map((share) => valuesOf(db.list(['user'], { partitions: share }))));
  assert.deepEqual([counts[0] + counts[1], lists.map(({ length }) => length)], [4, counts]);
});

test('cursors and the past', async () => {
  await db.transaction((tx) => [1, 2, 3].forEach((i) => tx.set(['page', i], i)));
  const first = db.list(['page'], { limit: 1 });
  await first.toArray();
  const { version } = await db.set(['page', 3], 'changed');
  assert.deepEqual(await valuesOf(db.list(['page'], { cursor: first.cursor })), [2, 3]);
  assert.deepEqual(await valuesOf(db.list(['page'], { cursor: first.cursor, at: 'now' })), [2, 'changed']);
  assert.deepEqual(await valuesOf(db.list(['page'], { at: first.at })), [1, 2, 3]);
  assert.equal(await db.count(['page'], { at: filled }), 0);
  await assert.rejects(db.count(['page'], { at: new Date(1e12) }), { code: 'history-gone' });

  const past = await db.snapshot({ at: version, ...call });
  await db.delete(['page', 1]);
  assert.deepEqual([past.at, past.time instanceof Date], [version, true]);
  assert.equal(await past.get(['page', 1], call), 1);
  assert.deepEqual(await past.getMany([['page', 1], 'absent'], call), [1, undefined]);
  assert.deepEqual(await past.entry(['page', 3], call), { value: 'changed', version });
  assert.deepEqual(await valuesOf(past.list(['page'], { reverse: true })), ['changed', 2, 1]);
  assert.equal(await past.count(['page'], call), 3);
  await past.close();
  await assert.rejects(past.get('absent'), { code: 'closed' });
  await (await db.snapshot())[Symbol.asyncDispose]();
});

test('lists in transactions', async () => {
  const seen = await db.transaction(async (tx) => {
    tx.set([['cart'], 'tea'], 1);
    tx.set([['cart'], 'milk'], 2);
    const rows = await tx.list([['cart']], { limit: 1, reverse: true, pageSize: 5 }).toArray();
    return [
      rows[0].value,
      rows[0].version,
      await tx.count([['cart']]),
      await valuesOf(tx.list(bobs, { keysOnly: true })),
    ];
  });
  assert.deepEqual(seen, [1, 0, 2, Array(5).fill(undefined)]);
});

test('deleteAll', async () => {
  await db.transaction((tx) => [1, 2, 3].forEach((i) => tx.set(['old', i], i)));
  assert.equal(await db.deleteAll(['old'], { dryRun: true }), 3);
  const progress = [];
  assert.equal(await db.deleteAll(['old'], { onProgress: (n) => progress.push(n), protocol: '2pc', ...call }), 3);
  assert.deepEqual([progress.at(-1), await db.count(['old'])], [3, 0]);
  await assert.rejects(db.deleteAll([]), { code: 'invalid-argument' });
  assert.equal(await db.deleteAll([], { everything: true, dryRun: true }), await db.count([]));
});

test('watches', async () => {
  const watch = db.watch(['job'], { heartbeatMs: Infinity, ...call });
  await watch.ready;
  const { version } = await db.set(['job', 1], 'wanted');
  const { value: batch } = await watch.next();
  assert.deepEqual([batch.version, batch.cursor], [version, watch.cursor]);
  assert.deepEqual(batch.changes, [{ key: ['job', 1], value: 'wanted', version, deleted: false, expired: false }]);
  await watch.close();
  assert.equal((await watch.next()).done, true);

  await db.set(['job', 2], 'next');
  await db.delete(['job', 1]);
  const { partitions } = (await db.members()).view;
  for (const from of [batch.cursor, version]) {
    const seen = [];
    for await (const { changes } of db.watch(['job'], { from, keysOnly: true, partitions: [0, partitions] })) {
      seen.push(...changes.map(({ key, value, deleted }) => [key[1], value, deleted]));
      if (seen.length === 2) break;
    }
    assert.deepEqual(seen, [
      [2, undefined, false],
      [1, undefined, true],
    ]);
  }
  const quiet = db.watch(['quiet'], { from: new Date(), heartbeatMs: 100 });
  assert.deepEqual((await quiet.next()).value.changes, []);
  await quiet[Symbol.asyncDispose]();
  await assert.rejects(db.watch(['quiet'], { signal: AbortSignal.abort() }).next(), { code: 'cancelled' });
});

test('expiry', async () => {
  const expireAt = new Date('2100-01-01T00:00:00Z');
  await db.set(['session', 1], 1, { expireAt });
  await db.transaction((tx) => {
    tx.set(['session', 2], 2, { expireAt });
    tx.add(['session', 3], 3, { max: 100, expireInMs: 3_600_000 });
    tx.add(['session', 1], 1);
  });
  const dueTimes = (await db.list(['session']).toArray()).map(({ expiresAt }) => expiresAt);
  assert.deepEqual([dueTimes[0], dueTimes[1], dueTimes[2] instanceof Date], [expireAt, expireAt, true]);
  assert.deepEqual((await db.entry(['session', 1])).expiresAt, expireAt);
  await db.set(['session', 1], 1);
  assert.equal((await db.entry(['session', 1])).expiresAt, undefined);

  const { version } = await db.set(['session', 4], 4, { expireInMs: 50 });
  for await (const { changes } of db.watch(['session', 4], { from: version, heartbeatMs: Infinity })) {
    assert.deepEqual([changes[0].deleted, changes[0].expired], [true, true]);
    break;
  }
  assert.equal(await db.get(['session', 4]), undefined);
});

test('schemas', async () => {
  const validate = (value) =>
    typeof value?.to === 'string'
      ? { value: { tries: 0, ...value } }
      : { issues: [{ message: 'no text', path: ['to'] }] };
  const mail = space('mail', { '~standard': { version: 1, vendor: 'test', validate } });
  // The upgrade step: plain keys write a space with a schema only until its definition has.
  await db.set(['mail', 2], { to: 'bob' });
  await db.set(['mail', 3], { to: 3 });
  await assert.rejects(db.get(mail(3)), { code: 'value-invalid' });
  await db.delete(mail(3));
  await db.set(mail(1), { to: 'ann' });
  assert.deepEqual(await db.get(['mail', 1]), { to: 'ann', tries: 0 });
  assert.deepEqual(await db.get(mail(2)), { to: 'bob', tries: 0 });
  assert.deepEqual(await valuesOf(db.list(mail)), await db.getMany([mail(1), mail(2)]));
  await assert.rejects(db.set(mail(3), { to: 3 }), { code: 'value-invalid' });
});

test('numbers', async () => {
  await db.set('order-no', 100);
  const first = await db.transaction((tx) => tx.next('order-no'));
  assert.equal(first, 100);
  assert.ok((await db.transaction((tx) => tx.next('order-no'))) > first);
});
