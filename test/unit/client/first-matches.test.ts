/** A row with several entries in the range of a lookup appears once. */
import { describe, expect, it, vi } from 'vitest';
import {
  featurePrefix,
  space,
  tenant,
  type Database,
  type Row,
  type RowOptions,
  type Selector,
} from '../../../client/index.ts';
import { Index } from '../../../client/keys/indexes.ts';
import { Pager } from '../../../client/ranges/pages.ts';
import { simulate } from '../../../node/testing/index.ts';
import { apiNodes } from '../../nodes.ts';

interface Post {
  tags: number[];
}

const by = {
  tag: { each: 'tags' },
  set: (post: Post) => new Set(post.tags),
  pair: (post: Post) => new Set(post.tags.map((tag) => ['all', tag] as const)),
} as const;
const post = space<Post, keyof typeof by>('post', { version: 1, by });
const inTenants = tenant('org').space<Post, keyof typeof by>('post', { by, global: ['tag'] });
const own = inTenants.in('acme');
const upTo = (length: number): number[] => Array.from({ length }, (_, i) => i);
const tagsById = [[5, 1, 9], [2, 3], [9], [1, 2, 3, 4, 5, 6, 7, 8], [], [0, 4], [7, 8], [3, 30]];
const idsOf = (rows: readonly Row[]) => rows.map(({ key }) => key.at(-1));

/** The ids of the rows with a tag within the bounds, in the order of their first matches. */
function expected(tags: number[][], { start = 0, end = Infinity }, reverse = false): number[] {
  const matches = tags.flatMap((some, id) =>
    some.filter((tag) => tag >= start && tag < end).map((tag) => ({ tag, id })),
  );
  matches.sort((a, b) => a.tag - b.tag || a.id - b.id);
  return [...new Set((reverse ? matches.toReversed() : matches).map(({ id }) => id))];
}

async function pagesThereAndBack(db: Database, lookup: Selector, options: RowOptions & { limit: number }) {
  let page = await db.page(lookup, options);
  const there = [idsOf(page.rows)];
  while (page.next !== undefined)
    there.push(idsOf((page = await db.page(lookup, { ...options, cursor: page.next })).rows));
  const back = [idsOf(page.rows)];
  while (page.previous !== undefined)
    back.unshift(idsOf((page = await db.page(lookup, { ...options, cursor: page.previous })).rows));
  return { there, back };
}

const some = { start: 2, end: 9 };

describe.each([
  ['each', post, post.by.tag.range(some), some],
  ['a Set', post, post.by.set.range(), {}],
  ['a prefix', post, post.by.pair.equals('all'), {}],
  ['a tenant', own, own.by.tag.range(some), some],
  ['a global index', own, inTenants.by.tag.range(some), some],
])('a lookup with several matches in a row: %s', (_, keyOf, lookup, bounds) => {
  const filled = (test: (db: Database) => Promise<void>) =>
    simulate({ nodes: apiNodes }, async ({ db }) => {
      await db.setMany(tagsById.map((tags, id) => [keyOf(id), { tags }]));
      await test(db);
    });

  it.each([false, true])('lists it once, with reverse %s', (reverse) =>
    filled(async (db) => {
      const all = expected(tagsById, bounds, reverse);
      await using snapshot = await db.snapshot();
      const where = (_value: unknown, key: readonly unknown[]) => key.at(-1) !== 3;
      for (const [options, ids] of [
        [{ reverse, pageSize: 2 }, all],
        [{ reverse, limit: 3, keysOnly: true }, all.slice(0, 3)],
        [{ reverse, limit: 3, where }, all.filter((id) => id !== 3).slice(0, 3)],
      ] as const) {
        expect(idsOf(await db.list(lookup, options).toArray())).toEqual(ids);
        expect(idsOf(await snapshot.list(lookup, options).toArray())).toEqual(ids);
        for (const isOnSnapshot of [false, true])
          expect(
            idsOf(await db.transaction((tx) => tx.list(lookup, options).toArray(), { snapshot: isOnSnapshot })),
          ).toEqual(ids);
      }
      for (const limit of [1, 2]) {
        const { there, back } = await pagesThereAndBack(db, lookup, { limit, reverse });
        expect(there.flat()).toEqual(all);
        expect(back).toEqual(there);
      }
      const changed = tagsById.with(1, [8, 6, 0]).with(4, [2, 8]);
      const seen = await db.transaction((tx) => {
        for (const id of [1, 4]) tx.set(keyOf(id), { tags: changed[id]! });
        return tx.list(lookup, { reverse, pageSize: 3 }).toArray();
      });
      expect(idsOf(seen)).toEqual(expected(changed, bounds, reverse));
    }),
  );

  it('counts and deletes it once', () =>
    filled(async (db) => {
      const { length } = expected(tagsById, bounds);
      expect(await db.count(lookup)).toBe(length);
      expect(await db.transaction((tx) => tx.count(lookup))).toBe(length);
      expect(await db.deleteAll(lookup, { dryRun: true })).toBe(length);
      expect(await db.deleteAll(lookup)).toBe(length);
      expect(await db.count(keyOf)).toBe(tagsById.length - length);
    }));
});

