/** What 0.7.0 added: declared indexes, insert and update, filters, migrations of several spaces, and pages of runs. */
import assert from 'node:assert/strict';
import * as dtp from 'dtp-cluster';

const db = await dtp.connect({ nodes: process.argv[2].split(','), timeoutMs: 60_000 });

const by = { email: { lowerCase: 'email' }, rank: ['shop', 'rank'], tag: { each: 'tags' } };
const user = dtp.space('user', { version: 1, by, unique: ['email'] });
const guest = dtp.space('guest', { by, unique: ['email'] });
for (const each of [user, guest]) {
  const ann = { email: 'Ann@example.com', shop: 'north', rank: 1, tags: ['new', 'vip'] };
  const key = await db.insert(each, ann);
  await assert.rejects(db.insert(each, { ...ann, email: 'ANN@example.com' }), { code: 'unique-violation' });
  await db.transaction((tx) => tx.insert(each, { email: 'bob@example.com', shop: 'north', rank: 2, tags: ['vip'] }));
  assert.deepEqual(await db.update(key, { rank: 3 }), { ...ann, rank: 3 });
  await db.transaction((tx) => tx.update(key, (row) => ({ ...row, rank: row.rank + 1 })));
  const ranks = (await db.list(each.by.rank.equals('north')).toArray()).map(({ value }) => value.rank);
  assert.deepEqual(ranks, [2, 4]);
  assert.equal(await db.count(each.by.tag.equals('vip'), { where: (row) => row.rank > 2 }), 1);
  assert.equal((await db.first(each.by.email.equals('ann@example.com'))).value.rank, 4);
}

const next = dtp.space('user', { version: 2, by: { ...by, shop: 'shop' }, unique: ['email'] });
const [migrated] = await db.migrate([next]);
assert.deepEqual([migrated.version, migrated.rows, migrated.built], [2, 2, ['shop']]);

const approval = dtp.workflow('approval', (wf) => wf.step('ask', () => 'yes'));
const worker = db.runWorkflow(approval, { outageMs: 60_000 });
await db.transaction((tx) => tx.startWorkflow(approval, null, { id: 'first' }));
const { status } = await db.workflowResult(approval, 'first');
await worker.stop();
const { runs } = await db.workflows.page({ workflow: approval, status, limit: 10 });
assert.deepEqual(
  runs.map(({ id }) => id),
  ['first'],
);
assert.deepEqual((await db.sagaPage({ status })).runs, []);
await db.close();
