/** A deletion of many keys must not make a sequence repeat its numbers. */
import { expect, it } from 'vitest';
import { z } from 'zod';
import { space, tenant } from '../../../client/index.ts';
import { run } from '../schemas/programs.ts';

const next = (db, key) => db.transaction((tx) => tx.next(key));
const org = tenant('org');
const inTenant = org.space('n', z.number(), { by: { n: (n) => n } });
const indexed = space('indexed', z.number(), { by: { n: (n) => n } });

it.each([
  ['a range', (id) => ['plain', id], ['plain']],
  ['a space', indexed, indexed],
  ['a space in a tenant', inTenant.in('acme'), inTenant.in('acme')],
  ['a tenant', inTenant.in('acme'), org('acme')],
])('deleteAll of %s keeps its sequences', (_, keyOf, selector) =>
  run(async ({ db, cluster }) => {
    await db.setMany([-(2 ** 40), 2 ** 40, 7].map((n, id) => [keyOf(2 * id), n]));
    expect([await next(db, keyOf(1)), await next(db, keyOf(9))]).toEqual([1, 1]);
    await db.expire(keyOf(9), { expireInMs: 60_000 });
    expect(await db.deleteAll(selector, { dryRun: true })).toBe(3);
    expect([await db.deleteAll(selector), await db.deleteAll(selector)]).toEqual([3, 0]);
    const other = await cluster.connect();
    expect([await next(other, keyOf(1)), await next(other, keyOf(9))]).toEqual([2, 2]);
  }),
);

it('a kept sequence keeps its index entries, and erase deletes both', () =>
  run(async ({ db }) => {
    const numbers = inTenant.in('acme');
    await next(db, numbers(1));
    await db.deleteAll(org('acme'));
    expect(await db.count(numbers.by.n.equals(2))).toBe(1);
    expect(await db.erase(org('acme'))).toBe(1);
    expect(await db.has(numbers(1))).toBe(false);
  }));
