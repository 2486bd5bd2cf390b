/** Calls on one key that nobody awaits in between give the results of a model that runs them one by one. */
import { describe, expect, it } from 'vitest';
import { z } from 'zod';
import { space, tenant } from '../../../client/index.ts';
import { routerOf } from '../../../client/router-of.ts';
import { run } from '../schemas/programs.ts';

const Row = z.object({ n: z.number(), m: z.number().optional() });
const hour = 3_600_000;
/** An expiry that tells which call has set it. */
const at = (n: number): Date => new Date(Date.UTC(2_100, 0) + n * hour);

const rowSpaces = {
  'a plain key': () => (id) => ['plain', id],
  'a space': () => space('bare'),
  'a version': () => space('versioned', { version: 1 }),
  'a schema': () => space('checked', Row),
  'an index': () => space('indexed', Row, { by: { n: 'n' } }),
  'a tenant': () => tenant('org').space('row', Row).in('acme'),
  'an index in a tenant': () =>
    tenant('org')
      .space('row', Row, { by: { n: 'n' } })
      .in('acme'),
};
const numberSpaces = {
  'a plain key': () => (id) => ['plain', id],
  'a range': () => space('range', z.int().min(0)),
  'another schema': () =>
    space(
      'refined',
      z.number().refine((n) => n >= 0),
    ),
  'an index': () => space('indexed', { by: { n: (n) => n } }),
};

/** The state of the model is `{ value, expiresAt }`, or undefined. A step gives the next state and the result. */
const absent = 'row-absent';
const changes = (valueOf) => ({
  set: [(on, key, n) => done(on.set(key, valueOf(n))), (_, n) => [{ value: valueOf(n) }]],
  'set with an expiry': [
    (on, key, n) => done(on.set(key, valueOf(n), { expireAt: at(n) })),
    (_, n) => [{ value: valueOf(n), expiresAt: at(n) }],
  ],
  keepExpiry: [
    (on, key, n) => done(on.set(key, valueOf(n), { keepExpiry: true, expireAt: at(n) })),
    (row, n) => [{ value: valueOf(n), expiresAt: row === undefined ? at(n) : row.expiresAt }],
  ],
  delete: [(on, key) => done(on.delete(key)), () => [undefined]],
  expire: [
    (on, key, n) => on.expire(key, { expireAt: at(n) }),
    (row, n) => [row && { ...row, expiresAt: at(n) }, row !== undefined],
  ],
  persist: [(on, key) => on.expire(key, null), (row) => [row && { value: row.value }, row !== undefined]],
});
const conditions = (valueOf) => ({
  setIfAbsent: [
    (db, key, n) => db.setIfAbsent(key, valueOf(n)).then(Boolean),
    (row, n) => [row ?? { value: valueOf(n) }, row === undefined],
  ],
  setIfVersion: [
    (db, key, n, version) => db.setIfVersion(key, version, valueOf(n)).then(Boolean),
    (row, n, first) => (row === first ? [{ value: valueOf(n) }, true] : [row, false]),
  ],
  deleteIfPresent: [(db, key) => db.deleteIfPresent(key), (row) => [undefined, row !== undefined]],
  deleteIfVersion: [
    (db, key, _, version) => db.deleteIfVersion(key, version ?? 1),
    (row, _, first) => (row === first && row !== undefined ? [undefined, true] : [row, false]),
  ],
});
const updated = (change) => (row, n) =>
  row === undefined ? [row, absent] : [{ ...row, value: change(row.value, n) }, change(row.value, n)];
const grow = (row, n) => ({ ...row, n: 10 * row.n + n });
const rowOf = (n) => ({ n });
const rowChanges = {
  ...changes(rowOf),
  patch: [(on, key, m) => on.update(key, { m }), updated((row, m) => ({ ...row, m }))],
  update: [(on, key, n) => on.update(key, (row) => grow(row, n)), updated(grow)],
};
const added = (row, n) => [{ ...row, value: (row?.value ?? 0) + n }, (row?.value ?? 0) + n];
const numberCalls = {
  ...changes(Number),
  ...conditions(Number),
  add: [(db, key, n) => db.add(key, n).then(({ value }) => value), added],
  update: [(db, key, n) => db.update(key, (value) => 10 * value + n), updated((value, n) => 10 * value + n)],
};
const reads = {
  get: [(tx, key) => tx.get(key), (row) => [row, row?.value]],
  getMany: [(tx, key) => tx.getMany([key]), (row) => [row, [row?.value]]],
  has: [(tx, key) => tx.has(key), (row) => [row, row !== undefined]],
  entry: [(tx, key) => tx.entry(key).then(stateOf), (row) => [row, row]],
  list: [(tx, key) => tx.first({ start: key, through: key }).then(stateOf), (row) => [row, row]],
};

