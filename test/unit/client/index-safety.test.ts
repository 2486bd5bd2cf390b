/** Lookups with input from outside, bounds of another type, forged entries, and writers that do not know an index. */
import { inspect } from 'node:util';
import { describe, expect, it } from 'vitest';
import { featurePrefix, space } from '../../../client/index.ts';
import { encodeKey } from '../../../client/keys/keys.ts';
import { simulate } from '../../../node/testing/index.ts';
import { atLevel6 } from '../schemas/programs.ts';

const define = () =>
  space('user', { by: { token: (u) => u.token, age: (u) => u.age, place: (u) => [u.city, u.age] }, unique: ['token'] });
const user = define();
const ids = async (rows) => (await rows.toArray()).map(({ key }) => key[1]);
const invalid = { code: 'invalid-argument' };
const run = (fn, options = {}) => simulate({ nodes: 1, ...options }, fn);

describe('an object in place of a value', () => {
  it('is refused by equals, as a value is by range', () => {
    for (const given of [{}, { startsWith: '' }, ['a'], null, undefined])
      expect(() => user.by.token.equals(given)).toThrow(/cannot hold/);
    expect(() => user.by.token.equals()).toThrow(/a value expected/);
    expect(() => user.by.age.range(5)).toThrow(/bounds such as/);
    expect(() => user.by.token.range(new (class ObjectId {})())).toThrow(/bounds such as/);
    expect(() => Reflect.apply(user.by.token, undefined, ['a'])).toThrow('.equals(value) or .range(bounds)');
  });

  it('does not widen deleteAll, and neither does an undefined bound', async () => {
    await run(async ({ db }) => {
      const fresh = define();
      for (const id of [1, 2]) await db.set(fresh(id), { token: `t${id}`, age: id });
      for (const bounds of [{}, { end: undefined }, { start: 't', end: undefined }]) {
        const lookup = fresh.by.token.range(bounds);
        await expect(db.deleteAll(lookup)).rejects.toMatchObject(invalid);
        await expect(db.deleteAll(lookup, { dryRun: true })).rejects.toMatchObject(invalid);
        expect(await db.deleteAll(lookup, { dryRun: true, everything: true })).toBe(2);
        expect(await db.count(lookup)).toBe(2);
      }
      expect((await db.first(fresh.by.token.equals('t2'))).key).toEqual(['user', 2]);
      expect((await db.first(fresh.by.token.range({ after: 't1' }))).key).toEqual(['user', 2]);
      expect((await db.first(fresh.by.age.range({ start: undefined }))).key).toEqual(['user', 1]);
      expect(await db.deleteAll(fresh.by.token.range())).toBe(2);
    });
  });
});

it.each([
  [undefined, /has no value/],
  [null, /No lookup finds a field that is null/],
  [new Date(Number.NaN), /has no time value/],
  [Number.NaN, /no place among numbers/],
  [{}, /or Uint8Array\.$/],
  [['a'], /one element at a time/],
  [new Set(), /one element at a time/],
])('a lookup of %o is refused for its own reason', (value, reason) => {
  expect(() => user.by.token.equals(value)).toThrow(reason);
  expect(() => user.by.place.range(value, { start: 1 })).toThrow(reason);
});

describe('a bound of another type', () => {
  it('selects only values of its own type in an index', async () => {
    await run(async ({ db }) => {
      const ages = [Uint8Array.of(1), '7', 7n, 7, true];
      for (const [id, age] of ages.entries()) await db.set(user(id), { age, city: 'Oslo' });
      for (const [id, age] of ages.entries()) {
        for (const bounds of [{ start: age }, { through: age }]) {
          expect(await ids(db.list(user.by.age.range(bounds)))).toEqual([id]);
          expect(await db.transaction((tx) => ids(tx.list(user.by.place.range('Oslo', bounds))))).toEqual([id]);
        }
        expect(await db.deleteAll(user.by.age.range({ end: age }))).toBe(0);
        expect(await db.deleteAll(user.by.age.range({ after: age }))).toBe(0);
      }
      expect(await ids(db.list(user.by.age.range({ start: 0n, end: Infinity })))).toEqual([2]);
      expect(await ids(db.list(user.by.age.range({ end: Infinity })))).toEqual([2, 3]);
      expect(() => user.by.age.range({ start: '2020', end: new Date() })).toThrow(/different types/);
    });
  });

  it('deletes no keys', async () => {
    await run(async ({ db }) => {
      const keys = [
        ['log', '2031-01-01'],
        ['log', 5],
        [['day', 7n], 'a'],
      ];
      for (const key of keys) await db.set(key, 0);
      const old = { prefix: ['log'], end: ['log', 9] };
      const mistakes = [
        old,
        { prefix: ['log'], after: ['log', '3'] },
        { startsWith: [['day']], through: [['day', 1]] },
      ];
      for (const selector of mistakes) await expect(db.deleteAll(selector)).rejects.toThrow(/whatever its value/);
      expect(await db.deleteAll({ start: ['log', 0], end: ['log', 9] })).toBe(1);
      expect(await db.deleteAll(old, { everything: true })).toBe(1);
    });
  });
});

