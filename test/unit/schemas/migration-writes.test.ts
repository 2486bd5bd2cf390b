/** A migration writes only the rows and entries that change, and still leaves every index exact. */
import { expect, it, onTestFinished, vi } from 'vitest';
import { z } from 'zod';
import { claimsOf } from '../../../client/data/spaces/claims.ts';
import { featurePrefix, space, tenant } from '../../../client/index.ts';
import { IndexComparison } from '../../../client/data/passes/index-comparison.ts';
import { atLevel6, run } from './programs.ts';

const ids = Array.from({ length: 30 }, (_, id) => id);
const Item = z.object({ code: z.string(), shelf: z.number(), price: z.number() });
const by = { code: 'code', price: 'price' };
const define = (options, schema = Item) => space('item', schema, { by, unique: ['code'], ...options });
const first = define({ version: 1 });
const fill = (db) => db.setMany(ids.map((id) => [first(id), { code: `c${id}`, shelf: id % 3, price: id }]));
const exact = { added: 0, removed: 0 };

/** The numbers of rows, and of the entries of each index, that were written or deleted during the call. */
async function writesOf(db, call) {
  const versions = async () => {
    const rows = await db.list(['item']).toArray();
    const entries = await db.list({ startsWith: featurePrefix('index', 'item') }).toArray();
    const named = [
      ...rows.map((row) => ['rows', row]),
      ...entries.filter(({ key }) => typeof key[0][3] === 'string').map((entry) => [entry.key[0][3], entry]),
    ];
    return new Map(named.map(([name, { key, version }]) => [`${name} ${JSON.stringify(key)}`, version]));
  };
  const before = await versions();
  await call();
  const after = await versions();
  const counts = {};
  for (const key of new Set([...before.keys(), ...after.keys()]))
    if (before.get(key) !== after.get(key)) counts[key.split(' ')[0]] = (counts[key.split(' ')[0]] ?? 0) + 1;
  return counts;
}

const doubled = (item) => ({ ...item, price: item.price < 5 ? item.price + 0.5 : item.price });

it.each([
  ['a new index', define({ version: 2, by: { ...by, shelf: 'shelf' } }), { shelf: 30 }],
  ['another order of fields', define({ version: 2 }, z.object({ price: z.number(), ...Item.shape })), {}],
  ['a default', define({ version: 2 }, Item.extend({ note: z.string().default('') })), { rows: 30 }],
  ['a function that changes nothing', define({ version: 2, migrations: { 2: (item) => item } }), { rows: 30 }],
  ['a function that changes five prices', define({ version: 2, migrations: { 2: doubled } }), { rows: 30, price: 10 }],
  [
    'the same with a wrong keepsIndexes',
    define({ version: 2, migrations: { 2: { convert: doubled, keepsIndexes: ['code', 'price'] } } }),
    { rows: 30, price: 10 },
  ],
  ['a declaration with the same values', define({ version: 2, by: { ...by, code: { lowerCase: 'code' } } }), {}],
])('writes only what changes for %s', (_, next, expected) =>
  run(async ({ db }) => {
    await fill(db);
    expect(await writesOf(db, () => db.migrate(next))).toEqual(expected);
    expect(await db.reindex(next, { dryRun: true })).toEqual({ rows: 30, ...exact });
  }),
);

it('leaves a row’s version to setIfVersion, and its unchanged entries to the next update', () =>
  run(async ({ db }) => {
    await fill(db);
    const { value, version } = await db.entry(first(7));
    const next = define({ version: 2, by: { ...by, shelf: 'shelf' } });
    await db.migrate(next);
    const update = async () => expect(await db.setIfVersion(next(7), version, { ...value, shelf: 9 })).toBeDefined();
    expect(await writesOf(db, update)).toEqual({ rows: 1, shelf: 2 });
  }));

