/** Secondary indexes: maintenance, lookups and reindex. */
import { describe, expect, it } from 'vitest';
import { z } from 'zod';
import { featurePrefix, space } from '../../../client/index.ts';
import { simulate } from '../../../node/testing/index.ts';
import { apiNodes } from '../../nodes.ts';
import { atLevel6 } from '../schemas/programs.ts';

const by = {
  email: (u) => u.email,
  city: (u) => u.city,
  tag: (u) => new Set(u.tags),
  joined: (u) => u.joined,
  place: (u) => [u.city, u.joined],
};
const user = space('user', { by, unique: ['email'] });
const entries = { startsWith: featurePrefix('index', 'user') };
const states = Object.keys(by).length;
const ids = async (rows) => (await rows.toArray()).map(({ key }) => key[1]);
const run = (fn, options = {}) => simulate({ nodes: apiNodes, ...options }, fn);
const clean = (rows) => ({ rows, added: 0, removed: 0 });
const notBuilt = (index) => ({ code: 'index-not-built', details: { space: 'user', index } });

describe('an index', () => {
  it('follows set, delete, deleteAll and transactions, and finds rows with their own keys', async () => {
    await run(async ({ db }) => {
      expect(await ids(db.list(user.by.city.equals('Oslo')))).toEqual([]);
      const { version, transaction } = await db.set(user(1), { email: 'a', city: 'Oslo' });
      expect(transaction).toMatch(/^n\d:/);
      await db.transaction((tx) => tx.set(user.family('eu')(2), { email: 'b', city: 'Oslo' }));
      expect(await db.list(user.by.city.equals('Oslo')).toArray()).toMatchObject([
        { key: ['user', 1], value: { email: 'a' }, version },
        { key: [['user', 'eu'], 2] },
      ]);
      await db.set(user(1), { email: 'c', city: 'Rome' });
      expect([await db.count(user.by.city.equals('Oslo')), await db.count(user.by.email.equals('a'))]).toEqual([1, 0]);
      expect(await db.list(user.by.email.equals('c'), { keysOnly: true }).toArray()).toMatchObject([
        { value: undefined },
      ]);
      await db.delete(user(1));
      expect(await db.deleteAll(user.all)).toBe(1);
      expect(await db.count(entries)).toBe(states);
    });
  });

  it('has compound values, several values per row, omitted rows and ordered ranges', async () => {
    await run(async ({ db }) => {
      const day = (n) => new Date(Date.UTC(2026, 0, n));
      await db.set(user(1), { city: 'Oslo', joined: day(3), tags: ['x', 'y'] });
      await db.set(user(2), { city: 'Oslo', joined: day(1), tags: ['y'] });
      await db.set(user(3), { city: 'Osloer', joined: day(2), email: null });
      await db.set(user(4), { city: 'Oslo\0' });
      const found = (lookup, options?) => ids(db.list(lookup, options));
      expect(await found(user.by.tag.equals('y'))).toEqual([1, 2]);
      expect(await found(user.by.email.range())).toEqual([]);
      expect(await found(user.by.joined.range())).toEqual([2, 3, 1]);
      expect(await found(user.by.joined.range({ start: day(2), end: day(3) }))).toEqual([3]);
      expect(await found(user.by.joined.range({ after: day(1), through: day(3) }), { reverse: true })).toEqual([1, 3]);
      expect(await found(user.by.joined.range({ start: day(3), end: day(1) }))).toEqual([]);
      expect(await found(user.by.place.equals('Oslo'))).toEqual([2, 1]);
      expect(await found(user.by.place.equals('Oslo', day(3)))).toEqual([1]);
      expect(await found(user.by.place.range('Oslo', { after: day(1) }))).toEqual([1]);
      expect(await found(user.by.city.range({ startsWith: 'Oslo' }))).toEqual([1, 2, 4, 3]);
      expect(await found(user.by.city.range({ after: 'Oslo' }))).toEqual([4, 3]);
      expect(await found(user.by.city.range({ through: 'Oslo' }))).toEqual([1, 2]);
      const first = await db.page(user.by.joined.range(), { limit: 2 });
      expect((await db.page(user.by.joined.range(), { limit: 2, cursor: first.next })).rows).toMatchObject([
        { key: user(1) },
      ]);
      expect(await db.deleteAll(user.by.tag.range(), { dryRun: true })).toBe(2);
      expect(await db.deleteAll(user.by.tag.range())).toBe(2);
      expect(await ids(db.list(user))).toEqual([3, 4]);
    });
  });

  it('gives `first` the first row of `list`, also if the value is a prefix or its entry is stale', async () => {
    await atLevel6(async ({ db }) => {
      const seat = space('seat', { by: { place: (s) => s.place }, unique: ['place'] });
      const places = ['a', ['a', 1], ['b', 2], ['b', 1], 'stale', 'deleted'];
      for (const [id, place] of places.entries()) await db.set(seat(id), { place }, { expireInMs: 60_000 });
      await db.set(['seat', 4], { place: 'moved' });
      await db.delete(['seat', 5]);
      await db.finishUpgrade();
      const found = [];
      for (const parts of [['a'], ['a', 1], ['b'], ['stale'], ['deleted'], ['absent'], [], ['a', { after: 0 }]]) {
        const isRange = parts.length === 0 || typeof parts.at(-1) === 'object';
        const lookup = seat.by.place[isRange ? 'range' : 'equals'](...parts);
        const row = await db.first(lookup);
        expect(row).toEqual((await db.list(lookup).toArray())[0]);
        found.push(row?.key[1]);
      }
      expect(found).toEqual([0, 1, 3, undefined, undefined, undefined, 0, 1]);
      expect((await db.first(seat)).key).toEqual(['seat', 0]);
      const later = space('seat', { by: { later: (s) => s.place }, unique: ['later'] });
      await expect(db.first(later.by.later.equals('a'))).rejects.toMatchObject({ code: 'index-not-built' });
    });
  });

  it('refuses duplicates, also under races, and lets rows swap their values', async () => {
    await run(async ({ db, cluster }) => {
      const clients = await Promise.all([1, 2, 3, 4].map(() => cluster.connect()));
      const results = await Promise.allSettled(clients.map((client, i) => client.set(user(i), { email: 'a' })));
      const errors = results.flatMap((result) => (result.status === 'rejected' ? [result.reason] : []));
      expect(errors.map(({ code }) => code)).toEqual(Array(3).fill('unique-violation'));
      expect(errors[0].message).toMatch(/index 'email' of space 'user' already has 'a'/);
      const [winner] = await ids(db.list(user));
      expect(errors[0].details).toMatchObject({ index: 'email', value: 'a', holder: ['user', winner] });
      const both = db.transaction((tx) => [7, 8].forEach((id) => tx.set(user(id), { email: 'z' })));
      await expect(both).rejects.toMatchObject({ code: 'unique-violation' });
      await db.set(user(9), { email: 'b' });
      await db.transaction((tx) => {
        tx.set(user(9), { email: 'a' }, { keepExpiry: true });
        tx.set(user(winner), { email: 'b' }, { keepExpiry: true });
      });
      expect(await ids(db.list(user.by.email.range()))).toEqual([9, winner]);
      expect(await db.reindex(user, { dryRun: true })).toEqual(clean(2));
    });
  });

  it('expires with its row, also after the expiry has changed', async () => {
    await run(async ({ db, sleep }) => {
      for (const id of [1, 2, 3]) await db.set(user(id), { email: `${id}`, city: 'Oslo' }, { expireInMs: 5_000 });
      await db.expire(user(2), null);
      await db.set(user(3), { email: 'new', city: 'Oslo' }, { keepExpiry: true });
      expect(await db.reindex(user, { dryRun: true })).toEqual(clean(3));
      await sleep(10_000);
      expect(await ids(db.list(user.by.city.equals('Oslo')))).toEqual([2]);
      // Row 2 has entries for email, city and place.
      expect(await db.count(entries)).toBe(states + 3);
    });
  });

  it('is read in transactions, with their own changes and without phantoms', async () => {
    await run(async ({ db, cluster }) => {
      const other = await cluster.connect();
      for (const id of [1, 3, 5]) await db.set(user(id), { city: 'Oslo' });
      const seen = [];
      await db.transaction(async (tx) => {
        tx.set(user(2), { city: 'Oslo' });
        tx.set(user(3), { city: 'Rome' });
        tx.set(user(9), { city: 'Oslo' });
        seen.push(await ids(tx.list(user.by.city.equals('Oslo'), { pageSize: 1 })));
        expect(await ids(tx.list(user.by.city.equals('Oslo'), { reverse: true, limit: 2 }))).toEqual([9, 5]);
        expect(await tx.count(user.by.city.equals('Rome'))).toBe(1);
        if (seen.length === 1) await other.set(user(4), { city: 'Oslo' });
      });
      expect([seen[0], seen.at(-1)]).toEqual([
        [1, 2, 5, 9],
        [1, 2, 4, 5, 9],
      ]);
    });
  });

  it('is read at one timestamp, in snapshots and across pages', async () => {
    await run(async ({ db }) => {
      for (const id of [1, 2, 3]) await db.set(user(id), { city: 'Oslo', n: 0 });
      const snapshot = await db.snapshot();
      const list = db.list(user.by.city.equals('Oslo'), { pageSize: 1 });
      await list.next();
      await db.set(user(2), { city: 'Oslo', n: 1 });
      await db.delete(user(3));
      expect((await list.toArray()).map(({ value }) => value.n)).toEqual([0, 0]);
      expect((await snapshot.list(user.by.city.equals('Oslo')).toArray()).map(({ value }) => value.n)).toEqual([
        0, 0, 0,
      ]);
      expect(await snapshot.count(user.by.city.equals('Oslo'))).toBe(3);
      await snapshot.close();
    });
  });

  it('covers add, min and max, and the defaults of a schema', async () => {
    await run(async ({ db }) => {
      const score = space('score', { by: { points: (n) => n } });
      await db.add(score('a'), 5);
      await db.transaction((tx) => [tx.add(score('a'), 2), tx.max(score('b'), 6)]);
      expect(await ids(db.list(score.by.points.range()))).toEqual(['b', 'a']);
      const item = space('item', z.object({ state: z.string().default('new') }), { by: { state: (i) => i.state } });
      await db.set(['item', 1], {});
      await db.reindex(item);
      expect(await ids(db.list(item.by.state.equals('new')))).toEqual([1]);
    });
  });

  describe.each([
    // From level 7 on, a row without `joined` has an entry in `place` too.
    { level: 6, runAt: atLevel6, perRow: 2 },
    { level: 7, runAt: run, perRow: 3 },
  ])('over existing rows at level $level', ({ runAt, perRow }) => {
    it('says that it is not built, until reindex has built it', async () => {
      await runAt(async ({ db }) => {
        await db.set(['user', 1], { email: 'a', city: 'Oslo' });
        await db.set(user(2), { city: 'Oslo' });
        const before = await db.snapshot();
        await expect(db.count(user.by.city.equals('Oslo'))).rejects.toMatchObject(notBuilt('city'));
        await expect(db.transaction((tx) => tx.count(user.by.city.equals('Oslo')))).rejects.toMatchObject(
          notBuilt('city'),
        );
        await expect(db.set(user(2), { email: 'b', city: 'Oslo' })).rejects.toMatchObject(notBuilt('email'));
        expect(await db.reindex(user, { dryRun: true })).toEqual({ rows: 2, added: perRow, removed: 0 });
        await expect(db.count(user.by.city.equals('Oslo'))).rejects.toMatchObject(notBuilt('city'));
        await db.reindex(user);
        await db.set(user(2), { email: 'b', city: 'Oslo' });
        expect(await ids(db.list(user.by.city.equals('Oslo')))).toEqual([1, 2]);
        await expect(before.count(user.by.city.equals('Oslo'))).rejects.toMatchObject(notBuilt('city'));
        await before.close();
      });
    });
  });

  it('is not built as unique over duplicates', async () => {
    await atLevel6(async ({ db }) => {
      for (const id of [1, 2]) await db.set(user(id), { city: 'Oslo' });
      const stricter = space('user', { by: { city: by.city }, unique: ['city'] });
      await expect(db.count(stricter.by.city.equals('Oslo'))).rejects.toMatchObject(notBuilt('city'));
      await expect(db.reindex(stricter)).rejects.toMatchObject({ code: 'unique-violation' });
      await expect(db.count(stricter.by.city.equals('Oslo'))).rejects.toMatchObject(notBuilt('city'));
    });
  });

  it('hides stale entries after writes without the definition, and reindex repairs them', async () => {
    await atLevel6(async ({ db }) => {
      for (const id of [1, 2, 3]) await db.set(user(id), { email: `${id}`, city: 'Oslo' });
      await db.set(['user', 1], { email: 'x', city: 'Rome' });
      await db.delete(['user', 2]);
      expect(await ids(db.list(user.by.city.equals('Oslo'), { limit: 1 }))).toEqual([3]);
      await db.set(user(4), { email: '2' });
      expect(await db.reindex(user)).toEqual({ rows: 3, added: 2, removed: 3 });
      expect(await ids(db.list(user.by.city.equals('Rome')))).toEqual([1]);
      const smaller = space('user', { by: { email: by.email }, unique: ['email'] });
      expect(await db.reindex(smaller, { drop: ['city'] })).toEqual({ rows: 3, added: 0, removed: 2 });
      await db.set(['user', 5], null);
      await db.delete(user(5));
      expect(await db.has(user(5))).toBe(false);
    });
  });

  it('splits steps that would exceed the size of a transaction', async () => {
    await run(
      async ({ db }) => {
        const tags = Array.from({ length: 100 }, (_, i) => i);
        await db.transaction((tx) => tags.slice(0, 12).forEach((id) => tx.set(['user', id], { tags })));
        expect(await db.reindex(user)).toEqual({ rows: 12, added: 1_200, removed: 0 });
        expect(await db.deleteAll(user)).toBe(12);
        expect(await db.count(entries)).toBe(states);
      },
      { nodes: 1 },
    );
  });

  it('names what is wrong with a definition, a value or a lookup', async () => {
    expect(() => space('a', { by, unique: ['mail'] })).toThrow(/unique: an array of names from by/);
    expect(() => space('a', { by: { x: 7 } })).toThrow(/by.x: a field/);
    expect(() => space('a', { by, uniq: [] })).toThrow(/uniq/);
    expect(() => user.by.city.equals(undefined)).toThrow(/index 'city' of space 'user' cannot hold undefined/);
    expect(() => user.by.city.range({ from: 1 })).toThrow(/from/);
    await run(async ({ db }) => {
      await expect(db.set(user(1), { city: { a: 1 } })).rejects.toMatchObject({ code: 'key-unsupported' });
      const long = db.set(user(1), { city: 'x'.repeat(1_020) });
      await expect(long).rejects.toMatchObject({ code: 'key-too-large', details: { index: 'city' } });
      expect(() => db.watch(user.by.city.equals('Oslo'))).toThrow(/cannot be watched/);
      expect(await db.count(user)).toBe(0);
    });
  });

  it('works with the permissions that the manual names', async () => {
    const prefixes = [['user'], [['user']], featurePrefix('index', 'user')];
    const roles = { app: { read: prefixes, write: prefixes } };
    await run(
      async ({ cluster }) => {
        const db = await cluster.connect({ user: 'app' });
        await db.set(user(1), { email: 'a' });
        expect(await ids(db.list(user.by.email.range()))).toEqual([1]);
        expect(await db.reindex(user)).toEqual(clean(1));
      },
      { roles, users: { app: ['app'] } },
    );
  });
});
