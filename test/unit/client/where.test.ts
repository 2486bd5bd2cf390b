import { expect, it, onTestFinished, vi } from 'vitest';
import { space, tenant } from '../../../client/index.ts';
import { Pager } from '../../../client/ranges/pages.ts';
import { simulate } from '../../../node/testing/index.ts';

const options = { version: 1, by: { n: 'n' } } as const;
const item = space('item', options);
const inTenant = tenant('org').space('item', options).in('acme');
const plain = space('plain');
const run = (fn) => simulate({ nodes: 1, replicationFactor: 1 }, fn);
const fill = (db, keys, count) => db.setMany(Array.from({ length: count }, (_, n) => [keys(n), { n }]));
const ids = (rows) => rows.map(({ key }) => key.at(-1));
const where = ({ n }) => n % 7 === 3;

it.each([
  ['a space', item, item],
  ['a family', item.family('acme'), item.family('acme')],
  ['a tenant', inTenant, inTenant],
  ['a lookup', item, item.by.n.range()],
  ['a lookup in a tenant', inTenant, inTenant.by.n.range()],
])('filters %s', (_, keys, selector) =>
  run(async ({ db }) => {
    await fill(db, keys, 30);
    const check = async (reader) => {
      expect(ids(await reader.list(selector, { where, limit: 3 }).toArray())).toEqual([3, 10, 17]);
      const bare = await reader.list(selector, { where, limit: 1, reverse: true, keysOnly: true }).toArray();
      expect(bare).toMatchObject([{ key: keys(24), value: undefined }]);
      expect(await reader.count(selector, { where })).toBe(4);
      expect(await reader.count(selector, { where: (_row, key) => key.at(-1) < 2 })).toBe(2);
    };
    await check(db);
    await db.transaction(check);
    const firstOf = (reader) => reader.first(selector, { where });
    expect(ids([await firstOf(db), await db.transaction(firstOf)])).toEqual([3, 3]);
    await using snapshot = await db.snapshot();
    await check(snapshot);
    const first = await db.page(selector, { where, limit: 2 });
    const second = await db.page(selector, { where, limit: 2, cursor: first.next });
    const back = await db.page(selector, { where, limit: 2, cursor: second.previous });
    expect([first, second, back].map(({ rows }) => ids(rows))).toEqual([
      [3, 10],
      [17, 24],
      [3, 10],
    ]);
    expect([second.next, back.previous]).toEqual([undefined, undefined]);
  }),
);

it('only a page stops early, and a rare match takes few requests', () =>
  run(async ({ db }) => {
    await fill(db, plain, 10_010);
    const rare = { where: ({ n }) => n === 1 || n === 10_005 };
    const first = await db.page(plain, { ...rare, limit: 5 });
    const second = await db.page(plain, { ...rare, limit: 5, cursor: first.next });
    expect([ids(first.rows), ids(second.rows), second.next]).toEqual([[1], [10_005], undefined]);
    const pages = vi.spyOn(Pager.prototype, 'next');
    onTestFinished(() => pages.mockRestore());
    expect((await db.first(plain, { where: ({ n }) => n === 10_005 })).value.n).toBe(10_005);
    expect(pages.mock.calls.slice(0, 4).flat()).toEqual([1, 5, 25, 125]);
  }));

it.each([
  ['a list', item],
  ['a lookup', item.by.n.range()],
])('a transaction validates the rows that %s has left out, and filters its own', (_, selector) =>
  run(async ({ db, cluster }) => {
    const other = await cluster.connect();
    await fill(db, item, 5);
    const found = [];
    await db.transaction(async (tx) => {
      tx.set(item(3), { n: 3, isMarked: true });
      const rows = await tx.list(selector, { where: (row) => row.isMarked, limit: 1, keysOnly: true }).toArray();
      if (found.push(...ids(rows)) === 1) await other.set(item(1), { n: 1, isMarked: true });
    });
    expect(found).toEqual([3, 1]);
  }),
);

it('refuses a filter that would match every row', () =>
  run(async ({ db }) => {
    await fill(db, plain, 1);
    for (const wrong of [{ n: 1 }, () => Promise.resolve(false)])
      await expect(db.count(plain, { where: wrong })).rejects.toMatchObject({ details: { argument: 'where' } });
    await expect(db.transaction((tx) => tx.count(plain, where))).rejects.toMatchObject({ code: 'invalid-argument' });
  }));
