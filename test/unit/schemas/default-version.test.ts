/** A space with a schema or an index has version 1, also if its rows are from before feature level 7. */
import { describe, expect, it } from 'vitest';
import { z } from 'zod';
import { changeRecord, readRecord } from '../../../client/data/spaces/records.ts';
import { readStates } from '../../../client/data/indexes/states.ts';
import { underClaim } from '../../../client/data/spaces/claims.ts';
import { space } from '../../../client/index.ts';
import { stateKeyOf } from '../../../client/keys/indexes.ts';
import { routerOf } from '../../../client/router-of.ts';
import { outdated, run } from './programs.ts';

const atLevel6 = (test) => run(test, { nodes: 1, upgradedFrom: 'sixth' });
const notBuilt = { code: 'index-not-built' };
const inForce = async (db) => (await readRecord(routerOf(db), 'user')).version;
const User = z.object({ email: z.string().optional(), city: z.string() });
const options = { by: { email: 'email', city: 'city' }, unique: ['email'] };
const user = space('user', User, options);

describe('the first write', () => {
  it('leaves the space open at level 6, and puts version 1 into force at level 7', () =>
    atLevel6(async ({ db }) => {
      await db.set(user(1), { email: 'ann', city: 'Oslo' });
      await db.set(user(2), { email: 'bob', city: 'Oslo' });
      await db.migrate(user);
      await db.delete(['user', 2]);
      expect(await inForce(db)).toBe(0);

      await db.finishUpgrade();
      await db.set(user(3), { email: 'bob', city: 'Oslo' });
      expect(await inForce(db)).toBe(1);
      await expect(db.delete(['user', 3])).rejects.toMatchObject(outdated());
      await expect(db.set(user(4), { email: 'ann', city: 'Rome' })).rejects.toMatchObject({ code: 'unique-violation' });
      expect(await db.count(user.by.city.equals('Oslo'))).toBe(2);
      expect((await db.status())[0].schemas.migrations).toEqual([]);

      expect((await readStates(db, 'user', {})).get('city').isClean).toBe(false);
      expect(await db.reindex(user)).toEqual({ rows: 2, added: 0, removed: 1 });
      expect((await readStates(db, 'user', {})).get('city').isClean).toBe(true);
    }));

  it('closes a built index that the definition has given up, which reindex then drops', () =>
    atLevel6(async ({ db, cluster }) => {
      await db.set(user(1), { email: 'ann', city: 'Oslo' });
      await db.finishUpgrade();
      const reader = await cluster.connect();
      expect(await reader.count(user.by.city.equals('Oslo'))).toBe(1);
      const narrow = space('user', User, { by: { email: 'email' }, unique: ['email'] });
      await db.set(narrow(2), { email: 'bob', city: 'Oslo' });
      await expect(reader.count(user.by.city.equals('Oslo'))).rejects.toMatchObject(notBuilt);
      expect(await db.reindex(narrow, { drop: ['city'] })).toEqual({ rows: 2, added: 0, removed: 1 });
    }));

  it('is refused by no leftover field if the user may not read the row', () =>
    run(
      async ({ db, cluster }) => {
        const person = space('user', User);
        for (const id of [1, 2, 3]) await db.set(['user', id], { city: 'Oslo', fax: '555' });
        const feed = await cluster.connect({ user: 'feed' });
        await feed.set(person(1), { city: 'Rome' });
        await db.set(person(4), { city: 'Rome' });
        await feed.set(person(2), { city: 'Rome' });
        expect([await inForce(db), await db.get(['user', 2])]).toEqual([1, { city: 'Rome' }]);

        await db.set(space('user', User.extend({ phone: z.string() }))(3), { city: 'Oslo', phone: '556' });
        await expect(feed.set(person(3), { city: 'Rome' })).rejects.toMatchObject({ code: 'not-allowed' });

        await db.set(['open', 0], {});
        await db.set(space('open', { version: 1 })(1), { city: 'Oslo', phone: '556' });
        await expect(feed.set(space('open', User)(1), { city: 'Rome' })).rejects.toMatchObject({ code: 'not-allowed' });
      },
      { roles: { feed: { write: [['user'], ['open']] } }, users: { feed: ['feed'] } },
    ));

  it('keeps fields for a user who may not put a version into force', () =>
    run(
      async ({ db, cluster }) => {
        await db.set(['user', 1], { city: 'Oslo', phone: '555' });
        const narrow = await cluster.connect({ user: 'app' });
        await narrow.set(space('user', User)(1), { city: 'Rome' });
        expect([await inForce(db), await db.get(['user', 1])]).toEqual([0, { city: 'Rome', phone: '555' }]);
      },
      { roles: { app: { read: [['user']], write: [['user']] } }, users: { app: ['app'] } },
    ));

  it('is refused by no leftover field, and keeps those that it can', () =>
    run(async ({ db }) => {
      const Order = z.object({ lines: z.array(z.object({ sku: z.string() })) });
      const order = space('order', Order);
      const strict = space('strict', Order.strict());
      for (const name of ['order', 'strict']) await db.set([name, 1], { fax: 1, lines: [{ sku: 'a', note: 'x' }] });
      await db.update(order(1), {});
      await db.set(order(1), { lines: [{ sku: 'b' }] });
      await db.set(strict(1), { lines: [] });
      expect(await db.get(['order', 1])).toEqual({ fax: 1, lines: [{ sku: 'b' }] });
      expect(await db.get(['strict', 1])).toEqual({ lines: [] });

      // A field that another program declares is no leftover.
      const newer = space('order', z.object({ lines: z.array(z.object({ sku: z.string(), n: z.int().optional() })) }));
      await db.set(newer(1), { lines: [{ sku: 'b', n: 2 }] });
      await expect(db.set(order(1), { lines: [] })).rejects.toMatchObject(outdated({ reason: 'undeclared-field' }));
      await expect(db.migrate(newer)).rejects.toThrow(/has not changed.*'fax'/);
    }));
});