const done = async (call) => void (await call);
const stateOf = (entry) => entry && { value: entry.value, expiresAt: entry.expiresAt };

/** Every pair, with and without a row, and seeded longer sequences. */
function casesOf(calls): [names: string[], exists: boolean][] {
  const names = Object.keys(calls);
  const pairs = names.flatMap((a) => names.map((b) => [a, b]));
  let seed = 1;
  const pick = () => names[(seed = (seed * 48_271) % (2 ** 31 - 1)) % names.length];
  const longer = Array.from({ length: 50 }, (_, i) => Array.from({ length: 3 + (i % 6) }, pick));
  return [...pairs, ...longer].flatMap((sequence) => [true, false].map((exists) => [sequence, exists]));
}

async function expectModel({ db, cluster }, keyOf, calls, valueOf, within): Promise<void> {
  const other = await cluster.connect();
  for (const [id, [names, exists]] of casesOf(calls).entries()) {
    const key = keyOf(id);
    const first = exists ? { value: valueOf(9), expiresAt: at(9) } : undefined;
    // A row of this handle is in its cache.
    const written = exists ? await (id % 4 ? other : db).set(key, valueOf(9), { expireAt: at(9) }) : undefined;
    const start = (on) => names.map((name, i) => calls[name][0](on, key, i + 1, written?.version));
    const results = await within((on) => Promise.all(start(on).map((call) => call.catch(({ code }) => code))));
    let row = first;
    const expected = names.map((name, i) => {
      const [next, result] = calls[name][1](row, i + 1, first);
      row = next;
      return result;
    });
    const stored = stateOf(await other.entry(key));
    expect({ names, exists, results, stored }).toEqual({ names, exists, results: expected, stored: row });
  }
  expect(routerOf(db).writeQueues.isEmpty).toBe(true);
}

describe('calls take effect in order', () => {
  it.each(Object.keys(rowSpaces))('on db, with %s', (kind) =>
    run((world) =>
      expectModel(world, rowSpaces[kind](), { ...rowChanges, ...conditions(rowOf) }, rowOf, (calls) => calls(world.db)),
    ),
  );

  it.each(Object.keys(numberSpaces))('on db, for a number with %s', (kind) =>
    run((world) => expectModel(world, numberSpaces[kind](), numberCalls, Number, (calls) => calls(world.db))),
  );

  it.each(Object.keys(rowSpaces))('on tx, with %s', (kind) =>
    run((world) =>
      expectModel(world, rowSpaces[kind](), { ...rowChanges, ...reads }, rowOf, (calls) => world.db.transaction(calls)),
    ),
  );

  it('on a snapshot', () =>
    run((world) =>
      expectModel(world, rowSpaces['an index'](), rowChanges, rowOf, (calls) =>
        world.db.transaction(calls, { snapshot: true }),
      ),
    ));

  it('for a lookup between two changes', () =>
    run(async ({ db, cluster }) => {
      const row = rowSpaces['an index']();
      await (await cluster.connect()).set(row(1), { n: 1 });
      const found = await db.transaction((tx) => {
        const counts = () => Promise.all([1, 2, 3].map((n) => tx.count(row.by.n.equals(n))));
        return Promise.all([done(tx.update(row(1), { n: 2 })), counts(), done(tx.set(row(1), { n: 3 })), counts()]);
      });
      expect(found).toEqual([undefined, [0, 1, 0], undefined, [0, 0, 1]]);
      expect(await db.count(row.by.n.equals(3))).toBe(1);
    }));

  it('after an insert', () =>
    run(async ({ db }) => {
      const row = rowSpaces['an index']();
      let key;
      await Promise.all([db.insert((id) => (key = row(id)), { n: 1 }), db.update(key, { m: 2 })]);
      const inserted = await db.transaction((tx) => tx.update(tx.insert(row, { n: 1 }), { m: 2 }));
      expect([await db.get(key), inserted]).toEqual(Array(2).fill({ n: 1, m: 2 }));
    }));

  it.each([1, 2, 3, 4, 5, 6])('while the coordinator crashes, with seed %i', (seed) =>
    run(
      async ({ db, cluster, sleep }) => {
        await db.set('k', 0);
        const calls = [];
        for (let n = 1; n <= 40; n++) {
          calls.push(db.set('k', n));
          if (n === 30 + seed) cluster.crash(cluster.replicasOf('k')[0]);
          await sleep(seed % 3);
        }
        await Promise.all(calls);
        expect(await db.get('k')).toBe(40);
      },
      { seed, nodes: 3 },
    ),
  );

  it('and sets or adds of one key are still sent together', () =>
    run(async ({ db }) => {
      const router = routerOf(db);
      const timeOf = async (length, call) => {
        const startMs = router.nowMs();
        await Promise.all(Array.from({ length }, (_, n) => call(n)));
        return router.nowMs() - startMs;
      };
      for (const call of [(n) => db.set('k', n), () => db.add('k', 1)])
        expect(await timeOf(100, call)).toBeLessThan(20 * (await timeOf(1, call)));
      expect(await db.get('k')).toBe(101);
    }));
});