it('a count of a whole value reads no rows', () =>
  simulate({ nodes: 1 }, async ({ db }) => {
    await db.setMany(tagsById.map((tags, id) => [post(id), { tags }]));
    const lookups = [post.by.tag.equals(3), post.by.set.equals(3), post.by.pair.equals('all', 3)];
    const counts = () => Promise.all(lookups.map((lookup) => db.count(lookup)));
    await counts();
    using entriesOf = vi.spyOn(Index.prototype, 'entriesOf');
    expect(await counts()).toEqual([3, 3, 3]);
    expect(entriesOf).not.toHaveBeenCalled();
  }));

it('a short list passes a row with 999 entries in a few requests, and computes them once', () =>
  simulate({ nodes: 1 }, async ({ db }) => {
    const wide = space<Post, 'tag'>('wide', { version: 1, by: { tag: { each: 'tags' } } });
    await db.set(wide(0), { tags: upTo(999) });
    await db.set(wide(1), { tags: [1_000] });
    const lookup = wide.by.tag.range();
    await db.count(lookup);
    for (const list of [
      () => db.list(lookup, { limit: 2 }).toArray(),
      () => db.transaction((tx) => tx.list(lookup, { limit: 2 }).toArray()),
    ]) {
      using entriesOf = vi.spyOn(Index.prototype, 'entriesOf');
      using pages = vi.spyOn(Pager.prototype, 'next');
      expect(idsOf(await list())).toEqual([0, 1]);
      expect(entriesOf.mock.calls.length).toBeLessThan(5);
      expect(pages.mock.calls.length).toBeLessThan(20);
    }
  }));

it('deleteAll takes a row with 999 entries, unless it has stopped matching', () =>
  simulate({ nodes: 1 }, async ({ db }) => {
    const wide = space<Post, 'tag'>('wide', { version: 1, by: { tag: { each: 'tags' } } });
    for (const [id, length] of [6, 999, 7, 2].entries()) await db.set(wide(id), { tags: upTo(length) });
    expect(await db.deleteAll(wide.by.tag.equals(5))).toBe(3);
    expect(await db.count({ startsWith: featurePrefix('index', 'wide') })).toBe(2 + 1);

    await db.set(wide(1), { tags: upTo(999) });
    const transaction = db.transaction.bind(db);
    vi.spyOn(db, 'transaction').mockImplementationOnce(async (fn, options) => {
      const result = await transaction(fn, options);
      await db.set(wide(1), { tags: [0] });
      return result;
    });
    expect(await db.deleteAll(wide.by.tag.equals(5))).toBe(0);
    expect(await db.get(wide(1))).toEqual({ tags: [0] });
  }));