it.each([false, true])('repairs a kept index for a row that was written after the check; in tenants: %s', (inTenants) =>
  run(async ({ db, cluster, sleep }) => {
    const make = (options) =>
      inTenants
        ? tenant('org').space('item', Item, { by, unique: ['code'], global: ['price'], ...options })
        : define(options);
    const keyOf = (rows, id) => (inTenants ? rows.in('acme') : rows)(id);
    const older = make({ version: 1, by: { ...by, shelf: 'shelf' } });
    const next = make({ version: 2, migrations: { 2: { convert: doubled, keepsIndexes: ['code', 'price'] } } });
    await db.set(keyOf(older, 1), { code: 'a', shelf: 0, price: 10 });
    // The migration waits a second for the readers of the dropped index.
    const migrating = (await cluster.connect()).migrate(next);
    await sleep(600);
    await db.set(keyOf(older, 2), { code: 'b', shelf: 0, price: 1 });
    expect(await migrating).toMatchObject({ built: [], rewritten: 2 });
    expect(await db.reindex(next, { dryRun: true })).toEqual({ rows: 2, ...exact });
    expect(await db.count(next.by.price.equals(1.5))).toBe(1);
  }),
);

it('removes the entry of a row that came and went after the check', () =>
  run(async ({ db, cluster, sleep }) => {
    const older = define({ version: 1, by: { ...by, shelf: 'shelf' } });
    const next = define({ version: 2 }, Item.extend({ code: z.string().toLowerCase() }));
    await db.set(older(1), { code: 'a', shelf: 0, price: 1 });
    const other = await cluster.connect();
    const migrating = other.migrate(next);
    await sleep(600);
    await db.set(older(2), { code: 'B', shelf: 0, price: 1 });
    // This is what a deletion through the newer definition leaves.
    await db.transaction((tx) => (claimsOf(tx.footprint).addExplicit('item', 1), tx.delete(['item', 2])));
    await migrating;
    expect(await db.reindex(next, { dryRun: true })).toEqual({ rows: 1, ...exact });
  }));

it('reads the entries of an index once if nothing is written meanwhile', () =>
  run(async ({ db }) => {
    await fill(db);
    const scans = vi.spyOn(IndexComparison.prototype, 'addStored');
    onTestFinished(() => scans.mockRestore());
    await db.migrate(define({ version: 2, by: { ...by, shelf: 'shelf' } }));
    expect(scans.mock.contexts.map(({ index }) => index.name)).toEqual(['code', 'price', 'shelf']);
  }));

it('gives entries the expiry that a plain write has given their row', () =>
  atLevel6(async ({ db }) => {
    await db.set(define({})(1), { code: 'a', shelf: 0, price: 1 }, { expireInMs: 60_000 });
    await db.expire(['item', 1], null);
    await db.migrate(first);
    expect(await db.reindex(first, { dryRun: true })).toEqual({ rows: 1, ...exact });
  }));

it('lets rows swap the values of a unique index', () =>
  run(async ({ db }) => {
    await fill(db);
    const next = define({ version: 2, migrations: { 2: (item) => ({ ...item, code: `c${29 - item.price}` }) } });
    await db.migrate(next);
    expect((await db.first(next.by.code.equals('c0')))?.key).toEqual(['item', 29]);
    expect(await db.reindex(next, { dryRun: true })).toEqual({ rows: 30, ...exact });
  }));

it('removes the entries of a row that the function of a higher version rejects', () =>
  run(async ({ db }) => {
    await fill(db);
    const convert = (item) => (item.price < 2 ? item.missing.field : item);
    const next = define({ version: 2, migrations: { 2: { convert, keepsIndexes: ['code', 'price'] } } });
    await db.delete(next(0));
    await db.set(next(1), { code: 'other', shelf: 0, price: 50 });
    expect(await db.count(first.by.price.range({ end: 2 }))).toBe(0);
  }));

it('leaves the unique value of another row alone when a changed schema deletes a row', () =>
  run(async ({ db }) => {
    await db.setMany(['a', 'A'].map((code, id) => [first(id), { code, shelf: 0, price: id }]));
    const keeping = { version: 2, migrations: { 2: { keepsIndexes: true } } };
    await db.delete(define(keeping, Item.extend({ code: z.string().toLowerCase() }))(1));
    expect((await db.first(first.by.code.equals('a')))?.key).toEqual(['item', 0]);
  }));