describe('a transaction refuses', () => {
  const others = {
    set: (tx) => tx.set('k', 5),
    delete: (tx) => tx.delete('k'),
    update: (tx) => tx.update('k', (n) => n + 1),
    expire: (tx) => tx.expire('k', null),
  };
  const operations = { add: (tx) => tx.add('k', 1), min: (tx) => tx.min('k', 1), max: (tx) => tx.max('k', 1) };
  const pairsOf = (first, second) => Object.values(first).flatMap((a) => Object.values(second).map((b) => [a, b]));

  it.each([
    ['an operation after a change', pairsOf(others, operations)],
    ['a change after an operation', pairsOf(operations, others)],
    ['next after any change', pairsOf({ ...others, ...operations }, { next: (tx) => tx.next('k') })],
  ])('%s', (_, pairs) =>
    run(async ({ db }) => {
      await db.set('k', 3);
      for (const [a, b] of pairs) {
        const both = db.transaction((tx) => Promise.all([a(tx), b(tx)]));
        await expect(both).rejects.toMatchObject({ code: 'invalid-argument' });
      }
      expect(await db.get('k')).toBe(3);
    }),
  );

  it('to commit without a set that failed while it waited', () =>
    run(async ({ db }) => {
      const large = new Uint8Array(500_000);
      const overfill = async (tx) => {
        for (let i = 0; i < 8; i++) tx.set(['large', i], large);
        await Promise.all([tx.expire('k', null), tx.set('k', large)]);
      };
      await expect(db.transaction(overfill)).rejects.toMatchObject({ code: 'transaction-too-large' });
    }));
});

describe.each(['db', 'tx'])('calls on %s take their arguments as they were', (on) => {
  const within = (db, calls) => (on === 'db' ? calls(db) : db.transaction(calls));
  const fieldsOf = (n) => ({
    list: [{ n }],
    date: at(n),
    bytes: Uint8Array.of(n),
    map: new Map([['a', [n]]]),
    set: new Set([n]),
  });

  it('in a patch', () =>
    run(async ({ db }) => {
      await db.set('k', {});
      await within(db, (each) => {
        const patch = { ...fieldsOf(1), buffer: Buffer.from([1]) };
        const call = each.update('k', patch);
        patch.list[0].n = patch.bytes[0] = patch.buffer[0] = patch.map.get('a')[0] = 2;
        patch.date.setTime(0);
        patch.set.clear();
        return call;
      });
      expect(await db.get('k')).toEqual({ ...fieldsOf(1), buffer: Uint8Array.of(1) });
      const cycle = { list: [] };
      cycle.list.push(cycle);
      for (const patch of [cycle, { url: new URL('http://a') }, { list: Array(2) }])
        await expect(within(db, (each) => each.update('k', patch))).rejects.toMatchObject({
          code: 'value-unsupported',
        });
    }));

  it.each(Object.keys(rowSpaces))('in a key of %s', (kind) =>
    run(async ({ db }) => {
      const keyOf = rowSpaces[kind]();
      const calls = on === 'db' ? { ...rowChanges, ...conditions(rowOf) } : rowChanges;
      for (const [id, [call, model]] of Object.values(calls).entries()) {
        const first = { value: { n: 9 }, expiresAt: at(9) };
        const { version } = await db.set(keyOf(Uint8Array.of(id)), first.value, { expireAt: at(9) });
        await within(db, (each) => {
          const bytes = Uint8Array.of(id);
          const result = call(each, keyOf(bytes), 1, version);
          bytes[0] = 255;
          return result;
        });
        expect(stateOf(await db.entry(keyOf(Uint8Array.of(id))))).toEqual(model(first, 1, first)[0]);
      }
      expect(await db.has(keyOf(Uint8Array.of(255)))).toBe(false);
    }),
  );

  it('in options', () =>
    run(async ({ db }) => {
      await within(db, (each) => {
        const options = { expireAt: at(1), max: 5 };
        const call = each.add('n', 1, options);
        options.expireAt.setTime(0);
        options.max = 0;
        return call;
      });
      expect(await db.entry('n')).toMatchObject({ value: 1, expiresAt: at(1) });
    }));
});