it('an entry that does not point into its space finds, deletes and blocks nothing, and reindex removes it', async () => {
  await atLevel6(async ({ db }) => {
    const [family] = featurePrefix('index', 'user');
    const outside = [['staff', 1], [['staff', 'user'], 1], ['user\0', 1], ['users']];
    const bytes = (key) => Buffer.from(encodeKey(key), 'latin1');
    const values = [...outside.map(bytes), Buffer.from('\x02user\0\xf0', 'latin1'), { length: 2 ** 40 }, 5, null];
    await db.set(user(0), { token: 'own' });
    for (const [token, key] of outside.entries()) await db.set(key, { token });
    for (const [token, value] of values.entries()) await db.set([[...family, 'token', token]], value);
    await db.finishUpgrade();
    for (const token of values.keys()) expect(await db.first(user.by.token.equals(token))).toBeUndefined();
    expect(await db.transaction((tx) => ids(tx.list(user.by.token.range(), { pageSize: 2, reverse: true })))).toEqual([
      0,
    ]);
    expect(await db.deleteAll(user.by.token.range())).toBe(1);
    expect(await db.getMany(outside)).toEqual(outside.map((_, token) => ({ token })));
    await db.set(user(1), { token: 0 });
    expect(await db.reindex(user)).toEqual({ rows: 1, added: 0, removed: values.length - 1 });
  });
});

describe('a write without the definition', () => {
  const older = space('user', { by: { token: (u) => u.token }, unique: ['token'] });

  it.each([
    ['set', (db) => db.set(['user', 2], {})],
    ['expire', (db) => db.expire(['user', 1], null)],
    ['deleteAll', (db) => db.deleteAll(['user'])],
    ['an older definition', (db) => db.set(older(2), {})],
  ])('is refused: %s', async (_, write) => {
    await run(async ({ db }) => {
      await db.set(user(1), { age: 1 });
      await db.set(['users', 1], {});
      await expect(write(db)).rejects.toMatchObject({ code: 'space-outdated' });
      expect(await ids(db.list(user))).toEqual([1]);
      expect(await db.reindex(user, { dryRun: true })).toEqual({ rows: 1, added: 0, removed: 0 });
    });
  });
});

it('writes of one indexed key take effect in the order of the calls, even if one is cancelled', async () => {
  await run(
    async ({ db }) => {
      const controller = new AbortController();
      for (let id = 0; id < 5; id++) {
        await Promise.all([db.set(user(id), { token: id }), db.delete(user(id))]);
        expect(await db.has(user(id))).toBe(false);
      }
      const writes = [
        db.set(user(1), { token: 'a' }, { expireInMs: 60_000 }),
        db.set(user(1), { token: 'b' }, { signal: controller.signal }).catch(({ code }) => code),
        db.setIfAbsent(user(1), {}),
        db.expire(user(1), null),
      ];
      controller.abort();
      expect((await Promise.all(writes)).slice(1)).toEqual(['cancelled', undefined, true]);
      expect(await db.entry(user(1))).toEqual({ value: { token: 'a' }, version: expect.any(Number) });
    },
    { nodes: 3 },
  );
});

it('the result of an operation prints its value', async () => {
  await run(async ({ db }) => {
    const result = await db.transaction((tx) => {
      tx.add('n', 5);
      expect(inspect(tx.result('n'))).toMatch(/known only after/);
      return tx.result('n');
    });
    expect(inspect({ result })).toMatch(/value: 5,/);
  });
});

it('lookups are refused if a missing permission keeps the first write from building the indexes', async () => {
  const prefixes = [['user'], featurePrefix('index', 'user')];
  await run(
    async ({ cluster }) => {
      const db = await cluster.connect({ user: 'app' });
      for (const id of [1, 2]) await db.set(user(id), { age: id });
      await expect(db.count(user.by.age.equals(1))).rejects.toThrow('db.migrate(space) builds it');
    },
    { roles: { app: { read: prefixes, write: prefixes } }, users: { app: ['app'] } },
  );
});
