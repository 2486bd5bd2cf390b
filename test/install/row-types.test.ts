/** The types of `insert`, `update` and `where`, as the compiler of a user sees them. */
import { expect, it } from 'vitest';
import { faultsOf } from './examples.ts';

const code = `
import { space, tenant, type Database, type ListOptions, type Snapshot, type Transaction } from 'dtp-cluster';
import { z } from 'zod';

const schema = z.object({ subject: z.string(), status: z.string().default('open'), owner: z.string().optional() });
const ticket = space('ticket', schema, { by: { status: 'status' } });
const key = await db.insert(ticket, { subject: 'Printer' });
const status: string = (await db.update(key, { owner: undefined })).status;
await db.update(await db.insert(ticket.family('a'), { subject: '' }), ({ owner, ...rest }) => rest);
const inTenant = await db.insert(tenant<[string]>('org').space('ticket', schema).withKey<[id: string]>().in('a'), { subject: '' });
const id: string = inTenant[2];
await db.update(await db.insert((id) => ticket(2027, id), { subject: '' }), { status: 'closed' });
await db.update('untyped', { any: 1 });
await db.update<number>(['untyped', 1], (n) => n + 1);
// @ts-expect-error The subject is missing.
await db.insert(ticket, { status: 'open' });
// @ts-expect-error The id of an insert is a string.
await db.insert(ticket.withKey<[id: number]>(), { subject: '' });
// @ts-expect-error The row has no such field.
await db.update(key, { state: 'closed' });
// @ts-expect-error The status is a string.
await db.update(key, { status: 1 });
// @ts-expect-error The result lacks the subject.
await db.update(key, (row) => ({ status: row.status }));

const keyed = ticket.withKey<[id: string]>();
const found: ReturnType<typeof keyed> | undefined = (await db.first(keyed.by.status.equals('open')))?.key;
// @ts-expect-error No families are declared.
keyed.family('a');

const { rows } = await db.page(ticket.by.status.equals('open'), { where: (t) => t.subject.includes('Print'), limit: 20 });
const subject: string | undefined = rows[0]?.value.subject;
await db.list(ticket, { where: (t) => t.owner, keysOnly: true }).toArray();
await db.count(ticket.all, { where: (t) => t.owner === 'ann' });
await db.count<number>(['plain'], { where: (n) => n > 0 });
await (await db.snapshot()).count(ticket, { where: (t) => t.owner });
const wrapped: [Database['count'], Snapshot['count'], Transaction['count']] = [
  (selector, options) => db.count(selector, options),
  (selector, options) => db.count(selector, options),
  (selector) => db.count(selector),
];
const shared: ListOptions = { limit: 1 };
const [listed] = await db.list(ticket, shared).toArray();
const typed: string | undefined = listed?.value.status;
// @ts-expect-error The row has no such field.
await db.first(ticket, { where: (t) => t.state });
await db.transaction(async (tx) => {
  const row = await tx.update(tx.insert(ticket, { subject: '' }), { status: 'closed' });
  const other = await tx.first(ticket, { where: (t) => t.subject === row.subject });
  await tx.count(ticket, { where: (t) => t.status === other?.value.status });
  await tx.list(ticket, { where: (t) => t.owner }).toArray();
  // @ts-expect-error The status is a string.
  await tx.update(key, { status: 1 });
  await Promise.all([...[ticket].map(tx.count, tx), ...[ticket].map(tx.first, tx)]);
  await (status ? db : tx).count(ticket);
});
`;

it('are inferred from the space', () => {
  expect(faultsOf([{ document: 'docs/rows.md', line: 1, code, output: '', needsCluster: false }])).toEqual([]);
});

it('name the field of a wrong patch', () => {
  const calls = ['db.update(row(1), { cnets: 5 })', 'db.transaction((tx) => tx.update(row(1), { cnets: 5 }))'];
  const wrong = `import { space } from 'dtp-cluster'; const row = space<{ cents: number }>('row'); ${calls.join(';')}`;
  const faults = faultsOf([{ document: 'docs/rows.md', line: 1, code: wrong, output: '', needsCluster: false }]);
  expect(faults).toEqual(calls.map(() => expect.stringContaining("'cnets'")));
});
