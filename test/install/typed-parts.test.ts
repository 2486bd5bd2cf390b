/** The types of key parts, lookups and results, as the compiler of a user sees them. */
import { expect, it } from 'vitest';
import { faultsOf } from './examples.ts';

const code = `
import { space } from 'dtp-cluster';
import { z } from 'zod';

interface Order { item: string; tags: string[] }
const order = space<Order>('order', { by: { item: (o) => o.item } }).withKey<[id: number], [customer: string]>();
const line = space('line', z.object({ n: z.number() }), { by: { count: (l) => l.n } }).withKey<[string, number]>();

// @ts-expect-error
order('17');
// @ts-expect-error
order.family(1);
// @ts-expect-error
await db.set(order(17), { item: 1, tags: [] });
// @ts-expect-error
space<Order>('order', { by: { tag: (o) => o.tags } });
// @ts-expect-error
line.by.size.equals(1);
// @ts-expect-error
line.by.count.equals({ start: 1 });
// @ts-expect-error
line.by.count.range(1);
// @ts-expect-error
line.by.count(1);
[line.by.count.equals(1), line.by.count.range({ end: 1 }), line.by.count.range(), line.by.count.range(1, { end: 2 })];
space<Order>('order', { by: { tag: (o) => new Set(o.tags), both: (o) => [o.item, o.tags.length] } });

const Ticket = z.object({ owner: z.string().optional() });
const ticket = space('ticket', Ticket, {
  version: 4,
  migrations: { 2: null, 3: ({ assignee, ...rest }) => ({ ...rest, owner: assignee }), 4: { keepsIndexes: ['owner'] } },
  by: { owner: (t) => t.owner },
});
ticket.by.owner.equals('ann');
space<number>('price', { version: 2, migrations: { 2: (euros: number) => euros * 100 } });
// @ts-expect-error
space('ticket', Ticket, { version: 2, migrations: { 2: { keepsIndexes: ['ower'] } }, by: { owner: (t) => t.owner } });

const item: string | undefined = (await db.get(order(17)))?.item;
const numbers: number[] = [];
for await (const { key: [, id], value } of db.list(order)) numbers.push(id, value.tags.length);
for await (const { key } of db.list(order, { keysOnly: true })) numbers.push(key[1]);
for await (const { key, value } of db.list(order.by.item.equals('tea'))) numbers.push(key[1], value.item.length);
for await (const { key } of db.list(order.family('bob'))) numbers.push(key[0][1].length);
for await (const { key } of db.list({ after: order(1) })) await db.set(key, { item: key[1].toFixed(), tags: [] });
for await (const { changes } of db.watch(order)) numbers.push(...changes.map(({ key }) => key[1]));
for (const { key, value } of (await db.page(line.prefix('a'), { limit: 5 })).rows) numbers.push(key[2] + value.n);
numbers.push((await db.add('hits', 1, { max: 5 })).value, (await db.add(space<number>('n')(1), 1)).value);
await db.set(order.from(['order', 17]), { item: 'tea', tags: [] });
const big: bigint = (await db.add('big', 1n)).value;
const done: Promise<void> = db.transaction((tx) => tx.add('hits', 1));
`;

it('key parts, lookups and results have their types', () => {
  expect(faultsOf([{ document: 'typed-parts', line: 1, code }])).toEqual([]);
});

