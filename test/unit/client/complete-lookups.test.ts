/** In a space that states no version, a lookup misses no row because of `migrate`, a generated default or a drop. */
import { expect, it, vi } from 'vitest';
import { z } from 'zod';
import { space } from '../../../client/index.ts';
import { PageCall } from '../../../client/ranges/page-call.ts';
import { scenario, upTo } from '../queues/helpers.ts';
import { atLevel6 } from '../schemas/programs.ts';

const notBuilt = { code: 'index-not-built' };
const ids = async (rows) => (await rows.toArray()).map(({ key }) => key[1]);
const inEuros = space('item', z.object({ name: z.string(), euros: z.number() }), {
  by: { name: (item) => item.name, price: (item) => item.euros },
});
const inCents = () =>
  space('item', z.object({ name: z.string(), cents: z.number() }), {
    migrate: ({ name, euros }) => ({ name, cents: euros * 100 }),
    by: { name: (item) => item.name, price: (item) => item.cents },
  });

it('rejects lookups in an index whose values migrate changes, until reindex', () =>
  scenario(async ({ db }) => {
    await db.set(inEuros(1), { name: 'old', euros: 5 });
    const item = inCents();
    const prices = item.by.price.range();
    const before = await db.snapshot();
    await expect(db.count(prices)).rejects.toMatchObject({ ...notBuilt, details: { index: 'price' } });
    await expect(db.first(prices)).rejects.toMatchObject(notBuilt);
    await expect(db.count(prices, { staleMs: 1 })).rejects.toMatchObject(notBuilt);
    await expect(db.transaction((tx) => tx.count(prices))).rejects.toMatchObject(notBuilt);
    await db.reindex(item);
    expect(await ids(db.list(item.by.name.equals('old')))).toEqual([1]);
    expect(await ids(db.list(item.by.price.equals(500)))).toEqual([1]);
    await expect(before.count(prices)).rejects.toMatchObject(notBuilt);
  }));

it('refuses a definition that adds migrate to a declared index under the same version', () =>
  scenario(async ({ db }) => {
    const define = (more) => space('item', z.object({ cents: z.int() }), { by: { price: 'cents' }, ...more });
    await db.set(define({})(1), { cents: 1 });
    const item = define({ migrate: ({ euros }) => ({ cents: euros * 100 }) });
    await expect(db.count(item.by.price.equals(500))).rejects.toMatchObject(notBuilt);
    await expect(db.set(item(2), { cents: 1 })).rejects.toMatchObject({ code: 'space-outdated' });
  }));

it('rejects at an entry that an older program has written since the last lookup', () =>
  scenario(async ({ db }) => {
    const item = inCents();
    await db.set(item(1), { name: 'new', cents: 1 });
    expect(await db.count(item.by.price.range())).toBe(1);
    await db.set(inEuros(2), { name: 'old', euros: 5 });
    await expect(db.count(item.by.price.range())).rejects.toMatchObject(notBuilt);
    await expect(db.transaction((tx) => tx.count(item.by.price.range()))).rejects.toMatchObject(notBuilt);
  }));

it('rejects at the entries that a narrower index function has left behind, until reindex', () =>
  scenario(async ({ db }) => {
    const tagged = (tagsOf) => space('post', z.array(z.string()), { by: { tag: (tags) => new Set(tagsOf(tags)) } });
    await db.set(tagged((tags) => tags)(1), ['public', 'private']);
    const post = tagged((tags) => tags.slice(0, 1));
    await expect(ids(db.list(post.by.tag.equals('private')))).rejects.toMatchObject(notBuilt);
    expect(await db.reindex(post)).toEqual({ rows: 1, added: 0, removed: 1 });
    expect(await ids(db.list(post.by.tag.range()))).toEqual([1]);
    expect(await db.count(post.by.tag.equals('private'))).toBe(0);
  }));

it('refuses to index a generated default, but indexes a constant one', () =>
  scenario(async ({ db }) => {
    let generated = 0;
    const withDefault = (make) =>
      space('ticket', z.object({ token: z.number().default(make) }), { by: { token: (t) => t.token } });
    await db.set(['ticket', 1], {});
    const changing = withDefault(() => generated++);
    await expect(db.reindex(changing)).rejects.toMatchObject({
      code: 'value-invalid',
      details: { key: ['ticket', 1], index: 'token' },
    });
    await expect(db.count(changing.by.token.range())).rejects.toMatchObject(notBuilt);
    const constant = withDefault(() => 7);
    await db.reindex(constant);
    expect(await db.count(constant.by.token.equals(7))).toBe(1);
  }));

const user = space('user', { by: { city: (u) => u.city } });
const withoutIndex = space('user');

it('answers completely or rejects while an index is dropped', () =>
  atLevel6(async ({ db, sleep }) => {
    await db.setMany(upTo(5).map((id) => [user(id), { city: 'Oslo' }]));
    const outcomes = new Set();
    const count = () => db.count(user.by.city.equals('Oslo')).catch((error) => error.code);
    outcomes.add(await count());
    const dropping = db.reindex(withoutIndex, { drop: ['city'] });
    for (let step = 0; step < 30; step++, await sleep(50)) outcomes.add(await count());
    expect(await dropping).toMatchObject({ removed: 5 });
    expect([...outcomes]).toEqual([5, 'index-not-built']);
  }));

it.each([
  ['list', (db, lookup) => db.count(lookup)],
  ['transaction', (db, lookup) => db.transaction((tx) => tx.count(lookup))],
])('rejects a %s whose page is delayed until after a drop', (_, count) =>
  atLevel6(async ({ db }) => {
    await db.set(user(1), { city: 'Oslo' });
    const lookup = user.by.city.equals('Oslo');
    expect(await count(db, lookup)).toBe(1);
    await db.set(user(2), { city: 'Oslo' });
    vi.spyOn(PageCall.prototype, 'begin').mockImplementationOnce(async function () {
      await db.reindex(withoutIndex, { drop: ['city'] });
      return this.begin();
    });
    await expect(count(db, lookup)).rejects.toMatchObject(notBuilt);
  }),
);
