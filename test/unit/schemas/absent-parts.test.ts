/** Only a missing first part leaves a row out of an index. */
import { expect, it } from 'vitest';
import { readRecord } from '../../../client/data/spaces/records.ts';
import { space, tenant } from '../../../client/index.ts';
import { routerOf } from '../../../client/router-of.ts';
import { run } from './programs.ts';

const idsOf = async (source, lookup, options?) =>
  (await source.list(lookup, options).toArray()).map(({ key }) => key.at(-1));
const declared = { by: { rank: ['shop', 'rank', 'name'] }, unique: ['rank'] };
const computed = { by: { rank: (row) => [row.shop, row.rank, row.name] }, unique: ['rank'] };

it.each([
  ['a declaration', space('item', declared)],
  ['a function', space('item', computed)],
  [
    'a global index',
    tenant('org')
      .space('item', { ...declared, global: ['rank'] })
      .in('a'),
  ],
])('a later part of %s sorts first, is outside all bounds, and need not be unique', (_, item) =>
  run(async ({ db }) => {
    const rows = [
      { shop: 'a', rank: -Infinity, name: 'x' },
      { shop: 'a', name: 'y' },
      { shop: 'a', rank: null, name: 'x' },
      { shop: 'a', name: 'x' },
      { rank: 1, name: 'x' },
      { shop: 'a', rank: new Uint8Array(0), name: 'z' },
    ];
    await db.setMany(rows.map((row, id) => [item(id), row]));
    const { rank } = item.by;
    expect(await idsOf(db, rank.equals('a'))).toEqual([2, 3, 1, 5, 0]);
    expect(await idsOf(db, rank.range(), { reverse: true })).toEqual([0, 5, 1, 3, 2]);
    expect(await db.count(rank.equals('a'))).toBe(5);
    expect(await idsOf(db, rank.range('a', { end: 0 }))).toEqual([0]);
    for (const lookup of [rank.equals('a', new Uint8Array(0)), rank.range('a', { end: Uint8Array.of(1) })])
      expect([await idsOf(db, lookup), await db.count(lookup)]).toEqual([[5], 1]);

    await db.transaction(async (tx) => {
      await tx.update(item(3), { rank: 7 });
      tx.set(item(6), { shop: 'a' });
      tx.delete(item(2));
      expect(await idsOf(tx, rank.equals('a'))).toEqual([6, 1, 5, 0, 3]);
    });
    expect(await db.count(rank.equals('a'))).toBe(5);
    await expect(db.update(item(1), { rank: 7, name: 'x' })).rejects.toMatchObject({ code: 'unique-violation' });
  }),
);

it.each([
  ['migrate', 1, 1],
  ['migrate', 1, 2],
  ['migrate', undefined, undefined],
  ['reindex', 1, 1],
  ['reindex', undefined, undefined],
])('%s adds the entries to an index of level 6, from version %s to %s, beside lookups and writes', (call, from, to) =>
  run(
    async ({ db, cluster, sleep }) => {
      const [before, item] = [from, to].map((version) => space('item', { ...declared, version }));
      const other = await cluster.connect();
      await other.setMany(
        Array.from({ length: 40 }, (_, id) => [before(id), { shop: 'a', name: 'x', rank: id % 2 ? id : undefined }]),
      );
      await db[call](before);
      expect(await db.count(item.by.rank.equals('a'))).toBe(20);

      await db.finishUpgrade();
      let isDone = false;
      const adding = db[call](item).finally(() => (isDone = true));
      let rows = 40;
      for (; !isDone; await sleep(2)) {
        await other.set(item(rows++), { shop: 'a' });
        await other.update(item(rows % 40), { name: `n${rows}` });
        expect(await other.count(item.by.rank.equals('a'))).toBeGreaterThanOrEqual(20);
      }
      await adding;
      expect(await other.count(item.by.rank.equals('a'))).toBe(rows);
      expect(await db.reindex(item, { dryRun: true })).toEqual({ rows, added: 0, removed: 0 });
      expect((await readRecord(routerOf(db), 'item')).writerLevel).toBe(7);
      await db.migrate(item);
      expect(await db.migrate(item)).toMatchObject({ rows: 0 });
    },
    { nodes: 1, upgradedFrom: 'sixth' },
  ),
);