const declared = `
import { space, tenant, type IndexDefinition, type Space, type SpaceOptions } from 'dtp-cluster';
import { z } from 'zod';

const Invoice = z.object({
  number: z.int(),
  email: z.string().nullish(),
  status: z.enum(['open', 'paid']),
  due: z.date(),
  address: z.object({ city: z.string(), geo: z.object({ lat: z.number() }) }).optional(),
  tags: z.array(z.string()),
  extra: z.record(z.string(), z.boolean()),
});
const invoice = space('invoice', Invoice, {
  version: 1,
  by: {
    number: 'number', email: { lowerCase: 'email' }, city: 'address.city', lat: 'address.geo.lat', flag: 'extra.flag',
    recent: ['status', 'due'], tag: { each: 'tags' }, month: (row) => [row.due.getMonth(), row.number],
  },
  unique: ['number'],
});
const { by } = invoice;
[by.number.equals(17), by.email.equals('A'), by.city.range({ startsWith: 'O' }), by.lat.range({ start: 1 }), by.flag.equals(true)];
[by.recent.equals('open'), by.recent.equals('open', new Date()), by.recent.range('paid', { end: Date.now() }), by.recent.range()];
[by.recent.range({ start: 'o' }), by.tag.equals('a'), by.month.equals('any')];
const status: 'open' | 'paid' | undefined = (await db.first(by.number.equals(17)))?.value.status;
// A wrong path or lookup value must not compile, so each directive below is an assertion.
// @ts-expect-error
by.number.equals('17');
// @ts-expect-error
by.number(17);
// @ts-expect-error
by.number.equals();
// @ts-expect-error
by.number.equals(1, 2);
// @ts-expect-error
by.number.range({ startsWith: '1' });
// @ts-expect-error
by.email.equals(null);
// @ts-expect-error
by.recent.equals('opened');
// @ts-expect-error
by.recent.range('open', { start: '2026-01-01' });
// @ts-expect-error
by.tag.equals(['a']);
// @ts-expect-error
invoice.withKey<[number]>().by.lat.equals('1');
// @ts-expect-error
by.other.equals(1);
// @ts-expect-error
space('a', Invoice, { by: { a: 'numbr' } });
// @ts-expect-error
space('a', Invoice, { by: { a: 'address.geo.lon' } });
// @ts-expect-error
space('a', Invoice, { by: { a: 'address' } });
// @ts-expect-error
space('a', Invoice, { by: { a: 'tags' } });
// @ts-expect-error
space('a', Invoice, { by: { a: { each: 'status' } } });
// @ts-expect-error
space('a', Invoice, { by: { a: { lowerCase: 'number' } } });
// @ts-expect-error
space('a', Invoice, { by: { a: 'number' }, unique: ['b'] });
// @ts-expect-error
space('a', Invoice, { by: { a: 'number' }, versoin: 1 });

type Row = z.infer<typeof Invoice>;
const [some, all]: [Space<Row, Row, 'number'>, Space<Row>] = [invoice, invoice];
const options: SpaceOptions<Row, string, IndexDefinition<Row>> = { by: { a: 'address.city' } };
export const valuesOf = <V,>({ by = {} }: SpaceOptions<V>, row: V) => Object.values(by).map((fn) => fn(row, []));
export const wrapped = <V,>(given: SpaceOptions<V>) => [space<V>('c', given), space('c', given), tenant('d').space('c', given)];
export const versionOf = (result: Awaited<ReturnType<typeof db.migrate>>) => result.version;
space('inferred', { by: { number: (row: Row) => row.number } }).by.number.equals('any');
await db.migrate([invoice, space('b', options)]).then((results) => results.map(({ built }) => built));

const inTenant = tenant('org').space('invoice', Invoice, { by: { number: 'number' }, global: ['number'] });
[inTenant.by.number.equals(1), inTenant.in('acme').by.number.equals(1)];
// @ts-expect-error
inTenant.by.number.equals('1');
// @ts-expect-error
inTenant.withKey<[number]>().in('acme').by.number.equals('1');

const bare = space<Row>('bare', { by: { number: 'number', status: ['status', 'due'], month: (row) => row.due.getMonth() } });
[bare.by.number.equals(1), bare.by.status.range('open', { start: new Date() }), bare.by.status.equals('open', 1)];
const asBefore: Space<Row, Row, string> = bare;
// @ts-expect-error
bare.by.number.equals('1');
// @ts-expect-error
tenant('org').space<Row>('bare', { by: { number: 'number' } }).in(1).by.number.equals('1');
// @ts-expect-error
space<Row>('bare', { by: { city: 'address.cty' } });
space<Row>('bare', { by: { number: 'status', tags: { each: 'tags' } } }).by.number.equals('open');
space<Row>('bare', { by: { number: (row) => String(row.number) } }).by.number.equals('1');
space('untyped', { by: { a: 'any.path' } }).by['a']?.equals(1);

interface Tree { name: string; parent?: Tree; children: Tree[]; data: unknown }
space<Tree>('tree', { by: { parent: 'parent.parent.name', kind: 'data.kind' } });
const Event = z.discriminatedUnion('kind', [z.object({ kind: z.literal('a'), n: z.number() }), z.object({ kind: z.literal('b') })]);
space('event', Event, { by: { n: ['kind', 'n'] } }).by.n.equals('b', 1);

export const named = <V extends { name: string }>(name: string) => space<V>(name, { by: { name: (row) => row.name } });
export const checked = <V extends { name: string }>(schema: z.ZodType<V, V>) =>
  db.first(space('checked', schema, { by: { name: (row) => row.name } }).by.name.equals('a'));
export const lookUp = <V, N extends string>(rows: Space<V, V, N>, name: N) => rows.by[name].equals(1);
`;

it('the paths of declared indexes and the values of their lookups are checked', () => {
  expect(faultsOf([{ document: 'declared-indexes', line: 1, code: declared }])).toEqual([]);
});
