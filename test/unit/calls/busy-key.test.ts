/** The time that calls on one key take does not grow with their number. */
import { expect, it } from 'vitest';
import { z } from 'zod';
import { space, tenant } from '../../../client/index.ts';
import { routerOf } from '../../../client/router-of.ts';
import { run } from '../schemas/programs.ts';

const roundTripMs = 20;
const minute = { expireInMs: 60_000 };
const times = (length, call) => Array.from({ length }, (_, i) => call(i));
const codeOf = (call) => call.catch(({ code }) => code);
const refuse = () => {
  throw new Error('sold out');
};

const distant = (test, options = {}) =>
  run(async (world) => {
    await world.db.set('k', 0);
    world.cluster.slow(['c1'], roundTripMs / 2);
    await test(world);
  }, options);

const loads = {
  'failing conditions': (db, key, i) => (i % 2 ? db.setIfAbsent(key, i) : db.deleteIfVersion(key, 1)),
  'failing updates': (db, key) => codeOf(db.update(key, refuse)),
  'add and expire': (db, key, i) => (i % 2 ? db.expire(key, minute) : db.add(key, 1)),
  'a crossed bound and expire': (db, key, i) => (i % 2 ? db.expire(key, minute) : codeOf(db.add(key, 1, { max: 0 }))),
  'set and setIfAbsent': (db, key, i) => (i % 2 ? db.setIfAbsent(key, 1) : db.set(key, i)),
  'add and tx.add': (db, key, i) => (i % 2 ? db.transaction((tx) => tx.add(key, 1)) : db.add(key, 1)),
  'set and tx.set': (db, key, i) => (i % 2 ? db.transaction((tx) => tx.set(key, 1)) : db.set(key, i)),
};

it.each(Object.keys(loads))('%s take a few round trips', (load) =>
  distant(async ({ db, now, sleep }) => {
    const count = tenant('org').space('count', z.int().min(0));
    for (const keyOf of [() => 'k', () => count.in('acme')(1)])
      for (const pauseMs of [0, 2]) {
        await db.set(keyOf(), 0);
        const calls = [];
        for (let i = 0; i < 100; i++) {
          const startMs = now();
          calls.push(loads[load](db, keyOf(), i).then(() => now() - startMs));
          if (pauseMs > 0) await sleep(pauseMs);
        }
        expect(Math.max(...(await Promise.all(calls)))).toBeLessThan(6 * roundTripMs);
        expect(routerOf(db).writeQueues.isEmpty).toBe(true);
      }
  }),
);

it('a watch gets every set', () =>
  distant(async ({ db }) => {
    const watch = db.watch({ start: 'k', through: 'k' });
    await watch.ready;
    const results = await Promise.all(times(20, (i) => (i % 2 ? db.add('k', 1) : db.set('k', 10 * i))));
    expect(results.filter((_, i) => i % 2).map(({ value }) => value)).toEqual(times(10, (i) => 20 * i + 1));
    expect(await db.setIfVersion('k', results[18].version, 0)).toBeUndefined();
    expect(await db.setIfVersion('k', results[19].version, -1)).toBeDefined();
    const seen = [];
    for await (const { changes } of watch) {
      seen.push(...changes.map(({ value }) => value));
      if (seen.at(-1) === -1) break;
    }
    expect(seen).toEqual([...times(10, (i) => [20 * i, 20 * i + 1]).flat(), -1]);
  }));

it('each change of a key in the ledger has its own commit', () =>
  distant(async ({ db, sleep }) => {
    await db.ledger.add('books');
    await sleep(2_000);
    const key = ['books', 1];
    await Promise.all(times(12, (i) => (i % 2 ? db.add(key, 1) : db.set(key, i))));
    await db.ledger.root();
    const history = await Array.fromAsync(db.ledger.history(key), ({ value }) => value);
    expect(history).toEqual(times(12, (i) => i));
  }));

it('each call has its own error', () =>
  distant(async ({ db }) => {
    const key = space('stock', z.int().min(0))(1);
    const calls = [
      db.set(key, 1),
      db.expire(key, minute),
      db.add(key, -2),
      db.add(key, 5, { max: 3 }),
      db.add(key, -1, { min: 1 }),
      db.add(key, 1n),
      db.add(key, 1),
    ];
    expect((await Promise.allSettled(calls)).slice(2)).toMatchObject([
      { reason: { code: 'value-invalid' } },
      { reason: { code: 'bound-crossed', details: { bound: 'max', value: 1 } } },
      { reason: { code: 'bound-crossed', details: { bound: 'min', value: 1 } } },
      { reason: { code: 'operand-unsupported' } },
      { value: { value: 2, expiresAt: expect.any(Date) } },
    ]);
  }));

it('a taken unique value fails only its own call', () =>
  distant(async ({ db }) => {
    const user = space('user', { by: { name: 'name' }, unique: ['name'] });
    await db.set(user(1), { name: 'a' });
    const calls = ['a', 'a', 'a', 'b', 'c', 'a'].map((name) => codeOf(db.setIfAbsent(user(2), { name })));
    expect((await Promise.all(calls)).map((result) => typeof result)).toEqual([
      ...times(3, () => 'string'),
      'object',
      ...times(2, () => 'undefined'),
    ]);
    expect(await db.get(user(2))).toEqual({ name: 'b' });
  }));

it.each(['set', 'expire'])('a call that is cancelled after %s reports a true outcome, and fails no other', (kind) =>
  distant(async ({ db, sleep }) => {
    const codes = new Set();
    for (let afterMs = 5; afterMs < 100; afterMs += 10) {
      const stop = new AbortController();
      const calls = Promise.all([
        db.set('k', 0),
        db.expire('k', minute),
        kind === 'set' ? db.set('k', 0) : db.expire('k', null),
        codeOf(db.add('k', 100, { signal: stop.signal })),
        ...times(3, () => db.add('k', 1)),
      ]);
      await sleep(afterMs);
      stop.abort();
      const result = (await calls)[3];
      codes.add(result.value ?? result);
      expect(await db.get('k')).toBe(result === 'cancelled' ? 3 : 103);
    }
    expect(codes).toEqual(new Set(['cancelled', 'outcome-unknown', 100]));
  }),
);

it.each([1, 2, 3, 4])('no add of two handles is lost or repeated while a node crashes, with seed %i', (seed) =>
  distant(
    async ({ db, cluster, sleep }) => {
      const other = await cluster.connect();
      const calls = [];
      for (let i = 0; i < 60; i++) {
        for (const each of [db, other]) calls.push(each.add('k', 1), each.expire('k', minute));
        if (i === 10 * seed) cluster.crash(cluster.replicasOf('k')[0]);
        await sleep(3);
      }
      await Promise.all(calls);
      expect(await db.get('k')).toBe(120);
    },
    { seed, nodes: 3 },
  ),
);