it('db.migrate names a leftover field at level 6 as at level 7', () =>
  atLevel6(async ({ db }) => {
    await db.set(['user', 1], { city: 'Oslo', fax: '555' });
    await expect(db.migrate(user)).rejects.toThrow(/has not changed.*'fax'/);
    await expect(db.migrate(user, { dropFields: ['fax'] })).rejects.toMatchObject({ code: 'not-supported' });
    await db.finishUpgrade();
    await expect(db.migrate(user)).rejects.toThrow(/has not changed.*'fax'/);
    expect(await db.reindex(user)).toMatchObject({ rows: 1, added: 1 });
  }));

it('db.migrate repairs a built index at level 6', () =>
  atLevel6(async ({ db }) => {
    await db.set(user(1), { city: 'Oslo' });
    await db.set(['user', 2], { city: 'Oslo' });
    expect(await db.migrate(user)).toMatchObject({ rows: 2, built: ['city'] });
    expect(await db.count(user.by.city.equals('Oslo'))).toBe(2);
  }));

const prefixes = [...'abcdefgh'].map((name) => [name]);

it.each([undefined, 'app'])('a new handle of user %s writes a row while another replica group is down', (login) =>
  run(
    async ({ cluster, sleep }) => {
      const spaces = prefixes.map(([name]) => space(name, User));
      const early = await cluster.connect({ user: login });
      for (const each of spaces) await early.set(each(0), { city: 'Oslo' });
      const dead = cluster.replicasOf('any').slice(0, 2);
      const isServed = (key) => dead.some((node) => !cluster.replicasOf(key).includes(node));
      const keys = spaces.map((each) => Array.from({ length: 100 }, (_, id) => each(id)).find(isServed));
      for (const node of dead) cluster.crash(node);
      await sleep(5_000);
      const late = await cluster.connect({ user: login });
      await Promise.all(keys.map((key) => late.set(key, { city: 'Rome' })));
      expect(await late.getMany(keys)).toEqual(keys.map(() => ({ city: 'Rome' })));
    },
    { nodes: 6, roles: { app: { read: prefixes, write: prefixes } }, users: { app: ['app'] } },
  ),
);

describe('a unique index that is not built', () => {
  it.each([
    ['plain rows', (db) => db.set(['user', 1], { email: 'ann', city: 'Oslo' }), user],
    [
      'an earlier version',
      (db) => db.set(space('user', User)(1), { email: 'ann', city: 'Oslo' }),
      space('user', User, { ...options, version: 2 }),
    ],
  ])('takes no new value over %s', (_, fill, defined) =>
    run(async ({ db, cluster }) => {
      await fill(db);
      await expect(db.set(defined(2), { email: 'ann', city: 'Oslo' })).rejects.toMatchObject(notBuilt);
      await expect(db.update(defined(1), { email: 'eve' })).rejects.toMatchObject(notBuilt);
      await db.set(defined(1), { email: 'ann', city: 'Rome' });
      await db.set(defined(3), { city: 'Rome' });
      await (await cluster.connect()).migrate(defined);
      await db.set(defined(2), { email: 'bob', city: 'Oslo' });
      await expect(db.update(defined(3), { email: 'ann' })).rejects.toMatchObject({ code: 'unique-violation' });
    }),
  );
});

