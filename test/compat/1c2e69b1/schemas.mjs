/** Schema versions and tenants as the manual of 0.6.0 has them, with index functions. */
import assert from 'node:assert/strict';
import * as dtp from 'dtp-cluster';

const db = await dtp.connect({ nodes: process.argv[2].split(','), timeoutMs: 60_000 });

const by = { shelf: (item) => item.shelf, price: (item) => item.price };
const before = dtp.space('item', { version: 1, by });
await db.set(before('tea'), { shelf: 'A', price: 3.5 });

const convert = (old) => ({ ...old, price: Math.round(old.price * 100) });
const item = dtp.space('item', { version: 2, migrations: { 2: { convert, keepsIndexes: ['shelf'] } }, by });
assert.deepEqual(await db.get(item.from(['item', 'tea'])), { shelf: 'A', price: 350 });
assert.equal(await db.count(item.by.shelf.equals('A')), 1);
await assert.rejects(db.count(item.by.price.equals(350)), { code: 'index-not-built' });

const { canMigrate, failing, failingRows, duplicates, droppedFields } = await db.migrate(item, { dryRun: true });
assert.deepEqual([canMigrate, failing, failingRows, duplicates, droppedFields], [true, 0, [], [], []]);
const phases = new Set();
const options = { onProgress: ({ phase }) => void phases.add(phase) };
assert.deepEqual(await db.migrate(item, options), { version: 2, rows: 1, rewritten: 1, built: ['price'], dropped: [] });
assert.ok(phases.has('rewriting'));
assert.deepEqual((await db.transaction((tx) => tx.first(item.by.price.equals(350)))).key, ['item', 'tea']);
await assert.rejects(db.set(before('tea'), { shelf: 'A', price: 4 }), { code: 'space-outdated' });
await assert.rejects(db.set(['item', 'tea'], {}), { code: 'space-outdated' });
assert.deepEqual(await db.reindex(item, { dryRun: true }), { rows: 1, added: 0, removed: 0 });

const third = dtp.space('item', { version: 3, migrations: { 2: null, 3: { dropFields: ['note'] } } });
assert.deepEqual((await db.migrate(third, { dropFields: ['fax'] })).dropped.toSorted(), ['price', 'shelf']);

const org = dtp.tenant('org');
const user = org.space('user', {
  by: { email: (row) => row.email.toLowerCase(), name: (row) => row.name },
  unique: ['email'],
  global: ['email'],
});
await db.set(user.in('acme')(1), { email: 'Ann@example.com', name: 'Ann' });
await db.set(user.in('bolt')(1), { email: 'bob@example.com', name: 'Bob' });
await assert.rejects(db.set(user.in('bolt')(2), { email: 'ann@example.com' }), { code: 'unique-violation' });
assert.deepEqual((await db.first(user.by.email.equals('ann@example.com'))).key, [['org', 'acme'], 'user', 1]);
assert.equal(
  await db.transaction((tx) => tx.count(user.in('bolt').by.name.equals('Ann')), { snapshot: org('bolt') }),
  0,
);

const snapshot = await db.snapshot({ tenant: org('acme') });
assert.deepEqual((await db.usage({ tenant: org('acme') })).tenants[0].tenant, ['org', 'acme']);
assert.equal(await db.erase(org('acme'), { onProgress() {} }), 1);
assert.deepEqual([await snapshot.count(user.in('acme')), await db.count(user.all)], [1, 1]);
await snapshot.close();
await assert.rejects(db.set(user.in('acme')(2), { email: 'cy@example.com' }), { code: 'tenant-erased' });
await db.close();
