/** In a transaction, a whole value of a unique index is a key and not a list. */
import { describe, expect, it, vi } from 'vitest';
import { space, tenant, type Lookup, type Transaction } from '../../../client/index.ts';
import { Pager } from '../../../client/ranges/pages.ts';
import { Reading } from '../../../client/transaction/reading.ts';
import { simulate } from '../../../node/testing/index.ts';
import { apiNodes } from '../../nodes.ts';

interface Article {
  code: number;
  cents: number;
}

const options = { by: { code: 'code' }, unique: ['code'] } as const;
const article = space<Article, 'code'>('article', { version: 1, ...options });
const inTenants = tenant('org').space<Article, 'code'>('article', { ...options, global: ['code'] });
const own = inTenants.in('acme');
const upTo = (length: number): number[] => Array.from({ length }, (_, i) => i);
const finds = {
  first: (tx: Transaction, lookup: Lookup<Article>) => tx.first(lookup),
  list: async (tx: Transaction, lookup: Lookup<Article>) => (await tx.list(lookup, { reverse: true }).toArray())[0],
};

describe.each([
  ['a space', article, article.by],
  ['a tenant', own, own.by],
  ['a global index', own, inTenants.by],
])('a unique value in %s', (_, keyOf, by) => {
  it.each(Object.entries(finds))('takes 120 upserts with %s, also in a rerun', (_name, find) =>
    simulate({ nodes: apiNodes }, async ({ db }) => {
      for (const [cents, length] of [110, 120].entries()) {
        let runs = 0;
        await db.transaction(async (tx) => {
          await tx.get('other');
          if (++runs === 1) await db.set('other', cents);
          for (const code of upTo(length))
            tx.set((await find(tx, by.code.equals(code)))?.key ?? keyOf(cents, code), { code, cents });
        });
        expect(runs).toBeGreaterThan(1);
        expect(await db.count(keyOf, { where: (row) => row.cents === cents })).toBe(length);
      }
      for (const snapshot of [false, true])
        await db.transaction(
          async (tx) => {
            const rows = await Promise.all(upTo(240).map((code) => find(tx, by.code.equals(code))));
            expect(rows.filter((row) => row !== undefined)).toHaveLength(120);
            tx.set('other', 0);
          },
          { snapshot },
        );
    }),
  );

  it.each(Object.entries(finds))('is validated if %s finds no row', (_name, find) =>
    simulate({ nodes: apiNodes }, async ({ db }) => {
      await db.set(keyOf(0), { code: 0, cents: 0 });
      const insertUnless = (code: number, other: number) =>
        db.transaction(async (tx) => {
          if ((await find(tx, by.code.equals(other))) === undefined) tx.insert(keyOf, { code, cents: 0 });
        });
      await Promise.all([insertUnless(1, 1), insertUnless(1, 1), insertUnless(2, 3), insertUnless(3, 2)]);
      expect(await db.count(keyOf)).toBe(3);
      for (const [code, snapshot, writes] of [
        [4, false, false],
        [5, false, true],
        [6, true, true],
      ] as const) {
        let runs = 0;
        const attempt = async (tx: Transaction) => {
          const row = await find(tx, by.code.equals(code));
          if (++runs === 1) await db.set(keyOf(code), { code, cents: 0 });
          if (writes) tx.set('other', code);
          return row?.value.code;
        };
        expect(await db.transaction(attempt, { snapshot })).toBe(code);
      }
    }),
  );
});

it('an upsert takes one read, and its rerun none', () =>
  simulate({ nodes: 1 }, async ({ db }) => {
    await db.setMany([
      [article(0), { code: 0, cents: 0 }],
      ['other', 0],
    ]);
    await db.transaction((tx) => tx.first(article.by.code.equals(0)));
    using pages = vi.spyOn(Pager.prototype, 'next');
    using reads = vi.spyOn(Reading, 'start');
    const requests = (): number => pages.mock.calls.length + reads.mock.calls.length;
    for (const code of [0, 1]) {
      const counts: number[] = [];
      await db.transaction(async (tx) => {
        await tx.get('other');
        if (counts.length === 0) await db.set('other', code);
        const before = requests();
        const row = await tx.first(article.by.code.equals(code));
        counts.push(requests() - before);
        tx.set(row?.key ?? article(code), { code, cents: 1 });
      });
      expect(counts).toEqual([1, 0]);
    }
  }));

it('the rows that first finds by a function are keys too', () =>
  simulate({ nodes: 1 }, async ({ db }) => {
    const computed = space<Article, 'code'>('computed', {
      version: 1,
      by: { code: (row) => row.code },
      unique: ['code'],
    });
    await db.setMany(upTo(120).map((code) => [computed(code), { code, cents: 0 }]));
    const rows = await db.transaction((tx) =>
      Promise.all(upTo(120).map((code) => tx.first(computed.by.code.equals(code)))),
    );
    expect(rows.map((row) => row?.value.code)).toEqual(upTo(120));
  }));