describe('a higher version', () => {
  const withCity = (city, more = {}) => space('user', z.object({ city }), { by: { city: 'city' }, ...more });
  const text = z.string();

  it.each([
    ['the same field', text, text.min(1), true],
    ['the same default', text.default('Oslo'), text.default('Oslo'), true],
    ['a generated default', text.default(() => crypto.randomUUID()), text.default(() => crypto.randomUUID()), true],
    ['a new default', text.optional(), text.default('Oslo'), false],
    ['another default', text.default('Oslo'), text.default('Rome'), false],
    ['no default any more', text.default('Oslo'), text.optional(), false],
    ['a transformation', text.trim(), text.trim(), false],
  ])('with %s keeps the index: %4$s', (_, before, after, isKept) =>
    run(async ({ db }) => {
      await db.set(withCity(before)(1), { city: 'Oslo' });
      const outcomesOf = (next) =>
        Promise.all(
          [db.count(next.by.city.equals('Oslo')), db.set(next(2), { city: 'Rome' }).then(() => 'written')].map((call) =>
            call.catch((error) => error.code),
          ),
        );
      expect(await outcomesOf(withCity(after, { version: 2 }))).toEqual(
        isKept ? [1, 'written'] : ['index-not-built', 'space-outdated'],
      );
      const stating = withCity(after, { version: 2, migrations: { 2: { keepsIndexes: true } } });
      expect(await outcomesOf(stating)).toEqual([1, 'written']);
    }),
  );

  it('is needed for a default or a transformation that an indexed field gains', () =>
    run(async ({ db }) => {
      await db.set(withCity(text.optional())(1), {});
      for (const edited of [withCity(text.default('Oslo')), withCity(text.trim())]) {
        await expect(db.count(edited.by.city.equals('Oslo'))).rejects.toMatchObject(notBuilt);
        await expect(db.set(edited(2), { city: 'Oslo' })).rejects.toThrow('Raise the version');
      }
    }));

  it('or reindex is needed for the option migrate, also if the index is a function', () =>
    run(async ({ db }) => {
      const by = { city: (row) => row.city };
      await db.set(space('user', z.object({ city: z.int() }), { by })(1), { city: 7 });
      const edited = space('user', z.object({ city: text }), { by, migrate: ({ city }) => ({ city: `${city}` }) });
      await expect(db.count(edited.by.city.equals('7'))).rejects.toMatchObject(notBuilt);
      expect(await db.reindex(edited)).toEqual({ rows: 1, added: 1, removed: 1 });
      await db.set(edited(2), { city: '7' });
      expect(await db.count(edited.by.city.equals('7'))).toBe(2);
    }));

  it('keeps an index with a default that 0.7.0 has described, once the version in force has written', () =>
    run(async ({ db, cluster, sleep }) => {
      const [first, second] = [1, 2].map((version) => withCity(text.default('Oslo'), { version }));
      await db.set(first(1), {});
      const former = { unique: false, fields: '["city"]', fingerprint: 'abc', source: {}, builds: [] };
      await changeRecord(routerOf(db), 'user', (record) => ({ ...record, indexes: [{ name: 'city', ...former }] }));
      const state = { ...former, since: 1, version: 1, isClean: true };
      await underClaim(db, { name: 'user', claim: 1 }, (tx) => tx.set(stateKeyOf('user', 'city'), state));
      await sleep(1_500);
      await expect(db.count(second.by.city.equals('Oslo'))).rejects.toMatchObject(notBuilt);
      await (await cluster.connect()).set(first(2), {});
      await db.set(second(3), {});
      expect(await db.count(second.by.city.equals('Oslo'))).toBe(3);
    }));

  it('deletes a newer row that it rejects', () =>
    run(async ({ db }) => {
      const kept = (version, city) =>
        space('user', z.object({ city }), {
          version,
          migrations: Object.fromEntries([2, 3].slice(0, version - 1).map((each) => [each, { keepsIndexes: true }])),
          by: { city: (row) => row.city },
        });
      await db.set(kept(1, text)(1), { city: 'Oslo' });
      await db.set(kept(3, text)(1), { city: 'Rome' });
      await db.delete(kept(2, z.literal('Oslo'))(1));
      expect(await db.reindex(kept(1, text))).toEqual({ rows: 0, added: 0, removed: 0 });
    }));

  it('replaces a row that it rejects only if it knows the entries', () =>
    run(async ({ db }) => {
      const older = space('item', { by: { place: 'shelf' } });
      const define = (place, convert) =>
        space('item', { version: 2, migrations: { 2: { convert, keepsIndexes: true } }, by: { place } });
      const renaming = define('rack', ({ shelf, price }) => ({ rack: shelf, price: BigInt(price) }));
      const same = define('shelf', ({ shelf, price }) => ({ shelf, price: BigInt(price) }));
      await db.set(older(1), { shelf: 'A', price: 'ask' });
      await expect(db.set(renaming(1), { rack: 'B', price: 1n })).rejects.toThrow(
        'through the definition of version 1',
      );
      await db.set(same(1), { shelf: 'B', price: 1n });
      expect(await db.count(older.by.place.equals('A'))).toBe(0);
    }));
});
